package codesnap

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Write is the note that a job has written, renamed or removed the real file behind a listed one.
type Write struct {
	Path string // as in File
	Job  string // as it is shown to users, such as 293 or 293_4
}

func (s Store) notesDir(m *Manifest) string {
	return filepath.Join(s.Dir, writesDir, digest([]byte(m.Root)))
}

func noteName(f *File) string { return digest(f.appendTo(nil)) }

// NoteWrite records that a job is about to change the real file behind f. It must succeed before the change is made.
// For a file that a job creates, f has only its Path.
func (s Store) NoteWrite(m *Manifest, f *File, job string) error {
	// The first note stays, because on NFS, its readers on other hosts would fail if it were replaced.
	create := func(from, to string) error {
		if err := os.Link(from, to); err == nil || errors.Is(err, fs.ErrExist) {
			return os.Remove(from)
		}
		return os.Rename(from, to)
	}
	if err := s.write(filepath.Join(s.notesDir(m), noteName(f)), []byte(job+"\x00"+f.Path), create); err != nil {
		return fmt.Errorf("cannot note the write to %s in the store of snapshots: %w", f.Path, err)
	}
	return nil
}

// Written returns the note of a job's write over this version of a file, or nil. It bypasses the caches of NFS.
func (s Store) Written(m *Manifest, f *File) (*Write, error) {
	return readNote(filepath.Join(s.notesDir(m), noteName(f)))
}

// Writes returns the notes for all files of a snapshot, by path. It bypasses the caches of NFS, and its cost grows
// only with the number of the project's notes.
func (s Store) Writes(m *Manifest) (map[string]Write, error) {
	notes, err := s.readNotes(m)
	if err != nil {
		return nil, err
	}
	writes := map[string]Write{}
	for name, w := range notes {
		if f := m.Find(w.Path); f != nil && noteName(f) == name {
			writes[w.Path] = w
		}
	}
	return writes, nil
}

// readNotes returns all notes of a snapshot's project, by their names.
func (s Store) readNotes(m *Manifest) (map[string]Write, error) {
	entries, err := fresh(s.notesDir(m), os.ReadDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	notes := map[string]Write{}
	for _, entry := range entries {
		w, err := readNote(filepath.Join(s.notesDir(m), entry.Name()))
		if err != nil {
			return nil, err
		}
		if w != nil {
			notes[entry.Name()] = *w
		}
	}
	return notes, nil
}

func readNote(path string) (*Write, error) {
	data, err := readFresh(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	job, file, _ := strings.Cut(string(data), "\x00")
	return &Write{Path: file, Job: job}, nil
}
