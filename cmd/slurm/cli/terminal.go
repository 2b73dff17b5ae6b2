package cli

import (
	"os"
	"syscall"
	"unsafe"
)

// IsTerminal reports whether f is a terminal.
func IsTerminal(f *os.File) bool {
	return TerminalIoctl(int(f.Fd()), syscall.TCGETS, unsafe.Pointer(&syscall.Termios{})) == 0
}

// TerminalIoctl calls ioctl(2) with a request from tty_ioctl(4).
func TerminalIoctl(fd int, request uintptr, arg unsafe.Pointer) syscall.Errno {
	_, _, errno := syscall.Syscall(syscall.SYS_IOCTL, uintptr(fd), request, uintptr(arg))
	return errno
}
