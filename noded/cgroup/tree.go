// Package cgroup manages the cgroups of jobs, steps and tasks. It supports cgroup v2 and v1; on
// hybrid hosts it uses the v2 hierarchy for tracking and killing.
//
// A Tree is noded's subtree in each hierarchy. It holds a Job for each attempt, which holds a
// StepGroup for each step. Discovering hierarchies, setting limits and device rules, and listing
// and moving processes are delegated to opencontainers/cgroups.
package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/cgroups/fs2"
	"golang.org/x/sys/unix"
)

// Tree is the part of the cgroup hierarchies that belongs to one noded: a directory below the
// daemon's own cgroup in each.
type Tree struct {
	v1 map[string]string // base directory by controller
	v2 string            // base directory; "" without a v2 hierarchy
	// unified is true if the controllers are in v2 and there is no v1.
	unified bool
	leaf    string // v2 cgroup that the daemon moved itself into, if unified
	// deviceRulesErr is why device access cannot be restricted, or nil.
	deviceRulesErr error

	createMu sync.Mutex // held while a job's name is chosen and created
}

// v1Controllers lists the v1 controllers that are used if they are mounted.
var v1Controllers = []string{"memory", "pids", "cpuset", "devices", "freezer", "cpuacct", "hugetlb"}

// ErrUnavailable is returned by Open if cgroups cannot be created on this host.
var ErrUnavailable = errors.New("cgroups are unavailable")

// Open creates directories called name below the daemon's own cgroups. If saved, the output of
// BaseDirs from a previous noded process, lists directories that still exist, it uses those
// instead, since they contain that process's jobs.
func Open(name string, saved []string) (*Tree, error) {
	if t := reopen(saved); t != nil {
		return t, nil
	}
	if name == "" || strings.Contains(name, "/") {
		return nil, fmt.Errorf("%w: invalid cgroup name %q", ErrUnavailable, name)
	}
	if os.Geteuid() != 0 {
		return nil, fmt.Errorf("%w: not running as root", ErrUnavailable)
	}
	if !cgroups.PathExists(fs2.UnifiedMountpoint) { // the library would panic
		return nil, fmt.Errorf("%w: %s does not exist", ErrUnavailable, fs2.UnifiedMountpoint)
	}
	t := &Tree{v1: map[string]string{}}
	for _, c := range v1Controllers {
		own, err := cgroups.GetOwnCgroupPath(c)
		if cgroups.IsCgroup2UnifiedMode() || cgroups.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("find own %s cgroup: %w", c, err)
		}
		dir := filepath.Join(own, name)
		if err := createBaseV1(c, dir); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
		t.v1[c] = dir
	}
	if mount := v2MountPoint(); mount != "" {
		own, err := cgroups.ParseCgroupFile("/proc/self/cgroup")
		if err != nil {
			return nil, fmt.Errorf("find own cgroup: %w", err)
		}
		t.unified = len(t.v1) == 0
		if err := t.openV2(mount, filepath.Join(mount, own[""]), name); err != nil && t.unified {
			return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
	if t.v2 == "" && len(t.v1) == 0 {
		return nil, fmt.Errorf("%w: no hierarchy is mounted", ErrUnavailable)
	}
	t.deviceRulesErr = t.probeDeviceRules()
	return t, nil
}

// openV2 creates the base directory below own in the v2 hierarchy mounted at mount. In unified
// mode only a cgroup without processes can delegate controllers. If own is shared with other
// processes, as in a login session, the nearest ancestor that can delegate is used instead.
func (t *Tree) openV2(mount, own, name string) error {
	if !t.unified {
		return t.createBaseV2(own, name)
	}
	var firstErr error
	for parent := own; ; parent = filepath.Dir(parent) {
		err := t.delegate(parent, name, parent == own && parent != mount)
		if err == nil {
			return nil
		}
		if firstErr == nil {
			firstErr = err
		}
		if len(parent) <= len(mount) {
			return firstErr
		}
	}
}

// createBaseV2 creates the base directory below parent.
func (t *Tree) createBaseV2(parent, name string) error {
	dir := filepath.Join(parent, name)
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("create cgroup: %w", err)
	}
	t.v2 = dir
	return nil
}

// delegate creates the base directory below parent and enables the controllers for it. If parent
// is the daemon's own cgroup (isOwn), the daemon first moves into a leaf.
func (t *Tree) delegate(parent, name string, isOwn bool) (err error) {
	if err := t.createBaseV2(parent, name); err != nil {
		return err
	}
	if isOwn {
		t.leaf = filepath.Join(parent, name+"_daemon")
		if err := os.Mkdir(t.leaf, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
			return fmt.Errorf("create cgroup: %w", err)
		}
		if err := write(filepath.Join(t.leaf, "cgroup.procs"), "0"); err != nil {
			return err
		}
	}
	defer func() {
		if err != nil {
			t.undoDelegate(parent)
		}
	}()
	for _, d := range []string{parent, t.v2} {
		for _, c := range []string{"memory", "pids", "cpuset", "cpu"} {
			if err := write(filepath.Join(d, "cgroup.subtree_control"), "+"+c); err != nil {
				return fmt.Errorf("enable %s controller: %w", c, err)
			}
		}
	}
	return nil
}

// undoDelegate reverts a failed delegate.
func (t *Tree) undoDelegate(parent string) {
	unix.Rmdir(t.v2)
	t.v2 = ""
	if t.leaf != "" {
		_ = write(filepath.Join(parent, "cgroup.procs"), "0") // on failure the leaf just remains
		unix.Rmdir(t.leaf)
		t.leaf = ""
	}
}

// BaseDirs lists the tree's directories as "controller directory" lines, for the next noded
// process and for tools that kill all jobs of a node. The v2 hierarchy is listed as "2", or
// "2pure" in unified mode, and the daemon's own cgroup as "daemon".
func (t *Tree) BaseDirs() []string {
	var out []string
	for _, c := range v1Controllers {
		if t.v1[c] != "" {
			out = append(out, c+" "+t.v1[c])
		}
	}
	switch {
	case t.v2 != "" && t.unified:
		out = append(out, "2pure "+t.v2)
		if t.leaf != "" {
			out = append(out, "daemon "+t.leaf)
		}
	case t.v2 != "":
		out = append(out, "2 "+t.v2)
	}
	return out
}

// Close removes the tree's directories, unless they contain jobs.
func (t *Tree) Close() {
	for _, line := range t.BaseDirs() {
		_, dir, _ := strings.Cut(line, " ")
		unix.Rmdir(dir)
	}
}

// reopen returns the tree described by saved, or nil if any of its directories is missing.
func reopen(saved []string) *Tree {
	t := &Tree{v1: map[string]string{}}
	for _, line := range saved {
		c, dir, ok := strings.Cut(line, " ")
		if st, err := os.Stat(dir); !ok || err != nil || !st.IsDir() {
			return nil
		}
		switch c {
		case "2", "2pure":
			t.v2 = dir
			t.unified = c == "2pure"
		case "daemon":
			t.leaf = dir
		default:
			t.v1[c] = dir
		}
	}
	if t.v2 == "" && len(t.v1) == 0 {
		return nil
	}
	t.deviceRulesErr = t.probeDeviceRules()
	return t
}

// createBaseV1 creates the base directory for a v1 controller.
func createBaseV1(controller, dir string) error {
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("create cgroup: %w", err)
	}
	switch controller {
	case "cpuset":
		return initCpuset(dir, &cgroups.Resources{})
	case "memory": // before Linux 5.11, a job's limit would otherwise not cover its steps
		if file := filepath.Join(dir, "memory.use_hierarchy"); cgroups.PathExists(file) && readUint(file) == 0 {
			return write(file, "1")
		}
	}
	return nil
}

// v2MountPoint returns where the v2 hierarchy is mounted, or "" if it is not.
func v2MountPoint() string {
	switch {
	case cgroups.IsCgroup2UnifiedMode():
		return fs2.UnifiedMountpoint
	case cgroups.IsCgroup2HybridMode():
		return filepath.Join(fs2.UnifiedMountpoint, "unified")
	}
	return ""
}

// write writes a cgroup control file.
func write(name, text string) error {
	return cgroups.WriteFile(filepath.Dir(name), filepath.Base(name), text)
}
