// Package statedir holds the files and sockets of the laptop's program, in a directory that only its user can enter.
package statedir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Dir is the directory.
type Dir struct{ path string }

// Open creates the directory if it is missing. Whoever can enter it can act as the user on the cluster.
func Open() (Dir, error) {
	parent := os.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(parent) {
		home, err := os.UserHomeDir()
		if err != nil {
			return Dir{}, err
		}
		parent = filepath.Join(home, ".local", "state")
	}
	path := filepath.Join(parent, "muster-laptop")
	err := os.MkdirAll(path, 0o700)
	if err == nil {
		err = makePrivate(path)
	}
	if err != nil {
		return Dir{}, fmt.Errorf("prepare the private directory %s: %w; set XDG_STATE_HOME to a directory of your own", path, err)
	}
	return Dir{path}, nil
}

// Path returns the path of a file in d.
func (d Dir) Path(name string) string { return filepath.Join(d.path, name) }

// Load decodes a file into v, and reports whether it exists.
func (d Dir) Load(name string, v any) (exists bool, err error) {
	text, err := os.ReadFile(d.Path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err == nil {
		err = json.Unmarshal(text, v)
	}
	if err != nil {
		return false, fmt.Errorf("read %s: %w; remove it to start afresh", d.Path(name), err)
	}
	return true, nil
}

// Save replaces a file with the JSON of v.
func (d Dir) Save(name string, v any) error {
	file, err := os.CreateTemp(d.path, "new-")
	if err != nil {
		return err
	}
	if err = errors.Join(json.NewEncoder(file).Encode(v), file.Close()); err == nil {
		err = os.Rename(file.Name(), d.Path(name))
	}
	if err != nil {
		os.Remove(file.Name())
	}
	return err
}

// Lock waits until no other process holds the lock for a path in the directory. unlock may be called repeatedly.
func Lock(path string) (unlock func(), err error) {
	file, err := os.OpenFile(path+".lock", os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := lock(file); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", file.Name(), err), file.Close())
	}
	return func() { file.Close() }, nil
}
