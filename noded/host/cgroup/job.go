package cgroup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/opencontainers/cgroups"
)

// Names of the steps that have no number.
const (
	BatchStep       = "batch"       // the batch script
	ExternStep      = "extern"      // processes adopted from outside, such as SSH logins
	InteractiveStep = "interactive" // the shell of salloc
)

// Cgroups are named as in Slurm, job_41/step_0, because monitoring tools find a process's job by
// its cgroup path.
const (
	jobPrefix  = "job_"
	stepPrefix = "step_"
)

// Job is the cgroup of a job. Its processes are in the cgroups of its steps. A Job is safe for
// concurrent use.
type Job struct {
	*Group
	tree *Tree
	// onlyBatch is set while the batch step is known to be the only one that has had a cgroup.
	onlyBatch atomic.Bool

	mu       sync.Mutex // orders Seal and the creation of steps
	isSealed bool
}

// JobName returns the name of a job's cgroup.
func JobName(id uint32) string { return jobPrefix + strconv.FormatUint(uint64(id), 10) }

// CreateJob creates a job's cgroups and sets their limits. If the name is taken, for example by an
// earlier attempt that is still being killed, a suffix such as ".2" is added. Set batch to create
// the cgroup that V1Dirs and V2Dir return.
func (t *Tree) CreateJob(name string, l Limits, batch bool) (*Job, error) {
	g, err := t.createUnique(name, l)
	if err != nil {
		return nil, err
	}
	j := &Job{Group: g, tree: t}
	if t.unified && t.HasMemory() { // lets steps have memory limits and counters
		err = write(filepath.Join(g.v2, "cgroup.subtree_control"), "+memory")
	}
	if err == nil && batch {
		_, err = j.CreateStepGroup(BatchStep, l.MemoryMB, nil) // a script in a container sees only this cgroup's limit
		j.onlyBatch.Store(true)
	}
	if err != nil {
		return nil, errors.Join(err, g.Remove())
	}
	return j, nil
}

// createUnique is like Create but adds a suffix to a name that is taken.
func (t *Tree) createUnique(name string, l Limits) (*Group, error) {
	g, err := t.Create(name, l)
	for n := 2; errors.Is(err, fs.ErrExist); n++ {
		g, err = t.Create(name+"."+strconv.Itoa(n), l)
	}
	return g, err
}

// Seal reports whether the job is known to have no processes, and if so lets no step be created. Its resources may
// then go to another job before Remove is called. Unlike Remove, it does not wait for the lock that all of the host's
// cgroups share. The caller must have no launch into the batch step in progress.
//
// It returns false without a v2 hierarchy, and while another step has a cgroup, which a process may be about to join.
func (j *Job) Seal() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.onlyBatch.Load() && slices.ContainsFunc(j.allDirs(), mayHaveOtherSteps) {
		return false
	}
	j.isSealed = j.isProvenEmpty()
	return j.isSealed
}

// mayHaveOtherSteps reports whether a job's cgroup has a child besides the batch step, or cannot be listed.
func mayHaveOtherSteps(dir string) bool {
	entries, err := os.ReadDir(dir)
	return err != nil || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.IsDir() && e.Name() != stepPrefix+BatchStep })
}

// Remove is like Group.Remove. It names the batch step, which is most jobs' only one, instead of searching for it.
func (j *Job) Remove() error {
	if j.onlyBatch.Load() {
		if err := j.step(BatchStep).Remove(); errors.Is(err, ErrBusy) {
			return err
		}
	}
	return j.Group.Remove()
}

// stagingSuffix follows the name of a job in that of the cgroup of its staging.
const stagingSuffix = ".stage"

// StagingName returns the name of the cgroup in which a job's data is copied.
func StagingName(id uint32) string { return JobName(id) + stagingSuffix }

// IsStagingName reports whether CreateJob has made a name from StagingName.
func IsStagingName(name string) bool { return strings.Contains(name, stagingSuffix) }

// Name returns the name that FindJob takes.
func (j *Job) Name() string { return j.name }

// FindJob returns the job that a previous noded process created, or nil if its cgroups no longer
// exist.
func (t *Tree) FindJob(name string) *Job {
	if !strings.HasPrefix(name, jobPrefix) || strings.Contains(name, "/") {
		return nil
	}
	g := t.Find(name)
	if g == nil {
		return nil
	}
	return &Job{Group: g, tree: t}
}

// Sweep removes the job cgroups that are not named in keep. It skips cgroups that still have
// processes and returns their names.
func (t *Tree) Sweep(keep []string) (busy []string) {
	for _, name := range t.List() {
		if slices.Contains(keep, name) {
			continue
		}
		if j := t.FindJob(name); j != nil && errors.Is(j.Remove(), ErrBusy) {
			busy = append(busy, name)
		}
	}
	return busy
}

// V1Dirs returns the v1 directories that the batch script must join.
func (j *Job) V1Dirs() []string { return j.step(BatchStep).V1Dirs() }

// V2Dir returns the v2 directory that the batch script is created in, or "" if there is none.
func (j *Job) V2Dir() string { return j.step(BatchStep).V2Dir() }

// FinalStats returns the usage of the processes that srun did not start. Only the batch script's
// out-of-memory kills are counted.
func (j *Job) FinalStats() Stats {
	s := j.step(BatchStep).FinalStats()
	if j.onlyBatch.Load() {
		return s
	}
	extern := j.step(ExternStep).FinalStats()
	s.UserUS += extern.UserUS
	s.SystemUS += extern.SystemUS
	return s
}

// NonStepMemory reads the memory of the processes that srun did not start.
func (j *Job) NonStepMemory() Memory {
	m := j.step(BatchStep).Memory()
	if !j.onlyBatch.Load() {
		m.UsedKB += j.step(ExternStep).Memory().UsedKB
	}
	return m
}

// ExternDirs returns the directories that a process must join to enter the job's extern step, which it creates.
func (j *Job) ExternDirs() ([]string, error) {
	step, err := j.CreateStepGroup(ExternStep, 0, nil)
	if err != nil {
		return nil, err
	}
	dirs := step.V1Dirs()
	if step.v2 != "" {
		dirs = append(slices.Clip(dirs), step.v2)
	}
	return dirs, nil
}

// AddProcess moves a running process into the job's extern step.
func (j *Job) AddProcess(pid int) error {
	dirs, err := j.ExternDirs()
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		if err := cgroups.WriteCgroupProc(dir, pid); err != nil {
			return fmt.Errorf("move process %d to cgroup %s: %w", pid, dir, err)
		}
	}
	return nil
}

// NonStepPIDs returns the job's processes that srun did not start.
func (j *Job) NonStepPIDs() []int {
	batch, _ := j.step(BatchStep).PIDs() // on error, the processes are left out of a sample
	extern, _ := j.step(ExternStep).PIDs()
	return append(batch, extern...)
}

// LiveSteps returns the names of the steps that have processes, such as "batch" and "0".
func (j *Job) LiveSteps() []string {
	var live []string
	for _, dir := range listChildren(j.trackingDir()) {
		name, ok := strings.CutPrefix(dir, stepPrefix)
		if !ok {
			continue
		}
		if pids, _ := j.step(name).PIDs(); len(pids) > 0 {
			live = append(live, name)
		}
	}
	return live
}
