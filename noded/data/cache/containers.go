package cache

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"muster/conf/settings"
	"muster/internal/dirtree"
)

// Containers returns the Entry.Dir of each Container entry by its label. It neither locks the entries nor counts as
// their use, so they can vanish at any time.
func (s *Store) Containers() (map[string]string, error) {
	paths, err := s.list(string(Container) + "-")
	dirs := make(map[string]string, len(paths))
	for _, path := range paths {
		if label, err := os.Readlink(filepath.Join(path, labelName)); err == nil {
			dirs[label] = filepath.Join(path, dataName)
		}
	}
	return dirs, err
}

// TempDirs returns the Entry.Dir of the results of Temp, including released ones. They can vanish at any time.
func (s *Store) TempDirs() ([]string, error) {
	paths, err := s.list(tempPrefix)
	for i, path := range paths {
		paths[i] = filepath.Join(path, dataName)
	}
	return paths, err
}

func (s *Store) list(prefix string) (paths []string, err error) {
	entries, err := os.ReadDir(s.dir)
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), prefix) {
			paths = append(paths, filepath.Join(s.dir, entry.Name()))
		}
	}
	return paths, err
}

// Hold returns the entry whose Dir is dir, or ErrNotFound.
func (s *Store) Hold(dir string) (*Entry, error) { return hold(filepath.Dir(dir)) }

// Remove removes an entry, or returns ErrNotFound. The processes that use the entry keep its files, but not their paths.
// noded frees the space when the last of them has exited.
func (s *Store) Remove(id ID) error {
	dir, err := os.Open(s.dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	err = discard(dir, id.name())
	if errors.Is(err, os.ErrNotExist) {
		return ErrNotFound
	}
	return err
}

// discard turns an entry into a temporary directory, which is garbage once it is unused.
func discard(userDir *os.File, name string) error {
	fd := int(userDir.Fd())
	if err := unix.Renameat(fd, name, fd, tempPrefix+rand.Text()); err != nil {
		return fmt.Errorf("remove cache entry %s: %w", name, err)
	}
	return nil
}

// RemoveContainers removes a user's named containers whose label begins with prefix. Processes that still use one keep
// its files until they exit. It is not an error if the user has no cache directory.
func (m *Manager) RemoveContainers(ctx context.Context, config settings.Cache, uid uint32, prefix string) error {
	loc := m.locate(config)
	var userDir *os.File
	err := loc.validate()
	if err == nil {
		userDir, err = loc.openUserDir(uid)
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("open the cache directory of user %d: %w", uid, err)
	}
	defer userDir.Close()
	// Anything beyond the sweeper's bound is garbage, and must not delay the end of a job.
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	count := 0
	dirtree.ForEachName(ctx, userDir, func(name string) {
		count++
		if count > 2*maxUserEntries {
			stop()
		}
		if kindOf(name) == Container && strings.HasPrefix(labelOf(userDir, name), prefix) {
			err = errors.Join(err, discard(userDir, name))
			m.RequestSweep()
		}
	})
	return err
}

// labelOf returns the label of an entry in a user's directory, or "" if the entry has vanished.
func labelOf(userDir *os.File, name string) string {
	dir, err := dirtree.OpenSubdir(userDir, name)
	if err != nil {
		return ""
	}
	defer dir.Close()
	return readLabel(dir)
}
