package steps

import (
	"context"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"muster/job"
	"muster/noded/host/cgroup"
	"muster/noded/host/procs"
)

// killTimeout is how long a step's leftover processes may take to die.
const killTimeout = 10 * time.Second

// createCgroup creates the step's cgroup inside its job's, so that no process outlives the step.
// The cgroup limits memory if the step has less than the job, and denies the job's devices that
// the step was not allocated.
func (st *step) createCgroup() error {
	jobGroup, ok := st.job.Tracker.(*cgroup.Job)
	if !ok {
		return nil
	}
	memory := st.nodeGrant.MemoryMB
	allocation := st.job.Launch.GetResources()
	usesAll := memory == 0 || memory >= allocation.GetMemoryMb()
	switch {
	case allocation.GetUnconstrainedMemory(), usesAll && st.start.Container == nil:
		memory = 0
	case usesAll: // a container sees only the step's cgroup, and programs size themselves from its limit
		memory = allocation.GetMemoryMb()
	}
	var err error
	withheld := st.runner.cfg.Inventory().DeniedToStep(allocation.GetDevices(), st.withSharedNumbering(st.devices()))
	st.cgroup, err = jobGroup.CreateStepGroup(st.cgroupName(), memory, withheld)
	return err
}

// cgroupName returns the name of the step in its cgroup path.
func (st *step) cgroupName() string {
	if st.grant.Step == job.InteractiveStep {
		return cgroup.InteractiveStep
	}
	return stepName(st.grant.Step)
}

// createCgroup returns the v1 and v2 cgroups that the task starts in. They are the step's if it is the only task on
// the node and may open all of the step's devices.
func (t *task) createCgroup() (v1 []string, v2 string, err error) {
	t.cgroup = t.step.cgroup
	if t.cgroup == nil {
		return nil, "", nil
	}
	if deny := t.deniedDevices(); len(deny) > 0 || len(t.step.nodeGrant.Tasks) > 1 {
		t.cgroup, err = t.step.cgroup.CreateTaskGroup(strconv.FormatUint(uint64(t.rank), 10), deny)
		if err != nil {
			return nil, "", err
		}
	}
	return t.cgroup.V1Dirs(), t.cgroup.V2Dir(), nil
}

// killLeftovers kills the processes that the tasks left behind and removes the step's cgroup.
func (st *step) killLeftovers(ctx context.Context) {
	if st.cgroup == nil {
		st.killScanned()
		return
	}
	err := st.cgroup.Remove()
	if err == nil {
		return // the usual case
	}
	st.killsLeftovers.Store(true)
	timeoutCtx, cancel := context.WithTimeout(ctx, killTimeout)
	defer cancel()
	err = st.cgroup.Kill(timeoutCtx)
	if err == nil {
		err = st.cgroup.Remove()
	}
	if err != nil { // the job's cleanup will try again
		st.runner.cfg.Log.Warn("failed to kill leftover step processes; they remain until the job ends", "job", st.grant.Job, "step", st.grant.Step, "err", err)
	}
}

// killScanned kills the step's processes that can be found without cgroups.
func (st *step) killScanned() {
	for _, pid := range st.scanPIDs(0) {
		unix.Kill(pid, unix.SIGKILL)
	}
}

// scanPIDs finds the processes of a step that has no cgroup: those in its tasks' sessions and
// those whose environment names the step. maxAge is how stale the scan of /proc may be.
func (st *step) scanPIDs(maxAge time.Duration) []int {
	b, ok := st.job.Tracker.(*procs.Tracker)
	if !ok {
		return nil
	}
	list, err := b.Processes(maxAge)
	if err != nil {
		return nil
	}
	var sessions, out []int
	for _, t := range st.tasks {
		if pid := t.sharedPID.Load(); pid != 0 {
			sessions = append(sessions, int(pid))
		}
	}
	for _, p := range list {
		if slices.Contains(sessions, p.Session) || p.Job == b.Key.Job && p.Step == stepName(st.grant.Step) {
			out = append(out, p.PID)
		}
	}
	return out
}

// pids returns the step's current processes.
func (st *step) pids() []int {
	if st.cgroup == nil {
		return st.scanPIDs(procs.MaxScanAge)
	}
	out, err := st.cgroup.PIDs()
	if err != nil {
		st.runner.cfg.Log.Warn("failed to list step processes", "job", st.grant.Job, "err", err)
	}
	return out
}

// stepName formats a step ID for use in file names.
func stepName(id job.StepID) string { return strconv.FormatUint(uint64(id), 10) }
