package noded

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/internal/rmtree"
	"muster/noded/shepherd"
)

// removeFiles removes what was made for an attempt.
func (p *preparer) removeFiles(k shepherd.Key, batch bool) {
	if batch {
		if err := p.removeJobDir(p.jobDir(k)); err != nil {
			p.log.Warn("job directory stays", "job", k.Job, "err", err)
		}
	}
	if err := p.records.Strike(attemptOf(k)); err != nil {
		p.log.Error("launch record stays", "job", k.Job, "err", err)
	}
}

// scriptName is the file that the job's script is in.
const scriptName = "slurm_script"

// removeJobDir removes a job's directory, which nearly always holds the script and
// nothing else: to look through it costs twice as much. But the user can nest anything there.
func (p *preparer) removeJobDir(dir string) error {
	p.disk.Lock()
	gone := unix.Unlink(filepath.Join(dir, scriptName)) == nil && unix.Rmdir(dir) == nil
	p.disk.Unlock()
	if gone {
		return nil
	}
	err := rmtree.Remove(dir)
	if errors.Is(err, os.ErrPermission) && os.Geteuid() != 0 {
		// Without root the modes count that the job, our own user, has set.
		if err = os.Chmod(dir, 0o700); err == nil {
			err = rmtree.Remove(dir)
		}
	}
	return err
}

// jobDir is the directory of the job's script, which belongs to the job's user.
func (p *preparer) jobDir(k shepherd.Key) string {
	name := fmt.Sprintf("job%05d", k.Job)
	if k.Attempt > 0 {
		name += "." + strconv.FormatUint(uint64(k.Attempt), 10)
	}
	return filepath.Join(p.cfg.SpoolDir, name)
}

// writeScript puts the script where its user can run it, and returns its name.
// The directory belongs to the user only after the file is in it.
func (p *preparer) writeScript(l *pb.Launch, script []byte) (string, error) {
	p.disk.Lock()
	defer p.disk.Unlock()
	k := keyOf(l.Attempt)
	dir := p.jobDir(k)
	err := os.Mkdir(dir, 0o700)
	if errors.Is(err, os.ErrNotExist) {
		// Somebody has cleaned up where the spool was.
		if err = ownDir(p.cfg.SpoolDir); err == nil {
			err = os.Mkdir(dir, 0o700)
		}
	}
	if err != nil {
		if !errors.Is(err, os.ErrExist) {
			return "", fmt.Errorf("directory of job %s: %w", k, err)
		}
		// Left by an attempt that was never launched.
		if err := errors.Join(rmtree.Remove(dir), os.Mkdir(dir, 0o700)); err != nil {
			return "", fmt.Errorf("directory of job %s: %w", k, err)
		}
	}
	name := filepath.Join(dir, scriptName)
	if err := writeFor(name, script, int(l.Uid), int(l.Gid)); err != nil {
		return "", fmt.Errorf("script of job %s: %w", k, err)
	}
	if os.Geteuid() == 0 {
		if err := os.Chown(dir, int(l.Uid), int(l.Gid)); err != nil {
			return "", fmt.Errorf("script of job %s: %w", k, err)
		}
	}
	return name, nil
}

// writeFor writes a program that belongs to a user.
func writeFor(name string, text []byte, uid, gid int) error {
	fd, err := unix.Open(name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o700)
	if err != nil {
		return err
	}
	for err == nil && len(text) > 0 {
		var n int
		if n, err = unix.Write(fd, text); err == unix.EINTR {
			err = nil
		}
		text = text[max(n, 0):]
	}
	if err == nil && os.Geteuid() == 0 {
		err = unix.Fchown(fd, uid, gid)
	}
	return errors.Join(err, unix.Close(fd))
}

func keyOf(a *pb.Attempt) shepherd.Key { return shepherd.Key{Job: a.GetJob(), Attempt: a.GetAttempt()} }

func attemptOf(k shepherd.Key) *pb.Attempt { return &pb.Attempt{Job: k.Job, Attempt: k.Attempt} }
