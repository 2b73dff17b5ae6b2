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
		dir := jobDir(p.cfg.SpoolDir, k)
		if unix.Access(dir, unix.F_OK) == unix.ENOENT {
			dir = jobDir(p.diskSpoolDir(), k)
		}
		if err := p.removeJobDir(dir); err != nil {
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
func jobDir(spool string, k shepherd.Key) string {
	name := fmt.Sprintf("job%05d", k.Job)
	if k.Attempt > 0 {
		name += "." + strconv.FormatUint(uint64(k.Attempt), 10)
	}
	return filepath.Join(spool, name)
}

// diskSpoolDir returns the directory for the scripts that do not fit in the spool directory.
func (p *preparer) diskSpoolDir() string { return filepath.Join(p.cfg.DataDir, diskSpoolName) }

// writeScript writes the batch script to the job directory and returns its path. Users can fill an
// in-memory spool directory, so it falls back to the data directory.
func (p *preparer) writeScript(l *pb.Launch, script []byte) (string, error) {
	name, err := p.writeScriptIn(p.cfg.SpoolDir, l, script)
	if !errors.Is(err, unix.ENOSPC) || p.cfg.SpoolDir == p.diskSpoolDir() {
		return name, err
	}
	if err := p.removeJobDir(jobDir(p.cfg.SpoolDir, toKey(l.Attempt))); err != nil {
		return "", err
	}
	return p.writeScriptIn(p.diskSpoolDir(), l, script)
}

// writeScriptIn creates the job directory in spool. The directory is handed to the user only after
// the script is in place.
func (p *preparer) writeScriptIn(spool string, l *pb.Launch, script []byte) (string, error) {
	p.diskMu.Lock()
	defer p.diskMu.Unlock()
	k := toKey(l.Attempt)
	dir := jobDir(spool, k)
	err := os.Mkdir(dir, 0o700)
	if errors.Is(err, os.ErrNotExist) {
		// The spool directory is new or was deleted, for example by a cleanup job.
		if err = ensureOwnedDir(spool); err == nil {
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
