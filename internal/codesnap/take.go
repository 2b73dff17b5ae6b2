package codesnap

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
)

// Take stores the selected files, and returns the snapshot's ID and manifest. An unchanged project has the same ID.
// Files that cannot be read are added to the selection's Omitted.
func (s Store) Take(ctx context.Context, selection *Selection) (id string, m *Manifest, err error) {
	m = &Manifest{Root: selection.Root, Commit: selection.Commit, HasEdits: selection.HasEdits, Ignored: selection.Ignored}
	add := func(path string, limit int64) error {
		f, data, err := read(m.Root, path, limit)
		if err != nil {
			selection.omit(path, err)
			return nil
		}
		m.Files = append(m.Files, f)
		return s.put(s.ObjectPath(f.Hash), data)
	}
	for _, f := range selection.Files {
		if err := add(f.Path, MaxFileSize); err != nil {
			return "", nil, err
		}
	}
	for _, repo := range selection.repositories {
		copied, made := selection.gitState(repo)
		for _, path := range copied {
			if err := add(path, math.MaxInt32); err != nil {
				return "", nil, err
			}
		}
		for path, text := range made {
			f := File{Path: path, Mode: 0o644, Size: int64(len(text)), Hash: sha256.Sum256([]byte(text))}
			m.Files = append(m.Files, f)
			if err := s.put(s.ObjectPath(f.Hash), []byte(text)); err != nil {
				return "", nil, err
			}
		}
	}
	slices.SortFunc(m.Files, func(a, b File) int { return strings.Compare(a.Path, b.Path) })
	data := m.encode()
	id = digest(data)
	if err := s.put(filepath.Join(s.Dir, listsDir, id), data); err != nil {
		return "", nil, fmt.Errorf("cannot store the snapshot: %w", err)
	}
	return id, m, ctx.Err()
}
