package cgroup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"
)

// Group is the control groups of one job.
type Group struct {
	name string
	dirs map[string]string // v1, by controller
	v2   string
	pure bool

	files  kept
	limits Limits // that were set last
}

// Create makes the groups of a job and sets their limits.
func (t *Tree) Create(name string, l Limits) (*Group, error) {
	g := &Group{name: name, dirs: map[string]string{}, pure: t.pure}
	for _, c := range controllers1 {
		if t.v1[c] == "" || !t.needed(c, l) {
			continue
		}
		g.dirs[c] = filepath.Join(t.v1[c], name)
	}
	if t.v2 != "" {
		g.v2 = filepath.Join(t.v2, name)
	}
	for _, dir := range g.all() {
		if err := unix.Mkdir(dir, 0o755); err != nil && err != unix.EEXIST {
			g.Remove()
			return nil, fmt.Errorf("make control group %s: %w", dir, err)
		}
	}
	if err := errors.Join(t.limit(g, l), g.limitHugePages(l.HugePages)); err != nil {
		g.Remove()
		return nil, err
	}
	return g, nil
}

// needed tells whether a job needs a group of a v1 controller. The v2 hierarchy
// does the freezer's and the accountant's work for less.
func (t *Tree) needed(controller string, l Limits) bool {
	switch controller {
	case "cpuset":
		return l.CPUs != ""
	case "devices":
		return l.rules()
	case "hugetlb":
		return len(l.HugePages) > 0
	case "pids":
		return l.PIDs != 0
	case "freezer", "cpuacct":
		return t.v2 == ""
	}
	return true
}

// Find is the groups of a job that an earlier daemon made; nil if there are none.
func (t *Tree) Find(name string) *Group {
	g := &Group{name: name, dirs: map[string]string{}, pure: t.pure}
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

// List names the jobs that have groups.
func (t *Tree) List() []string {
	base := t.v2
	if base == "" {
		base = t.v1["memory"]
	}
	entries, err := os.ReadDir(base)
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

// Join1 lists the v1 directories that a process must be put into, and Join2 the
// v2 directory that it is born in; "" if there is none.
func (g *Group) Join1() []string {
	var out []string
	for _, c := range controllers1 {
		if d := g.dirs[c]; d != "" {
			out = append(out, d)
		}
	}
	return out
}

// Join2 is the v2 directory that a process is born in; "" if there is none.
func (g *Group) Join2() string { return g.v2 }

func (g *Group) all() []string {
	dirs := g.Join1()
	if g.v2 != "" {
		dirs = append(dirs, g.v2)
	}
	return dirs
}

// tracker is the directory that knows every process of the job.
func (g *Group) tracker() string {
	if g.v2 != "" {
		return g.v2
	}
	if d := g.dirs["freezer"]; d != "" {
		return d
	}
	return g.dirs["memory"]
}

// PIDs lists the processes of the job, also those in groups within its own.
func (g *Group) PIDs() ([]int, error) {
	pids, err := cgroups.GetAllPids(g.tracker())
	if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, unix.ENODEV) { // else it has just gone
		return nil, fmt.Errorf("processes of %s: %w", g.name, err)
	}
	return visible(pids), nil
}

// visible leaves out the processes of other PID namespaces. They are listed as 0, and a signal
// to that would hit the daemon's own process group.
func visible(pids []int) []int {
	return slices.DeleteFunc(pids, func(pid int) bool { return pid <= 0 })
}

// Freezer is the file that stops all processes of the job; "" if there is none. That of
// version 2, cgroup.freeze, takes 1 and 0, that of version 1 FROZEN and THAWED.
func (g *Group) Freezer() string {
	if g.v2 != "" {
		return filepath.Join(g.v2, "cgroup.freeze")
	}
	if d := g.dirs["freezer"]; d != "" {
		return filepath.Join(d, "freezer.state")
	}
	return ""
}

// Freeze stops all processes of the job, or lets them go on.
func (g *Group) Freeze(on bool) error {
	words := map[bool]string{true: "FROZEN", false: "THAWED"}
	if g.v2 != "" {
		words = map[bool]string{true: "1", false: "0"}
	}
	if f := g.Freezer(); f != "" {
		return write(f, words[on])
	}
	return fmt.Errorf("%s can't be suspended: no freezer", g.name)
}

// Kill ends all processes of the job and waits until they are gone, or ctx ends.
func (g *Group) Kill(ctx context.Context) error {
	for pause := time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		pids, err := g.PIDs()
		if err != nil || len(pids) == 0 {
			return err
		}
		if g.v2 == "" || write(filepath.Join(g.v2, "cgroup.kill"), "1") != nil {
			g.killEach(pids)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s: %d processes do not die: %w", g.name, len(pids), ctx.Err())
		case <-time.After(pause):
		}
	}
}

// killEach kills on a kernel without cgroup.kill. The group is frozen meanwhile,
// so that no process forks away from it; on v1 a frozen one dies when thawed.
func (g *Group) killEach(pids []int) {
	g.Freeze(true)
	if again, err := g.PIDs(); err == nil {
		pids = again
	}
	for _, pid := range pids {
		unix.Kill(pid, unix.SIGKILL)
	}
	g.Freeze(false)
}

// ErrBusy is returned by Remove while processes are left.
var ErrBusy = errors.New("processes are left")

// Remove takes the groups away. The v2 one goes first: while it has processes
// nothing is removed.
func (g *Group) Remove() error {
	g.files.close()
	dirs := g.all()
	for i := len(dirs) - 1; i >= 0; i-- {
		err := rmdir(dirs[i], i == len(dirs)-1)
		if err == unix.EBUSY {
			return fmt.Errorf("control group %s: %w", dirs[i], ErrBusy)
		}
		if err != nil {
			return fmt.Errorf("remove control group %s: %w", dirs[i], err)
		}
	}
	return nil
}

// rmdir removes one directory and what a job made below it. A process that has
// just ended may hold a v1 group for a moment longer.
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
		removeBelow(dir)
		if first || try == 40 {
			if err := unix.Rmdir(dir); err == nil {
				return nil
			}
			return unix.EBUSY
		}
		time.Sleep(time.Duration(min(try+1, 20)) * time.Millisecond / 2)
	}
}

func removeBelow(dir string) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return
	}
	for _, e := range entries {
		if e.IsDir() {
			removeBelow(filepath.Join(dir, e.Name()))
			unix.Rmdir(filepath.Join(dir, e.Name()))
		}
	}
}
