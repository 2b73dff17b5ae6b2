package steps

import (
	"context"
	"slices"

	"github.com/prometheus/procfs"
	"google.golang.org/grpc"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/host/cgroup"
	"muster/noded/shepherd"
)

// processUsage holds the resource usage and ancestry of one process.
type processUsage struct {
	parent, session int
	usage           job.Usage
}

// readProcessUsage reads a process's usage from its stat and io files (proc(5)). It returns false
// if the process has exited.
func readProcessUsage(pid int) (processUsage, bool) {
	process, err := procfs.NewProc(pid)
	if err != nil {
		return processUsage{}, false
	}
	stat, err := process.Stat()
	if err != nil {
		return processUsage{}, false
	}
	const tick = 10_000 // microseconds; USER_HZ is 100 on all platforms that Go supports
	p := processUsage{parent: stat.PPID, session: stat.Session}
	p.usage = job.Usage{
		UserUS:   (uint64(stat.UTime) + uint64(stat.CUTime)) * tick,
		SystemUS: (uint64(stat.STime) + uint64(stat.CSTime)) * tick,
		MaxVMKB:  uint64(stat.VSize) / 1024,
		MaxPages: uint64(stat.MajFlt),
	}
	if io, err := process.IO(); err == nil {
		p.usage.ReadKB = io.RChar / 1024
		p.usage.WrittenKB = io.WChar / 1024
	}
	return p, true
}

// addUsage adds the usage of a concurrently running process to sum, except for MaxRSSKB: processes share pages.
func addUsage(sum *job.Usage, u *job.Usage) {
	sum.UserUS += u.UserUS
	sum.SystemUS += u.SystemUS
	sum.MaxVMKB += u.MaxVMKB
	sum.MaxPages += u.MaxPages
	sum.ReadKB += u.ReadKB
	sum.WrittenKB += u.WrittenKB
}

// usageByTask sums process usage per task. A process belongs to the task whose session it or an
// ancestor is in; any other counts toward the first task. leaders holds the tasks' PIDs in the
// order of ranks.
func usageByTask(pids []int, ranks []uint32, leaders []int) []api.TaskUsage {
	out := make([]api.TaskUsage, len(ranks))
	for i, r := range ranks {
		out[i].Task = r
	}
	found := map[int]processUsage{}
	for _, pid := range pids {
		if p, ok := readProcessUsage(pid); ok {
			found[pid] = p
		}
	}
	for _, pid := range pids {
		p, ok := found[pid]
		if !ok || len(out) == 0 {
			continue
		}
		at := max(0, findTask(p, found, leaders))
		out[at].PIDs = append(out[at].PIDs, uint32(pid))
		addUsage(&out[at].Usage, &p.usage)
	}
	return out
}

// findTask returns the index in leaders of the task that started p, or -1 if it is unknown.
func findTask(p processUsage, found map[int]processUsage, leaders []int) int {
	for range len(found) + 1 {
		if at := slices.Index(leaders, p.session); at >= 0 {
			return at
		}
		parent, ok := found[p.parent]
		if !ok {
			break
		}
		p = parent
	}
	return -1
}

// usage returns the current usage and the peak memory of the step's tasks, or nil while the step is being prepared.
func (st *step) usage() []api.TaskUsage {
	if !st.prepared.Load() {
		return nil
	}
	leaders := make([]int, len(st.tasks))
	for i, t := range st.tasks {
		leaders[i] = int(t.sharedPID.Load())
	}
	usage := usageByTask(st.pids(), st.nodeGrant.Tasks, leaders)
	for i, t := range st.tasks {
		usage[i].Usage.MaxRSSKB = t.memoryPeak.Observe(t.memory(usage[i].PIDs))
	}
	return usage
}

// memory reads the memory of the task, which has the given processes.
func (t *task) memory(pids []uint32) cgroup.Memory {
	if t.cgroup == nil || t.cgroup.IsPolled() {
		return cgroup.ProcessMemory(pids)
	}
	return t.cgroup.Memory()
}

// serveUsage sends the current usage of a running step, for sstat(1).
func (s *server) serveUsage(stream grpc.BidiStreamingServer[pb.StepStreamRequest, pb.StepStreamReply], g *api.Grant) error {
	var usage []api.TaskUsage
	if g.Step == job.BatchStep {
		usage = s.runner.batchUsage(stream.Context(), shepherd.Key{Job: uint32(g.Job), Attempt: g.Attempt}, g.UID)
	} else if st := s.runner.steps.find(stepKey{g.Job, g.Attempt, g.Step}); st != nil && st.job.Launch.Uid == g.UID {
		usage = st.usage()
		for i := range usage {
			usage[i].Usage.GPU, usage[i].CurrentGPU = s.runner.cfg.GPUUsage(st.tasks[i].key, st.tasks[i].assigned)
		}
	}
	return stream.Send(&pb.StepStreamReply{Event: wire.Encode(nil, &api.StepEvent{Usage: usage, Done: true})})
}

// sample updates the tasks' peak memory usage and returns their current usage.
func (st *step) sample() []api.TaskUsage {
	usage := st.usage()
	for i, u := range usage {
		t := st.tasks[i]
		t.peakMu.Lock()
		t.peak.UpdatePeaks(&u.Usage)
		t.peakMu.Unlock()
	}
	return usage
}

// ScriptUsage returns the usage of a batch script with the given PID, counting all tracked
// processes that do not belong to a step. It updates peak.
func ScriptUsage(b ProcTracker, pid int, peak *cgroup.MemoryPeak) api.TaskUsage {
	u := usageByTask(b.NonStepPIDs(), []uint32{0}, []int{pid})[0]
	u.Usage.MaxRSSKB = peak.Observe(b.NonStepMemory())
	return u
}

// batchUsage returns the usage of an attempt's batch script, excluding steps, or nil if it does
// not run here.
func (r *Runner) batchUsage(ctx context.Context, k shepherd.Key, uid uint32) []api.TaskUsage {
	found := make(chan []api.TaskUsage, 1)
	r.host.Post(ctx, func() {
		j, pid := r.host.Script(k, uid)
		if j == nil {
			found <- nil
			return
		}
		go r.cfg.Panics.Run("usage sample", func() error {
			defer close(found)
			u := ScriptUsage(j.Tracker, pid, j.ScriptPeak)
			u.Usage.GPU, u.CurrentGPU = r.cfg.GPUUsage(k, j.Launch.GetResources().GetDevices())
			found <- []api.TaskUsage{u}
			return nil
		}, "job", k.Job)
	})
	select {
	case usage := <-found:
		return usage
	case <-ctx.Done():
		return nil
	}
}
