// Package cgroup makes a control group for each job: cgroup v2, or v1 with the
// bare v2 hierarchy beside it where the host has one, for tracking and killing.
//
// opencontainers/cgroups finds the hierarchies, sets limits and device rules, and lists and moves
// processes. What is here is how the groups of jobs, steps and tasks are nested and used again.
package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/cgroups/fs2"
	"golang.org/x/sys/unix"
)

// Tree is the part of the control group hierarchies that belongs to one node
// daemon: a directory below the daemon's own group in each.
type Tree struct {
	v1 map[string]string // base directory by controller
	v2 string            // base directory; "" without a v2 hierarchy
	// pure: v2 has the controllers, there is no v1.
	pure bool
	leaf string // v2 group that the daemon itself moved into, if pure
	// noDevices is why devices can't be kept from jobs.
	noDevices error
}

// controllers1 are the v1 controllers that are used where they exist.
var controllers1 = []string{"memory", "pids", "cpuset", "devices", "freezer", "cpuacct", "hugetlb"}

// ErrNone is returned by Open where no control group can be made.
var ErrNone = errors.New("no control group can be made here")

// Open makes the daemon's directories, called name, below its own groups. The
// bases that an earlier daemon left in saved (as Bases lists them) are used
// again if they still exist: its jobs are in them.
func Open(name string, saved []string) (*Tree, error) {
	if t := reopen(saved); t != nil {
		return t, nil
	}
	if name == "" || strings.Contains(name, "/") {
		return nil, fmt.Errorf("%w: %q is no name for one", ErrNone, name)
	}
	if os.Geteuid() != 0 {
		return nil, fmt.Errorf("%w: not root", ErrNone)
	}
	if !cgroups.PathExists(fs2.UnifiedMountpoint) { // the library would panic
		return nil, fmt.Errorf("%w: there is no %s", ErrNone, fs2.UnifiedMountpoint)
	}
	t := &Tree{v1: map[string]string{}}
	for _, c := range controllers1 {
		own, err := cgroups.GetOwnCgroupPath(c)
		if cgroups.IsCgroup2UnifiedMode() || cgroups.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("own control group of %s: %w", c, err)
		}
		dir := filepath.Join(own, name)
		if err := makeBase(c, dir); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNone, err)
		}
		t.v1[c] = dir
	}
	if mount := mount2(); mount != "" {
		own, err := cgroups.ParseCgroupFile("/proc/self/cgroup")
		if err != nil {
			return nil, fmt.Errorf("own control group: %w", err)
		}
		t.pure = len(t.v1) == 0
		if err := t.openV2(mount, filepath.Join(mount, own[""]), name); err != nil && t.pure {
			return nil, fmt.Errorf("%w: %w", ErrNone, err)
		}
	}
	if t.v2 == "" && len(t.v1) == 0 {
		return nil, fmt.Errorf("%w: no hierarchy is mounted", ErrNone)
	}
	t.noDevices = t.tryDevices()
	return t, nil
}

// openV2 makes the base in the v2 hierarchy, which is mounted at mount, below own.
// Where v2 has the controllers, only a group without processes of its own can
// hand them down. Below a group that others live in too, as a login session, that
// can't be; then the nearest group above it that can is taken.
func (t *Tree) openV2(mount, own, name string) error {
	if !t.pure {
		return t.useV2(own, name)
	}
	var first error
	for at := own; ; at = filepath.Dir(at) {
		err := t.delegate(at, name, at == own && at != mount)
		if err == nil {
			return nil
		}
		if first == nil {
			first = err
		}
		if len(at) <= len(mount) {
			return first
		}
	}
}

// useV2 makes the base below a group.
func (t *Tree) useV2(at, name string) error {
	dir := filepath.Join(at, name)
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("make control group: %w", err)
	}
	t.v2 = dir
	return nil
}

// delegate makes the base below a group and has it hand down the controllers.
// From its own group (mine) the daemon moves into a leaf first.
func (t *Tree) delegate(at, name string, mine bool) (err error) {
	if err := t.useV2(at, name); err != nil {
		return err
	}
	if mine {
		t.leaf = filepath.Join(at, name+"_daemon")
		if err := os.Mkdir(t.leaf, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
			return fmt.Errorf("make control group: %w", err)
		}
		if err := write(filepath.Join(t.leaf, "cgroup.procs"), "0"); err != nil {
			return err
		}
	}
	defer func() {
		if err != nil {
			t.giveUp(at)
		}
	}()
	for _, d := range []string{at, t.v2} {
		for _, c := range []string{"memory", "pids", "cpuset", "cpu"} {
			if err := write(filepath.Join(d, "cgroup.subtree_control"), "+"+c); err != nil {
				return fmt.Errorf("controller %s: %w", c, err)
			}
		}
	}
	return nil
}

// giveUp takes back what delegate has done below a group.
func (t *Tree) giveUp(at string) {
	unix.Rmdir(t.v2)
	t.v2 = ""
	if t.leaf != "" {
		_ = write(filepath.Join(at, "cgroup.procs"), "0") // else the leaf stays
		unix.Rmdir(t.leaf)
		t.leaf = ""
	}
}

// Bases lists the directories, for the next daemon and for whoever must end all
// jobs of a node: controller, a blank, directory. The v2 hierarchy is called 2,
// or 2pure where it has the controllers; daemon is the group of the daemon itself.
func (t *Tree) Bases() []string {
	var out []string
	for _, c := range controllers1 {
		if t.v1[c] != "" {
			out = append(out, c+" "+t.v1[c])
		}
	}
	switch {
	case t.v2 != "" && t.pure:
		out = append(out, "2pure "+t.v2)
		if t.leaf != "" {
			out = append(out, "daemon "+t.leaf)
		}
	case t.v2 != "":
		out = append(out, "2 "+t.v2)
	}
	return out
}

// Close removes the directories if no job is in them.
func (t *Tree) Close() {
	for _, line := range t.Bases() {
		_, dir, _ := strings.Cut(line, " ")
		unix.Rmdir(dir)
	}
}

// reopen takes over what an earlier daemon made; nil if not all of it is there.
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
			t.pure = c == "2pure"
		case "daemon":
			t.leaf = dir
		default:
			t.v1[c] = dir
		}
	}
	if t.v2 == "" && len(t.v1) == 0 {
		return nil
	}
	t.noDevices = t.tryDevices()
	return t
}

// makeBase makes a v1 directory.
func makeBase(controller, dir string) error {
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("make control group: %w", err)
	}
	if controller != "cpuset" {
		return nil
	}
	return setCPUs(dir, &cgroups.Resources{})
}

// mount2 is where the v2 hierarchy is mounted, "" if it is not.
func mount2() string {
	switch {
	case cgroups.IsCgroup2UnifiedMode():
		return fs2.UnifiedMountpoint
	case cgroups.IsCgroup2HybridMode():
		return filepath.Join(fs2.UnifiedMountpoint, "unified")
	}
	return ""
}

// write writes a file of a control group.
func write(name, text string) error {
	return cgroups.WriteFile(filepath.Dir(name), filepath.Base(name), text)
}
