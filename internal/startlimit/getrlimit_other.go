//go:build !linux || !(amd64 || arm64)

package startlimit

// getrlimit always fails on this platform, so callers fall back to the current limit.
func getrlimit(uintptr, *[2]uint64) (errno uintptr) { return 1 }
