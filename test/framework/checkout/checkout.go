// Package checkout gives tests the source tree in a way that Go's test cache can see.
//
// The cache knows only the packages that a test imports and the files that its own process opens. A test that runs
// the daemons, a script or the go command would pass from the cache after their sources have changed.
package checkout

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// Root returns the absolute path of the module's top directory. A change to any file below it, including the
// programs in bin, then invalidates the cached result of the calling test's package.
func Root(t testing.TB) string {
	t.Helper()
	root, err := Find()
	if err != nil {
		t.Fatalf("list the checkout: %v", err)
	}
	return root
}

// Find is like Root, for callers without a test.
func Find() (string, error) { return trackedRoot() }

// trackedRoot opens every directory, for which the cache records the size and time of each entry.
var trackedRoot = sync.OnceValues(func() (string, error) {
	root, err := findRoot()
	if err != nil {
		return "", err
	}
	return root, fs.WalkDir(os.DirFS(root), ".", func(_ string, entry fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission):
			return nil // the compiler cannot read it either
		case err == nil && entry.IsDir() && (entry.Name() == ".git" || entry.Name() == "node_modules"):
			return fs.SkipDir
		}
		return err
	})
})

func findRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("no go.mod in the test's directory or its parents")
}
