package codeview

import (
	"errors"
	"fmt"
	"os"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"muster/internal/codesnap"
)

// listedFile is a file or link of the snapshot.
type listedFile struct {
	*codesnap.File
	inode    uint64
	isThawed atomic.Bool

	mu     sync.Mutex
	writer string // the other job that has thawed it, or ""
	// The job may change these two without thawing the file. chmod +x must not make it run live code.
	mode    uint32
	modTime int64
	// examined is the last version of the real file that was found to be the user's.
	examined   version
	isVerified bool // the store's copy has the right hash
	isCompared bool // the real file has been compared with it for a notice
}

// version tells the states of a real file apart. It is zero for a missing one.
type version struct {
	size, modTime, changeTime int64
	isMissing                 bool
}

// isFrozen reports whether the job still sees the snapshot's version of a file, which may be nil. It does not once jobs, and
// only jobs, have changed the file. With isExact, it bypasses the attribute cache of NFS, as opening the real file would.
func (p *project) isFrozen(f *listedFile, isExact bool) (bool, error) {
	if f == nil || f.isThawed.Load() {
		return false, nil
	}
	if p.isReadOnly(f.Path) {
		return true, nil
	}
	if isExact && !f.IsLink() {
		if real, _, err := p.open(f.Path, unix.O_RDONLY, 0); err == nil {
			real.Close()
		}
	}
	stat, err := p.stat(f.Path)
	now := version{size: stat.Size, modTime: stat.Mtim.Nano(), changeTime: stat.Ctim.Nano(), isMissing: err != nil}
	f.mu.Lock()
	defer f.mu.Unlock()
	isUntouched := err == nil && now.size == f.Size && now.modTime == f.ModTime
	if isUntouched || now == f.examined {
		return !f.isThawed.Load(), nil
	}
	write, err := p.findWrite(f.Path, f.File)
	if err != nil {
		return false, err
	}
	if write != nil {
		p.markThawed(f, write.Job)
	}
	f.examined = now
	return !f.isThawed.Load(), nil
}

// markThawed records that a job has changed a file. The caller must hold f.mu.
func (p *project) markThawed(f *listedFile, job string) {
	if f.isThawed.Swap(true) {
		return
	}
	if job != p.job {
		f.writer = job
	}
	for dir := f.Path; dir != ""; {
		dir = parentOf(dir)
		p.dirs[dir].frozen.Add(-1)
	}
}

// thaw prepares a change of the real file behind f, which may be nil. It fails if that would destroy an edit of the user. If the
// real file is missing, it gets the content that the job has seen.
func (p *project) thaw(f *listedFile) error {
	if f == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.isThawed.Load() {
		return nil
	}
	isCurrent, err := f.IsCurrent(p.manifest.Root)
	if err != nil {
		return err
	}
	_, err = p.stat(f.Path)
	isMissing := err == unix.ENOENT
	var write *codesnap.Write
	if !isCurrent {
		write, err = p.findWrite(f.Path, f.File)
	}
	switch {
	case err != nil:
	case write != nil:
		p.markThawed(f, write.Job)
		return nil
	case !isCurrent && !isMissing:
		p.notices.tell(noticeEdited, f.Path)
		return unix.EACCES
	case isMissing:
		err = p.restore(f)
	}
	if err != nil {
		p.notices.tell(noticeUnstored, f.Path, err)
		return err
	}
	if _, err := p.beginChange(f.Path, false); err != nil {
		return err
	}
	p.markThawed(f, p.job)
	if !f.IsLink() && f.mode != uint32(f.Mode.Perm()) {
		return unix.Fchmodat(p.real, f.Path, f.mode, 0)
	}
	return nil
}

// restore creates the missing real file behind f, unless another job has just done so. The caller must hold f.mu.
func (p *project) restore(f *listedFile) error {
	data, err := p.store.ReadFile(f.File)
	if err == nil {
		err = p.ensureDir(parentOf(f.Path))
	}
	switch {
	case err != nil:
	case f.IsLink():
		err = unix.Symlinkat(string(data), p.real, f.Path)
	default:
		var real *os.File
		if real, _, err = p.open(f.Path, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL, f.mode); err == nil {
			_, err = real.Write(data)
			err = errors.Join(err, real.Close())
		}
	}
	if errors.Is(err, unix.EEXIST) {
		return nil
	}
	return err
}

// readFrozen returns the snapshot's content of a file.
func (p *project) readFrozen(f *listedFile) ([]byte, error) {
	data, err := p.store.ReadFile(f.File)
	return data, p.checkStore(err)
}

// openFrozen opens the snapshot's content of a file.
func (p *project) openFrozen(f *listedFile) (*os.File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.isVerified {
		if _, err := p.readFrozen(f); err != nil {
			return nil, err
		}
		f.isVerified = true
	}
	// That code has been edited is the reason for a snapshot. A changed data file may be a surprise.
	isNotable := !p.isReadOnly(f.Path) && path.Ext(f.Path) != ".py" && path.Ext(f.Path) != ".sh"
	if isNotable && !f.isCompared && f.examined != (version{}) {
		f.isCompared = true
		if isCurrent, err := f.IsCurrent(p.manifest.Root); err == nil && !isCurrent {
			p.notices.tell(noticeChanged, f.Path)
		}
	}
	file, err := p.store.Open(f.File)
	if err != nil {
		return nil, p.checkStore(fmt.Errorf("cannot read the snapshot's copy of %s: %w", f.Path, err))
	}
	return file, nil
}

// checkStore ends the job after an error of the store, unless that is a passing shortage. Programs take a file that cannot be read
// for an optional one, and would go on without it.
func (p *project) checkStore(err error) error {
	if err == nil || errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) || errors.Is(err, unix.ENOMEM) {
		return err
	}
	p.fail(err)
	return unix.EIO
}

// describe returns the attributes of a frozen file.
func (p *project) describe(f *listedFile, out *fuse.Attr) {
	f.mu.Lock()
	defer f.mu.Unlock()
	*out = fuse.Attr{Size: uint64(f.Size), Mode: f.kind() | f.mode, Nlink: 1, Owner: fuse.Owner{Uid: p.uid, Gid: p.gid}}
	at := time.Unix(0, f.modTime)
	out.SetTimes(&at, &at, &at)
}

func (f *listedFile) kind() uint32 {
	if f.IsLink() {
		return unix.S_IFLNK
	}
	return unix.S_IFREG
}

// setAttributes changes the mode and time of a frozen file, for this attempt on this node.
func (f *listedFile) setAttributes(in *fuse.SetAttrIn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if mode, ok := in.GetMode(); ok {
		f.mode = mode & 0o777
	}
	if at, ok := in.GetMTime(); ok {
		f.modTime = at.UnixNano()
	}
}

// tellIfLive writes a notice if the job reads a real file that it might take for part of its snapshot.
func (p *project) tellIfLive(name string) {
	if f := p.files[name]; f != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.writer != "" {
			p.notices.tell(noticeThawed, name, f.writer)
		}
		return
	}
	isResult := path.Ext(name) == ".json" && p.dirs[parentOf(name)] == nil
	if codesnap.IsSource(name) && !isResult && !p.isReadOnly(name) && !p.isIgnored(name) {
		p.notices.tell(noticeLive, name)
	}
}
