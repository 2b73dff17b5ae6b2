package procs

import (
	"context"

	"muster/noded/host/cgroup"
)

// cpuTime is CPU time in microseconds, excluding that of children.
type cpuTime struct{ user, system uint64 }

// addCPULocked adds the CPU time that p has used since it was last seen. The caller must hold
// t.mu.
func (t *Tracker) addCPULocked(p Process) {
	var before cpuTime
	if seen, ok := t.known[p.PID]; ok && seen.start == p.start {
		before = seen.cpu
	}
	t.cpu.user += p.cpu.user - min(before.user, p.cpu.user)
	t.cpu.system += p.cpu.system - min(before.system, p.cpu.system)
}

// Stats returns the attempt's current usage.
func (t *Tracker) Stats() cgroup.Stats {
	list, _ := t.Processes(MaxScanAge) // on error the usage reads as 0
	s := t.FinalStats()
	for _, p := range list {
		s.RSSKB += cgroup.ProcessMemory([]int{p.PID}).UsedKB
	}
	return s
}

// FinalStats returns the cumulative counters. They miss whatever each process used after it was
// last scanned.
func (t *Tracker) FinalStats() cgroup.Stats {
	t.mu.Lock()
	defer t.mu.Unlock()
	return cgroup.Stats{UserUS: t.cpu.user, SystemUS: t.cpu.system, OOMKills: t.oomKills}
}

// OOMKills returns how often KillForMemory has been called.
func (t *Tracker) OOMKills() uint64 { return t.FinalStats().OOMKills }

// IsOverLimit reports whether the job exceeds its memory limit. Its use is costly to measure, so that
// is done only if the plain RSS sum is over the limit.
func (t *Tracker) IsOverLimit() bool {
	list, _ := t.Processes(MaxScanAge) // even without a limit, so that processes are known before they detach
	var residentKB uint64
	for _, p := range list {
		residentKB += p.rssKB
	}
	return t.LimitMB != 0 && residentKB > t.LimitMB<<10 && t.Stats().RSSKB > t.LimitMB<<10
}

// NonStepMemory reads the memory of the processes that do not belong to a step.
func (t *Tracker) NonStepMemory() cgroup.Memory { return cgroup.ProcessMemory(t.NonStepPIDs()) }

// KillForMemory is like Kill but also counts an OOM kill.
func (t *Tracker) KillForMemory(ctx context.Context) error {
	t.mu.Lock()
	t.oomKills++
	t.mu.Unlock()
	return t.Kill(ctx)
}
