package codesnap

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// errIncomplete means that a content is not in its usual place.
var errIncomplete = errors.New("some of its files are missing")

// Take stores the selected files, and returns the snapshot's ID and manifest. An unchanged project has the same ID.
// Files that cannot be read are added to the selection's Omitted.
func (s Store) Take(ctx context.Context, selection *Selection) (id string, m *Manifest, err error) {
	now, err := s.prepare(selection.Root)
	if err != nil {
		return "", nil, err
	}
	known := s.readHashes(selection.Root)
	omitted := slices.Clip(selection.Omitted)
	for range 3 {
		selection.Omitted = omitted
		if m, err = s.copyFiles(ctx, selection, known); err != nil {
			break
		}
		data := m.encode()
		id = digest(data)
		if s.touch(id) != nil || !hasSize(s.listPath(id), int64(len(data))) {
			if err = s.write(s.listPath(id), data, settle); err != nil {
				break
			}
		}
		// The contents are checked after the list is written; see Clean.
		if err = s.checkInPlace(m); err == nil {
			s.updateHashes(m, known, now)
			return id, m, nil
		}
		known = nil
	}
	return "", nil, fmt.Errorf("cannot store the snapshot in %s: %w", s.Dir, err)
}

// prepare creates the store, closes it to other users, and returns the time here or on its file server, whichever is earlier.
func (s Store) prepare(root string) (time.Time, error) {
	f, err := s.createTemp()
	if err != nil {
		return time.Time{}, fmt.Errorf("cannot write to the store of snapshots: %w", err)
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if dir, err := filepath.EvalSymlinks(s.Dir); err == nil && Contains(root, dir) {
		return time.Time{}, fmt.Errorf("the store of snapshots, %s, is inside the project %s; submit from the folder of your code", dir, root)
	}
	info, err := os.Stat(s.Dir)
	if err == nil && info.Mode()&0o077 != 0 {
		err = os.Chmod(s.Dir, 0o700)
	}
	if err == nil {
		info, err = f.Stat()
	}
	if err != nil {
		return time.Time{}, fmt.Errorf("cannot make the store of snapshots private: %w", err)
	}
	return slices.MinFunc([]time.Time{info.ModTime(), time.Now()}, time.Time.Compare), nil
}

// copyFiles stores the files that are not among the known ones.
func (s Store) copyFiles(ctx context.Context, selection *Selection, known []File) (*Manifest, error) {
	m := &Manifest{Root: selection.Root, Commit: selection.Commit, HasEdits: selection.HasEdits, Ignored: selection.Ignored}
	files := slices.Clone(selection.Files)
	for _, repo := range selection.repositories {
		copied, made := selection.gitState(repo)
		for _, path := range copied {
			f, _ := stat(filepath.Join(m.Root, path), path) // reading it reports the failure
			f.Path = path
			files = append(files, f)
		}
		for path, text := range made {
			f := File{Path: path, Mode: 0o644, Size: int64(len(text)), Hash: sha256.Sum256([]byte(text))}
			if err := s.add(s.ObjectPath(f.Hash), []byte(text)); err != nil {
				return nil, err
			}
			m.Files = append(m.Files, f)
		}
	}
	failures := make([]error, len(files))
	err := parallel(len(files), func(i int) error {
		if old := find(known, files[i].Path); old != nil && old.isSameVersion(&files[i]) {
			files[i] = *old
			return nil
		}
		limit := int64(MaxFileSize)
		if files[i].IsGit() {
			limit = math.MaxInt32
		}
		f, data, err := read(m.Root, files[i].Path, limit)
		if err != nil {
			failures[i] = err
			return checkOmissible(files[i].Path, err)
		}
		files[i] = f
		return errors.Join(ctx.Err(), s.add(s.ObjectPath(f.Hash), data))
	})
	if err != nil {
		return nil, err
	}
	m.Files = slices.Grow(m.Files, len(files))
	for i, err := range failures {
		if err == nil {
			m.Files = append(m.Files, files[i])
		} else {
			selection.omit(files[i].Path, err)
		}
	}
	selection.sortOmitted()
	slices.SortFunc(m.Files, func(a, b File) int { return strings.Compare(a.Path, b.Path) })
	return m, nil
}

// checkOmissible fails if a file could not be read for a passing reason. The job would run it as it is later.
func checkOmissible(path string, err error) error {
	lasts := isAbsent(err) || errors.Is(err, fs.ErrPermission) || errors.Is(err, errTooLarge) || errors.Is(err, errNotFile)
	if lasts || errors.Is(err, errChanging) { // a running job may be writing it
		return nil
	}
	return fmt.Errorf("read %s: %w", path, err)
}

func (s Store) checkInPlace(m *Manifest) error {
	for _, digit := range "0123456789abcdef" {
		revalidate(filepath.Join(s.Dir, objectsDir, string(digit)))
	}
	return parallel(len(m.Files), func(i int) error {
		if f := &m.Files[i]; !hasSize(s.ObjectPath(f.Hash), f.Size) {
			return errIncomplete
		}
		return nil
	})
}

// touch starts a snapshot's Retention anew.
func (s Store) touch(id string) error {
	now := time.Now()
	return os.Chtimes(s.listPath(id), now, now)
}

// Keep returns a snapshot that is to be used for a further job, and starts its Retention anew. The error matches
// fs.ErrNotExist if it has been cleaned up.
func (s Store) Keep(id string) (*Manifest, error) {
	m, err := s.Load(id)
	if err != nil {
		return nil, err
	}
	if s.touch(id) != nil {
		if err := s.add(s.listPath(id), m.encode()); err != nil {
			return nil, fmt.Errorf("cannot keep snapshot %.8s: %w", id, err)
		}
	}
	if s.checkInPlace(m) == nil {
		return m, nil
	}
	return m, parallel(len(m.Files), func(i int) error {
		f := &m.Files[i]
		if hasSize(s.ObjectPath(f.Hash), f.Size) {
			return nil
		}
		data, err := s.ReadFile(f)
		if err != nil {
			return err
		}
		return s.add(s.ObjectPath(f.Hash), data)
	})
}
