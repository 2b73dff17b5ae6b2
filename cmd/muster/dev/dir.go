package dev

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
)

// managedNames returns the entries that a cluster creates in its directory and Down removes.
func managedNames() []string {
	return []string{kindController, kindNode, kindLogin, "ca", "dev", "cluster.toml", "hosts", readyLink, rebootProgram, suspendProgram, resumeProgram}
}

// checkDirUnused returns an error if dir has files that a cluster would overwrite or remove. Data
// directories and node declarations that were prepared in advance are allowed.
func checkDirUnused(dir string) error {
	visit := func(path string, e fs.DirEntry, err error) error {
		kind := filepath.Dir(filepath.Dir(path))
		inDaemonDir := kind == filepath.Join(dir, kindController) || kind == filepath.Join(dir, kindNode)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		case inDaemonDir && e.IsDir() && e.Name() == "data":
			return fs.SkipDir
		case inDaemonDir && e.Name() == "declare.json":
			return nil
		case !e.IsDir():
			return fmt.Errorf("%s is in the way and muster dev down would remove it; use a new or empty --dir", path)
		}
		return nil
	}
	for _, name := range managedNames() {
		if err := filepath.WalkDir(filepath.Join(dir, name), visit); err != nil {
			return err
		}
	}
	return nil
}
