package codesnap

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// OriginFile is the name of the file that marks the root of a project's copy, and holds its Origin.
const OriginFile = ".muster-origin"

// Origin holds what Git knows about a project, for a copy that has no .git.
type Origin struct {
	Commit   string   `json:"commit,omitzero"`
	HasEdits bool     `json:"has_edits,omitzero"`
	Files    []string `json:"files"` // as in File.Path
}

// Origin returns the description of the project for a copy of the selected files.
func (s *Selection) Origin() Origin {
	o := Origin{Commit: s.Commit, HasEdits: s.HasEdits, Files: make([]string, len(s.Files))}
	for i := range s.Files {
		o.Files[i] = s.Files[i].Path
	}
	return o
}

// WriteOrigin replaces the OriginFile in root. Call it after the files have been written.
func WriteOrigin(root string, o Origin) error {
	data, err := json.Marshal(o)
	if err != nil {
		return err
	}
	f, err := os.CreateTemp(root, OriginFile+"-*")
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), filepath.Join(root, OriginFile))
	}
	if err != nil {
		os.Remove(f.Name())
	}
	return err
}

func readOrigin(root string) (o Origin, err error) {
	path := filepath.Join(root, OriginFile)
	data, err := os.ReadFile(path)
	if err != nil {
		return o, err
	}
	err = json.Unmarshal(data, &o)
	for i := 0; err == nil && i < len(o.Files); i++ {
		err = checkPath(o.Files[i])
	}
	if err != nil {
		return o, fmt.Errorf("%s is damaged: %w; remove it, and submit from your laptop again", path, err)
	}
	return o, nil
}
