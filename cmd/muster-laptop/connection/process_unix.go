//go:build unix

package connection

import (
	"os"
	"syscall"
)

// The files of the terminal, wherever the standard streams lead.
const (
	terminalInput  = "/dev/tty"
	terminalOutput = "/dev/tty"
)

// detached returns the attributes of a process that outlives its terminal.
func detached() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// ownGroup returns the attributes that killTree needs.
func ownGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func killTree(p *os.Process) { syscall.Kill(-p.Pid, syscall.SIGKILL) }
