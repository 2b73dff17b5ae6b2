package cgroup

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"
)

// Part is a group within the groups of a job: the processes of one step. What it
// has no group of its own for, the job's bounds.
type Part struct {
	Group
	join1 []string
}

// ownLeaf is where the processes that a job has outside of its parts are, once a
// part has a limit: the kernel's version 2 wants limited groups side by side.
const ownLeaf = "own"

// Part makes a group within the slot. memoryMB bounds it further; 0: as the job. Its processes
// can't open the device files of deny. With tasks, Part.Task may keep some of them from more.
func (s *Slot) Part(name string, memoryMB uint64, deny []string, tasks bool) (*Part, error) {
	if s.pool.tree.DeviceRules() != nil {
		deny = nil
	}
	p := &Part{Group: Group{name: s.name + "/" + name, dirs: map[string]string{}, pure: s.pure}}
	inner := map[string]bool{"freezer": s.v2 == "", "devices": len(deny) > 0 || tasks, "memory": memoryMB > 0 || s.v2 == "" && s.dirs["freezer"] == ""}
	for _, c := range controllers1 {
		switch dir := s.dirs[c]; {
		case dir == "":
		case inner[c]:
			p.dirs[c] = filepath.Join(dir, name)
			p.join1 = append(p.join1, p.dirs[c])
		default:
			p.join1 = append(p.join1, dir)
		}
	}
	if s.v2 != "" {
		p.v2 = filepath.Join(s.v2, name)
	}
	made := true // else by the daemon before, with its rules
	for _, dir := range p.all() {
		err := unix.Mkdir(dir, 0o755)
		if err != nil && err != unix.EEXIST {
			return nil, errors.Join(fmt.Errorf("make control group %s: %w", dir, err), p.Remove())
		}
		made = made && err == nil
	}
	if made && len(deny) > 0 {
		if err := p.deny(deny); err != nil {
			return nil, errors.Join(err, p.Remove())
		}
	}
	if memoryMB == 0 {
		return p, nil
	}
	err := s.split()
	if err == nil {
		err = p.bound(Limits{MemoryMB: memoryMB})
	}
	if err != nil {
		return nil, errors.Join(err, p.Remove())
	}
	return p, nil
}

// Task makes a group within the part for processes that can't open the device files of deny either, and
// says where they are put: as Join1 and Join2. It goes with the part.
func (p *Part) Task(name string, deny []string) (join1 []string, join2 string, err error) {
	t := &Group{name: p.name + "/" + name, dirs: map[string]string{}, pure: p.pure}
	join1 = slices.Clone(p.join1)
	join2 = p.v2
	dir := ""
	if p.pure {
		t.v2 = filepath.Join(p.v2, name)
		dir = t.v2
		join2 = t.v2
	} else {
		dir = filepath.Join(p.dirs["devices"], name)
		t.dirs["devices"] = dir
		join1[slices.Index(join1, p.dirs["devices"])] = dir
	}
	err = unix.Mkdir(dir, 0o755)
	if err == unix.EEXIST { // made by the daemon before, with its rules
		return join1, join2, nil
	}
	if err != nil {
		return nil, "", fmt.Errorf("make control group %s: %w", dir, err)
	}
	return join1, join2, t.deny(deny)
}

// LimitsMemory tells whether the part has a limit of its own.
func (p *Part) LimitsMemory() bool { return p.limits.MemoryMB > 0 }

// split lets the parts of a version 2 group have limits of their own: for that no
// process may be in the group itself. Such a group serves no further job.
func (s *Slot) split() error {
	if !s.pure {
		return nil
	}
	s.spend()
	leaf := filepath.Join(s.v2, ownLeaf)
	if err := unix.Mkdir(leaf, 0o755); err != nil && err != unix.EEXIST {
		return fmt.Errorf("make control group %s: %w", leaf, err)
	}
	const tries = 100 // its processes may be forking
	var err error
	for range tries {
		own, rerr := cgroups.GetPids(s.v2)
		if rerr != nil {
			return fmt.Errorf("processes of %s: %w", s.name, rerr)
		}
		for _, pid := range visible(own) {
			_ = cgroups.WriteCgroupProc(leaf, pid) // it may have ended
		}
		if err = write(filepath.Join(s.v2, "cgroup.subtree_control"), "+memory"); err == nil {
			return nil
		}
	}
	return fmt.Errorf("memory limit of a step: %w", err)
}

// Join1 lists the v1 directories that a process of the part is put into.
func (p *Part) Join1() []string { return p.join1 }

// Enter puts a process that runs already into the slot, which serves no further job.
func (s *Slot) Enter(pid int) error {
	s.spend()
	for _, dir := range s.Join1() {
		if err := cgroups.WriteCgroupProc(dir, pid); err != nil {
			return err
		}
	}
	if s.v2 == "" {
		return nil
	}
	err := cgroups.WriteCgroupProc(s.v2, pid)
	if errors.Is(err, unix.EBUSY) { // its parts have limits
		err = cgroups.WriteCgroupProc(filepath.Join(s.v2, ownLeaf), pid)
	}
	return err
}

// OwnPIDs lists the processes of a job that are in none of its parts.
func (s *Slot) OwnPIDs() []int {
	var out []int
	for _, dir := range []string{s.tracker(), filepath.Join(s.tracker(), ownLeaf)} {
		pids, _ := cgroups.GetPids(dir) // there need not be one
		out = append(out, visible(pids)...)
	}
	return out
}
