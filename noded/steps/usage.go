package steps

import (
	"bytes"
	"context"
	"os"
	"slices"
	"strconv"

	"google.golang.org/grpc"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/shepherd"
)

// processUsage holds the resource usage and ancestry of one process.
type processUsage struct {
	pid, parent, session int
	usage                job.Usage
}

// readProcessUsage reads a process's usage from its stat and io files (proc(5)). It returns false
// if the process has exited.
func readProcessUsage(pid int) (processUsage, bool) {
	base := "/proc/" + strconv.Itoa(pid)
	stat, err := os.ReadFile(base + "/stat")
	if err != nil {
		return processUsage{}, false
	}
	f := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:]) // f[0] is field 3, the state
	if len(f) < 22 {
		return processUsage{}, false
	}
	number := func(field int) uint64 {
		n, _ := strconv.ParseUint(string(f[field-3]), 10, 64)
		return n
	}
	const tick = 10_000 // microseconds; USER_HZ is 100 on all platforms that Go supports
	p := processUsage{pid: pid, parent: int(number(4)), session: int(number(6))}
	p.usage = job.Usage{UserUS: (number(14) + number(16)) * tick, SystemUS: (number(15) + number(17)) * tick,
		MaxRSSKB: number(24) * uint64(os.Getpagesize()) / 1024, MaxVMKB: number(23) / 1024, MaxPages: number(12)}
	if text, err := os.ReadFile(base + "/io"); err == nil {
		for line := range bytes.Lines(text) {
			name, value, _ := bytes.Cut(bytes.TrimSpace(line), []byte(": "))
			n, _ := strconv.ParseUint(string(value), 10, 64)
			switch string(name) {
			case "rchar":
				p.usage.ReadKB = n / 1024
			case "wchar":
				p.usage.WrittenKB = n / 1024
			}
		}
	}
	return p, true
}

// addUsage adds the usage of a concurrently running process to sum.
func addUsage(sum *job.Usage, u *job.Usage) {
	sum.UserUS += u.UserUS
	sum.SystemUS += u.SystemUS
	sum.MaxRSSKB += u.MaxRSSKB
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

// usage returns the current usage of the step's tasks, or nil while the step is being prepared.
func (st *step) usage() []api.TaskUsage {
	if !st.prepared.Load() {
		return nil
	}
	leaders := make([]int, len(st.tasks))
	for i, t := range st.tasks {
		leaders[i] = int(t.sharedPID.Load())
	}
	return usageByTask(st.pids(), st.nodeGrant.Tasks, leaders)
}

// serveUsage sends the current usage of a running step, for sstat(1).
func (s *server) serveUsage(stream grpc.BidiStreamingServer[pb.StepStreamRequest, pb.StepStreamReply], g *api.Grant) error {
	var usage []api.TaskUsage
	if g.Step == job.BatchStep {
		usage = s.runner.batchUsage(stream.Context(), shepherd.Key{Job: uint32(g.Job), Attempt: g.Attempt}, g.UID)
	} else if st := s.runner.steps.find(stepKey{g.Job, g.Attempt, g.Step}); st != nil && st.job.Launch.Uid == g.UID {
		usage = st.usage()
	}
	return stream.Send(&pb.StepStreamReply{Event: wire.Encode(nil, &api.StepEvent{Usage: usage, Done: true})})
}

// sample updates the tasks' peak memory usage.
func (st *step) sample() {
	for i, u := range st.usage() {
		t := st.tasks[i]
		t.peakMu.Lock()
		t.peak.UpdatePeaks(&u.Usage)
		t.peakMu.Unlock()
	}
}

// ScriptUsage returns the usage of a batch script with the given PID, counting all tracked
// processes that do not belong to a step.
func ScriptUsage(b ProcTracker, pid int) api.TaskUsage {
	return usageByTask(b.NonStepPIDs(), []uint32{0}, []int{pid})[0]
}

// batchUsage returns the usage of an attempt's batch script, excluding steps, or nil if it does
// not run here.
func (r *Runner) batchUsage(ctx context.Context, k shepherd.Key, uid uint32) []api.TaskUsage {
	found := make(chan []api.TaskUsage, 1)
	r.host.Post(ctx, func() {
		b, pid := r.host.Script(k, uid)
		if b == nil {
			found <- nil
			return
		}
		go r.cfg.Panics.Run("usage sample", func() error {
			defer close(found)
			found <- []api.TaskUsage{ScriptUsage(b, pid)}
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
