package codesnap

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
)

// Store is a user's private directory of snapshots. Its methods may be called concurrently, also from several hosts.
type Store struct {
	Dir string // absolute
}

// The subdirectories of a store.
const (
	objectsDir = "objects" // contents, by their hash
	listsDir   = "lists"   // manifests, by their ID
	writesDir  = "writes"  // the notes of jobs' writes, by project and path
	hashesDir  = "hashes"  // the hashes of each project's files, so that unchanged ones need not be read
	trashDir   = "trash"   // what each cleaning has set aside; see Clean
	tempDir    = "tmp"     // files that are being written
)

// idLength is the number of hexadecimal digits in a snapshot's ID, which is the start of its manifest's hash.
const idLength = 32

var errDamaged = errors.New("damaged")

func digest(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:idLength/2])
}

func isID(text string) bool {
	return len(text) == idLength && strings.Trim(text, "0123456789abcdef") == ""
}

// Load returns a snapshot's manifest. The error matches fs.ErrNotExist if the store does not have it.
func (s Store) Load(id string) (*Manifest, error) {
	if !isID(id) {
		return nil, fmt.Errorf("%.80q is not the ID of a snapshot", id)
	}
	path := s.listPath(id)
	data, err := retrieve(s, path, os.ReadFile)
	if err != nil {
		return nil, fmt.Errorf("cannot read snapshot %.8s: %w", id, err)
	}
	if digest(data) != id {
		return nil, fmt.Errorf("snapshot %.8s is %w: %s has been changed", id, errDamaged, path)
	}
	m, err := decodeManifest(data)
	if err != nil {
		return nil, fmt.Errorf("cannot read snapshot %.8s in %s: %w", id, path, err)
	}
	return m, nil
}

func (s Store) listPath(id string) string { return filepath.Join(s.Dir, listsDir, id) }

// ObjectPath returns the usual place of a content. Read it with Open, which also finds it during a cleaning.
func (s Store) ObjectPath(h Hash) string {
	name := h.String()
	return filepath.Join(s.Dir, objectsDir, name[:1], name[1:])
}

// Open opens the content of a listed file for reading.
func (s Store) Open(f *File) (*os.File, error) { return retrieve(s, s.ObjectPath(f.Hash), os.Open) }

// ReadFile returns the content of a listed file, or the target of a link, and verifies its hash.
func (s Store) ReadFile(f *File) ([]byte, error) {
	data, err := retrieve(s, s.ObjectPath(f.Hash), os.ReadFile)
	if err != nil {
		return nil, fmt.Errorf("cannot read the snapshot's copy of %s: %w", f.Path, err)
	}
	if sha256.Sum256(data) != f.Hash {
		return nil, fmt.Errorf("the snapshot's copy of %s is damaged: %s has been changed", f.Path, s.ObjectPath(f.Hash))
	}
	return data, nil
}

// Check fails if the content of a listed file is missing or has the wrong size. It costs one stat for each file.
func (s Store) Check(m *Manifest) error {
	return parallel(len(m.Files), func(i int) error {
		f := &m.Files[i]
		info, err := retrieve(s, s.ObjectPath(f.Hash), os.Stat)
		if err != nil {
			return fmt.Errorf("cannot read the snapshot's copy of %s: %w", f.Path, err)
		}
		if info.Size() != f.Size {
			return fmt.Errorf("the snapshot's copy of %s is damaged: %s has the wrong size", f.Path, s.ObjectPath(f.Hash))
		}
		return nil
	})
}

// retrieve calls get for a list or a content, wherever a cleaning has put it.
func retrieve[T any](s Store, path string, get func(string) (T, error)) (T, error) {
	result, err := fresh(path, get)
	if !errors.Is(err, fs.ErrNotExist) {
		return result, err
	}
	bins, _ := fresh(filepath.Join(s.Dir, trashDir), os.ReadDir) // the last call reports the failure
	for _, bin := range bins {
		if result, err := fresh(filepath.Join(s.Dir, trashDir, bin.Name(), s.trashName(path)), get); !errors.Is(err, fs.ErrNotExist) {
			return result, err
		}
	}
	return fresh(path, get) // it may have been put back meanwhile
}

// fresh calls get, and again if the file seems to be missing. An NFS client remembers a missing name for up to a
// minute, unless the directory is opened.
func fresh[T any](path string, get func(string) (T, error)) (T, error) {
	result, err := get(path)
	if errors.Is(err, fs.ErrNotExist) && revalidate(filepath.Dir(path)) {
		return get(path)
	}
	return result, err
}

// revalidate opens a directory, and reports whether it exists.
func revalidate(dir string) bool {
	f, err := os.Open(dir)
	if errors.Is(err, fs.ErrNotExist) && filepath.Dir(dir) != dir && revalidate(filepath.Dir(dir)) {
		f, err = os.Open(dir)
	}
	if err != nil {
		return false
	}
	f.Close()
	return true
}

func readFresh(path string) ([]byte, error) { return fresh(path, os.ReadFile) }

// put creates or replaces a file of the store, so that no reader sees a part of it.
func (s Store) put(path string, data []byte) error { return s.write(path, data, os.Rename) }

// add creates a file whose name follows from its content, unless it is there.
func (s Store) add(path string, data []byte) error {
	if hasSize(path, int64(len(data))) {
		return nil
	}
	return s.write(path, data, settle)
}

// settle moves a file to a name that follows from its content. An intact file of that name stays, because on NFS, its
// readers on other hosts would fail if it were replaced.
func settle(from, to string) error {
	info, err := os.Lstat(from)
	if err != nil {
		return err
	}
	if os.Link(from, to) == nil || hasSize(to, info.Size()) {
		return os.Remove(from)
	}
	return os.Rename(from, to)
}

// hasSize reports whether a file is there and complete. It may have been cut short by a crash of the host.
func hasSize(path string, size int64) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Size() == size
}

func (s Store) createTemp() (f *os.File, err error) {
	dir := filepath.Join(s.Dir, tempDir)
	err = inDir(dir, func() error {
		f, err = os.CreateTemp(dir, "")
		return err
	})
	return f, err
}

func (s Store) write(path string, data []byte, move func(from, to string) error) error {
	f, err := s.createTemp()
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Close()); err == nil {
		err = inDir(filepath.Dir(path), func() error { return move(f.Name(), path) })
	}
	if err != nil {
		os.Remove(f.Name())
	}
	return err
}

// inDir calls create, and again if it first has to make the directory.
func inDir(dir string, create func() error) error {
	if err := create(); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return create()
}

// parallel calls do for each index below n, and returns the first error. Several calls at once hide the latency of a file server.
func parallel(n int, do func(i int) error) error {
	var next atomic.Int64
	var failure atomic.Pointer[error]
	var workers sync.WaitGroup
	for range min(n, max(8, min(runtime.GOMAXPROCS(0), 16))) {
		workers.Go(func() {
			for i := int(next.Add(1) - 1); i < n && failure.Load() == nil; i = int(next.Add(1) - 1) {
				if err := do(i); err != nil {
					failure.CompareAndSwap(nil, new(err))
				}
			}
		})
	}
	workers.Wait()
	if err := failure.Load(); err != nil {
		return *err
	}
	return nil
}
