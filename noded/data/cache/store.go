// Package cache implements a node's cache of image layers, named containers and datasets.
//
// Each user has a directory of their own, which the user's processes fill through a Store. Entries are
// never shared between users, because a user could otherwise read or poison another user's data. noded
// only measures and evicts entries, and never interprets their contents.
//
// The layout is:
//
//	UID/KIND-HASH/            an entry; its modification time is the time of its last use
//	UID/KIND-HASH/data/       Entry.Dir
//	UID/KIND-HASH/label       a symbolic link whose target is the label, so that root need not open a file
//	UID/KIND-HASH/pin.NAME    keeps the entry while pins/NAME resolves
//	UID/fill-KIND-HASH/       an entry that is being filled
//	UID/temp-RANDOM/          see Store.Temp
//	pins/NAME                 see Manager.AddPin
//	probe/                    see Manager.CreateProbeDir
//	trash/                    evicted entries that are being removed
//
// A process holds a shared flock(2) on the directory of each entry that it uses. Filling, renaming or
// removing a directory requires the exclusive lock. Anything in UID/ that is neither an entry nor locked is
// garbage.
package cache

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/dirtree"
	"muster/internal/retry"
)

// Names in the layout.
const (
	dataName   = "data"
	labelName  = "label"
	pinPrefix  = "pin."
	fillPrefix = "fill-"
	tempPrefix = "temp-"
)

const (
	hashBytes     = 16
	maxLabelBytes = 512
	// maxFillPoll bounds the interval at which Get checks for the end of another caller's fill. It polls
	// because a blocking flock(2) cannot be canceled.
	maxFillPoll = 50 * time.Millisecond
)

// Kind is a class of entries.
type Kind string

// Kinds of entries.
const (
	Image     Kind = "image"     // the manifest and configuration of an image, or an unpacked squashfs file
	Layer     Kind = "layer"     // an unpacked image layer
	Container Kind = "container" // the changes to a named container; mutable, and evicted only from a full disk
	Dataset   Kind = "dataset"   // a copy of a stage-in source
)

// ErrNotFound is returned by Store.Lookup for a missing entry.
var ErrNotFound = errors.New("not in the cache")

// ID identifies an entry among the entries of one user.
type ID struct {
	Kind Kind
	Key  string // any text
	// Label is the name that muster cache shows, such as an image reference. The layers of an image
	// have the label of the image. It is not part of the entry's identity.
	Label string
}

// name returns the name of the entry's directory.
func (id ID) name() string {
	sum := sha256.Sum256([]byte(id.Key))
	return string(id.Kind) + "-" + hex.EncodeToString(sum[:hashBytes])
}

// Store is one user's part of the cache. It is safe for concurrent use by goroutines and processes.
type Store struct {
	dir      string
	maxBytes int64
}

// Open returns the Store in dir, which belongs to the calling user. maxBytes is the size of the node's
// cache.
func Open(dir string, maxBytes int64) (*Store, error) {
	if err := unix.Access(dir, unix.R_OK|unix.W_OK|unix.X_OK); err != nil {
		return nil, fmt.Errorf("open cache directory %s: %w", dir, err)
	}
	return &Store{dir: dir, maxBytes: maxBytes}, nil
}

// MaxBytes returns the size of the node's cache, which no entry may exceed.
func (s *Store) MaxBytes() int64 { return s.maxBytes }

// Lookup returns an existing entry, or ErrNotFound.
func (s *Store) Lookup(id ID) (*Entry, error) { return hold(filepath.Join(s.dir, id.name())) }

// hold locks the entry at path for use, or returns ErrNotFound.
func hold(path string) (*Entry, error) {
	for {
		// An entry is locked exclusively only for an instant, so this may block.
		lock, err := lockDir(path, unix.LOCK_SH)
		switch {
		case err == nil:
			touch(lock)
			return newEntry(path, lock), nil
		case errors.Is(err, os.ErrNotExist):
			return nil, ErrNotFound
		case !errors.Is(err, errMoved):
			return nil, err
		}
	}
}

// Get returns an entry and, if it is missing, first calls fill to create its contents in an empty
// directory, which is renamed afterwards. Concurrent callers wait for a single fill. The entry appears
// only when it is complete and, unless it is a Container, on disk: a fill that fails or is killed leaves
// no entry.
func (s *Store) Get(ctx context.Context, id ID, fill func(dir string) error) (*Entry, error) {
	backoff := retry.Backoff{Min: time.Millisecond, Max: maxFillPoll}
	for {
		entry, err := s.Lookup(id)
		if !errors.Is(err, ErrNotFound) {
			return entry, err
		}
		entry, err = s.tryFill(id, fill)
		if err != errRetry {
			return entry, ExplainFullDisk(s.dir, err)
		}
		if !backoff.Wait(ctx) {
			return nil, context.Cause(ctx)
		}
	}
}

// errRetry reports that another process is filling, or has just filled, an entry.
var errRetry = errors.New("the entry is busy")

// tryFill creates an entry, or returns errRetry.
func (s *Store) tryFill(id ID, fill func(dir string) error) (_ *Entry, err error) {
	path := filepath.Join(s.dir, id.name())
	work := filepath.Join(s.dir, fillPrefix+id.name())
	if err := os.Mkdir(work, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, err
	}
	lock, err := lockDir(work, unix.LOCK_EX|unix.LOCK_NB)
	if isLost(err) {
		return nil, errRetry
	}
	if err != nil {
		return nil, err
	}
	defer func() {
		if err == nil {
			return
		}
		if removeErr := dirtree.Remove(work); removeErr != nil && err == errRetry {
			err = removeErr
		}
		lock.Close()
	}()
	if _, err := os.Lstat(path); err == nil {
		return nil, errRetry
	}
	if leftovers, _ := lock.Readdirnames(1); len(leftovers) > 0 { // an earlier fill was killed
		return nil, errRetry
	}
	if err := populate(work, id.Label, fill); err != nil {
		return nil, err
	}
	if id.Kind != Container {
		if err := unix.Syncfs(int(lock.Fd())); err != nil {
			return nil, fmt.Errorf("sync %s: %w", work, err)
		}
	}
	touch(lock)
	// Linux downgrades a lock atomically.
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_SH); err != nil {
		return nil, fmt.Errorf("lock %s: %w", work, err)
	}
	if err := os.Rename(work, path); err != nil {
		return nil, err
	}
	return newEntry(path, lock), nil
}

// populate creates the label and the data of an entry in dir.
func populate(dir, label string, fill func(dir string) error) error {
	label = strings.ReplaceAll(label[:min(len(label), maxLabelBytes)], "\x00", "")
	if label != "" {
		if err := os.Symlink(label, filepath.Join(dir, labelName)); err != nil {
			return err
		}
	}
	// The name is unique so that a surviving child process of a killed fill cannot write to this fill.
	data := filepath.Join(dir, rand.Text())
	if err := os.Mkdir(data, 0o755); err != nil {
		return err
	}
	if err := fill(data); err != nil {
		return err
	}
	return os.Rename(data, filepath.Join(dir, dataName))
}

// Temp returns an empty directory that is removed some time after it is released or the process exits.
func (s *Store) Temp() (*Entry, error) {
	for {
		path := filepath.Join(s.dir, tempPrefix+rand.Text())
		if err := os.Mkdir(path, 0o700); err != nil {
			return nil, ExplainFullDisk(s.dir, err)
		}
		lock, err := lockDir(path, unix.LOCK_SH|unix.LOCK_NB)
		if isLost(err) {
			continue // noded took the unlocked directory for garbage
		}
		if err != nil {
			return nil, err
		}
		entry := newEntry(path, lock)
		if err := os.Mkdir(entry.Dir, 0o755); err != nil {
			lock.Close()
			return nil, ExplainFullDisk(s.dir, err)
		}
		return entry, nil
	}
}

// fullDiskError is an error that a full disk caused, with the remedy.
type fullDiskError struct {
	dir string
	err error
}

func (e *fullDiskError) Error() string {
	return fmt.Sprintf("the disk of the cache directory %s is full: free space with `muster cache prune`, "+
		"or ask the administrator to move the cache to a larger disk: %v", e.dir, e.err)
}

func (e *fullDiskError) Unwrap() error { return e.err }

// ExplainFullDisk adds the remedy to an error that a full disk caused in the cache directory dir. It
// returns other errors, and errors that already have the remedy, unchanged.
func ExplainFullDisk(dir string, err error) error {
	_, isExplained := errors.AsType[*fullDiskError](err)
	if !isExplained && (errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT)) {
		return &fullDiskError{dir: dir, err: err}
	}
	return err
}

// Entry is a directory in the cache. It cannot be evicted until it is released or the process exits. The
// caller must keep the Entry reachable, because the garbage collector also releases it.
type Entry struct {
	Dir  string
	lock *os.File
}

func newEntry(path string, lock *os.File) *Entry {
	return &Entry{Dir: filepath.Join(path, dataName), lock: lock}
}

// Release allows the entry to be evicted. Further calls have no effect.
func (e *Entry) Release() {
	touch(e.lock)
	e.lock.Close()
}

// Pin keeps a Dataset entry, even after this process exits, for as long as the pin that noded created with
// Manager.AddPin lasts.
func (e *Entry) Pin(name string) error {
	return os.WriteFile(filepath.Join(filepath.Dir(e.Dir), pinPrefix+name), nil, 0o600)
}

// errMoved reports that a directory was renamed or removed before it could be locked.
var errMoved = errors.New("the directory has moved")

// isLost reports whether lockDir failed because another process holds or has removed the directory.
func isLost(err error) bool {
	return errors.Is(err, unix.EWOULDBLOCK) || errors.Is(err, errMoved) || errors.Is(err, os.ErrNotExist)
}

// lockDir opens the directory at path and locks it with the given flock(2) operation.
func lockDir(path string, operation int) (*os.File, error) {
	dir, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	if err := lockAt(dir, path, operation); err != nil {
		dir.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return dir, nil
}

// lockAt locks dir, and returns errMoved unless dir is still at path.
func lockAt(dir *os.File, path string, operation int) error {
	err := unix.Flock(int(dir.Fd()), operation)
	for err == unix.EINTR {
		err = unix.Flock(int(dir.Fd()), operation)
	}
	if err != nil {
		return err
	}
	locked, err := dirtree.StatAt(int(dir.Fd()), "")
	if err != nil {
		return err
	}
	current, err := dirtree.StatAt(unix.AT_FDCWD, path)
	if err != nil || current.Ino != locked.Ino {
		return errMoved
	}
	return nil
}

// touch records a use of the entry. A failure only affects the order of eviction.
func touch(dir *os.File) {
	now := unix.NsecToTimespec(time.Now().UnixNano())
	unix.UtimesNanoAt(int(dir.Fd()), ".", []unix.Timespec{now, now}, 0)
}
