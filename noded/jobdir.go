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

// removeFiles removes an attempt's launch record and, for a batch launch, its job directory.
func (p *preparer) removeFiles(k shepherd.Key, batch bool) {
	if batch {
		if err := p.removeJobDir(p.jobDir(k)); err != nil {
			p.log.Warn("failed to remove job directory", "job", k.Job, "err", err)
		}
	}
	if err := p.records.Remove(toPBAttempt(k)); err != nil {
		p.log.Error("failed to remove launch record", "job", k.Job, "err", err)
	}
}

// scriptName is the file name of the batch script in the job directory.
const scriptName = "slurm_script"

// removeJobDir removes a job directory. It nearly always holds only the script, and unlinking that
// directly costs half as much as walking the directory. The fallback handles whatever tree the
// user has created.
func (p *preparer) removeJobDir(dir string) error {
	p.diskMu.Lock()
	removed := unix.Unlink(filepath.Join(dir, scriptName)) == nil && unix.Rmdir(dir) == nil
	p.diskMu.Unlock()
	if removed {
		return nil
	}
	err := rmtree.Remove(dir)
	if errors.Is(err, os.ErrPermission) && os.Geteuid() != 0 {
		// Without root the job ran as our own user, and the modes it set apply to us.
		if err = os.Chmod(dir, 0o700); err == nil {
			err = rmtree.Remove(dir)
		}
	}
	return err
}

// jobDir returns the directory that holds an attempt's script. The job's user owns it.
func (p *preparer) jobDir(k shepherd.Key) string {
	name := fmt.Sprintf("job%05d", k.Job)
	if k.Attempt > 0 {
		name += "." + strconv.FormatUint(uint64(k.Attempt), 10)
	}
	return filepath.Join(p.cfg.SpoolDir, name)
}

// writeScript writes the batch script to the job directory and returns its path. The directory is
// handed to the user only after the file is in place.
func (p *preparer) writeScript(l *pb.Launch, script []byte) (string, error) {
	p.diskMu.Lock()
	defer p.diskMu.Unlock()
	k := toKey(l.Attempt)
	dir := p.jobDir(k)
	err := os.Mkdir(dir, 0o700)
	if errors.Is(err, os.ErrNotExist) {
		// The spool directory was deleted, for example by a cleanup job.
		if err = ensureOwnedDir(p.cfg.SpoolDir); err == nil {
			err = os.Mkdir(dir, 0o700)
		}
	}
	if err != nil {
		if !errors.Is(err, os.ErrExist) {
			return "", fmt.Errorf("create directory for job %s: %w", k, err)
		}
		// Left over from an attempt that was never launched.
		if err := errors.Join(rmtree.Remove(dir), os.Mkdir(dir, 0o700)); err != nil {
			return "", fmt.Errorf("create directory for job %s: %w", k, err)
		}
	}
	name := filepath.Join(dir, scriptName)
	if err := writeExecutable(name, script, int(l.Uid), int(l.Gid)); err != nil {
		return "", fmt.Errorf("write script of job %s: %w", k, err)
	}
	if os.Geteuid() == 0 {
		if err := os.Chown(dir, int(l.Uid), int(l.Gid)); err != nil {
			return "", fmt.Errorf("chown directory of job %s: %w", k, err)
		}
	}
	return name, nil
}

// writeExecutable creates an executable file. When running as root it gives the file to uid and
// gid.
func writeExecutable(name string, text []byte, uid, gid int) error {
	fd, err := unix.Open(name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o700)
	if err != nil {
		return err
	}
	for err == nil && len(text) > 0 {
		var n int
		n, err = unix.Write(fd, text)
		if err == unix.EINTR {
			err = nil
		}
		text = text[max(n, 0):]
	}
	if err == nil && os.Geteuid() == 0 {
		err = unix.Fchown(fd, uid, gid)
	}
	return errors.Join(err, unix.Close(fd))
}

func toKey(a *pb.Attempt) shepherd.Key { return shepherd.Key{Job: a.GetJob(), Attempt: a.GetAttempt()} }

func toPBAttempt(k shepherd.Key) *pb.Attempt { return &pb.Attempt{Job: k.Job, Attempt: k.Attempt} }
