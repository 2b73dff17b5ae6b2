// Package released locates the files that make freeze has recorded for each cluster version, and keeps its steps from
// overwriting them.
package released

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"muster/internal/version"
)

// Dir returns the directory with the files of a cluster version, in the checkout at root.
func Dir(root string, v version.Cluster) string {
	return filepath.Join(root, "test", "testdata", "released", fmt.Sprint("version-", v))
}

// CheckOpen returns an error if a cluster version is released in the checkout at root. That is so once its directory
// names the commit, which is the last step of make freeze. A Git tag does not decide, because a clone may lack it.
func CheckOpen(root string, v version.Cluster) error {
	path := filepath.Join(Dir(root, v), "commit")
	_, err := os.Stat(path)
	switch {
	case err == nil:
		return fmt.Errorf("cluster version %d is released (see %s), and its files never change; "+
			"to change a format or the state machine, raise version.Newest; a release that changes neither needs no freeze", v, path)
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return err
}
