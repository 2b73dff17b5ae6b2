package jobusage

import (
	"math"
	"slices"

	"github.com/prometheus/procfs"

	"muster/api/pb"
	"muster/job"
	"muster/noded/shepherd"
	"muster/noded/telemetry"
)

// taskRecord holds the GPU usage of a task or batch script.
type taskRecord struct {
	Peak    job.TaskGPUUsage `wire:"1"`
	current job.TaskGPUUsage `wire:"-"`
	absent  int              `wire:"-"` // samples since the task was last seen running
}

// maxAbsentSamples is how long the record of an ended task is kept. Its exit may be reported late,
// after a task epilog or a restart.
const maxAbsentSamples = 600

// maxAncestors bounds the search for the task that started a process.
const maxAncestors = 32

// findOwners maps the processes that use the jobs' GPUs to their task or batch script. Launchers
// such as torchrun give their workers new sessions, so the search continues with the ancestors.
func findOwners(s *telemetry.Snapshot, jobs []Job) map[int]shepherd.Key {
	leaders := map[int]shepherd.Key{}
	var pids []int
	for i := range jobs {
		j := &jobs[i]
		if len(j.Tasks) == 0 {
			continue // everything is the script's
		}
		if j.Script != 0 {
			leaders[j.Script] = j.Key
		}
		for _, t := range j.Tasks {
			leaders[t.PID] = t.Key
		}
		for _, g := range exclusiveGPUs(s, j.Devices) {
			for _, p := range g.Sample.Processes {
				pids = append(pids, p.PID)
			}
		}
	}
	slices.Sort(pids)
	owners := map[int]shepherd.Key{}
	for _, pid := range slices.Compact(pids) {
		if owner, ok := findOwner(pid, leaders); ok {
			owners[pid] = owner
		}
	}
	return owners
}

func findOwner(pid int, leaders map[int]shepherd.Key) (shepherd.Key, bool) {
	for range maxAncestors {
		if owner, ok := leaders[pid]; ok {
			return owner, true
		}
		process, err := procfs.NewProc(pid)
		if err != nil {
			break
		}
		stat, err := process.Stat()
		if err != nil {
			break
		}
		if owner, ok := leaders[stat.Session]; ok {
			return owner, true
		}
		pid = stat.PPID
	}
	return shepherd.Key{}, false
}

// attribute divides the readings of a job's GPUs among its tasks and its batch script, so that the
// total over the tasks is that of the GPUs.
func (r *gpuRecord) attribute(gpus []*telemetry.GPU, j *Job, owners map[int]shepherd.Key) {
	for key, t := range r.Tasks {
		t.current = job.TaskGPUUsage{}
		t.absent++
		if t.absent > maxAbsentSamples && key != j.Key {
			delete(r.Tasks, key)
		}
	}
	for _, t := range j.Tasks {
		r.task(t.Key).absent = 0
	}
	for i, g := range gpus {
		users := r.usersOf(g, j, owners)
		for k, key := range users {
			share := func(total uint32) uint32 { // the remainder goes to different tasks for each GPU
				return (total + uint32((i+k)%len(users))) / uint32(len(users))
			}
			u := &r.task(key).current
			u.Utilization = uint16(min(uint32(u.Utilization)+share(utilization(g)), math.MaxUint16))
			u.MemoryMB += share(megabytes(g.Sample.MemoryUsed))
			u.UpdatePeaks(measuredValues(g))
		}
	}
	for _, t := range r.Tasks {
		t.Peak.UpdatePeaks(t.current)
	}
}

// usersOf returns the tasks to which a GPU's readings are attributed. Tasks with a process on the GPU
// take precedence over tasks that were only assigned it. An unassigned GPU counts for the batch script.
func (r *gpuRecord) usersOf(g *telemetry.GPU, j *Job, owners map[int]shepherd.Key) []shepherd.Key {
	var active, assigned []shepherd.Key
	for _, p := range g.Sample.Processes {
		if owner, ok := owners[p.PID]; ok && owner.AttemptKey() == j.Key && !slices.Contains(active, owner) {
			active = append(active, owner)
		}
	}
	for _, t := range j.Tasks {
		if holds(t.Devices, g, true) {
			assigned = append(assigned, t.Key)
		}
	}
	d := r.device(g.Name)
	stepJustEnded := d.hadTasks // the reading covers the step's last moments
	d.hadTasks = len(assigned) > 0
	switch {
	case len(active) > 0:
		return active
	case len(assigned) > 0:
		return assigned
	case j.Script != 0 && !stepJustEnded:
		return []shepherd.Key{j.Key}
	}
	return nil
}

func (r *gpuRecord) task(key shepherd.Key) *taskRecord {
	if r.Tasks == nil {
		r.Tasks = map[shepherd.Key]*taskRecord{}
	}
	if r.Tasks[key] == nil {
		r.Tasks[key] = &taskRecord{}
	}
	return r.Tasks[key]
}

// measuredValues returns a usage of 0 for each value of which a GPU has a reading.
func measuredValues(g *telemetry.GPU) job.TaskGPUUsage {
	return job.TaskGPUUsage{HasUtilization: g.Sample.Utilization != nil, HasMemory: g.Sample.MemoryUsed != nil}
}

// TaskUsage returns the peak and the current GPU usage of a task, or of the batch script if task is
// an attempt's key. s is the latest snapshot, or nil. As in Slurm, a task on monitored GPUs that has
// not been seen to use them has a usage of 0.
func (r *Recorder) TaskUsage(s *telemetry.Snapshot, task shepherd.Key, devices []*pb.AllocatedGres) (peak, current job.TaskGPUUsage) {
	for _, g := range exclusiveGPUs(s, devices) {
		peak.UpdatePeaks(measuredValues(g))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	record := r.gpus[task.AttemptKey()]
	if record == nil || record.Tasks[task] == nil {
		return peak, job.TaskGPUUsage{}
	}
	t := record.Tasks[task]
	peak.UpdatePeaks(t.Peak)
	if s == nil || s.MonitorError != "" {
		return peak, job.TaskGPUUsage{}
	}
	return peak, t.current
}
