package codesnap

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// Change is a file that differs between a snapshot and the project's folder.
type Change struct {
	Path string
	Kind ChangeKind
	Old  *File // nil if Kind is Added
}

// ChangeKind says what has happened to a file since the snapshot.
type ChangeKind string

// The kinds of a Change.
const (
	Added       ChangeKind = "added"
	Modified    ChangeKind = "modified"
	Deleted     ChangeKind = "deleted"
	ModeChanged ChangeKind = "mode changed" // only whether it is executable
)

// Compare returns how the code in the project's folder differs from a snapshot, sorted by path.
func (s Store) Compare(ctx context.Context, m *Manifest) ([]Change, error) {
	today, err := Select(ctx, m.Root)
	if err != nil {
		return nil, err
	}
	known := s.readHashes(m.Root)
	changes := make([]Change, len(m.Files))
	err = parallel(len(m.Files), func(i int) (err error) {
		if f := &m.Files[i]; !f.IsGit() {
			changes[i] = Change{Path: f.Path, Old: f}
			changes[i].Kind, err = compareFile(m.Root, f, find(known, f.Path))
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	changes = slices.DeleteFunc(changes, func(c Change) bool { return c.Kind == "" })
	prefix, _ := filepath.Rel(today.Root, m.Root) // the folder may have become part of a repository
	for _, f := range today.Files {
		if path, isInside := strings.CutPrefix(f.Path, strings.TrimPrefix(filepath.ToSlash(prefix)+"/", "./")); isInside && m.Find(path) == nil {
			changes = append(changes, Change{Path: path, Kind: Added})
		}
	}
	slices.SortFunc(changes, func(a, b Change) int { return strings.Compare(a.Path, b.Path) })
	return changes, nil
}

// compareFile returns "" if the real file is like f. known may be nil.
func compareFile(root string, f, known *File) (ChangeKind, error) {
	now, err := stat(filepath.Join(root, f.Path), f.Path)
	if isAbsent(err) || err == errNotFile {
		return Deleted, nil
	}
	isSame := err == nil && known != nil && known.isSameVersion(&now) && known.Hash == f.Hash
	if err == nil && !isSame {
		isSame, err = f.IsCurrent(root)
	}
	switch {
	case err != nil:
		return "", fmt.Errorf("cannot compare %s: %w", f.Path, err)
	case !isSame:
		return Modified, nil
	case (now.Mode^f.Mode)&0o100 != 0:
		return ModeChanged, nil
	}
	return "", nil
}
