package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
)

// become makes this process that of a user who is no root, with the groups that user has,
// and gives him the directories that the daemon works in. "" leaves it as it was started.
func become(name string, dirs ...string) error {
	if name == "" {
		return nil
	}
	uid, gid, groups, err := idsOf(name)
	if err != nil {
		return fmt.Errorf("user of the controllers (user in the cluster file): %w", err)
	}
	if me := os.Geteuid(); me != 0 {
		if me != uid {
			return fmt.Errorf("the cluster file has controllers run as %s: start this one as root or as %s, not as user %d", name, name, me)
		}
		return nil
	}
	for _, dir := range dirs {
		if err := give(dir, uid, gid); err != nil {
			return fmt.Errorf("give %s to %s: %w", dir, name, err)
		}
	}
	if err := errors.Join(syscall.Setgroups(groups), syscall.Setgid(gid), syscall.Setuid(uid)); err != nil {
		return fmt.Errorf("run as %s: %w", name, err)
	}
	return nil
}

func idsOf(name string) (uid, gid int, groups []int, err error) {
	u, err := user.Lookup(name)
	if err != nil {
		return 0, 0, nil, err
	}
	more, err := u.GroupIds()
	if err != nil {
		return 0, 0, nil, err
	}
	var ids []int
	for _, id := range append([]string{u.Uid, u.Gid}, more...) {
		n, err := strconv.Atoi(id)
		if err != nil {
			return 0, 0, nil, fmt.Errorf("id %q of %s is no number", id, name)
		}
		ids = append(ids, n)
	}
	return ids[0], ids[1], ids[2:], nil
}

// give makes what root owns in a directory somebody else's, the directory too. It does so
// at each start, since root's commands leave files there (muster controllers recover). By
// now the directory may be that of a user who wants more than his own: no link is
// followed, and a file that has another name elsewhere stays root's.
func give(dir string, uid, gid int) error {
	// The directories above stay root's, and the user has to pass through them.
	if err := errors.Join(os.MkdirAll(filepath.Dir(filepath.Clean(dir)), 0o755), os.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return fs.WalkDir(root.FS(), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() && !d.Type().IsRegular() {
			return err
		}
		f, err := root.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
		if err != nil {
			return err
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil {
			return err
		}
		s := info.Sys().(*syscall.Stat_t)
		switch {
		case s.Uid != 0:
			return nil
		case !info.IsDir() && s.Nlink != 1:
			return fmt.Errorf("%s belongs to root and has another name elsewhere: copy it", filepath.Join(dir, path))
		}
		return f.Chown(uid, gid)
	})
}
