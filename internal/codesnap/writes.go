package codesnap

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// Write is the note of the latest series of changes that jobs have made to a real file. Any other change ends the series.
// Its times are modification times of the file, so no two clocks are compared.
type Write struct {
	Path string // as in File
	Job  string // the latest, as it is shown to users, such as 293 or 293_4
	// Base is the time of the version in the first job's snapshot. The real file had that content, but maybe a later time.
	Base int64
	// Since and Until are the times of the version that the series began with, and of its latest.
	Since, Until int64
	IsRemoved    bool
}

// Continues reports whether the series has passed through a version of the file.
func (w *Write) Continues(f *File) bool { return f.ModTime == w.Base || f.ModTime >= w.Since }

// mayConcern reports whether a job of the snapshot could look the note up. It does for its own files, and for new modules.
func (w *Write) mayConcern(m *Manifest) bool {
	return m.Find(w.Path) != nil || m.Find(w.Path+".py") != nil || path.Ext(w.Path) == ".py"
}

// noteFormat has a fixed width, and is followed by the job and the path, each with a NUL.
const noteFormat = "%20d %20d %20d %5t\n"

func (s Store) notesDir(m *Manifest) string {
	return filepath.Join(s.Dir, writesDir, digest([]byte(m.Root)))
}

func noteName(path string) string { return digest([]byte(path)) }

// NoteWrite stores a note. The first one of a series must precede its change.
func (s Store) NoteWrite(m *Manifest, w *Write) error {
	data := fmt.Appendf(nil, noteFormat+"%s\x00%s\x00", w.Base, w.Since, w.Until, w.IsRemoved, w.Job, w.Path)
	name := filepath.Join(s.notesDir(m), noteName(w.Path))
	// A note is overwritten, because on NFS, its readers on other hosts would fail if it were replaced.
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err == nil {
		_, err = f.Write(data)
		err = errors.Join(err, f.Close())
	} else if errors.Is(err, fs.ErrNotExist) {
		err = s.write(name, data, os.Rename)
	}
	if err != nil {
		return fmt.Errorf("cannot note the write to %s in the store of snapshots: %w", w.Path, err)
	}
	return nil
}

// Written returns the note for a path of a snapshot's project, or nil. It bypasses the caches of NFS.
func (s Store) Written(m *Manifest, path string) (*Write, error) {
	return readNote(filepath.Join(s.notesDir(m), noteName(path)))
}

// WrittenFiles returns the paths of a snapshot's files that have a note. It bypasses the caches of NFS.
func (s Store) WrittenFiles(m *Manifest) (paths []string, _ error) {
	names, err := s.noteNames(m)
	for i := 0; i < len(m.Files) && len(names) > 0; i++ {
		if path := m.Files[i].Path; names[noteName(path)] {
			paths = append(paths, path)
		}
	}
	return paths, err
}

func (s Store) noteNames(m *Manifest) (map[string]bool, error) {
	entries, err := fresh(s.notesDir(m), os.ReadDir)
	names := map[string]bool{}
	for _, entry := range entries {
		names[entry.Name()] = true
	}
	return names, unlessAbsent(err)
}

// readNotes returns all notes of a snapshot's project, by their names.
func (s Store) readNotes(m *Manifest) (map[string]Write, error) {
	names, err := s.noteNames(m)
	if err != nil {
		return nil, err
	}
	notes := map[string]Write{}
	for name := range names {
		w, err := readNote(filepath.Join(s.notesDir(m), name))
		if err != nil {
			return nil, err
		}
		if w != nil {
			notes[name] = *w
		}
	}
	return notes, nil
}

// readNote returns nil for a note that is absent, or was cut short by a crash.
func readNote(path string) (*Write, error) {
	data, err := readFresh(path)
	if err != nil {
		return nil, unlessAbsent(err)
	}
	var w Write
	numbers, rest, _ := strings.Cut(string(data), "\n")
	texts := strings.Split(rest, "\x00")
	if _, err := fmt.Sscan(numbers, &w.Base, &w.Since, &w.Until, &w.IsRemoved); err != nil || len(texts) < 3 {
		return nil, nil
	}
	w.Job, w.Path = texts[0], texts[1]
	return &w, nil
}
