package transfer

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"muster/internal/provenance/filemark"
	"muster/internal/sharedpath"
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
	writer  string // distinguishes the partial files of jobs and nodes
	scratch string // the job's scratch directory
	// named is the job's own path for a source that the cache has resolved, or "". Its links limit what may be read.
	named  string
	keeper *keeper // nil if a result replaces any file
}

func (c *localCopy) fetch(ctx context.Context, source, dir string, m *meter) error {
	from, sourceErr := sharedpath.ResolveSource(cmp.Or(c.named, source))
	to, err := sharedpath.ResolveDestination(dir, false)
	if err := cmp.Or(sourceErr, err); err != nil {
		return err
	}
	if info, err := os.Stat(source); err != nil || !os.SameFile(info, from.Info) {
		return cmp.Or(err, fmt.Errorf("%s was replaced during the copy", source))
	}
	return (&treeCopy{meter: m}).run(ctx, from, to, job.StagedName(source))
}

// save copies a result into the destination if that ends with a slash, and otherwise to that name. A file also goes into
// an existing directory.
func (c *localCopy) save(ctx context.Context, result, destination string, m *meter) error {
	from, err := sharedpath.ResolveSource(result)
	if err != nil {
		return err
	}
	parent, name := filepath.Split(destination)
	creates := name == ""
	if name == "" || isDir(destination) && !from.Info.IsDir() {
		parent, name = destination, filepath.Base(result)
	}
	dir, err := sharedpath.ResolveDestination(parent, creates)
	if err := cmp.Or(err, dir.CheckUncaught()); err != nil {
		return err
	}
	// The job's links may be copies of another user's, so they bring no file from elsewhere into the results.
	scratch, err := filepath.EvalSymlinks(c.scratch)
	if err != nil {
		return err
	}
	tree := &treeCopy{meter: m, partialName: c.partialName, reach: scratch, keeper: c.keeper}
	if _, err := dir.LookUp(name); err != nil && from.Info.IsDir() {
		partial := c.partialName(dir, name)
		defer dir.Within(func(dir string) error { return os.RemoveAll(dir + partial) })
		if err := tree.run(ctx, from, dir, partial); err != nil {
			return err
		}
		if dir.Within(func(dir string) error { return os.Rename(dir+partial, dir+name) }) == nil {
			return dir.Within(syncDir)
		}
		// Another node of the job has created the directory.
	}
	if err := tree.run(ctx, from, dir, name); err != nil {
		return err
	}
	return dir.Within(syncDir)
}

// partialName returns an unused name for an incomplete copy. It is the same in each try, so that none is left behind,
// unless another user has taken it.
func (c *localCopy) partialName(dir *sharedpath.Place, name string) string {
	sum := sha256.Sum256([]byte(c.writer + "/" + name))
	partial := fmt.Sprintf(".partial-%x", sum[:8])
	old, err := dir.LookUp(partial)
	if err != nil || !old.IsForeign() && dir.Within(func(dir string) error { return os.RemoveAll(dir + partial) }) == nil {
		return partial // creating it reports any problem
	}
	return partial + "-" + rand.Text()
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

// treeCopy copies a file or a directory, with modes, modification times, symbolic and hard links. It skips sockets, FIFOs,
// devices and some dangling links (see examineForeignLink), which hold no data.
type treeCopy struct {
	meter *meter
	// partialName, if set, makes the copy durable: each file is written under that name, synced and renamed.
	partialName func(dir *sharedpath.Place, name string) string
	// reach is the directory below which a file may be copied in the place of a link to it; "" means anywhere.
	reach  string
	keeper *keeper // if not nil, it gives each partial file its name
}

// treeEntry is a file, link or directory to be copied.
type treeEntry struct {
	from     string
	name     string // of the copy
	info     fs.FileInfo
	link     string // the target of the copy, if that is a link
	isTarget bool   // a file that is copied in the place of a link
	isNew    bool   // a directory that the copy has created
}

// inode identifies a source file. The size and the time guard against file systems whose numbers are not unique.
type inode struct {
	device, number uint64
	size, modified int64
}

func inodeOf(info fs.FileInfo) inode {
	stat := info.Sys().(*syscall.Stat_t)
	return inode{stat.Dev, stat.Ino, stat.Size, stat.Mtim.Nano()}
}

// sharedCopies returns a sharedCopy for each file that may be among entries more than once.
func sharedCopies(entries []treeEntry) map[inode]*sharedCopy {
	copies := map[inode]*sharedCopy{}
	for _, e := range entries {
		if !e.info.IsDir() && (e.isTarget || e.info.Sys().(*syscall.Stat_t).Nlink > 1) {
			copies[inodeOf(e.info)] = &sharedCopy{}
		}
	}
	return copies
}

// sharedCopy is the copy of an inode, to which its other names are linked.
type sharedCopy struct {
	mu   sync.Mutex // held while one of the names is copied
	path string
	info fs.FileInfo // nil until there is a copy
}

// link makes name a hard link to the copy, and reports whether it could. Not all file systems have hard links, and
// another user may have replaced the copy in a shared directory.
func (c *sharedCopy) link(name string) bool {
	if c.info == nil || os.Link(c.path, name) != nil {
		return false
	}
	info, err := os.Lstat(name)
	if err == nil && os.SameFile(info, c.info) && sharedpath.OwnerOf(info) == sharedpath.OwnerOf(c.info) {
		return true
	}
	os.Remove(name) // creating it reports any problem
	return false
}

// run copies from to an entry of dir.
func (t *treeCopy) run(ctx context.Context, from *sharedpath.Source, dir *sharedpath.Place, name string) error {
	entries, err := t.list(from.Place)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := from.CheckEntry(e.info); err != nil {
			return err
		}
	}
	entries[0].name = name
	copies := map[string]*sharedpath.Place{filepath.Dir(from.Path): dir} // of the directories, by their source
	linked := sharedCopies(entries)
	t.meter.done.Store(0)
	t.meter.total.Store(totalBytes(entries))
	files, filesCtx := errgroup.WithContext(ctx)
	files.SetLimit(parallelFiles)
	for i := 0; i < len(entries) && err == nil && filesCtx.Err() == nil; i++ {
		e := &entries[i]
		if parent := copies[filepath.Dir(e.from)]; e.info.IsDir() {
			copies[e.from], err = e.createDir(parent, i == 0)
		} else {
			shared := cmp.Or(linked[inodeOf(e.info)], &sharedCopy{})
			files.Go(func() error { return t.copyFile(e, parent, shared) })
		}
	}
	if err := errors.Join(err, files.Wait(), ctx.Err()); err != nil {
		return err
	}
	for _, e := range slices.Backward(entries) {
		if e.info.IsDir() && t.partialName != nil {
			err = errors.Join(err, copies[e.from].Within(syncDir))
		}
		if e.isNew {
			err = errors.Join(err, copies[e.from].Within(func(dir string) error { return setAttributes(dir, e.info) }))
		}
	}
	return err
}

// list returns from and the entries below it, with each directory before its contents.
func (t *treeCopy) list(from *sharedpath.Place) ([]treeEntry, error) {
	entries := []treeEntry{{from: from.Path, info: from.Info}}
	switch {
	case from.Info.IsDir():
		return t.appendTree(entries, from.Path, from)
	case from.Info.Mode().IsRegular():
		return entries, nil
	}
	return nil, fmt.Errorf("%s is neither a file nor a directory", from.Path)
}

// appendTree appends the entries below dir, which is in the tree at root. It lists only directories that it has
// examined, because their owner could swap one for a link to the user's own files.
func (t *treeCopy) appendTree(entries []treeEntry, root string, dir *sharedpath.Place) ([]treeEntry, error) {
	var infos []fs.FileInfo
	err := dir.Within(func(dir string) error {
		list, err := os.ReadDir(dir)
		infos = make([]fs.FileInfo, len(list))
		for i := 0; i < len(list) && err == nil; i++ {
			infos[i], err = list[i].Info()
		}
		return err
	})
	for i := 0; i < len(infos) && err == nil; i++ {
		e := treeEntry{from: filepath.Join(dir.Path, infos[i].Name()), name: infos[i].Name(), info: infos[i]}
		switch e.info.Mode().Type() {
		case 0:
			entries = append(entries, e)
		case fs.ModeSymlink:
			var link *sharedpath.Place
			if link, err = dir.LookUp(e.name); err == nil {
				if e.info, e.link, err = t.examineLink(root, link); e.info != nil {
					e.isTarget = e.link == ""
					entries = append(entries, e)
				}
			}
		case fs.ModeDir:
			var sub *sharedpath.Place
			if sub, err = dir.LookUp(e.name); err == nil {
				entries, err = t.appendTree(append(entries, e), root, sub)
			}
		}
	}
	return entries, err
}

// examineLink returns what to copy for a link below root, or nil for nothing, and the target if that is a link. A relative
// link to a file outside the tree stands for that file, because its copy would dangle. Hugging Face's snapshots consist of them.
func (t *treeCopy) examineLink(root string, link *sharedpath.Place) (fs.FileInfo, string, error) {
	switch {
	case link.Target == "":
		return nil, "", fmt.Errorf("%s was replaced during the copy", link.Path)
	case descends(link.Target):
		return link.Info, link.Target, nil
	case link.IsForeign():
		return t.examineForeignLink(link)
	}
	target, err := link.Follow()
	switch {
	case errors.Is(err, sharedpath.ErrPlanted):
		return nil, "", err
	case err != nil, isWithin(root, target.Path): // it dangles, or leads back inside
		return link.Info, link.Target, nil
	case !filepath.IsAbs(link.Target) && target.Info.Mode().IsRegular() && isWithin(t.reach, target.Path):
		return target.Info, "", nil
	}
	return link.Info, link.Target, target.CheckLink()
}

// examineForeignLink is examineLink for another user's link that does not descend. That is never copied as it is. The copy
// would be the user's own link, which the job and later copies trust, and where it leads would depend on where it is put.
func (t *treeCopy) examineForeignLink(link *sharedpath.Place) (fs.FileInfo, string, error) {
	dir := filepath.Dir(link.Path)
	target, err := link.Follow()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, "", nil
	case err != nil:
		return nil, "", err
	case isWithin(dir, target.Path):
		text, err := filepath.Rel(dir, target.Path)
		return link.Info, text, err
	case target.Info.Mode().IsRegular() && isWithin(t.reach, target.Path):
		return target.Info, "", nil
	case target.Info.IsDir(), target.Info.Mode().IsRegular():
		return nil, "", link.Refusal()
	}
	return nil, "", nil
}

func isWithin(dir, path string) bool { return dir == "" || sharedpath.IsWithin(dir, path) }

// descends reports whether the target of a link is in or below the link's directory, wherever that is moved.
func descends(target string) bool {
	return filepath.IsLocal(target) && !slices.Contains(strings.Split(target, "/"), "..")
}

func totalBytes(entries []treeEntry) (total int64) {
	for _, e := range entries {
		if e.info.Mode().IsRegular() {
			total += e.info.Size()
		}
	}
	return total
}

// createDir returns the copy of a directory. It adds to an existing one, unless that could hand the files to somebody
// who has guessed its name. Only the top directory, which the user has named, may be a link: below it, even the user's
// own links may be earlier copies of somebody else's.
func (e *treeEntry) createDir(parent *sharedpath.Place, isTop bool) (dir *sharedpath.Place, err error) {
	if dir, e.isNew, err = parent.Mkdir(e.name, 0o700); err != nil {
		return nil, err
	}
	if dir.Target != "" {
		if dir.IsForeign() {
			return nil, dir.Refusal()
		}
		if !isTop {
			return nil, fmt.Errorf("%w: %s is a link below the destination; remove it, or name its target as a destination", sharedpath.ErrPlanted, dir.Path)
		}
		if dir, err = sharedpath.ResolveDestination(dir.Path, false); err != nil {
			return nil, err
		}
	}
	// Some file systems give a new directory another owner, but it is then not writable by others.
	isTrap := dir.IsPlanted() && dir.Info.Mode()&0o022 != 0
	isPrivate := e.info.Mode()&0o050 == 0
	switch {
	case !dir.Info.IsDir():
		return nil, fmt.Errorf("%s exists and is not a directory", dir.Path)
	case isTrap && (isPrivate || parent.Info.Mode()&0o002 != 0):
		return nil, dir.Refusal()
	case e.isNew:
		return dir, nil
	}
	return dir, dir.CheckUncaught()
}

// setAttributes gives a copy the permissions and the modification time of its source. A directory keeps a setgid bit
// that it has inherited.
func setAttributes(name string, source fs.FileInfo) error {
	info, err := os.Stat(name)
	if err != nil {
		return err
	}
	mode := source.Mode().Perm() | info.Mode()&fs.ModeSetgid
	if sharedpath.OwnerOf(source) != os.Geteuid() { // its owner must not decide who can change the user's files
		mode &^= 0o022
	}
	return errors.Join(ignoreUnsupported(os.Chmod(name, mode)), ignoreUnsupported(os.Chtimes(name, time.Time{}, source.ModTime())))
}

func (t *treeCopy) copyFile(e *treeEntry, parent *sharedpath.Place, shared *sharedCopy) error {
	shared.mu.Lock()
	defer shared.mu.Unlock()
	to := filepath.Join(parent.Path, e.name)
	name := e.name
	if t.partialName != nil {
		name = t.partialName(parent, e.name)
	}
	return parent.Within(func(dir string) (err error) {
		if old, err := os.Lstat(dir + e.name); err == nil && old.Mode().Type()&^fs.ModeSymlink != 0 {
			return fmt.Errorf("%s exists and is not a regular file", to)
		}
		os.Remove(dir + name) // left by an earlier try; creating it reports any problem
		switch {
		case !e.info.Mode().IsRegular():
			err = os.Symlink(e.link, dir+name)
		case shared.link(dir + name):
			t.meter.done.Add(e.info.Size())
		default:
			shared.path = to
			shared.info, err = t.writeFile(e, dir+name)
		}
		if err == nil && t.keeper != nil {
			err = t.keeper.publish(dir, parent.Path, name, e.name)
		} else if err == nil && name != e.name {
			err = os.Rename(dir+name, dir+e.name)
		}
		if err != nil {
			os.Remove(dir + name)
		}
		return describeFileError(e.from, to, err)
	})
}

// describeFileError replaces the name of a partial copy in an error, which would mean nothing to the user.
func describeFileError(from, to string, err error) error {
	if linkErr, ok := errors.AsType[*os.LinkError](err); ok {
		return &fs.PathError{Op: linkErr.Op, Path: to, Err: linkErr.Err}
	}
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok && pathErr.Path != from {
		return &fs.PathError{Op: pathErr.Op, Path: to, Err: pathErr.Err}
	}
	return err
}

func (t *treeCopy) writeFile(e *treeEntry, name string) (written fs.FileInfo, err error) {
	in, err := os.Open(e.from)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	if info, err := in.Stat(); err != nil || !os.SameFile(info, e.info) || sharedpath.OwnerOf(info) != sharedpath.OwnerOf(e.info) {
		return nil, cmp.Or(err, fmt.Errorf("%s was replaced during the copy", e.from))
	}
	out, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	if k := t.keeper; k != nil {
		filemark.Set(int(out.Fd()), k.submission.Mark(k.writer))
	}
	err = t.copyData(out, in)
	if err == nil && t.partialName != nil {
		err = out.Sync()
	}
	if err == nil {
		err = setAttributes(sharedpath.DescriptorPath(out), e.info)
	}
	written, statErr := out.Stat()
	return written, errors.Join(err, statErr, out.Close())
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
