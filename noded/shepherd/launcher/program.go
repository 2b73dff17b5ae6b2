package launcher

import (
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"muster/internal/strerror"
)

// programHead is the start of a program's file.
type programHead struct {
	readable  bool // a program can be executable but not readable
	firstLine string
}

// readProgramHead reads as much of a program as the kernel examines. Errors are left for exec to report.
func readProgramHead(path string) programHead {
	fd, err := paths{}.openStream(path, unix.O_RDONLY|unix.O_NONBLOCK)
	if err != nil {
		return programHead{}
	}
	defer unix.Close(fd)
	buf := make([]byte, 256)
	n, err := unix.Pread(fd, buf, 0)
	if err != nil {
		return programHead{}
	}
	line, _, _ := strings.Cut(string(buf[:n]), "\n")
	return programHead{readable: true, firstLine: line}
}

// interpreter returns the program named in a script's #! line.
func (h programHead) interpreter() (string, bool) {
	line, ok := strings.CutPrefix(h.firstLine, "#!")
	words := strings.Fields(line)
	if !ok || len(words) == 0 {
		return "", false
	}
	return words[0], true
}

// probeInterpreter reads a script's interpreter, so that a hanging file system blocks here rather
// than in exec, where the process might be unkillable.
func (h programHead) probeInterpreter() {
	if name, ok := h.interpreter(); ok {
		readProgramHead(name)
	}
}

// isPlainScript reports whether the program is text without #!. If exec fails with ENOEXEC, a shell
// takes such a file for a shell script, unlike a binary for another architecture.
func (h programHead) isPlainScript() bool {
	return h.readable && !strings.HasPrefix(h.firstLine, "#!") && !strings.Contains(h.firstLine, "\x00")
}

// shell runs plain scripts, as in execvp(3).
const shell = "/bin/sh"

// shellArgs returns the command line that runs the plain script at path. args includes its name.
func shellArgs(path string, args []string) []string {
	return append([]string{shell, "--", path}, args[min(1, len(args)):]...)
}

// execErrorText returns Slurm's message for the failure to execute the program at path.
func (h programHead) execErrorText(path string, err error) string {
	if name, ok := h.interpreter(); ok && err == unix.ENOENT {
		path = "bad interpreter(" + name + ")"
	}
	return fmt.Sprintf("slurmstepd: error: execve(): %s: %s\n", path, strerror.Text(err))
}
