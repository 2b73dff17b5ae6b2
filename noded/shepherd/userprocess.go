package shepherd

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"

	"muster/internal/keyring"
	"muster/internal/sharedpath"
)

// WriteFileCommand is the muster-shepherd subcommand that runs WriteFile.
const WriteFileCommand = "write-file"

// AppendFileCommand is the muster-shepherd subcommand that runs AppendFile.
const AppendFileCommand = "append-file"

// HelperArgs returns the command line of a muster-shepherd subcommand that calls RunHelper. program is
// the path of muster-shepherd.
func HelperArgs(program, command string, uid, gid uint32, groups []uint32) []string {
	return append([]string{program, command}, formatIDs(uid, gid, groups)...)
}

// RunHelper switches to the identity in args, which HelperArgs has built, and runs serve on the
// standard streams. Unlike with AsUserCommand no exec follows, so the user cannot trace the process,
// which runs outside the job's cgroup.
func RunHelper(args []string, serve func(io.Reader, io.Writer) error) error {
	if os.Geteuid() == 0 && os.Getenv(ownKeyringVariable) == "" {
		return restartWithOwnKeyring()
	}
	if err := switchUser(args); err != nil {
		return err
	}
	return serve(os.Stdin, os.Stdout)
}

// ownKeyringVariable marks a helper that has left the daemon's session keyring.
const ownKeyringVariable = "MUSTER_OWN_KEYRING"

// restartWithOwnKeyring executes the program again, which is the only way to give all of its threads a new session
// keyring. It returns only on failure.
func restartWithOwnKeyring() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	runtime.LockOSThread()
	if err := keyring.NewSession(); err != nil {
		return err
	}
	return fmt.Errorf("run %s: %w", self, unix.Exec(self, os.Args, append([]string{ownKeyringVariable + "=1"}, os.Environ()...)))
}

// WriteFile reads a path, a NUL byte and the content of a file, and writes the file. Only its owner
// can read it, and an existing file or link is replaced rather than followed.
func WriteFile(in io.Reader, _ io.Writer) error {
	r := bufio.NewReader(in)
	path, err := r.ReadString(0)
	if err != nil {
		return err
	}
	path = strings.TrimSuffix(path, "\x00")
	var f *os.File
	err = sharedpath.InParent(path, func(path string) (err error) {
		unix.Unlink(path) // if that fails, so does the creation
		f, err = os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		return err
	})
	if err != nil {
		return err
	}
	_, err = io.Copy(f, r)
	return errors.Join(err, f.Close())
}

// AppendFile reads a path, a header and some content, separated by NUL bytes, and appends the content to the file. An
// empty file gets the header first. Only its owner can read a new file, and a link is not followed.
func AppendFile(in io.Reader, _ io.Writer) error {
	input, err := io.ReadAll(in)
	if err != nil {
		return err
	}
	path, rest, _ := strings.Cut(string(input), "\x00")
	header, content, _ := strings.Cut(rest, "\x00")
	f, err := sharedpath.OpenFile(path, os.O_APPEND|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0o600)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	err = errors.Join(err, sharedpath.CheckOutput(int(f.Fd()), path, filepath.Dir(path)))
	switch {
	case err != nil:
	case !info.Mode().IsRegular():
		err = errors.New("not a regular file")
	case info.Size() == 0:
		_, err = f.WriteString(header + content)
	default:
		_, err = f.WriteString(content)
	}
	return errors.Join(err, f.Close())
}

// ResolveDirCommand is the muster-shepherd subcommand that runs ResolveDir.
const ResolveDirCommand = "resolve-dir"

// ResolveDir prints the path without links of the directory args[0], unless another user could have diverted it. With a
// second argument, it creates missing directories.
func ResolveDir(args []string, out io.Writer) error {
	if len(args) == 0 {
		return errors.New("usage: resolve-dir DIRECTORY [create]")
	}
	dir, err := sharedpath.ResolveDestination(args[0], len(args) > 1)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(out, dir.Path)
	return err
}
