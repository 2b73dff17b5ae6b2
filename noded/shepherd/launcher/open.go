package launcher

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"muster/internal/provenance/filemark"
	"muster/internal/sharedpath"
	"muster/internal/strerror"
	"muster/noded/shepherd"
)

// streams holds the descriptors of a process's standard streams. out and err may refer to the same
// open file.
type streams struct {
	in, out, err int
	held         *heldPipes
	from         shepherd.Offsets
}

// endOffset returns the size of an open file, or 0 if it has none.
func endOffset(fd int) int64 {
	size, _ := unix.Seek(fd, 0, unix.SEEK_END)
	return max(size, 0)
}

func (f *streams) close() {
	for _, fd := range []int{f.in, f.out, f.err} {
		if fd >= 0 {
			unix.Close(fd)
		}
	}
	f.held.close()
}

// openStreams opens the standard streams with the thread's current identity. If stdout and stderr
// have the same name, they share one open file and thus its offset.
func openStreams(s *shepherd.Spec, outputs *stepFiles) (*streams, error) {
	f := &streams{in: -1, out: -1, err: -1}
	var err error
	in := s.Stdin
	if in == "" || hasInputInView(s) { // see thread.useView
		in = "/dev/null"
	}
	f.in, err = pathsOf(s).openStream(in, unix.O_RDONLY)
	if err != nil {
		return nil, fmt.Errorf("could not open stdin file %s: %w", in, err)
	}
	f.out, err = outputs.open(s, s.Stdout)
	if err != nil {
		f.close()
		return nil, fmt.Errorf("could not open stdout file %s: %w", s.Stdout, err)
	}
	if s.Stderr == "" || s.Stderr == s.Stdout {
		f.err, err = unix.FcntlInt(uintptr(f.out), unix.F_DUPFD_CLOEXEC, 3)
		if err != nil {
			f.close()
			return nil, fmt.Errorf("could not share stdout as stderr: %w", err)
		}
		return f, nil
	}
	f.err, err = outputs.open(s, s.Stderr)
	if err != nil {
		f.close()
		return nil, fmt.Errorf("could not open stderr file %s: %w", s.Stderr, err)
	}
	return f, nil
}

// openOutput opens an output file, creating missing parent directories. It truncates the file
// unless keep is set.
func openOutput(s *shepherd.Spec, name string, keep bool) (int, error) {
	flags := unix.O_WRONLY | unix.O_CREAT | unix.O_APPEND
	if !keep {
		flags |= unix.O_TRUNC
	}
	fd, err := createOutput(s, name, flags)
	if err != nil || !s.GuardsPaths || slices.Contains(s.HoldOut, name) {
		return fd, err
	}
	if err := sharedpath.CheckOutput(fd, name, s.Dir); err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

func createOutput(s *shepherd.Spec, name string, flags int) (int, error) {
	p := pathsOf(s)
	fd, err := p.openStream(name, flags)
	if err != unix.ENOENT || s.GuardsPaths && sharedpath.IsWithin(s.Dir, name) && p.changeDir(s.Dir) != nil {
		return fd, err
	}
	if err := p.makeDirs(filepath.Dir(name)); err != nil {
		return -1, err
	}
	return p.openStream(name, flags)
}

// openSharedOutput opens an output file under the rule of Spec.SharesOutput.
func openSharedOutput(s *shepherd.Spec, name string) (int, error) {
	fd, err := openOutput(s, name, true)
	if err != nil {
		return -1, err
	}
	if s.JoinsStdout && name == s.Stdout || s.JoinsStderr && name == s.Stderr {
		filemark.JoinOutput(fd, s.SharesOutput)
		return fd, nil
	}
	if err := filemark.ClaimOutput(fd, s.SharesOutput, s.IsFirstWriter); err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// makeDirs is like mkdir -p, using the thread's identity and umask.
func (p paths) makeDirs(dir string) error {
	if p.isRoots {
		return asErrno(sharedpath.MkdirAll(dir, 0o777))
	}
	err := makeDir(dir, 0o777)
	if err == nil || err == unix.EEXIST {
		return nil
	}
	if err != unix.ENOENT || dir == "/" || dir == "." {
		return err
	}
	if err := p.makeDirs(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := makeDir(dir, 0o777); err != nil && err != unix.EEXIST {
		return err
	}
	return nil
}

// enterWorkDir changes to the working directory or, if that is not required, to its fallback. It returns any message for
// the job's stderr. Slurm falls back to /tmp, where "python train.py" would run any user's file of that name.
func enterWorkDir(s *shepherd.Spec) (text string, err error) {
	err = pathsOf(s).changeDir(s.Dir)
	fallback := "/"
	switch {
	case err == nil:
		return "", nil
	case s.OptionalDir:
	case s.RequiresDir:
		text = fmt.Sprintf("slurmstepd: error: couldn't chdir to `%s': %s\n", s.Dir, strerror.Text(err))
		return text, fmt.Errorf("could not enter the working directory %s: %w", s.Dir, err)
	default:
		fallback = cmp.Or(s.FallbackDir, fallback)
		text = fmt.Sprintf("slurmstepd: error: couldn't chdir to `%s': %s: going to %s instead\n", s.Dir, strerror.Text(err), fallback)
	}
	if err := unix.Chdir(fallback); err != nil {
		return text, fmt.Errorf("couldn't chdir to %s either: %w", fallback, err)
	}
	return text, nil
}

// writeStderr writes text to a job's stderr. Errors such as a full disk are the job's concern and
// are ignored.
func writeStderr(fd int, text string) {
	if text != "" {
		unix.Write(fd, []byte(text))
	}
}
