package noded

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/internal/owneddir"
	"muster/internal/rmtree"
	"muster/noded/shepherd"
)

// removeFiles removes an attempt's launch record, its node list and, for a batch launch, its job
// directory.
func (p *preparer) removeFiles(k shepherd.Key, batch bool) {
	if batch {
		p.removeJobDirOf(k)
	}
	p.removeNodeList(k)
	p.removeRecord(k)
}

// findJobDir returns an attempt's job directory, in whichever spool directory holds it.
func (p *preparer) findJobDir(k shepherd.Key) string {
	dir := jobDir(p.cfg.SpoolDir, k)
	if unix.Access(dir, unix.F_OK) == unix.ENOENT {
		return jobDir(p.diskSpoolDir(), k)
	}
	return dir
}

// removeJobDirOf removes an attempt's job directory and logs any error.
func (p *preparer) removeJobDirOf(k shepherd.Key) {
	if err := p.removeJobDir(p.findJobDir(k)); err != nil {
		p.log.Warn("failed to remove job directory", "job", k.Job, "err", err)
	}
}

func (p *preparer) removeRecord(k shepherd.Key) {
	if err := p.records.Remove(toPBAttempt(k)); err != nil {
		p.log.Error("failed to remove launch record", "job", k.Job, "err", err)
	}
}

// scriptName is the file name of the batch script in the job directory.
const scriptName = "slurm_script"

// removePlainJobDir removes a job directory that holds only the script, as nearly all do, and
// reports whether it did. That costs half as much as walking the directory.
func (p *preparer) removePlainJobDir(dir string) bool {
	p.diskMu.Lock()
	defer p.diskMu.Unlock()
	return unix.Unlink(filepath.Join(dir, scriptName)) == nil && unix.Rmdir(dir) == nil
}

// removeJobDir removes a job directory with whatever tree the user has created in it.
func (p *preparer) removeJobDir(dir string) error {
	if p.removePlainJobDir(dir) {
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
		if err = owneddir.Ensure(spool); err == nil {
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
