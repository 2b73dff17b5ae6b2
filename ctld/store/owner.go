package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"muster/internal/atomicfile"
)

// owner identifies the controller that a data directory belongs to. It is written once, before any
// other file.
type owner struct {
	Cluster string `json:"cluster"`
	Name    string `json:"name"`
}

// Names in a data directory.
const (
	ownerFile    = "owner.json"
	blobsDir     = "blobs"
	snapshotsDir = "snapshots"
)

// claimDir marks dir as the data directory of a controller, or verifies that it already is. It
// rejects the directory of another cluster or controller, because two replicas must never share a
// log.
func claimDir(dir string, want owner) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("data directory %s: %w", dir, err)
	}
	if err := CheckVersion(dir); err != nil {
		return err
	}
	path := filepath.Join(dir, ownerFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		text, err = json.Marshal(want)
		if err != nil {
			return fmt.Errorf("data directory %s: %w", dir, err)
		}
		return atomicfile.Save(path, append(text, '\n'))
	}
	if err != nil {
		return fmt.Errorf("data directory %s: %w", dir, err)
	}
	var found owner
	if err := json.Unmarshal(text, &found); err != nil {
		return fmt.Errorf("data directory %s: %s is damaged: %w", dir, ownerFile, err)
	}
	if found != want {
		return fmt.Errorf("data directory %s belongs to controller %q of cluster %q, not to %q of %q; pass a different directory with --data",
			dir, found.Name, found.Cluster, want.Name, want.Cluster)
	}
	return nil
}

// Owner returns the cluster and controller that a data directory belongs to.
func Owner(dir string) (cluster, name string, err error) {
	text, err := os.ReadFile(filepath.Join(dir, ownerFile))
	var found owner
	if err == nil {
		err = json.Unmarshal(text, &found)
	}
	if errors.Is(err, os.ErrPermission) {
		return "", "", fmt.Errorf("%w; run the command as root", err)
	}
	if err != nil {
		return "", "", fmt.Errorf("%s is not a controller data directory: %w", dir, err)
	}
	return found.Cluster, found.Name, nil
}
