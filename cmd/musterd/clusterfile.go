package main

import (
	"cmp"
	"errors"
	"os"

	"muster/conf"
	"muster/ctld"
	"muster/internal/atomicfile"
)

// lastValidSuffix ends the name of the copy of the cluster file with which the controller has last started.
const lastValidSuffix = ".last-valid"

// loadClusterFile loads cfg.File, and keeps a copy of it. If the file of an existing cluster has become invalid, it makes the
// copy cfg.File: a typo in an edit that was never applied must not keep the cluster down after a reboot. The copy names
// the user to switch to, so it is beside the file and not in that user's data directory.
func loadClusterFile(cfg *ctld.Config) (*conf.File, error) {
	copyPath := cfg.File + lastValidSuffix
	file, err := conf.Load(cfg.File)
	if err == nil {
		if err := copyFile(cfg.File, copyPath, file.Cluster.Source); err != nil { // the directory may be read-only on purpose
			cfg.Log.Info("cannot keep a copy of the cluster file, so the controller will not restart if the file becomes invalid", "err", err)
		}
		return file, nil
	}
	_, isInvalid := errors.AsType[*conf.Error](err)
	file, copyErr := conf.Load(copyPath)
	if !isInvalid || copyErr != nil {
		return nil, err
	}
	if self, ok := file.Controller(cfg.Name); !ok || !conf.HasControllerData(cmp.Or(cfg.Data, self.DataDir)) {
		return nil, err
	}
	cfg.Log.Error("the cluster file is invalid; starting with its last valid copy", "copy", copyPath, "err", err)
	cfg.File = copyPath
	return file, nil
}

// copyFile writes text, which is the content of from, to another file with the same permissions.
func copyFile(from, to, text string) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	return atomicfile.WriteDurably(to, []byte(text), info.Mode().Perm())
}
