// Package dataset keeps read-only copies of stage-in sources in a node's cache (sbatch --stage-in-cached).
// It runs as the job's user, so a job reaches only the sources that its user may read.
package dataset

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"muster/internal/sharedpath"
	"muster/noded/data/cache"
)

// Names in a dataset's cache entry.
const (
	filesName  = "files"  // the destination of the copy
	digestName = "digest" // Summary.Digest of the files
)

// labelDigits is the length of a derived version in a label.
const labelDigits = 12

// Request describes one dataset of a job.
type Request struct {
	Source  string // an absolute path, or a remote source that Copy understands
	Version string // "" derives the version from the source's contents
	// Scratch is the job's scratch directory, which receives symbolic links to the copy.
	Scratch string
	Pin     string // see cache.Entry.Pin
	// Copy copies a source into an existing directory.
	Copy func(source, dir string) error
	// List describes a remote source. If it is nil, such a source needs a version.
	List func() (*Summary, error)
}

// Stage makes a dataset appear in the scratch directory, and first copies it to the cache if necessary.
func Stage(ctx context.Context, store *cache.Store, req Request) error {
	src, err := openSource(req.Source, req.Version, req.List)
	if err != nil {
		return err
	}
	entry, err := getIntact(ctx, store, src, req.Copy)
	if err != nil {
		return err
	}
	defer entry.Release()
	if err := entry.Pin(req.Pin); err != nil {
		return err
	}
	files := filepath.Join(entry.Dir, filesName)
	copies, err := os.ReadDir(files)
	if err != nil {
		return err
	}
	for _, c := range copies {
		name := c.Name()
		if len(copies) == 1 && filepath.IsAbs(src.path) && name == filepath.Base(src.path) {
			name = filepath.Base(req.Source) // differs if the source is a symbolic link
		}
		if err := os.Symlink(filepath.Join(files, c.Name()), filepath.Join(req.Scratch, name)); err != nil {
			return fmt.Errorf("add %s to the scratch directory: %w", name, err)
		}
	}
	return nil
}

// source is a version of a dataset's source.
type source struct {
	path    string // as passed to the copy program
	version string
	label   string
	list    func() (*Summary, error) // nil if the source cannot be listed
	// contents is nil until the copy starts if the user has given a version.
	contents *Summary
}

// openSource checks that a local source is readable, and derives the version of any source if there is none.
func openSource(path, version string, listRemote func() (*Summary, error)) (src *source, err error) {
	src = &source{path: path, version: version, label: path + "@" + version, list: listRemote}
	if filepath.IsAbs(path) {
		if src.path, err = resolveLocal(path); err != nil {
			return nil, err
		}
		src.list = func() (*Summary, error) { return summarizeSource(src.path) }
	}
	if version != "" {
		return src, nil
	}
	if src.list == nil {
		return nil, fmt.Errorf("remote source %s needs a version: append @VERSION", path)
	}
	if src.contents, err = src.list(); err != nil {
		return nil, err
	}
	src.version = src.contents.Digest
	src.label += src.version[:labelDigits]
	return src, nil
}

// resolveLocal returns the path to copy for a local source, if the user may read it.
func resolveLocal(path string) (string, error) {
	info, err := os.Lstat(path)
	if err == nil && info.Mode()&fs.ModeSymlink != 0 { // a copy of the link itself would cache nothing
		var target *sharedpath.Source
		if target, err = sharedpath.ResolveSource(path); err == nil {
			path = target.Path
		}
	}
	if err != nil {
		return "", err
	}
	return path, checkReadable(path)
}

// getIntact returns an entry with an unmodified copy of src. Permission bits do not stop root or a user's
// chmod, and other jobs may still be reading a modified copy, so the replacement gets a key of its own.
func getIntact(ctx context.Context, store *cache.Store, src *source, copyTo func(source, dir string) error) (*cache.Entry, error) {
	for generation := 0; ; generation++ {
		id := cache.ID{Kind: cache.Dataset, Key: fmt.Sprintf("%q %q %d", src.path, src.version, generation), Label: src.label}
		filled := false
		entry, err := store.Get(ctx, id, func(dir string) error {
			filled = true
			return src.fill(dir, store.MaxBytes(), copyTo)
		})
		if err != nil || filled || isIntact(entry.Dir) {
			return entry, err
		}
		entry.Release()
	}
}

// fill copies the source to the cache entry in dir.
func (s *source) fill(dir string, maxBytes int64, copyTo func(source, dir string) error) error {
	var err error
	before := s.contents
	if before == nil && s.list != nil {
		before, err = s.list()
		if err != nil {
			return err
		}
	}
	if before != nil && before.Bytes > maxBytes {
		return tooLargeError(before.Bytes, maxBytes)
	}
	files := filepath.Join(dir, filesName)
	if err := os.Mkdir(files, 0o755); err != nil {
		return err
	}
	if err := copyTo(s.path, files); err != nil {
		return blameFullDisk(dir, err)
	}
	if before != nil {
		after, err := s.list()
		if err != nil {
			return err
		}
		if after.Digest != before.Digest {
			return fmt.Errorf("%s changed while it was being copied; run the job when the source is complete", s.path)
		}
	}
	if err := makeReadOnly(files); err != nil {
		return err
	}
	copied, err := summarizeCopy(files)
	if err != nil {
		return err
	}
	if copied.Bytes > maxBytes {
		return tooLargeError(copied.Bytes, maxBytes)
	}
	return os.WriteFile(filepath.Join(dir, digestName), []byte(copied.Digest), 0o400)
}

func tooLargeError(bytes, maxBytes int64) error {
	return fmt.Errorf("the dataset has %d MB but the node's cache holds %d MB: use --stage-in, or ask the administrator for a larger cache",
		bytes>>20, maxBytes>>20)
}

// blameFullDisk adds ENOSPC to the failure of a copy program if the disk of dir is full.
func blameFullDisk(dir string, err error) error {
	const fullBytes = 1 << 20
	var stat unix.Statfs_t
	if unix.Statfs(dir, &stat) == nil && int64(stat.Bavail)*int64(stat.Bsize) < fullBytes {
		return fmt.Errorf("%w: %w", unix.ENOSPC, err)
	}
	return err
}

func makeReadOnly(root string) error {
	return filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.Type() == fs.ModeSymlink {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		// The user owns the copy, even if only the group's or others' bits gave access to the source.
		mode := info.Mode().Perm()&^0o222 | 0o400
		if d.IsDir() {
			mode |= 0o100
		}
		return os.Chmod(path, mode)
	})
}

func isIntact(dir string) bool {
	want, err := os.ReadFile(filepath.Join(dir, digestName))
	if err != nil {
		return false
	}
	got, err := summarizeCopy(filepath.Join(dir, filesName))
	return err == nil && got.Digest == string(want)
}

// Summary describes a tree without reading the contents of its files.
type Summary struct {
	Digest string // of the names, sizes and times, in hexadecimal
	Bytes  int64
}

// summarizeSource also checks that the user may read every file.
func summarizeSource(root string) (*Summary, error) {
	return summarize(root, func(path string, info fs.FileInfo) (string, error) {
		if info.Mode()&fs.ModeSymlink != 0 { // the copy program may follow links
			target, err := os.Stat(path)
			if err != nil {
				return "", nil
			}
			info = target
		} else if err := unix.Access(path, unix.R_OK); err != nil {
			return "", &fs.PathError{Op: "read", Path: path, Err: err}
		}
		// The change time reveals writes that restore the modification time.
		return fmt.Sprint(info.Sys().(*syscall.Stat_t).Ctim.Nano()), nil
	})
}

func summarizeCopy(root string) (*Summary, error) {
	return summarize(root, func(string, fs.FileInfo) (string, error) { return "", nil })
}

// summarize walks a tree. detail returns further text for the digest of a file.
func summarize(root string, detail func(path string, info fs.FileInfo) (string, error)) (*Summary, error) {
	hash := sha256.New()
	var bytes int64
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := strings.TrimPrefix(path, root)
		if d.IsDir() {
			fmt.Fprintf(hash, "%q\n", name)
			return nil
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		more, err := detail(path, info)
		if err != nil {
			return err
		}
		bytes += info.Size()
		fmt.Fprintf(hash, "%q %d %d %s\n", name, info.Size(), info.ModTime().UnixNano(), more)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &Summary{Digest: hex.EncodeToString(hash.Sum(nil)), Bytes: bytes}, nil
}

// checkReadable checks that the user may read a file, or list and search a directory.
func checkReadable(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	mode := uint32(unix.R_OK)
	if info.IsDir() {
		mode |= unix.X_OK
	}
	if err := unix.Access(path, mode); err != nil {
		return &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return nil
}
