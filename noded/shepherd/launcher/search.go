package launcher

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// maxStringPages is the length of the longest environment variable (MAX_ARG_STRLEN in execve(2)).
const maxStringPages = 32

// lastPath returns the value of the last PATH in envs, or "".
func lastPath(envs ...[]byte) string {
	path := ""
	for _, env := range envs {
		for entry := range bytes.SplitSeq(env, []byte{0}) {
			if value, ok := bytes.CutPrefix(entry, []byte("PATH=")); ok {
				path = string(value)
			}
		}
	}
	return path
}

// describeMissing says why searchPath did not find a program.
func describeMissing(name string, envs ...[]byte) string {
	if lastPath(envs...) == "" {
		return name + " was not found, because the step has no PATH; add --export=ALL to srun"
	}
	return name + " is not in PATH"
}

// searchPath looks up a program in the last PATH of envs, with the thread's current identity. As in
// Slurm, nothing is found without a PATH. If only a non-executable file matches, it is returned so
// that exec reports the error. The result is false if nothing matches.
func searchPath(name string, envs ...[]byte) (string, bool) {
	if strings.Contains(name, "/") || name == "" {
		return name, true
	}
	path, found := lastPath(envs...), ""
	if path == "" {
		return "", false
	}
	if len(path) > maxStringPages*os.Getpagesize() {
		return name, true // exec will fail, after a search that could take minutes
	}
	for dir := range strings.SplitSeq(path, ":") {
		if dir == "" {
			dir = "."
		}
		file := filepath.Join(dir, name)
		var st unix.Stat_t
		if unix.Stat(file, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
			continue
		}
		if unix.Faccessat(unix.AT_FDCWD, file, unix.X_OK, unix.AT_EACCESS) == nil && st.Mode&0o111 != 0 {
			return file, true
		}
		if found == "" {
			found = file // not executable; exec will report that
		}
	}
	if found != "" {
		return found, true
	}
	return "", false
}
