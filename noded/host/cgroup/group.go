package cgroup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"muster/internal/retry"
)

// Group is the set of cgroups of one job or step, one in each hierarchy that it needs.
type Group struct {
	name    string
	dirs    map[string]string // v1 directories, by controller
	v2      string            // v2 directory; "" without a v2 hierarchy
	unified bool              // the controllers are in v2 (see Tree)
	// lacksMemory is set if the host has no memory controller. killedForMemory then holds the
	// names of the steps' groups that KillForMemory has hit. Only a job's group has them.
	lacksMemory     bool
	killedForMemory sync.Map

	job *Group // the job's group, if this is a step's
	// removed is set once Remove has succeeded. The job's next attempt may then reuse the
	// directories' names, and must not be affected by late calls.
	removed atomic.Bool
}

// isRemoved reports whether the group or its job has been removed.
func (g *Group) isRemoved() bool { return g.removed.Load() || g.job != nil && g.job.removed.Load() }

// Create creates the cgroups of a job and sets their limits.
// It returns an error that matches fs.ErrExist, and changes nothing, if one of them exists.
func (t *Tree) Create(name string, l Limits) (*Group, error) {
	g := &Group{name: name, dirs: map[string]string{}, unified: t.unified, lacksMemory: !t.HasMemory()}
	for _, c := range v1Controllers {
		if t.v1[c] == "" || !t.needsController(c, l) {
			continue
		}
		g.dirs[c] = filepath.Join(t.v1[c], name)
	}
	if t.v2 != "" {
		g.v2 = filepath.Join(t.v2, name)
	}
	dirs := g.allDirs()
	for i, dir := range dirs {
		// Controllers that are mounted together share a directory.
		if err := unix.Mkdir(dir, 0o755); err != nil && !containsDir(dirs[:i], dir) {
			for _, created := range dirs[:i] {
				unix.Rmdir(created)
			}
			return nil, fmt.Errorf("create cgroup %s: %w", dir, err)
		}
	}
	if err := errors.Join(t.applyLimits(g, l), g.limitHugePages(l.HugePages)); err != nil {
		g.Remove()
		return nil, err
	}
	return g, nil
}

// containsDir reports whether any of paths leads to the same existing directory as dir.
func containsDir(paths []string, dir string) bool {
	want, err := os.Stat(dir)
	return err == nil && slices.ContainsFunc(paths, func(path string) bool {
		got, err := os.Stat(path)
		return err == nil && os.SameFile(got, want)
	})
}

// needsController reports whether a job needs a cgroup for a v1 controller. A v2 hierarchy
// replaces freezer and cpuacct at lower cost.
func (t *Tree) needsController(controller string, l Limits) bool {
	switch controller {
	case "cpuset":
		return l.CPUs != ""
	case "devices":
		return l.needsDeviceRules()
	case "hugetlb":
		return len(l.HugePages) > 0
	case "pids":
		return l.PIDs != 0
	case "freezer", "cpuacct":
		return t.v2 == ""
	}
	return true
}

// Find returns the existing cgroups with the given name, or nil if there are none.
func (t *Tree) Find(name string) *Group {
	g := &Group{name: name, dirs: map[string]string{}, unified: t.unified, lacksMemory: !t.HasMemory()}
	found := false
	for c, base := range t.v1 {
		if dir := filepath.Join(base, name); cgroups.PathExists(dir) {
			g.dirs[c] = dir
			found = true
		}
	}
	if dir := filepath.Join(t.v2, name); t.v2 != "" && cgroups.PathExists(dir) {
		g.v2 = dir
		found = true
	}
	if !found {
		return nil
	}
	return g
}

// List returns the sorted names of the job cgroups that exist in any hierarchy. An interrupted creation or removal
// leaves a name in only some of them.
func (t *Tree) List() []string {
	names := listChildren(t.v2)
	for _, base := range t.v1 {
		names = append(names, listChildren(base)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// listChildren returns the names of the cgroups directly below dir.
func listChildren(dir string) []string {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil
	}
	var out []string
	for _, e := range entries {
		if e.IsDir() {
			out = append(out, e.Name())
		}
	}
	return out
}

// V1Dirs returns the v1 directories that a process must join.
func (g *Group) V1Dirs() []string {
	var out []string
	for _, c := range v1Controllers {
		if d := g.dirs[c]; d != "" {
			out = append(out, d)
		}
	}
	return out
}

// V2Dir returns the v2 directory that a process is created in, or "" if there is none.
func (g *Group) V2Dir() string { return g.v2 }

func (g *Group) allDirs() []string {
	dirs := g.V1Dirs()
	if g.v2 != "" {
		dirs = append(dirs, g.v2)
	}
	return dirs
}

// trackingDir returns the cgroup directory that contains every process of the group.
func (g *Group) trackingDir() string {
	if g.v2 != "" {
		return g.v2
	}
	if d := g.dirs["freezer"]; d != "" {
		return d
	}
	return g.dirs["memory"]
}

// PIDs returns the group's processes, including those in nested cgroups.
func (g *Group) PIDs() ([]int, error) {
	if g.isRemoved() {
		return nil, nil
	}
	pids, err := cgroups.GetAllPids(g.trackingDir())
	if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, unix.ENODEV) { // those two mean it was just removed
		return nil, fmt.Errorf("list processes of cgroup %s: %w", g.name, err)
	}
	return dropForeignPIDs(pids), nil
}

// dropForeignPIDs removes processes of other PID namespaces. They are listed as 0, and signaling
// PID 0 would hit noded's own process group.
func dropForeignPIDs(pids []int) []int {
	return slices.DeleteFunc(pids, func(pid int) bool { return pid <= 0 })
}

// FreezerFile returns the control file that freezes the group, or "" if there is none. The v2
// file, cgroup.freeze, takes 1 and 0; the v1 file takes FROZEN and THAWED.
func (g *Group) FreezerFile() string {
	if g.v2 != "" {
		return filepath.Join(g.v2, "cgroup.freeze")
	}
	if d := g.dirs["freezer"]; d != "" {
		return filepath.Join(d, "freezer.state")
	}
	return ""
}

// Freeze stops all processes in the group, or resumes them if on is false.
func (g *Group) Freeze(on bool) error {
	values := map[bool]string{true: "FROZEN", false: "THAWED"}
	if g.v2 != "" {
		values = map[bool]string{true: "1", false: "0"}
	}
	if f := g.FreezerFile(); f != "" {
		return write(f, values[on])
	}
	return fmt.Errorf("cannot freeze cgroup %s: no freezer is available", g.name)
}

// Kill kills all processes in the group and waits until they have exited or ctx is canceled.
func (g *Group) Kill(ctx context.Context) error {
	backoff := retry.Backoff{Min: time.Millisecond, Max: 100 * time.Millisecond}
	for {
		pids, err := g.PIDs()
		if err != nil || len(pids) == 0 && !g.isPopulated() {
			return err
		}
		if g.v2 == "" || write(filepath.Join(g.v2, "cgroup.kill"), "1") != nil {
			g.killEach(pids)
		}
		if !backoff.Wait(ctx) {
			return fmt.Errorf("cgroup %s: %d processes survived SIGKILL: %w", g.name, len(pids), ctx.Err())
		}
	}
}

// isPopulated reports whether the v2 cgroup has any thread. An exiting process disappears from
// cgroup.procs before it has released its namespaces, but keeps the cgroup busy until then.
func (g *Group) isPopulated() bool {
	return g.v2 != "" && !g.isRemoved() && g.hasEvent("populated 1")
}

// isProvenEmpty reports whether the kernel confirms that no thread is in or below the v2 cgroup, and that none has
// been moved out of it but is still directly in a v1 cgroup. v1 alone proves nothing, since it hides exiting threads.
func (g *Group) isProvenEmpty() bool {
	mayHaveThreads := func(dir string) bool {
		tasks := readControlFile(filepath.Join(dir, "tasks"))
		return tasks == nil || len(tasks) > 0
	}
	return g.v2 != "" && g.hasEvent("populated 0") && !slices.ContainsFunc(g.V1Dirs(), mayHaveThreads)
}

// hasEvent reports whether cgroup.events of the v2 cgroup can be read and has the given line.
func (g *Group) hasEvent(line string) bool {
	return bytes.Contains(readControlFile(filepath.Join(g.v2, "cgroup.events")), []byte(line))
}

// killEach kills processes one by one, for kernels without cgroup.kill. The group is frozen
// meanwhile so that no process escapes by forking. On v1, frozen processes die when they are
// thawed.
func (g *Group) killEach(pids []int) {
	g.Freeze(true)
	if current, err := g.PIDs(); err == nil {
		pids = current
	}
	for _, pid := range pids {
		unix.Kill(pid, unix.SIGKILL)
	}
	g.Freeze(false)
}

// ErrBusy is returned by Remove while processes remain.
var ErrBusy = errors.New("processes remain")

// Remove removes the cgroups. It starts with the v2 cgroup, so nothing is removed while that has
// processes.
func (g *Group) Remove() error {
	if g.isRemoved() {
		return nil
	}
	dirs := g.allDirs()
	for i := len(dirs) - 1; i >= 0; i-- {
		err := rmdir(dirs[i], i == len(dirs)-1)
		if err == unix.EBUSY {
			return fmt.Errorf("cgroup %s: %w", dirs[i], ErrBusy)
		}
		if err != nil {
			return fmt.Errorf("remove cgroup %s: %w", dirs[i], err)
		}
	}
	g.removed.Store(true)
	return nil
}

// rmdir removes a cgroup and any that the job created below it. Unless it is the group's first, it
// retries briefly, since a process that has just exited can keep a v1 cgroup busy.
func rmdir(dir string, first bool) error {
	for try := 0; ; try++ {
		err := unix.Rmdir(dir)
		switch {
		case err == nil || err == unix.ENOENT:
			return nil
		case err == unix.EINTR:
			continue
		case err != unix.EBUSY && err != unix.ENOTEMPTY:
			return err
		}
		removeChildren(dir)
		if first || try == 40 {
			if err := unix.Rmdir(dir); err == nil {
				return nil
			}
			return unix.EBUSY
		}
		time.Sleep(time.Duration(min(try, 20)) * time.Millisecond / 2)
	}
}

func removeChildren(dir string) {
	for _, name := range listChildren(dir) {
		child := filepath.Join(dir, name)
		if unix.Rmdir(child) != nil {
			removeChildren(child)
			unix.Rmdir(child)
		}
	}
}
