package sandbox

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"muster/internal/atomicfile"
	"muster/job"
	"muster/noded/container/cdi"
	"muster/noded/container/image"
)

// Files of the GNU C library's loader; see ldconfig(8).
const (
	loaderCache     = "/" + image.LoaderCacheFile
	loaderConfigDir = "/etc/ld.so.conf.d"
	driverConfig    = loaderConfigDir + "/00-muster-driver.conf" // keeps the driver in the cache if a task runs ldconfig
	ldconfigCache   = "/var/cache/ldconfig/aux-cache"
)

// addDriver applies the CDI edits that precede pivot_root(2), and records the files that they add as
// transient. It runs before the user's mounts exist, so that it cannot change files of the host.
func (m mounter) addDriver(ctx context.Context, root *rootFS, edits *cdi.Edits, s *settings) error {
	for _, entry := range edits.Mounts {
		if err := m.mount(entry); err != nil {
			return err
		}
	}
	if len(edits.LibraryDirs()) == 0 && !edits.HasCreateHooks() {
		return nil
	}
	cache, err := m.resolve(loaderCache)
	if err != nil {
		return err
	}
	if err := root.markTransient(transientCache, m.root+loaderCache); err != nil {
		return err
	}
	oldCache, _ := os.Stat(cache)
	oldFiles := m.driverFiles(root, edits.Mounts)
	if configDir, err := m.resolve(loaderConfigDir); err == nil {
		m.createMountPoint(configDir, true) // only a later ldconfig needs it
	}

	if edits.HasCreateHooks() {
		err = m.isolateHooks(root, s, func(root, workDir string) error { return edits.RunCreateHooks(ctx, root, workDir) })
	}
	newCache, statErr := os.Stat(cache)
	isUpdatedByHook := statErr == nil && !os.SameFile(oldCache, newCache)
	if err == nil && !isUpdatedByHook {
		err = m.updateLoaderCache(ctx, edits)
	}
	for path, kind := range m.driverFiles(root, edits.Mounts) {
		if _, isOld := oldFiles[path]; !isOld {
			err = errors.Join(err, root.markTransient(kind, path))
		}
	}
	if path, resolveErr := m.resolve(ldconfigCache); resolveErr == nil {
		err = errors.Join(err, root.markTransient(transientDriverFile, path))
	}
	return err
}

// updateLoaderCache makes the driver's libraries load without LD_LIBRARY_PATH.
func (m mounter) updateLoaderCache(ctx context.Context, edits *cdi.Edits) error {
	dirs := edits.LibraryDirs()
	if len(dirs) == 0 {
		return nil
	}
	err := cdi.Ldconfig(ctx, m.root, dirs...)
	if errors.Is(err, cdi.ErrNoLdconfig) {
		return nil // edits.LibraryPath remains
	}
	if err != nil {
		return err
	}
	edits.LibraryPath = ""
	config, err := m.resolve(driverConfig)
	if err != nil {
		return err
	}
	return atomicfile.Write(config, []byte(strings.Join(dirs, "\n")+"\n"), 0o644)
}

// driverFiles returns the files among the container's changes that updateLoaderCache may have created for a
// driver: the loader's configuration, and links that lead to a mount.
func (m mounter) driverFiles(root *rootFS, mounts []job.ContainerMount) map[string]transientKind {
	var targets []string
	for _, entry := range mounts {
		if target, err := m.resolve(entry.Target); err == nil {
			targets = append(targets, target)
		}
	}
	configDir, _ := m.resolve(loaderConfigDir)
	files := map[string]transientKind{}
	upper := os.DirFS(filepath.Join(root.changesDir, upperDir))
	fs.WalkDir(upper, ".", func(name string, entry fs.DirEntry, err error) error {
		path := filepath.Join(m.root, name)
		switch {
		case err != nil: // another step has removed it
		case entry.Type() == fs.ModeSymlink:
			target, err := m.resolve(name)
			if err == nil && slices.Contains(targets, target) {
				files[path] = transientLink
			}
		case entry.Type().IsRegular() && filepath.Dir(path) == configDir:
			files[path] = transientDriverFile
		}
		return nil
	})
	return files
}

// cacheWithoutDriver returns a loader cache for the root file system, or nil if the node cannot build one. Outside
// the container's mount namespace the driver's libraries are empty files, which ldconfig skips.
func (r *rootFS) cacheWithoutDriver(ctx context.Context) ([]byte, error) {
	name := "/.ld.so.cache." + rand.Text()
	defer os.Remove(r.path + name)
	err := cdi.Ldconfig(ctx, r.path, "-X", "-C", name)
	if errors.Is(err, cdi.ErrNoLdconfig) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return os.ReadFile(r.path + name)
}

// dropDriverFromCache rebuilds the loader's cache after the driver's files have been removed.
func (r *rootFS) dropDriverFromCache(ctx context.Context) error {
	if err := cdi.Ldconfig(ctx, r.path, "-X"); err != nil && !errors.Is(err, cdi.ErrNoLdconfig) {
		return fmt.Errorf("rebuild %s: %w", loaderCache, err)
	}
	return nil
}
