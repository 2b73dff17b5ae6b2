package connection

import (
	"os"
	"os/exec"
	"strconv"
	"syscall"

	"golang.org/x/sys/windows"
)

// The files of the console, wherever the standard streams lead.
const (
	terminalInput  = "CONIN$"
	terminalOutput = "CONOUT$"
)

// detached returns the attributes of a process that outlives its console. It gets a hidden one, because ssh would
// otherwise open a window.
func detached() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{CreationFlags: windows.CREATE_NO_WINDOW | windows.CREATE_NEW_PROCESS_GROUP}
}

func ownGroup() *syscall.SysProcAttr { return nil }

func killTree(p *os.Process) {
	if exec.Command("taskkill", "/F", "/T", "/PID", strconv.Itoa(p.Pid)).Run() != nil {
		p.Kill()
	}
}
