package launcher

import (
	"fmt"

	"muster/noded/shepherd"

	"golang.org/x/sys/unix"
)

// heldPipes keeps the far ends of a process's pipes open without using them. While noded restarts,
// the process just blocks instead of seeing EOF or EPIPE, and no data is lost.
type heldPipes struct {
	in  int   // write end of stdin; -1 if not held
	out []int // read ends of the output pipes
	// terminal, if not nil, sits between the pipes and the process.
	terminal *terminal
}

// holdPipes opens the pipes named in s.HoldIn and s.HoldOut with the thread's identity. It returns
// nil if there are none.
func holdPipes(s *shepherd.Spec) (*heldPipes, error) {
	if s.HoldIn == "" && len(s.HoldOut) == 0 {
		return nil, nil
	}
	p := &heldPipes{in: -1}
	var err error
	if s.HoldIn != "" {
		p.in, err = unix.Open(s.HoldIn, unix.O_WRONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		if err != nil {
			return nil, fmt.Errorf("hold pipe %s: %w", s.HoldIn, err)
		}
	}
	for _, name := range s.HoldOut {
		fd, err := unix.Open(name, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		if err != nil {
			p.close()
			return nil, fmt.Errorf("hold pipe %s: %w", name, err)
		}
		p.out = append(p.out, fd)
	}
	return p, nil
}

// closeStdin closes the held end of stdin. The process sees EOF once noded has closed its end too.
func (p *heldPipes) closeStdin() {
	if p != nil && p.in >= 0 {
		unix.Close(p.in)
		p.in = -1
	}
}

func (p *heldPipes) close() {
	if p == nil {
		return
	}
	p.closeStdin()
	for _, fd := range p.out {
		unix.Close(fd)
	}
	p.out = nil
}

// release closes the pipes and the terminal, after the process's exit has been acknowledged.
func (p *heldPipes) release() {
	if p != nil {
		p.close()
		p.terminal.close()
	}
}

// resize sets the size of the process's terminal, if it has one.
func (p *heldPipes) resize(rows, columns uint16) {
	if p != nil {
		p.terminal.resize(rows, columns)
	}
}
