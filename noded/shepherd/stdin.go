package shepherd

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// relayInput puts an anonymous pipe between a process and the named pipe that is its standard input.
// Programs open /dev/stdin, and opening a named pipe blocks for ever once its writer has closed it.
func relayInput(f *streams) error {
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC); err != nil {
		return fmt.Errorf("pipe for standard input: %w", err)
	}
	for _, fd := range []int{f.in, ends[1]} {
		if err := unix.SetNonblock(fd, true); err != nil { // the runtime waits for them
			unix.Close(ends[0])
			unix.Close(ends[1])
			return fmt.Errorf("pipe for standard input: %w", err)
		}
	}
	from := os.NewFile(uintptr(f.in), "input")
	to := os.NewFile(uintptr(ends[1]), "stdin")
	f.in = ends[0]
	go func() {
		defer from.Close()
		defer to.Close()
		pass(to, from)
	}()
	return nil
}
