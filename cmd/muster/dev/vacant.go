package dev

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
)

// ownNames are what a cluster makes in its directory, and Down removes.
func ownNames() []string {
	return []string{kindController, kindNode, kindLogin, "ca", "dev", "cluster.toml", "hosts"}
}

// checkVacant refuses a directory with files that a cluster would overwrite or remove. A daemon's
// data directory and a node's declaration may have been prepared for it.
func checkVacant(dir string) error {
	look := func(path string, e fs.DirEntry, err error) error {
		kind := filepath.Dir(filepath.Dir(path))
		ofDaemon := kind == filepath.Join(dir, kindController) || kind == filepath.Join(dir, kindNode)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		case ofDaemon && e.IsDir() && e.Name() == "data":
			return fs.SkipDir
		case ofDaemon && e.Name() == "declare.json":
			return nil
		case !e.IsDir():
			return fmt.Errorf("%s is in the way, muster dev down would remove it: give --dir a new or empty directory", path)
		}
		return nil
	}
	for _, name := range ownNames() {
		if err := filepath.WalkDir(filepath.Join(dir, name), look); err != nil {
			return err
		}
	}
	return nil
}
