// Package cgroup manages the cgroups of jobs, steps and tasks. It supports cgroup v2 and v1; on
// hybrid hosts it uses the v2 hierarchy for tracking and killing.
//
// A Tree is noded's subtree in each hierarchy. It holds a Job for each attempt, which holds a
// StepGroup for each step. Discovering hierarchies, setting limits and device rules, and listing
// and moving processes are delegated to opencontainers/cgroups.
package cgroup

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/cgroups/fs2"
	"golang.org/x/sys/unix"
)

// Tree is the part of the cgroup hierarchies that belongs to one noded: a directory in each.
type Tree struct {
	v1 map[string]string // base directory by controller
	v2 string            // base directory; "" without a v2 hierarchy
	// unified is true if the controllers are in v2 and there is no v1.
	unified bool
	leaf    string // v2 cgroup that took the processes of the base directory's parent, if unified
	// v2Controllers are those that jobs get, if unified.
	v2Controllers []string
	// deviceRulesErr is why device access cannot be restricted, or nil.
	deviceRulesErr error
}

// v1Controllers lists the v1 controllers that are used if they are mounted.
var v1Controllers = []string{"memory", "pids", "cpuset", "devices", "freezer", "cpuacct", "hugetlb"}

// limitControllers lists the controllers that enforce the limits of every job, the most important first.
var limitControllers = []string{"memory", "pids", "cpuset"}

// ErrUnavailable is returned by Open if cgroups cannot be created on this host.
var ErrUnavailable = errors.New("cgroups are unavailable")

// Open creates directories called name below the cgroup parent, a path as in /proc/PID/cgroup. If
// parent is empty, and in hierarchies that lack it, the daemon's own cgroup is the parent. If saved,
// the output of BaseDirs from a previous noded process, lists directories that still exist, Open uses
// those instead, since they contain that process's jobs.
func Open(parent, name string, saved []string) (*Tree, error) {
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
		dir := filepath.Join(cmp.Or(existingDir(filepath.Join(fs2.UnifiedMountpoint, c), parent), own), name)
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
		if dir := existingDir(mount, parent); dir != "" {
			err = t.openV2Delegated(dir, name)
		} else {
			err = t.openV2(mount, filepath.Join(mount, own[""]), name)
		}
		if err != nil && t.unified {
			return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
	if t.v2 == "" && len(t.v1) == 0 {
		return nil, fmt.Errorf("%w: no hierarchy is mounted", ErrUnavailable)
	}
	t.probe()
	return t, nil
}

// has reports whether jobs get the controller.
func (t *Tree) has(controller string) bool {
	return t.v1[controller] != "" || slices.Contains(t.v2Controllers, controller)
}

// HasMemory reports whether jobs get the memory controller. Without it, their memory must be polled.
func (t *Tree) HasMemory() bool { return t.has("memory") }

// LimitsError returns which of a job's limits the kernel does not enforce for lack of a controller, or nil if there are none.
func (t *Tree) LimitsError() error {
	missing := slices.DeleteFunc(slices.Sorted(slices.Values(limitControllers)), t.has)
	if len(missing) == 0 {
		return nil
	}
	fallback := ""
	if !t.HasMemory() {
		fallback = "; memory limits are enforced by polling, which misses short peaks and files in tmpfs"
	}
	return fmt.Errorf("these controllers are not available: %s%s", strings.Join(missing, ", "), fallback)
}

// probe finds out what the tree can enforce.
func (t *Tree) probe() {
	if t.unified {
		t.v2Controllers = strings.Fields(string(readControlFile(filepath.Join(t.v2, "cgroup.subtree_control"))))
	}
	t.deviceRulesErr = t.probeDeviceRules()
}

// existingDir returns the directory of a cgroup in the hierarchy mounted at mount, or "" if the path is
// empty or does not exist.
func existingDir(mount, path string) string {
	dir := filepath.Join(mount, path)
	if path == "" || !cgroups.PathExists(dir) {
		return ""
	}
	return dir
}

// openV2Delegated creates the base directory below parent, a v2 cgroup that is reserved for this daemon.
func (t *Tree) openV2Delegated(parent, name string) error {
	if !t.unified {
		return t.createBaseV2(parent, name)
	}
	pids, err := cgroups.GetPids(parent)
	if err != nil {
		return fmt.Errorf("list processes of %s: %w", parent, err)
	}
	return t.delegate(parent, name, pids)
}

// openV2 creates the base directory below own in the v2 hierarchy mounted at mount. In unified
// mode only a cgroup without processes can delegate controllers. If own is shared with other
// processes, as in a login session, or lacks the host's mainController, the nearest ancestor that
// can delegate is used instead.
func (t *Tree) openV2(mount, own, name string) error {
	if !t.unified {
		return t.createBaseV2(own, name)
	}
	nearest := own
	for len(nearest) > len(mount) && mainController(nearest) != mainController(mount) {
		nearest = filepath.Dir(nearest)
	}
	var firstErr error
	for parent := nearest; ; parent = filepath.Dir(parent) {
		var pids []int
		if parent == own && parent != mount {
			pids = []int{os.Getpid()}
		}
		err := t.delegate(parent, name, pids)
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

// delegate creates the base directory below parent and enables the controllers for it. It first
// moves pids, which are processes in parent, into a leaf.
func (t *Tree) delegate(parent, name string, pids []int) (err error) {
	if err := t.createBaseV2(parent, name); err != nil {
		return err
	}
	if len(pids) > 0 {
		t.leaf = filepath.Join(parent, leafName(name))
		if err := os.Mkdir(t.leaf, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
			return fmt.Errorf("create cgroup: %w", err)
		}
		if err := moveProcesses(t.leaf, pids); err != nil {
			return err
		}
	}
	defer func() {
		if err != nil {
			t.undoDelegate(parent, pids)
		}
	}()
	for _, d := range []string{parent, t.v2} {
		file := filepath.Join(d, "cgroup.subtree_control")
		// Jobs can do without any of these; see LimitsError. No limit needs cpu, which a kernel with real-time group
		// scheduling refuses while a real-time process is outside the root cgroup.
		canDelegate := false
		for _, c := range []string{"memory", "pids", "cpuset", "cpu"} {
			err := write(file, "+"+c)
			canDelegate = canDelegate || err == nil
			isUnfit := errors.Is(err, unix.EBUSY) || errors.Is(err, unix.EOPNOTSUPP) // it has other processes, or is threaded
			if isUnfit && !canDelegate {
				return fmt.Errorf("enable %s controller: %w", c, err)
			}
		}
	}
	return nil
}

// mainController returns the first of limitControllers that a v2 cgroup can enable for its children, or "".
func mainController(dir string) string {
	offered := strings.Fields(string(readControlFile(filepath.Join(dir, "cgroup.controllers"))))
	for _, c := range limitControllers {
		if slices.Contains(offered, c) {
			return c
		}
	}
	return ""
}

func leafName(name string) string { return name + "_daemon" }

// undoDelegate reverts a failed delegate.
func (t *Tree) undoDelegate(parent string, pids []int) {
	unix.Rmdir(t.v2)
	t.v2 = ""
	if t.leaf != "" {
		_ = moveProcesses(parent, pids) // on failure the leaf just remains
		unix.Rmdir(t.leaf)
		t.leaf = ""
	}
}

func moveProcesses(dir string, pids []int) error {
	for _, pid := range pids {
		if err := cgroups.WriteCgroupProc(dir, pid); err != nil && !errors.Is(err, unix.ESRCH) {
			return err
		}
	}
	return nil
}

// BaseDirs lists the tree's directories as "controller directory" lines, for the next noded
// process and for tools that kill all jobs of a node. The v2 hierarchy is listed as "2", or
// "2pure" in unified mode, and the leaf created by delegate as "daemon".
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
	t.probe()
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

// write writes a cgroup control file. Like readControlFile, it needs a third of the system calls of package os.
func write(name, text string) error {
	fd, err := unix.Open(name, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: name, Err: err}
	}
	defer unix.Close(fd)
	for {
		switch _, err := unix.Write(fd, []byte(text)); err {
		case nil:
			return nil
		case unix.EINTR:
		default:
			return fmt.Errorf("write %q to %s: %w", text, name, err)
		}
	}
}
