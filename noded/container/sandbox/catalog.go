package sandbox

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"muster/noded/container/image"
	"muster/noded/data/cache"
)

// Container describes one of the user's containers on this node.
type Container struct {
	Name string // see container.Spec.Name
	// MountNamespaces holds the inode number of the mount namespace of each running instance.
	MountNamespaces []uint64

	dir string
}

// List returns the named containers and the running unnamed ones, sorted by name.
func List(store *cache.Store) ([]Container, error) {
	named, err := store.Containers()
	if err != nil {
		return nil, err
	}
	containers, err := listUnnamed(store)
	for name, dir := range named {
		containers = append(containers, Container{Name: name, MountNamespaces: runningNamespaces(dir), dir: dir})
	}
	slices.SortFunc(containers, func(a, b Container) int { return strings.Compare(a.Name, b.Name) })
	return containers, err
}

func listUnnamed(store *cache.Store) (containers []Container, err error) {
	dirs, err := store.TempDirs()
	for _, dir := range dirs {
		from, err := readOrigin(dir)
		if err != nil || from.Unnamed == "" { // the directory serves another purpose
			continue
		}
		if running := runningNamespaces(dir); len(running) > 0 {
			containers = append(containers, Container{Name: from.Unnamed, MountNamespaces: running, dir: dir})
		}
	}
	return containers, err
}

// runningNamespaces returns the mount namespaces for which a live monitor has registered in a container's directory.
func runningNamespaces(dir string) (inodes []uint64) {
	sockets, _ := os.ReadDir(filepath.Join(dir, monitorsDir)) // the container may just have been removed
	for _, socket := range sockets {
		conn, err := dial(filepath.Join(dir, monitorsDir, socket.Name()))
		if err == nil {
			conn.Close()
		}
		number, _, _ := strings.Cut(socket.Name(), "-")
		inode, parseErr := strconv.ParseUint(number, 10, 64)
		hasExited := errors.Is(err, errMonitorExited) || errors.Is(err, os.ErrNotExist)
		if !hasExited && parseErr == nil && !slices.Contains(inodes, inode) {
			inodes = append(inodes, inode)
		}
	}
	return inodes
}

// unnamedPattern matches the names that an unnamed container can have.
var unnamedPattern = regexp.MustCompile(`_\d+\.\d+$`)

// lookUp returns the entry of a named or a running unnamed container, or cache.ErrNotFound.
func lookUp(store *cache.Store, name string) (entry *cache.Entry, isUnnamed bool, err error) {
	if unnamedPattern.MatchString(name) {
		containers, err := listUnnamed(store)
		if err != nil {
			return nil, false, err
		}
		if i := slices.IndexFunc(containers, func(c Container) bool { return c.Name == name }); i >= 0 {
			entry, err := store.Hold(containers[i].dir)
			return entry, err == nil, err
		}
	}
	entry, err = store.Lookup(containerID(name))
	return entry, false, err
}

// Create creates a named container from the image file at an absolute path. An existing container is replaced if replace
// is set, but only once the image is known to be usable, and is otherwise an os.ErrExist.
func Create(ctx context.Context, name, file string, options image.Options, replace bool) error {
	img, err := image.Open(ctx, file, options)
	if err != nil {
		return err
	}
	defer img.Close()
	if replace {
		if err := Remove(options.Store, name); err != nil && !errors.Is(err, cache.ErrNotFound) {
			return err
		}
	}
	created := false
	entry, err := options.Store.Get(ctx, containerID(name), func(dir string) error {
		created = true
		return describe(dir, origin{Requested: file, Source: img.Source, Version: img.Version})
	})
	if err != nil {
		return err
	}
	entry.Release()
	if !created {
		return fmt.Errorf("container %s: %w", name, os.ErrExist)
	}
	return nil
}

// Remove removes a container's name, or returns cache.ErrNotFound. Running steps keep the files until they end.
func Remove(store *cache.Store, name string) error {
	entry, isUnnamed, err := lookUp(store, name)
	if err != nil {
		return err
	}
	defer entry.Release()
	if isUnnamed {
		return os.Remove(filepath.Join(entry.Dir, originFile))
	}
	return store.Remove(containerID(name))
}
