package cgroup

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"
)

// StepGroup is the cgroup of one step, nested in its job's. For controllers where it has no cgroup
// of its own, the job's applies.
type StepGroup struct {
	Group
	v1Dirs []string
}

// jobLeaf is the cgroup that holds a job's non-step processes once a step has its own limit,
// because cgroup v2 allows processes only in leaves.
const jobLeaf = "own"

// CreateStepGroup creates a step's cgroup inside the slot. A nonzero memoryMB lowers its memory
// limit, and its processes cannot open the device files in deny. Set tasks if CreateTaskGroup will
// be used.
func (s *Slot) CreateStepGroup(name string, memoryMB uint64, deny []string, tasks bool) (*StepGroup, error) {
	if s.pool.tree.DeviceRulesError() != nil {
		deny = nil
	}
	p := &StepGroup{Group: Group{name: s.name + "/" + name, dirs: map[string]string{}, unified: s.unified}}
	nested := map[string]bool{"freezer": s.v2 == "", "devices": len(deny) > 0 || tasks, "memory": memoryMB > 0 || s.v2 == "" && s.dirs["freezer"] == ""}
	for _, c := range v1Controllers {
		switch dir := s.dirs[c]; {
		case dir == "":
		case nested[c]:
			p.dirs[c] = filepath.Join(dir, name)
			p.v1Dirs = append(p.v1Dirs, p.dirs[c])
		default:
			p.v1Dirs = append(p.v1Dirs, dir)
		}
	}
	if s.v2 != "" {
		p.v2 = filepath.Join(s.v2, name)
	}
	created := true // false if a previous noded process created it and set its rules
	for _, dir := range p.allDirs() {
		err := unix.Mkdir(dir, 0o755)
		if err != nil && err != unix.EEXIST {
			return nil, errors.Join(fmt.Errorf("create cgroup %s: %w", dir, err), p.Remove())
		}
		created = created && err == nil
	}
	if created && len(deny) > 0 {
		if err := p.denyDeviceFiles(deny); err != nil {
			return nil, errors.Join(err, p.Remove())
		}
	}
	if memoryMB == 0 {
		return p, nil
	}
	err := s.enableStepLimits()
	if err == nil {
		err = p.setResourceLimits(Limits{MemoryMB: memoryMB})
	}
	if err != nil {
		return nil, errors.Join(err, p.Remove())
	}
	return p, nil
}

// CreateTaskGroup creates a nested cgroup for a task that additionally cannot open the device
// files in deny. It returns the directories to join, like V1Dirs and V2Dir. The cgroup is removed
// with the step's.
func (p *StepGroup) CreateTaskGroup(name string, deny []string) (v1Dirs []string, v2Dir string, err error) {
	t := &Group{name: p.name + "/" + name, dirs: map[string]string{}, unified: p.unified}
	v1Dirs = slices.Clone(p.v1Dirs)
	v2Dir = p.v2
	dir := ""
	if p.unified {
		t.v2 = filepath.Join(p.v2, name)
		dir = t.v2
		v2Dir = t.v2
	} else {
		dir = filepath.Join(p.dirs["devices"], name)
		t.dirs["devices"] = dir
		v1Dirs[slices.Index(v1Dirs, p.dirs["devices"])] = dir
	}
	err = unix.Mkdir(dir, 0o755)
	if err == unix.EEXIST { // a previous noded process created it and set its rules
		return v1Dirs, v2Dir, nil
	}
	if err != nil {
		return nil, "", fmt.Errorf("create cgroup %s: %w", dir, err)
	}
	return v1Dirs, v2Dir, t.denyDeviceFiles(deny)
}

// LimitsMemory reports whether the step has its own memory limit.
func (p *StepGroup) LimitsMemory() bool { return p.limits.MemoryMB > 0 }

// enableStepLimits lets the children of a v2 cgroup have memory limits, which requires moving its
// own processes to jobLeaf. The slot is not reused afterwards.
func (s *Slot) enableStepLimits() error {
	if !s.unified {
		return nil
	}
	s.retire()
	leaf := filepath.Join(s.v2, jobLeaf)
	if err := unix.Mkdir(leaf, 0o755); err != nil && err != unix.EEXIST {
		return fmt.Errorf("create cgroup %s: %w", leaf, err)
	}
	const tries = 100 // the processes may be forking
	var err error
	for range tries {
		pids, rerr := cgroups.GetPids(s.v2)
		if rerr != nil {
			return fmt.Errorf("list processes of cgroup %s: %w", s.name, rerr)
		}
		for _, pid := range dropForeignPIDs(pids) {
			_ = cgroups.WriteCgroupProc(leaf, pid) // the process may have exited
		}
		err = write(filepath.Join(s.v2, "cgroup.subtree_control"), "+memory")
		if err == nil {
			return nil
		}
	}
	return fmt.Errorf("enable memory controller for steps: %w", err)
}

// V1Dirs returns the v1 directories that a process of the step must join.
func (p *StepGroup) V1Dirs() []string { return p.v1Dirs }

// AddProcess moves a running process into the slot, which is then not reused.
func (s *Slot) AddProcess(pid int) error {
	s.retire()
	for _, dir := range s.V1Dirs() {
		if err := cgroups.WriteCgroupProc(dir, pid); err != nil {
			return err
		}
	}
	if s.v2 == "" {
		return nil
	}
	err := cgroups.WriteCgroupProc(s.v2, pid)
	if errors.Is(err, unix.EBUSY) { // steps have limits, so only leaves accept processes
		err = cgroups.WriteCgroupProc(filepath.Join(s.v2, jobLeaf), pid)
	}
	return err
}

// NonStepPIDs returns the job's processes that are in no step's cgroup.
func (s *Slot) NonStepPIDs() []int {
	var out []int
	for _, dir := range []string{s.trackingDir(), filepath.Join(s.trackingDir(), jobLeaf)} {
		pids, _ := cgroups.GetPids(dir) // the leaf may not exist
		out = append(out, dropForeignPIDs(pids)...)
	}
	return out
}
