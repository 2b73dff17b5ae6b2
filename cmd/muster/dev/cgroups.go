package dev

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// removeCgroups removes the cgroups of a stopped node. noded lists them in a file with one "kind
// directory" line each.
func (c *Cluster) removeCgroups(d *Daemon) error {
	list, err := os.ReadFile(filepath.Join(c.daemonDir(d), "data", "cgroups"))
	if errors.Is(err, os.ErrNotExist) {
		return nil // not running as root, or the node never started
	}
	if err != nil {
		return fmt.Errorf("read cgroup list of node %s: %w", d.Name, err)
	}
	var errs []error
	for line := range strings.Lines(string(list)) {
		if _, dir, ok := strings.Cut(strings.TrimSpace(line), " "); ok {
			errs = append(errs, removeCgroup(dir))
		}
	}
	return errors.Join(errs...)
}

// removeCgroup removes a cgroup and its descendants. A killed process keeps its cgroup busy until
// it is reaped, so removal is retried.
func removeCgroup(dir string) error {
	var dirs []string
	err := filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() {
			dirs = append(dirs, name)
		}
		return nil // ignore directories that vanished
	})
	if err != nil {
		return fmt.Errorf("walk cgroup %s: %w", dir, err)
	}
	for i := len(dirs) - 1; i >= 0; i-- { // deepest first
		if err := rmdirWithRetry(dirs[i]); err != nil {
			return fmt.Errorf("remove cgroup %s: %w", dirs[i], err)
		}
	}
	return nil
}

func rmdirWithRetry(dir string) error {
	for deadline := time.Now().Add(exitTimeout); ; time.Sleep(2 * time.Millisecond) {
		err := unix.Rmdir(dir)
		if err == nil || err == unix.ENOENT {
			return nil
		}
		if err != unix.EBUSY || time.Now().After(deadline) {
			return err
		}
	}
}
