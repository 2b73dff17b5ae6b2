package launcher

import (
	"bytes"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"muster/internal/strerror"
)

// ensureTempDir creates the directory named by TMPDIR in env, if it is missing, with the thread's
// identity. If that fails, it returns the environment with TMPDIR=/tmp and a message for the job's
// stderr.
func ensureTempDir(env []byte) (changed []byte, text string) {
	const name = "TMPDIR="
	at := 0
	if !bytes.HasPrefix(env, []byte(name)) {
		at = bytes.Index(env, []byte("\x00"+name)) + 1
		if at == 0 {
			return env, ""
		}
	}
	end := len(env)
	if n := bytes.IndexByte(env[at:], 0); n >= 0 {
		end = at + n
	}
	dir := string(env[at+len(name) : end])
	err := makeDir(dir, 0o700)
	var st unix.Stat_t
	switch {
	case err == nil:
		return env, ""
	case unix.Stat(dir, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFDIR:
		return env, ""
	case errors.Is(err, unix.EEXIST):
		text = fmt.Sprintf("slurmstepd: error: TMPDIR [%s] is not a directory\n", dir)
	default:
		text = fmt.Sprintf("slurmstepd: error: Unable to create TMPDIR [%s]: %s\n", dir, strerror.Text(err))
	}
	changed = append(append(bytes.Clone(env[:at]), name+"/tmp"...), env[end:]...)
	return changed, text + "slurmstepd: error: Setting TMPDIR to /tmp\n"
}
