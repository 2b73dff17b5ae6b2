// Package startlimit records the RLIMIT_NOFILE that the process was started with.
//
// Go's syscall package raises the soft limit during initialization, but sbatch and srun must
// propagate the user's original limit to jobs. This package imports nothing and its path sorts
// before "syscall", so the language specification initializes it first.
package startlimit

// OpenFiles returns the soft limit on open files at process start, and whether it is known.
func OpenFiles() (uint64, bool) { return atStart.soft, atStart.known }

type limit struct {
	soft  uint64
	known bool
}

// atStart is set before package syscall is initialized.
var atStart = readLimit()

func readLimit() limit {
	const openFiles = 7 // RLIMIT_NOFILE
	var l [2]uint64
	if getrlimit(openFiles, &l) != 0 {
		return limit{}
	}
	return limit{l[0], true}
}
