package laptopserver

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"muster/api/laptop"
	"muster/internal/atomicfile"
	"muster/internal/codesnap"
	"muster/internal/sharedpath"
)

// stateDir is the directory in a project that holds its record. Snapshots skip the names with this prefix.
const stateDir = codesnap.OriginFile + ".d"

// project is the cluster's copy of a laptop's folder.
type project struct {
	*laptop.Project
	root   string
	record record
	isNew  bool // it had no record when it was loaded

	lockFile *os.File
	unlocked sync.Once
}

// record says whose copy a project is, and which versions of its files were sent. A file with other contents has been
// edited on the cluster.
type record struct {
	Laptop, Host, Folder string
	Files                laptop.Manifest
	Stamps               map[string]stamp // of files that had the sent contents
}

// stamp changes whenever a file does, so that unchanged files need not be read.
type stamp struct {
	Size, Modified, Changed int64
	Inode                   uint64
}

// settleTime is the age from which a stamp is trusted. A younger file can change again within one tick of its clock.
const settleTime = 2 * time.Second

func stampOf(info fs.FileInfo) stamp {
	stat := info.Sys().(*syscall.Stat_t)
	return stamp{Size: info.Size(), Modified: info.ModTime().UnixNano(), Changed: stat.Ctim.Nano(), Inode: stat.Ino}
}

func newProject(home string, from *laptop.Project) (*project, error) {
	root := filepath.Clean(from.Dir)
	if !filepath.IsAbs(root) {
		root = filepath.Join(home, root)
	}
	if codesnap.Contains(root, filepath.Clean(home)) {
		return nil, fmt.Errorf("%s holds your whole home directory on the cluster; choose another folder with muster push --to", root)
	}
	if !fs.ValidPath(from.Subdir) {
		return nil, fmt.Errorf("%q is not a directory of the project", from.Subdir)
	}
	return &project{Project: from, root: root}, nil
}

func (p *project) path(name string) string { return filepath.Join(p.root, name) }

// workDir returns the first that exists of the command's directory, the project, and home.
func (p *project) workDir(home string) string {
	for _, dir := range []string{p.path(p.Subdir), p.root} {
		if info, err := os.Stat(dir); err == nil && info.IsDir() {
			return dir
		}
	}
	return home
}

// lock waits for the project's other submissions.
func (p *project) lock() (err error) {
	if p.lockFile, err = sharedpath.OpenFile(p.path(stateDir+"/lock"), 0, 0o600); err != nil {
		return err
	}
	err = syscall.Flock(int(p.lockFile.Fd()), syscall.LOCK_EX)
	if errors.Is(err, errors.ErrUnsupported) { // Lustre without its flock option; the laptop also sends one at a time
		return nil
	}
	return err
}

// unlock may be called repeatedly and concurrently.
func (p *project) unlock() {
	p.unlocked.Do(func() {
		if p.lockFile != nil {
			p.lockFile.Close()
		}
	})
}

// load reads the record, and refuses the copy of another folder unless it is to be taken over.
func (p *project) load(takesOver bool) error {
	path := p.path(stateDir + "/record")
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &p.record)
	}
	p.isNew = errors.Is(err, fs.ErrNotExist)
	isOwn := err == nil && p.record.Laptop == p.Laptop && p.record.Folder == p.Folder
	switch {
	case isOwn:
		return nil
	case takesOver, p.isNew:
		p.record = record{Laptop: p.Laptop, Host: p.Host, Folder: p.Folder, Files: laptop.Manifest{}, Stamps: map[string]stamp{}}
		return nil
	case err != nil:
		return fmt.Errorf("read %s: %w; muster push --take-over starts a new record", path, err)
	}
	return fmt.Errorf("%s on the cluster is the copy of another folder, %s on %s; give this one its own with muster push --to DIR or, "+
		"if it replaces the other, run muster push --take-over", p.root, p.record.Folder, p.record.Host)
}

func (p *project) save() error {
	text, err := json.Marshal(&p.record)
	if err != nil {
		return err
	}
	return atomicfile.Write(p.path(stateDir+"/record"), text, 0o600)
}

// current is what a path holds now. Without a file or link there, it is zero.
type current struct {
	hash   string
	isLink bool
	stamp  stamp
}

func (v current) is(f laptop.File) bool { return v.hash == f.Hash && v.isLink == f.IsLink }

// lstat is os.Lstat, but returns nil for a directory or a missing file.
func lstat(path string) (fs.FileInfo, error) {
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || err == nil && info.IsDir() {
		return nil, nil
	}
	return info, err
}

// examine returns the current version of a file, and remembers its stamp if it is as it was sent.
func (p *project) examine(name string) (v current, err error) {
	info, err := lstat(p.path(name))
	if info == nil {
		return v, err
	}
	v.stamp = stampOf(info)
	v.isLink = info.Mode()&fs.ModeSymlink != 0
	sent := p.record.Files[name]
	switch {
	case p.record.Stamps[name] == v.stamp && sent.Hash != "":
		v.hash = sent.Hash
		return v, nil
	case v.isLink:
		var target string
		if target, err = os.Readlink(p.path(name)); err == nil {
			v.hash, err = laptop.Hash(io.Discard, strings.NewReader(target))
		}
	case info.Mode().IsRegular():
		var file *os.File
		if file, err = os.Open(p.path(name)); err == nil {
			defer file.Close()
			v.hash, err = laptop.Hash(io.Discard, file)
		}
	default:
		err = fmt.Errorf("%s is not a regular file; remove it", p.path(name))
	}
	if err == nil && v.is(sent) && time.Since(time.Unix(0, v.stamp.Changed)) > settleTime {
		p.record.Stamps[name] = v.stamp
	}
	return v, err
}
