package noded

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"muster/api/pb"
	"muster/internal/owneddir"
	"muster/noded/shepherd"
)

// scriptName is the file name of the batch script in the job directory.
const scriptName = "slurm_script"

// jobDir returns the directory that holds an attempt's script. It belongs to the daemon, so the job cannot
// create, rename or remove anything in it.
func (p *preparer) jobDir(k shepherd.Key) string {
	name := fmt.Sprintf("job%05d", k.Job)
	if k.Attempt > 0 {
		name += "." + strconv.FormatUint(uint64(k.Attempt), 10)
	}
	return filepath.Join(p.spoolDir(), name)
}

// writeScript creates the job directory with the batch script, and returns the script's path.
func (p *preparer) writeScript(l *pb.Launch, script []byte) (string, error) {
	p.diskMu.Lock()
	defer p.diskMu.Unlock()
	k := toKey(l.Attempt)
	dir, err := p.createJobDir(k)
	if err != nil {
		return "", fmt.Errorf("create directory for job %s: %w", k, err)
	}
	defer dir.Close()
	if err := owneddir.CreateFileFor(dir, scriptName, script, 0o500, l.Uid, l.Gid); err != nil {
		return "", fmt.Errorf("write script of job %s: %w", k, err)
	}
	return filepath.Join(p.jobDir(k), scriptName), nil
}

// createJobDir returns a handle to a new, empty job directory.
func (p *preparer) createJobDir(k shepherd.Key) (*os.Root, error) {
	spool, err := p.openSpool()
	if err != nil {
		return nil, err
	}
	defer spool.Close()
	name := filepath.Base(p.jobDir(k))
	err = spool.Mkdir(name, owneddir.Mode)
	if errors.Is(err, fs.ErrExist) { // left over from an attempt that was never launched
		err = errors.Join(owneddir.Remove(p.jobDir(k)), spool.Mkdir(name, owneddir.Mode))
	}
	if err != nil {
		return nil, err
	}
	if err := spool.Chmod(name, owneddir.Mode); err != nil { // whatever the umask
		return nil, err
	}
	return spool.OpenRoot(name)
}

// removeFiles removes an attempt's launch record, its node list and, for a batch launch, its job
// directory.
func (p *preparer) removeFiles(k shepherd.Key, batch bool) {
	if batch {
		p.removeJobDir(k)
	}
	p.removeNodeList(k)
	p.removeRecord(k)
}

// removeJobDir removes an attempt's job directory and logs any error.
func (p *preparer) removeJobDir(k shepherd.Key) {
	p.diskMu.Lock()
	defer p.diskMu.Unlock()
	if err := owneddir.Remove(p.jobDir(k)); err != nil {
		p.log.Warn("failed to remove job directory", "job", k.Job, "err", err)
	}
}

func (p *preparer) removeRecord(k shepherd.Key) {
	if err := p.records.Remove(toPBAttempt(k)); err != nil {
		p.log.Error("failed to remove launch record", "job", k.Job, "err", err)
	}
}

func toKey(a *pb.Attempt) shepherd.Key { return shepherd.Key{Job: a.GetJob(), Attempt: a.GetAttempt()} }

func toPBAttempt(k shepherd.Key) *pb.Attempt { return &pb.Attempt{Job: k.Job, Attempt: k.Attempt} }
