package launcher

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// relayInput inserts an anonymous pipe between a process and the FIFO that is its stdin. Programs
// may open /dev/stdin, and opening a FIFO blocks forever once its writer has closed it.
func relayInput(f *streams) error {
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC); err != nil {
		return fmt.Errorf("create stdin pipe: %w", err)
	}
	for _, fd := range []int{f.in, ends[1]} {
		if err := unix.SetNonblock(fd, true); err != nil { // use the runtime poller
			unix.Close(ends[0])
			unix.Close(ends[1])
			return fmt.Errorf("set up stdin pipe: %w", err)
		}
	}
	from := os.NewFile(uintptr(f.in), "input")
	to := os.NewFile(uintptr(ends[1]), "stdin")
	f.in = ends[0]
	go func() {
		defer from.Close()
		defer to.Close()
		relay(to, from)
	}()
	return nil
}
