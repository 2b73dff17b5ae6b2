package sharedpath

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"
)

// In a directory that all can write to, anybody can create a name first in order to catch what is written there. The mode
// does not reveal that, because a group or an ACL can open the entry to one user. So the owner decides, as in the kernel's
// fs.protected_regular.

// isCatcher reports whether p is another ordinary user's entry of a directory that all can write to.
func (p *Place) isCatcher() bool {
	if p.parent == nil || p.parent.Info.Mode()&0o002 == 0 {
		return false
	}
	owner := OwnerOf(p.Info)
	return owner != OwnerOf(p.parent.Info) && owner != nobody && p.isUsers()
}

// catcher returns the entry by which another user would get what is written at p, or nil. That is p, or the nearest
// directory of another user above it. What lies deeper in that user's tree is taken for a shared project. p may be nil, or missing.
func (p *Place) catcher() *Place {
	for ; p != nil; p = p.parent {
		switch {
		case p.Info == nil:
		case p.isCatcher():
			return p
		case p.Info.IsDir() && p.IsForeign():
			return nil
		}
	}
	return nil
}

// CheckUncaught returns an error if another user may have created p, or its directory, to catch what is written there.
func (p *Place) CheckUncaught() error {
	c := p.catcher()
	if c == nil {
		return nil
	}
	return fmt.Errorf("%w: %s belongs to UID %d, and anybody could have created it in %s; choose another destination",
		ErrPlanted, c.Path, OwnerOf(c.Info), c.parent.Path)
}

// CheckOutput applies CheckUncaught to a file that has been opened by its path, and to the links that have led there. The
// user has chosen to work in workDir, so that and the directories above it are trusted.
func CheckOutput(fd int, path, workDir string) error {
	var opened syscall.Stat_t
	if err := syscall.Fstat(fd, &opened); err != nil || opened.Mode&syscall.S_IFMT == syscall.S_IFCHR {
		return err
	}
	isOwn := int(opened.Uid) == syscall.Geteuid()
	if isOwn && filepath.Dir(path) == workDir { // the usual case needs no lookup
		return nil
	}
	w := &walker{followsPlanted: true}
	found, err := w.resolve(nil, path)
	isSame := err == nil && found.Info.Sys().(*syscall.Stat_t).Uid == opened.Uid
	if !isSame && !isOwn && opened.Mode&syscall.S_IFMT == syscall.S_IFREG {
		return errors.Join(fmt.Errorf("%w: %s was replaced", ErrPlanted, path), err)
	}
	for _, link := range w.followed {
		if link.isCatcher() {
			return link.Refusal()
		}
	}
	c := found.catcher()
	if c == nil {
		return nil
	}
	if dir, err := filepath.EvalSymlinks(workDir); err == nil && c.Info.Mode().Type() == fs.ModeDir && IsWithin(c.Path, dir) {
		return nil
	}
	return c.CheckUncaught()
}
