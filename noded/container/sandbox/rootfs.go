package sandbox

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	securejoin "github.com/cyphar/filepath-securejoin"
	"golang.org/x/sys/unix"

	"muster/internal/atomicfile"
	"muster/noded/container/image"
	"muster/noded/data/cache"
)

// upperDir, in rootFS.changesDir, is the overlay's upper directory.
const upperDir = "upper"

// rootFS is a container's root file system, mounted in the monitor's own mount namespace without any of
// the container's other mounts.
type rootFS struct {
	path  string
	image *image.Image
	// temp holds the mount point and, for an unnamed container, its changes. The monitor never releases
	// it, or any other cache entry: they are in use until the process exits.
	temp *cache.Entry
	// changesDir contains the overlay's upper and work directories.
	changesDir string
}

// newRootFS creates the mount point of a root file system.
func newRootFS(store *cache.Store, img *image.Image) (*rootFS, error) {
	temp, err := store.Temp()
	if err != nil {
		return nil, err
	}
	root := &rootFS{path: filepath.Join(temp.Dir, "root"), image: img, temp: temp, changesDir: temp.Dir}
	return root, os.Mkdir(root.path, 0o755)
}

// mountTemporaryRoot mounts a root file system whose changes are discarded after the step.
func mountTemporaryRoot(ctx context.Context, source *imageSource, newPaths []string) (*rootFS, error) {
	img, err := source.open(ctx)
	if err != nil {
		return nil, err
	}
	return mountImage(source.options.Store, img, newPaths)
}

// mountImage mounts an image, with a temporary directory for changes.
func mountImage(store *cache.Store, img *image.Image, newPaths []string) (*rootFS, error) {
	root, err := newRootFS(store, img)
	if err != nil {
		return nil, err
	}
	if isOverlay(root.changesDir) {
		// Diskless nodes often have an overlay as their root, which cannot be another overlay's upper layer.
		root.changesDir = filepath.Join(root.temp.Dir, "changes")
		if err := mountTmpfsAt(root.changesDir); err != nil {
			return nil, fmt.Errorf("create the container's writable layer in memory: %w", err)
		}
	}
	return root, root.mountOverlay(newPaths)
}

func isOverlay(dir string) bool {
	var stat unix.Statfs_t
	return unix.Statfs(dir, &stat) == nil && stat.Type == unix.OVERLAYFS_SUPER_MAGIC
}

// mountTmpfsAt creates dir and mounts an empty tmpfs on it.
func mountTmpfsAt(dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return os.NewSyscallError("mount", unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=700"))
}

// mountOverlay mounts the image's layers below the directory of changes. newPaths are the files that the
// monitor may create in it.
func (r *rootFS) mountOverlay(newPaths []string) error {
	upper := filepath.Join(r.changesDir, upperDir)
	work := filepath.Join(r.changesDir, "work")
	// A volatile mount leaves a marker in the work directory that prevents the next mount.
	if err := errors.Join(os.RemoveAll(work), os.Mkdir(work, 0o700), os.MkdirAll(upper, 0o755)); err != nil {
		return fmt.Errorf("create the container's writable layer: %w", err)
	}
	if len(r.image.Layers) == 1 {
		shadowDirs(upper, r.image.Layers[0], slices.Concat(newPaths, foreignConfigPaths(r.image.Layers[0])))
	}
	// Without volatile, the end of a step would wait for all dirty data on the cache's file system.
	err := mountOverlay(r.path, upper, work, r.image.Layers, "volatile")
	switch {
	case err == nil:
		return nil
	case errors.Is(err, unix.EPERM), errors.Is(err, unix.EACCES):
		return fmt.Errorf("mount overlay: %w: %s", err, userNamespaceHint)
	default:
		return fmt.Errorf("mount overlay with changes in %s: %w: containers need Linux 5.12 or later, and a cache on a local file system such as ext4 or XFS", r.changesDir, err)
	}
}

// mountOverlay mounts an overlay on target. lower is topmost first.
func mountOverlay(target, upper, work string, lower []string, options ...string) error {
	// Descriptor numbers as paths keep the options within the kernel's limit of one page, and need no
	// escaping.
	if err := os.Chdir("/proc/self/fd"); err != nil {
		return err
	}
	defer os.Chdir("/")
	var paths []string
	for _, name := range append([]string{upper, work}, lower...) {
		dir, err := os.Open(name)
		if err != nil {
			return fmt.Errorf("open image layer: %w", err)
		}
		defer dir.Close()
		paths = append(paths, strconv.Itoa(int(dir.Fd())))
	}
	options = append(options, "userxattr", "upperdir="+paths[0], "workdir="+paths[1], "lowerdir="+strings.Join(paths[2:], ":"))
	return unix.Mount("overlay", target, "overlay", unix.MS_NOSUID|unix.MS_NODEV, strings.Join(options, ","))
}

// foreignConfigPaths returns a path in each directory below /etc, if the user cannot change that in an image directory. CDI
// hooks write there, under names that only they know.
func foreignConfigPaths(image string) (paths []string) {
	if info, err := os.Lstat(filepath.Join(image, "etc")); err != nil || !info.IsDir() || unix.Access(filepath.Join(image, "etc"), unix.W_OK) == nil {
		return nil
	}
	fs.WalkDir(os.DirFS(image), "etc", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && unix.Access(filepath.Join(image, name), unix.R_OK|unix.X_OK) == nil {
			paths = append(paths, "/"+name+"/any")
		}
		return nil
	})
	return paths
}

// shadowDirs creates in upper the parents that the given paths have in lower. An image directory may belong
// to another user, whose directories the overlay could not copy up. Errors surface when the paths are created.
func shadowDirs(upper, lower string, paths []string) {
	root, err := os.OpenRoot(upper)
	if err != nil {
		return
	}
	defer root.Close()
	for _, path := range paths {
		if resolved, err := securejoin.SecureJoin(lower, filepath.Dir(path)); err == nil {
			root.MkdirAll("./"+strings.TrimPrefix(existingParent(resolved), filepath.Clean(lower)), 0o755)
		}
	}
}

// existingParent returns the nearest directory that exists, starting with the absolute path dir.
func existingParent(dir string) string {
	for dir != "/" {
		if info, err := os.Stat(dir); err == nil && info.IsDir() {
			break
		}
		dir = filepath.Dir(dir)
	}
	return dir
}

// environment returns the variables of the container. As with enroot they are kept in its /etc/environment, where
// sshd and su find them, and where a step can change them for later steps and for a saved image.
func (r *rootFS) environment() ([]string, error) {
	env, err := image.ReadEnvironment(r.path)
	if err != nil || r.hasOwnEnvironment() || slices.Equal(env, r.image.Config.Env) {
		return env, err
	}
	if etc, err := securejoin.SecureJoin(r.path, "/etc"); err == nil && os.MkdirAll(etc, 0o755) == nil {
		// The tasks get the variables even if this fails.
		atomicfile.Write(filepath.Join(etc, "environment"), []byte(image.FormatEnvironment(r.image.Config.Env)), 0o644)
	}
	return r.image.Config.Env, nil
}

// hasOwnEnvironment reports whether /etc/environment is among the container's changes.
func (r *rootFS) hasOwnEnvironment() bool {
	info, err := os.Lstat(filepath.Join(r.changesDir, upperDir, "etc/environment"))
	return err == nil && info.Mode().IsRegular()
}

// clone returns a detached copy of the mount, which another monitor can pass to attach.
func (r *rootFS) clone() (*os.File, error) { return cloneTree(r.path, false) }

// attach mounts the result of another monitor's clone.
func (r *rootFS) attach(mount *os.File) error { return attachTree(mount, r.path) }
