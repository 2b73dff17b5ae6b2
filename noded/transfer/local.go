package transfer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"muster/job"
)

const (
	// parallelFiles hides the latency of a network file system.
	parallelFiles = 8
	// chunkBytes is the step in which the progress of a file is counted.
	chunkBytes = 8 << 20
)

// localCopy is the engine for the node's file systems. It is like cp -a, but follows a source that is itself a link,
// and never leaves a partial result under its final name.
type localCopy struct {
	writer string // distinguishes the partial files of jobs and nodes
}

func (c *localCopy) fetch(ctx context.Context, source, dir string, m *meter) error {
	from, err := filepath.EvalSymlinks(source)
	if err != nil {
		return err
	}
	return (&treeCopy{meter: m}).run(ctx, from, filepath.Join(dir, job.StagedName(source)))
}

// save copies a result into the destination if that ends with a slash, and otherwise to that name. A file also goes into
// an existing directory.
func (c *localCopy) save(ctx context.Context, result, destination string, m *meter) error {
	from, err := filepath.EvalSymlinks(result)
	if err != nil {
		return err
	}
	if strings.HasSuffix(destination, "/") {
		if err := os.MkdirAll(destination, 0o777); err != nil {
			return err
		}
	}
	if strings.HasSuffix(destination, "/") || isDir(destination) && !isDir(from) {
		destination = filepath.Join(destination, filepath.Base(result))
	}
	if _, err := os.Stat(filepath.Dir(destination)); err != nil {
		return err
	}
	tree := &treeCopy{meter: m, partialName: c.partialName}
	if _, err := os.Lstat(destination); err != nil && isDir(from) {
		partial := c.partialName(destination)
		defer os.RemoveAll(partial)
		if err := tree.run(ctx, from, partial); err != nil {
			return err
		}
		if err := os.Rename(partial, destination); err == nil {
			return syncDir(filepath.Dir(destination))
		}
		// Another node of the job has created the directory.
	}
	if err := tree.run(ctx, from, destination); err != nil {
		return err
	}
	return syncDir(filepath.Dir(destination))
}

// partialName returns the name of an incomplete copy. It is the same in each try, so that none is left behind.
func (c *localCopy) partialName(name string) string {
	sum := sha256.Sum256([]byte(c.writer + "/" + filepath.Base(name)))
	return filepath.Join(filepath.Dir(name), fmt.Sprintf(".partial-%x", sum[:8]))
}

func isDir(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.IsDir()
}

// syncDir makes the names in a directory durable, unless its file system or its permissions do not allow that.
func syncDir(name string) error {
	dir, err := os.Open(name)
	if err == nil {
		defer dir.Close()
		err = dir.Sync()
	}
	return ignoreUnsupported(err)
}

// ignoreUnsupported drops the errors of file systems that have no modes, times or syncable directories.
func ignoreUnsupported(err error) error {
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, fs.ErrPermission) || errors.Is(err, unix.EINVAL) {
		return nil
	}
	return err
}

// treeCopy copies a file or a directory, with modes, modification times and symbolic links. It skips sockets, FIFOs and
// devices, which hold no data.
type treeCopy struct {
	meter *meter
	// partialName, if set, makes the copy durable: each file is written under that name, synced and renamed.
	partialName func(name string) string
}

// treeEntry is a file, link or directory to be copied.
type treeEntry struct {
	from, to string
	info     fs.FileInfo
	isNew    bool // a directory that the copy has created
}

func (t *treeCopy) run(ctx context.Context, from, to string) error {
	entries, err := listTree(from, to)
	if err != nil {
		return err
	}
	t.meter.done.Store(0)
	t.meter.total.Store(totalBytes(entries))
	files, filesCtx := errgroup.WithContext(ctx)
	files.SetLimit(parallelFiles)
	for i := 0; i < len(entries) && err == nil && filesCtx.Err() == nil; i++ {
		if e := &entries[i]; e.info.IsDir() {
			err = e.createDir()
		} else {
			files.Go(func() error { return t.copyFile(e) })
		}
	}
	if err := errors.Join(err, files.Wait(), ctx.Err()); err != nil {
		return err
	}
	for _, e := range slices.Backward(entries) {
		if e.info.IsDir() && t.partialName != nil {
			err = errors.Join(err, syncDir(e.to))
		}
		if e.isNew {
			err = errors.Join(err, setAttributes(e.to, e.info))
		}
	}
	return err
}

// listTree returns the entries below from, with each directory before its contents.
func listTree(from, to string) (entries []treeEntry, err error) {
	err = filepath.WalkDir(from, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 {
			if name == from {
				return fmt.Errorf("%s is neither a file nor a directory", name)
			}
			return nil
		}
		info, err := d.Info()
		if target := outsideFile(from, name, d); target != nil {
			info = target
		}
		entries = append(entries, treeEntry{from: name, to: filepath.Join(to, strings.TrimPrefix(name, from)), info: info})
		return err
	})
	return entries, err
}

// outsideFile returns the file to which a relative link leads if that is outside the tree at root, and otherwise nil. A
// copy of such a link would dangle. Hugging Face's snapshots consist of them.
func outsideFile(root, name string, d fs.DirEntry) fs.FileInfo {
	if d.Type() != fs.ModeSymlink {
		return nil
	}
	link, err := os.Readlink(name)
	if err != nil || filepath.IsAbs(link) || strings.HasPrefix(filepath.Join(filepath.Dir(name), link), root+"/") {
		return nil
	}
	if info, err := os.Stat(name); err == nil && info.Mode().IsRegular() {
		return info
	}
	return nil
}

func totalBytes(entries []treeEntry) (total int64) {
	for _, e := range entries {
		if e.info.Mode().IsRegular() {
			total += e.info.Size()
		}
	}
	return total
}

func (e *treeEntry) createDir() error {
	err := os.Mkdir(e.to, 0o700)
	e.isNew = err == nil
	if errors.Is(err, fs.ErrExist) && isDir(e.to) {
		return nil
	}
	return err
}

// setAttributes gives a copy the permissions and the modification time of its source. A directory keeps a setgid bit
// that it has inherited.
func setAttributes(name string, source fs.FileInfo) error {
	info, err := os.Lstat(name)
	if err != nil {
		return err
	}
	mode := source.Mode().Perm() | info.Mode()&fs.ModeSetgid
	return errors.Join(ignoreUnsupported(os.Chmod(name, mode)), ignoreUnsupported(os.Chtimes(name, time.Time{}, source.ModTime())))
}

func (t *treeCopy) copyFile(e *treeEntry) error {
	if old, err := os.Lstat(e.to); err == nil && old.Mode().Type()&^fs.ModeSymlink != 0 {
		return fmt.Errorf("%s exists and is not a regular file", e.to)
	}
	name := e.to
	if t.partialName != nil {
		name = t.partialName(e.to)
	}
	os.Remove(name) // left by an earlier try; creating it reports any problem
	var err error
	if e.info.Mode().IsRegular() {
		err = t.writeFile(e, name)
	} else {
		err = copyLink(e.from, name)
	}
	if err == nil && name != e.to {
		err = os.Rename(name, e.to)
	}
	if err != nil {
		os.Remove(name)
		return describeFileError(e, err)
	}
	return nil
}

// describeFileError replaces the name of a partial copy in an error, which would mean nothing to the user.
func describeFileError(e *treeEntry, err error) error {
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok && pathErr.Path != e.from {
		return &fs.PathError{Op: pathErr.Op, Path: e.to, Err: pathErr.Err}
	}
	return err
}

func copyLink(from, to string) error {
	target, err := os.Readlink(from)
	if err != nil {
		return err
	}
	return os.Symlink(target, to)
}

func (t *treeCopy) writeFile(e *treeEntry, name string) error {
	in, err := os.Open(e.from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	err = t.copyData(out, in)
	if err == nil && t.partialName != nil {
		err = out.Sync()
	}
	if err := errors.Join(err, out.Close()); err != nil {
		return err
	}
	return setAttributes(name, e.info)
}

// copyData copies the contents of a file, and keeps its holes; see lseek(2).
func (t *treeCopy) copyData(out, in *os.File) error {
	for offset := int64(0); ; {
		data, err := in.Seek(offset, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) { // only a hole is left
			size, err := in.Seek(0, io.SeekEnd)
			t.meter.done.Add(size - offset)
			return cmp.Or(err, out.Truncate(size))
		}
		if err != nil {
			return err
		}
		hole, holeErr := in.Seek(data, unix.SEEK_HOLE)
		_, inErr := in.Seek(data, io.SeekStart)
		_, outErr := out.Seek(data, io.SeekStart)
		if err := cmp.Or(holeErr, inErr, outErr); err != nil {
			return err
		}
		n, err := io.CopyN(out, in, min(max(hole-data, 1), chunkBytes))
		if err == io.EOF {
			return fmt.Errorf("%s shrank while it was being copied", in.Name())
		}
		if err != nil {
			return err
		}
		t.meter.done.Add(data + n - offset)
		offset = data + n
	}
}
