package noded

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/internal/owneddir"
)

const (
	// spoolName is the directory in the data directory that holds the files of running jobs.
	spoolName = "spool"
	// spoolBootName is a symlink in the data directory. Its target is the ID of the boot that the
	// spool's files belong to.
	spoolBootName = "spool.boot"
)

func (p *preparer) spoolDir() string { return filepath.Join(p.cfg.DataDir, spoolName) }

// initSpool creates the spool directory, and empties it on the first start after a boot.
func (p *preparer) initSpool() error {
	marker := filepath.Join(p.cfg.DataDir, spoolBootName)
	if boot, err := os.Readlink(marker); err == nil && boot != p.bootID {
		if err := owneddir.Remove(p.spoolDir()); err != nil {
			p.log.Warn("failed to remove the files of jobs from before the boot", "err", err)
		}
		if err := os.Remove(marker); err != nil { // or the next start would remove those of running jobs
			return err
		}
	}
	if err := os.Symlink(p.bootID, marker); err != nil && !errors.Is(err, fs.ErrExist) {
		p.log.Warn("failed to record the boot of the spool directory", "err", err)
	}
	if err := owneddir.Ensure(p.spoolDir()); err != nil {
		return fmt.Errorf("spool directory: %w", err)
	}
	exposure, err := owneddir.Inspect(p.spoolDir(), os.Geteuid())
	if exposure.Closed != "" && os.Geteuid() == 0 {
		p.log.Warn("users cannot reach their jobs' scripts; run chmod o+x on the directory", "dir", exposure.Closed)
	}
	return err
}

// openSpool returns a handle to the spool directory, which the caller must close.
func (p *preparer) openSpool() (*os.Root, error) {
	if err := owneddir.Ensure(p.spoolDir()); err != nil {
		return nil, err
	}
	return os.OpenRoot(p.spoolDir())
}

// checkSpoolMount returns an error if the kernel would not run the scripts in the spool directory.
func (p *preparer) checkSpoolMount() error {
	var st unix.Statfs_t
	if unix.Statfs(p.spoolDir(), &st) == nil && st.Flags&unix.ST_NOEXEC != 0 {
		return fmt.Errorf("%s is mounted noexec", p.spoolDir())
	}
	return nil
}

// replaceSpoolFile atomically replaces a file in the spool directory with one that only the user of l can
// read. If allowsPartial is set, it does so even if data cannot be written.
func (p *preparer) replaceSpoolFile(l *pb.Launch, name string, data []byte, allowsPartial bool) error {
	spool, err := p.openSpool()
	if err != nil {
		return err
	}
	defer spool.Close()
	temp := name + ".new"
	spool.Remove(temp) // left by a crash; if it remains, the creation fails
	err = owneddir.CreateFileFor(spool, temp, data, 0o400, l.Uid, l.Gid)
	if err != nil && !allowsPartial {
		spool.Remove(temp)
		return err
	}
	return errors.Join(err, spool.Rename(temp, name))
}

// removeSpoolFile removes a file from the spool directory, if it exists.
func (p *preparer) removeSpoolFile(name string) error {
	spool, err := owneddir.Open(p.spoolDir())
	if err == nil {
		defer spool.Close()
		err = spool.Remove(name)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
