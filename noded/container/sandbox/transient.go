package sandbox

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"muster/noded/container/image"
)

// transientFile, in rootFS.changesDir, lists the files that were added to the root file system for the sake
// of one step: mount points, and the links and loader settings of a driver. They describe a node and not
// the container, so they are left out of a saved image, and removed before a named container starts again.
//
// Each record is a transientKind, a path relative to the root, and a NUL byte.
const transientFile = "transient"

type transientKind byte

const (
	transientMountPoint transientKind = 'm' // an empty file or directory; it stays once it has contents
	transientLink       transientKind = 'l' // a symbolic link to a driver file, or to placeholderTarget
	transientDriverFile transientKind = 'f'
	transientCache      transientKind = 'c' // loaderCache, which must be rebuilt without the driver
)

// markTransient records a path below r.path, in which no symbolic links are left to resolve.
func (r *rootFS) markTransient(kind transientKind, path string) error {
	f, err := os.OpenFile(filepath.Join(r.changesDir, transientFile), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "%c%s\x00", kind, strings.TrimPrefix(path, r.path+"/"))
	return errors.Join(err, f.Close())
}

// transientKinds returns the records by their paths.
func (r *rootFS) transientKinds() (map[string]transientKind, error) {
	data, err := os.ReadFile(filepath.Join(r.changesDir, transientFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	kinds := map[string]transientKind{}
	for record := range strings.SplitSeq(string(data), "\x00") {
		if len(record) > 1 {
			kinds[record[1:]] = transientKind(record[0])
		}
	}
	return kinds, nil
}

// transientPaths returns the recorded paths that the user has not since put to another use, with each
// directory after its contents. It must run outside the container's mount namespace.
func (r *rootFS) transientPaths(root *os.Root) (paths []string, staleCache bool, err error) {
	kinds, err := r.transientKinds()
	if err != nil {
		return nil, false, err
	}
	for _, path := range slices.Backward(slices.Sorted(maps.Keys(kinds))) {
		info, err := root.Lstat(path)
		isTransient := false
		switch kind := kinds[path]; {
		case kind == transientCache:
			staleCache = true
		case err != nil:
		case kind == transientDriverFile:
			isTransient = !info.IsDir()
		case kind == transientLink:
			isTransient = info.Mode().Type() == fs.ModeSymlink
		case info.IsDir():
			entries, err := fs.ReadDir(root.FS(), path)
			isKept := func(entry fs.DirEntry) bool { return !slices.Contains(paths, filepath.Join(path, entry.Name())) }
			isTransient = err == nil && !slices.ContainsFunc(entries, isKept)
		default:
			isTransient = info.Mode().IsRegular() && info.Size() == 0
		}
		if isTransient {
			paths = append(paths, path)
		}
	}
	return paths, staleCache, nil
}

// removeTransient removes what earlier steps have added. No step may be using the root file system.
func (r *rootFS) removeTransient(ctx context.Context) error {
	root, err := os.OpenRoot(r.path)
	if err != nil {
		return err
	}
	defer root.Close()
	paths, staleCache, err := r.transientPaths(root)
	for _, path := range paths {
		err = errors.Join(err, root.Remove(path))
	}
	if err == nil && staleCache {
		err = r.dropDriverFromCache(ctx)
	}
	if err != nil {
		return fmt.Errorf("remove the mount points of earlier steps from the container: %w", err)
	}
	return os.RemoveAll(filepath.Join(r.changesDir, transientFile))
}

// save writes the root file system, without its transient files, to a squashfs file. Steps may be using it.
func (r *rootFS) save(ctx context.Context, file string, progress image.Options) error {
	root, err := os.OpenRoot(r.path)
	if err != nil {
		return err
	}
	defer root.Close()
	var changes image.Changes
	var staleCache bool
	changes.Omit, staleCache, err = r.transientPaths(root)
	if err != nil {
		return err
	}
	if staleCache {
		changes.LoaderCache, err = r.cacheWithoutDriver(ctx)
		if err != nil {
			return err
		}
	}
	config := r.image.Config
	if r.hasOwnEnvironment() {
		config.Env = nil // keeps the file as it is
	}
	return image.Save(ctx, r.path, config, changes, file, progress)
}
