package cgroup

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"
)

// StepGroup is the cgroup of one step, nested in its job's, or of one of its tasks. For controllers where
// it has no cgroup of its own, its parent's applies.
type StepGroup struct {
	Group
	v1Dirs   []string
	memoryMB uint64 // its own limit, or 0
}

// step returns the cgroup of the named step, whether or not it exists.
func (j *Job) step(name string) *StepGroup {
	name = stepPrefix + name
	p := &StepGroup{Group: Group{name: j.name + "/" + name, dirs: map[string]string{}, unified: j.unified, job: j.Group}}
	for _, c := range v1Controllers {
		switch dir := j.dirs[c]; {
		case dir == "":
		case c == "pids" || c == "hugetlb": // nothing is limited or measured per step
			p.v1Dirs = append(p.v1Dirs, dir)
		default:
			p.dirs[c] = filepath.Join(dir, name)
			p.v1Dirs = append(p.v1Dirs, p.dirs[c])
		}
	}
	if j.v2 != "" {
		p.v2 = filepath.Join(j.v2, name)
	}
	return p
}

// CreateStepGroup creates the cgroup of a step, such as "0" or BatchStep, unless it exists. A
// nonzero memoryMB lowers its memory limit, and its processes cannot open the device files in deny.
func (j *Job) CreateStepGroup(name string, memoryMB uint64, deny []string) (*StepGroup, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.isSealed || j.isRemoved() {
		return nil, fmt.Errorf("create cgroup for step %s: the job of cgroup %s has ended", name, j.name)
	}
	if j.tree.DeviceRulesError() != nil {
		deny = nil
	}
	j.onlyBatch.Store(false)
	p := j.step(name)
	if err := p.create(memoryMB, deny); err != nil {
		return nil, errors.Join(err, p.Remove())
	}
	return p, nil
}

// create creates the step's directories and sets its limits.
func (p *StepGroup) create(memoryMB uint64, deny []string) error {
	p.memoryMB = memoryMB
	created := true // false if a previous noded process created it and set its rules
	for _, dir := range p.allDirs() {
		err := unix.Mkdir(dir, 0o755)
		if err != nil && err != unix.EEXIST {
			return fmt.Errorf("create cgroup %s: %w", dir, err)
		}
		created = created && err == nil
	}
	if dir := p.dirs["cpuset"]; dir != "" {
		if err := initCpuset(dir, &cgroups.Resources{}); err != nil {
			return fmt.Errorf("set CPUs of cgroup %s: %w", p.name, err)
		}
	}
	if created && len(deny) > 0 {
		if err := p.denyDeviceFiles(deny); err != nil {
			return err
		}
	}
	if memoryMB == 0 || p.IsPolled() {
		return nil
	}
	return p.setResourceLimits(Limits{MemoryMB: memoryMB})
}

// CreateTaskGroup creates a nested cgroup, unless it exists, that measures a task's memory and denies it the device
// files in deny. It is removed with the step's. With cgroup v2, no process can then be in the step's cgroup itself.
func (p *StepGroup) CreateTaskGroup(task string, deny []string) (*StepGroup, error) {
	name := "task_" + task
	t := &StepGroup{Group: Group{name: p.name + "/" + name, dirs: map[string]string{}, unified: p.unified, job: p.job}, v1Dirs: slices.Clone(p.v1Dirs)}
	for c, dir := range p.dirs {
		if c == "memory" || c == "devices" && len(deny) > 0 {
			t.dirs[c] = filepath.Join(dir, name)
			t.v1Dirs[slices.Index(p.v1Dirs, dir)] = t.dirs[c]
		}
	}
	if p.unified {
		t.v2 = filepath.Join(p.v2, name)
	}
	if p.unified && !p.IsPolled() {
		if err := write(filepath.Join(p.v2, "cgroup.subtree_control"), "+memory"); err != nil {
			return nil, err
		}
	}
	err := t.create(p.memoryMB, deny) // programs size themselves from the limit of their own cgroup
	t.v2 = cmp.Or(t.v2, p.v2)
	return t, err
}

// OOMKills is like Group.OOMKills, and includes the tasks' cgroups, which v1 does not do by itself.
func (p *StepGroup) OOMKills() uint64 {
	kills := p.Group.OOMKills()
	for _, name := range listChildren(p.dirs["memory"]) {
		task := Group{dirs: map[string]string{"memory": filepath.Join(p.dirs["memory"], name)}}
		kills += task.OOMKills()
	}
	return kills
}

// V1Dirs returns the v1 directories that a process of the step must join.
func (p *StepGroup) V1Dirs() []string { return p.v1Dirs }
