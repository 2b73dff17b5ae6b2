// Package spool manages the directory that holds the files of a node's running jobs. The directory and the
// job directories in it belong to the daemon, so a job cannot create, rename or remove anything there.
package spool

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"muster/internal/dirtree"
	"muster/internal/owneddir"
	"muster/noded/shepherd"
)

const (
	// dirName is the name of the spool directory in the data directory.
	dirName = "spool"
	// bootName is a symlink in the data directory. Its target is the ID of the boot that the
	// spool's files belong to.
	bootName = "spool.boot"
	// emptyName is a directory in the data directory that holds emptied job directories, named from 0. Renaming one
	// costs a fraction of allocating and freeing its inode and block.
	emptyName = "spool.empty"
	// scriptName is the file name of the batch script in the job directory.
	scriptName = shepherd.ScriptName
)

// Dir is the spool directory. It is safe for concurrent use.
type Dir struct {
	Path string

	// mu serializes the creation and removal of job directories. Threads that contend for one directory
	// spin in the kernel, which cost twice as much as the work itself.
	mu      sync.Mutex
	emptied int // directories in emptyName; at most the number of jobs that have run at once
}

// Open creates the spool directory in dataDir, and empties it on the first start after a boot.
func Open(dataDir, bootID string, log *slog.Logger) (*Dir, error) {
	d := &Dir{Path: filepath.Join(dataDir, dirName)}
	marker := filepath.Join(dataDir, bootName)
	if boot, err := os.Readlink(marker); err == nil && boot != bootID {
		if err := owneddir.Remove(d.Path); err != nil {
			log.Warn("failed to remove the files of jobs from before the boot", "err", err)
		}
		if err := os.Remove(marker); err != nil { // or the next start would remove those of running jobs
			return nil, err
		}
	}
	if err := os.Symlink(bootID, marker); err != nil && !errors.Is(err, fs.ErrExist) {
		log.Warn("failed to record the boot of the spool directory", "err", err)
	}
	if err := owneddir.Ensure(d.Path); err != nil {
		return nil, fmt.Errorf("spool directory: %w", err)
	}
	empty := filepath.Join(dataDir, emptyName)
	if err := errors.Join(owneddir.Remove(empty), owneddir.Ensure(empty)); err != nil {
		log.Warn("failed to clear the unused job directories", "err", err)
	}
	err := owneddir.Ensure(FallbackDir(d.Path))
	if err == nil {
		err = os.Chmod(FallbackDir(d.Path), owneddir.Mode&^0o200) // without root, the tasks are its owner
	}
	if err != nil {
		log.Warn("failed to create the directory for tasks whose working directory is missing", "err", err)
	}
	exposure, err := owneddir.Inspect(d.Path, os.Geteuid())
	if exposure.Closed != "" && os.Geteuid() == 0 {
		log.Warn("users cannot reach their jobs' scripts; run chmod o+x on the directory", "dir", exposure.Closed)
	}
	return d, err
}

// FallbackDir returns the empty directory, beside the spool, in which a task runs if the node lacks the one that it has
// inherited. In /, a relative path such as tmp/* would name real files.
func FallbackDir(spoolDir string) string { return filepath.Join(filepath.Dir(spoolDir), "empty") }

// open returns a handle to the directory, which the caller must close.
func (d *Dir) open() (*os.Root, error) {
	if err := owneddir.Ensure(d.Path); err != nil {
		return nil, err
	}
	return os.OpenRoot(d.Path)
}

// CheckMount returns an error if the kernel would not run the scripts in the directory.
func (d *Dir) CheckMount() error {
	var st unix.Statfs_t
	if unix.Statfs(d.Path, &st) == nil && st.Flags&unix.ST_NOEXEC != 0 {
		return fmt.Errorf("%s is mounted noexec", d.Path)
	}
	return nil
}

// ReplaceFile atomically replaces a file with one that only uid can read. If allowsPartial is set, it does
// so even if data cannot be written.
func (d *Dir) ReplaceFile(name string, data []byte, uid, gid uint32, allowsPartial bool) error {
	root, err := d.open()
	if err != nil {
		return err
	}
	defer root.Close()
	temp := name + ".new"
	root.Remove(temp) // left by a crash; if it remains, the creation fails
	err = owneddir.CreateFileFor(root, temp, data, 0o400, uid, gid)
	if err != nil && !allowsPartial {
		root.Remove(temp)
		return err
	}
	return errors.Join(err, root.Rename(temp, name))
}

// RemoveFile removes a file, if it exists.
func (d *Dir) RemoveFile(name string) error {
	root, err := owneddir.Open(d.Path)
	if err == nil {
		defer root.Close()
		err = root.Remove(name)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// JobDir returns the directory that holds an attempt's script.
func (d *Dir) JobDir(k shepherd.Key) string {
	name := fmt.Sprintf("job%05d", k.Job)
	if k.Attempt > 0 {
		name += "." + strconv.FormatUint(uint64(k.Attempt), 10)
	}
	return filepath.Join(d.Path, name)
}

// WriteScript creates the job directory with the batch script, and returns the script's path.
func (d *Dir) WriteScript(k shepherd.Key, script []byte, uid, gid uint32) (string, error) {
	d.mu.Lock()
	dir, err := d.createJobDir(k)
	d.mu.Unlock() // CreateFileFor can wait for a child process
	if err != nil {
		return "", fmt.Errorf("create directory for job %s: %w", k, err)
	}
	defer dir.Close()
	if err := owneddir.CreateFileFor(dir, scriptName, script, 0o500, uid, gid); err != nil {
		return "", fmt.Errorf("write script of job %s: %w", k, err)
	}
	return d.ScriptPath(k), nil
}

// ScriptPath returns the path of an attempt's batch script.
func (d *Dir) ScriptPath(k shepherd.Key) string { return filepath.Join(d.JobDir(k), scriptName) }

// createJobDir returns a handle to a new, empty job directory.
func (d *Dir) createJobDir(k shepherd.Key) (*os.Root, error) {
	if err := owneddir.Ensure(d.Path); err != nil {
		return nil, err
	}
	dir := d.JobDir(k)
	if d.emptied > 0 {
		d.emptied--
		if unix.Rename(d.emptyPath(), dir) == nil {
			return os.OpenRoot(dir)
		}
	}
	// An attempt that was never launched may have left one.
	if err := errors.Join(dirtree.Remove(dir), owneddir.Ensure(dir)); err != nil {
		return nil, err
	}
	return os.OpenRoot(dir)
}

// emptyPath returns the first unused name in emptyName.
func (d *Dir) emptyPath() string {
	return filepath.Join(filepath.Dir(d.Path), emptyName, strconv.Itoa(d.emptied))
}

// RemoveJobDir removes an attempt's job directory, if it exists.
func (d *Dir) RemoveJobDir(k shepherd.Key) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	dir := d.JobDir(k)
	if owneddir.Check(dir) == nil && unix.Unlink(filepath.Join(dir, scriptName)) == nil {
		if rest, err := os.ReadDir(dir); err == nil && len(rest) == 0 && unix.Rename(dir, d.emptyPath()) == nil {
			d.emptied++
			return nil
		}
	}
	return owneddir.Remove(dir)
}
