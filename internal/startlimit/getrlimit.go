//go:build linux && (amd64 || arm64)

package startlimit

// getrlimit makes the system call directly, because this package must not import syscall.
//
//go:noescape
func getrlimit(resource uintptr, l *[2]uint64) (errno uintptr)
