package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"muster/internal/atomicfile"
	"muster/internal/sharedpath"
)

// What a CDI hook writes describes one step, such as its GPUs, while other jobs may use the same root file system, and it may
// be saved. Hooks therefore run on an overlay of their own, which also tells their files from those that other steps write
// meanwhile. Each of their files is then mounted in the step's mount namespace.

// placeholderTarget does not exist. A link to it is the mount point of a hook's file, so that other steps find no file there,
// and not an empty one.
const placeholderTarget = "/.muster-file-of-another-step/absent"

// hookRoot is the root file system as hooks see it.
type hookRoot struct {
	view   string // its mount point
	real   mounter
	rootFS *rootFS
	dir    string // a tmpfs with the overlay's directories
	upper  string
}

// isolateHooks calls run with the root directory for hooks, and an empty directory. It then adds their files to the step.
func (m mounter) isolateHooks(root *rootFS, s *settings, run func(root, workDir string) error) error {
	dir, err := os.MkdirTemp(root.temp.Dir, "hooks")
	if err != nil {
		return err
	}
	dir = filepath.Join(dir, "tmpfs")
	h := &hookRoot{view: filepath.Join(dir, "root"), real: m, rootFS: root, dir: dir, upper: filepath.Join(dir, upperDir)}
	if err := h.create(); err != nil {
		return fmt.Errorf("prepare CDI hooks: %w", err)
	}
	if err := run(h.view, filepath.Join(dir, "bundle")); err != nil {
		return err
	}
	if err := h.deliver(s); err != nil {
		return fmt.Errorf("add the files of CDI hooks: %w", err)
	}
	return nil
}

// create mounts the overlay, and moves the step's mounts onto it.
func (h *hookRoot) create() error {
	err := mountTmpfsAt(h.dir)
	for _, name := range []string{"root", upperDir, "work", "bundle"} {
		err = errors.Join(err, os.Mkdir(filepath.Join(h.dir, name), 0o755))
	}
	if err != nil {
		return err
	}
	work := filepath.Join(h.dir, "work")
	if mountOverlay(h.view, h.upper, work, []string{h.real.root}) != nil {
		// The kernel stacks at most two overlays, and the image may lie on one. It only warns of a shared upper directory.
		lower := append([]string{filepath.Join(h.rootFS.changesDir, upperDir)}, h.rootFS.image.Layers...)
		if err := mountOverlay(h.view, h.upper, work, lower, "index=off"); err != nil {
			return fmt.Errorf("mount overlay: %w", err)
		}
	}
	mounts, err := mountsOn(h.real.root)
	if err == nil {
		err = moveMounts(mounts, h.real.root, h.view)
	}
	kinds, readErr := h.rootFS.transientKinds()
	for name := range kinds { // a hook would write through the placeholder of another step
		path := filepath.Join(h.view, name)
		if target, _ := os.Readlink(path); target == placeholderTarget {
			err = errors.Join(err, os.Remove(path))
		}
	}
	return errors.Join(err, readErr)
}

// deliver adds the hooks' files and all mounts to the real root. Files that hooks have removed stay.
func (h *hookRoot) deliver(s *settings) error {
	mounts, err := mountsOn(h.view)
	if err != nil {
		return err
	}
	err = fs.WalkDir(os.DirFS(h.upper), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." || entry.Type()&fs.ModeCharDevice != 0 || "/"+name == ldconfigCache {
			return err
		}
		parent, err := h.real.resolve(filepath.Dir(name))
		if err != nil {
			return err
		}
		from, to := filepath.Join(h.upper, name), filepath.Join(parent, entry.Name())
		switch {
		case entry.IsDir():
			err = h.real.createMountPoint(to, true)
		case "/"+name == loaderCache && entry.Type().IsRegular():
			err = h.copyLoaderCache(from, to)
		default:
			var isShared bool
			if isShared, err = h.shareLibraryLink(name, to, mounts); err == nil && !isShared {
				err = h.mountFile(from, to, s)
			}
		}
		if err != nil {
			return fmt.Errorf("/%s: %w", name, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return errors.Join(moveMounts(mounts, h.view, h.real.root), unix.Unmount(h.view, unix.MNT_DETACH))
}

// copyLoaderCache shares the cache among the steps, because a mount would keep ldconfig from replacing it.
func (h *hookRoot) copyLoaderCache(from, to string) error {
	data, err := os.ReadFile(from)
	if err == nil {
		err = h.rootFS.markTransient(transientCache, to)
	}
	if err != nil {
		return err
	}
	return atomicfile.Write(to, data, 0o644)
}

// shareLibraryLink creates a link to a library in the real root, where the shared cache may name it and ldconfig can
// replace it. It reports whether name is such a link.
func (h *hookRoot) shareLibraryLink(name, to string, mounts []string) (bool, error) {
	base := filepath.Base(name)
	text, linkErr := os.Readlink(filepath.Join(h.upper, name))
	target, err := mounter{root: h.view}.resolve(name)
	if linkErr != nil || err != nil || !strings.Contains(base, ".so") {
		return false, nil
	}
	relative := strings.TrimPrefix(target, h.view+"/")
	isMounted := slices.ContainsFunc(mounts, func(mount string) bool { return sharedpath.IsWithin("/"+mount, "/"+relative) })
	if !exists(target) || !isMounted && exists(filepath.Join(h.upper, relative)) {
		return false, nil // it leads nowhere, or to a file of this step
	}
	_, notLink := os.Readlink(to)
	switch {
	case !isMounted && strings.HasPrefix(text, base+".") && (notLink == nil || !exists(to)):
		// The link that ldconfig makes for one of the container's own libraries belongs to the container.
		if notLink == nil {
			err = os.Remove(to)
		}
	case exists(to):
		return false, nil
	default:
		err = h.rootFS.markTransient(transientLink, to)
	}
	if err != nil {
		return false, err
	}
	return true, os.Symlink(text, to)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// mountFile mounts a file or a link, and follows neither from nor to.
func (h *hookRoot) mountFile(from, to string, s *settings) error {
	if !exists(to) {
		if err := errors.Join(h.rootFS.markTransient(transientLink, to), os.Symlink(placeholderTarget, to)); err != nil {
			return err
		}
	}
	fd, err := unix.OpenTree(unix.AT_FDCWD, from, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_SYMLINK_NOFOLLOW)
	if err != nil {
		return mountAPIError("open_tree", err)
	}
	tree := os.NewFile(uintptr(fd), from)
	defer tree.Close()
	if err := attachTree(tree, to); err != nil || s.Writable {
		return err
	}
	return setAttributes(to, unix.MOUNT_ATTR_RDONLY, unix.AT_SYMLINK_NOFOLLOW)
}

// mountsOn returns the visible mount points in the file system that is mounted at root, relative to it.
func mountsOn(root string) ([]string, error) {
	root, err := filepath.EvalSymlinks(root)
	if err != nil {
		return nil, err
	}
	list, err := os.Open("/proc/thread-self/mountinfo")
	if err != nil {
		return nil, err
	}
	defer list.Close()
	below, err := mountinfo.GetMountsFromReader(list, mountinfo.PrefixFilter(root))
	if err != nil {
		return nil, err
	}
	var names []string
	for _, m := range below {
		isCovered := func(other *mountinfo.Info) bool {
			return other.Mountpoint != root && strings.HasPrefix(m.Mountpoint, other.Mountpoint+"/")
		}
		if m.Mountpoint != root && !slices.ContainsFunc(below, isCovered) {
			names = append(names, strings.TrimPrefix(m.Mountpoint, root+"/"))
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil // of stacked mounts, only the top one is visible
}

// moveMounts moves the topmost mount at each name, with the mounts below it, to the same name in another root.
func moveMounts(names []string, from, to string) error {
	for _, name := range names {
		if err := unix.MoveMount(unix.AT_FDCWD, filepath.Join(from, name), unix.AT_FDCWD, filepath.Join(to, name), 0); err != nil {
			return fmt.Errorf("move the mount on /%s: %w", name, err)
		}
	}
	return nil
}
