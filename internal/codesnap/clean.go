package codesnap

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	// Retention is how long a snapshot is kept after its last use.
	Retention = 30 * 24 * time.Hour
	// cleaningInterval is the least time between cleanings, and the least that something stays in the trash.
	cleaningInterval = 24 * time.Hour
	// cleanedFile has the time of the last cleaning.
	cleanedFile = "cleaned"
)

// ClaimCleaning reports whether it is time for Clean. It then does not do so again for a day.
func (s Store) ClaimCleaning(now time.Time) bool {
	path := filepath.Join(s.Dir, cleanedFile)
	info, err := os.Stat(path)
	if err == nil && now.Sub(info.ModTime()).Abs() < cleaningInterval {
		return false
	}
	isNew := err != nil
	return s.put(path, nil) == nil && !isNew
}

// Clean removes the snapshots that no job has used for Retention, and what only they hold. inUse returns the IDs of the
// snapshots of all jobs that may still start or run. It deletes only files that have the names which a store gives them.
//
// It takes no lock, because locks do not reach other hosts on some shared file systems. Instead, it moves files to the
// trash, where readers still find them. A later cleaning first lists the trash, then finds out what is needed, and puts
// that back. A submission first writes its list, and then copies whatever is not in its usual place. So either the
// cleaning sees the list, or the submission does not rely on the trash. Both may stop, or crash, at any point.
func (s Store) Clean(now time.Time, inUse func() ([]string, error)) error {
	trash, err := s.listTrash()
	if err != nil {
		return err
	}
	ids, err := inUse()
	if err != nil {
		return err
	}
	needed, err := s.findNeeded(now, ids, trash)
	if err != nil {
		return err
	}
	return errors.Join(s.emptyTrash(now, trash, needed), s.setAside(now, needed), s.removeOld(now, needed))
}

// discarded is a list or a content in the trash.
type discarded struct {
	path, origin string
	at           time.Time // when its bin was last changed
}

// trashName returns the name in the trash for the path of a list or a content.
func (s Store) trashName(path string) string {
	if dir := filepath.Dir(path); filepath.Base(dir) != listsDir {
		return filepath.Base(dir) + filepath.Base(path)
	}
	return filepath.Base(path)
}

// origin is the inverse of trashName. It returns "" for a name that the store has not given.
func (s Store) origin(name string) string {
	switch {
	case isID(name):
		return s.listPath(name)
	case len(name) == 2*len(Hash{}) && strings.Trim(name, "0123456789abcdef") == "":
		return filepath.Join(s.Dir, objectsDir, name[:1], name[1:])
	}
	return ""
}

// entries lists a directory of the store, which need not exist.
func (s Store) entries(parts ...string) ([]fs.DirEntry, error) {
	entries, err := fresh(filepath.Join(s.Dir, filepath.Join(parts...)), os.ReadDir)
	if isAbsent(err) {
		return nil, nil
	}
	return entries, err
}

func (s Store) listTrash() (trash []discarded, err error) {
	bins, err := s.entries(trashDir)
	for _, bin := range bins {
		dir := filepath.Join(s.Dir, trashDir, bin.Name())
		info, err := bin.Info()
		if err != nil || !info.IsDir() { // another cleaning has emptied it
			continue
		}
		entries, err := s.entries(trashDir, bin.Name())
		if err != nil {
			return nil, err
		}
		for _, entry := range entries {
			if origin := s.origin(entry.Name()); origin != "" {
				trash = append(trash, discarded{filepath.Join(dir, entry.Name()), origin, info.ModTime()})
			}
		}
	}
	return trash, err
}

// needs holds what a cleaning must keep.
type needs struct {
	lists    map[string]bool // by ID
	contents map[Hash]bool
	notes    map[string]bool // by noteName
}

// has takes a trashName.
func (n *needs) has(name string) bool {
	hash, _ := hex.DecodeString(name)
	return n.lists[name] || len(hash) == len(Hash{}) && n.contents[Hash(hash)]
}

func (s Store) findNeeded(now time.Time, inUse []string, trash []discarded) (*needs, error) {
	n := &needs{lists: map[string]bool{}, contents: map[Hash]bool{}, notes: map[string]bool{}}
	for _, id := range inUse {
		if isID(id) && !n.lists[id] {
			n.lists[id] = true
			os.Chtimes(s.listPath(id), now, now) // for a rerun; one in the trash gets this at the next cleaning
		}
	}
	entries, err := s.entries(listsDir)
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, entry := range entries {
		paths = append(paths, s.listPath(entry.Name()))
	}
	// A concurrent cleaning may have moved a list that was just used again.
	later, err := s.listTrash()
	if err != nil {
		return nil, err
	}
	for _, d := range slices.Concat(trash, later) {
		paths = append(paths, d.path)
	}
	all := maps.Clone(n.lists)
	for _, path := range paths {
		if id := filepath.Base(path); isID(id) {
			all[id] = true
			// One that has vanished is being moved, and counts as recent.
			if f, err := stat(path, id); err != nil || now.Sub(time.Unix(0, f.ModTime)) < Retention {
				n.lists[id] = true
			}
		}
	}
	notes := map[string]map[string]Write{}
	for id := range all {
		m, err := s.Load(id)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errDamaged) { // no job can start with it
			continue
		}
		if err != nil {
			return nil, err
		}
		if n.lists[id] {
			for i := range m.Files {
				n.contents[m.Files[i].Hash] = true
			}
		}
		if err := s.markNotes(m, notes, n.notes); err != nil {
			return nil, err
		}
	}
	return n, nil
}

// markNotes adds the notes of a snapshot to needed. Even one in the trash may be used again. read holds the notes of
// the projects so far.
func (s Store) markNotes(m *Manifest, read map[string]map[string]Write, needed map[string]bool) (err error) {
	if read[m.Root] == nil {
		if read[m.Root], err = s.readNotes(m); err != nil {
			return err
		}
	}
	for name, w := range read[m.Root] {
		if w.mayConcern(m) {
			needed[name] = true
		}
	}
	return nil
}

// emptyTrash puts back what is needed, and deletes the rest once it has been there for a day.
func (s Store) emptyTrash(now time.Time, trash []discarded, needed *needs) error {
	err := parallel(len(trash), func(i int) (err error) {
		switch d := trash[i]; {
		case needed.has(filepath.Base(d.path)):
			err = inDir(filepath.Dir(d.origin), func() error { return settle(d.path, d.origin) })
		case now.Sub(d.at) >= cleaningInterval/2: // far longer than NFS caches anything
			err = os.Remove(d.path)
		}
		return unlessAbsent(err)
	})
	bins, _ := s.entries(trashDir)
	for _, bin := range bins {
		if bin.IsDir() {
			os.Remove(filepath.Join(s.Dir, trashDir, bin.Name())) // fails unless it is empty
		}
	}
	return err
}

func unlessAbsent(err error) error {
	if isAbsent(err) {
		return nil
	}
	return err
}

// setAside moves the lists and contents that are not needed to a new bin of the trash.
func (s Store) setAside(now time.Time, needed *needs) error {
	bin := filepath.Join(s.Dir, trashDir, rand.Text())
	dirs := []string{listsDir}
	for _, digit := range "0123456789abcdef" {
		dirs = append(dirs, filepath.Join(objectsDir, string(digit)))
	}
	for _, dir := range dirs {
		entries, err := s.entries(dir)
		if err != nil {
			return err
		}
		err = parallel(len(entries), func(i int) error {
			path := filepath.Join(s.Dir, dir, entries[i].Name())
			name := s.trashName(path)
			if needed.has(name) || s.origin(name) != path || !isOlder(entries[i], now, cleaningInterval) {
				return nil
			}
			return unlessAbsent(inDir(bin, func() error { return os.Rename(path, filepath.Join(bin, name)) }))
		})
		if err != nil {
			return fmt.Errorf("move old snapshots to %s: %w", bin, err)
		}
	}
	return nil
}

func isOlder(entry fs.DirEntry, now time.Time, age time.Duration) bool {
	info, err := entry.Info()
	return err == nil && info.Mode().IsRegular() && now.Sub(info.ModTime()) >= age
}

// removeOld deletes the notes that concern no snapshot, the hashes of old projects, and the remains of crashes.
func (s Store) removeOld(now time.Time, needed *needs) error {
	projects, err := s.entries(writesDir)
	failures := []error{err}
	remove := func(dir string, age time.Duration, isUnused func(name string) bool) {
		entries, err := s.entries(dir)
		failures = append(failures, err)
		for _, entry := range entries {
			if isUnused(entry.Name()) && isOlder(entry, now, age) {
				failures = append(failures, unlessAbsent(os.Remove(filepath.Join(s.Dir, dir, entry.Name()))))
			}
		}
	}
	remove(tempDir, Retention, func(name string) bool { return strings.Trim(name, "0123456789") == "" })
	remove(hashesDir, Retention, isID)
	for _, project := range projects {
		remove(filepath.Join(writesDir, project.Name()), Retention, func(name string) bool { return isID(name) && !needed.notes[name] })
	}
	return errors.Join(failures...)
}
