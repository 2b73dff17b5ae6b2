// Package inherited stops a process from leaking its inherited file descriptors to its children. A
// daemon started from a root shell inherits that shell's open files, which must not reach users'
// jobs.
package inherited

import (
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// SetCloseOnExec marks every open file descriptor other than standard input, output and error as
// close-on-exec.
func SetCloseOnExec() error {
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return fmt.Errorf("list open file descriptors: %w", err)
	}
	for _, f := range open {
		if fd, err := strconv.Atoi(f.Name()); err == nil && fd > 2 {
			unix.CloseOnExec(fd)
		}
	}
	return nil
}
