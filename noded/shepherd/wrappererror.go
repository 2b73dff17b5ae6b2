package shepherd

import (
	"bytes"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// A wrapper is a program of Muster's that runs in a task's place, for example to run its prologs or enter its container.
// It shares the task's exit code and standard error, so it reports its own failure in a memory file, which the shepherd
// passes as the last descriptor. The file's size is sealed, which bounds it and lets wrappers recognize it.
const (
	wrapperErrorBytes = 1024
	wrapperErrorSeals = unix.F_SEAL_GROW | unix.F_SEAL_SHRINK | unix.F_SEAL_SEAL
)

// WrapperErrorFile is the shepherd's end of that file. A nil one belongs to a process without a wrapper.
type WrapperErrorFile struct{ FD int }

// NewWrapperErrorFile creates the file. The caller must call Take.
func NewWrapperErrorFile() (*WrapperErrorFile, error) {
	fd, err := unix.MemfdCreate("wrapper-error", unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	sizeErr := unix.Ftruncate(fd, wrapperErrorBytes)
	_, sealErr := unix.FcntlInt(uintptr(fd), unix.F_ADD_SEALS, wrapperErrorSeals)
	if err := errors.Join(sizeErr, sealErr); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("seal the file for a wrapper's error: %w", err)
	}
	return &WrapperErrorFile{fd}, nil
}

// Take closes the file, and returns the first line that was reported, or "". The user can choose that text.
func (f *WrapperErrorFile) Take() string {
	if f == nil {
		return ""
	}
	defer unix.Close(f.FD)
	text := make([]byte, wrapperErrorBytes+1)
	if _, err := unix.Pread(f.FD, text, 0); err != nil {
		return "read the wrapper's error: " + err.Error()
	}
	return string(text[:bytes.IndexAny(text, "\n\x00")])
}

// inheritedErrorFile returns the descriptor of the file, if this process is a wrapper.
func inheritedErrorFile() (fd int, ok bool) {
	for _, fd := range []int{ControlFD, ControlFD + 1} {
		if seals, err := unix.FcntlInt(uintptr(fd), unix.F_GET_SEALS, 0); err == nil && seals&wrapperErrorSeals == wrapperErrorSeals {
			return fd, true
		}
	}
	return 0, false
}

// PrintWrapperError prints a line on standard error. In a wrapper, the first such line becomes Exit.WrapperError.
func PrintWrapperError(format string, args ...any) {
	line := fmt.Appendf(nil, format+"\n", args...)
	os.Stderr.Write(line)
	if fd, ok := inheritedErrorFile(); ok {
		unix.Write(fd, line[:min(len(line), wrapperErrorBytes)]) // it fails only after an earlier line
	}
}

// HideWrapperErrorFile keeps the file from the programs that this process runs. The innermost wrapper calls it.
func HideWrapperErrorFile() {
	if fd, ok := inheritedErrorFile(); ok {
		unix.CloseOnExec(fd)
	}
}
