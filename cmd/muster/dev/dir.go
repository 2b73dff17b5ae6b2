package dev

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// managedNames returns the entries that a cluster creates in its directory and Down removes.
func managedNames() []string {
	return []string{kindController, kindNode, kindLogin, "ca", "dev", "cluster.toml", "hosts", programsDir, readyLink, rebootProgram, suspendProgram, resumeProgram}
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

// checkMount returns an error if the options of dir's file system would keep a cluster from running jobs.
func checkMount(dir string) error {
	const remedy = "choose another --dir or, in a container, add the option --tmpfs %[1]s:exec"
	switch flags := mountFlags(dir); {
	case flags&unix.ST_RDONLY != 0:
		return fmt.Errorf("%s is on a read-only file system; "+remedy, dir)
	case flags&unix.ST_NOEXEC != 0:
		return fmt.Errorf("%s is mounted noexec, so batch scripts cannot run; "+remedy, dir)
	}
	return nil
}

// mountFlags returns the flags of statfs(2) for the file system that has path, or would have it.
func mountFlags(path string) int64 {
	var stat unix.Statfs_t
	for unix.Statfs(path, &stat) != nil && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}
	return stat.Flags
}
