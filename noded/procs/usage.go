package procs

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"

	"muster/noded/cgroup"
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
		s.RSSKB += p.rssKB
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

// IsOverLimit reports whether the job exceeds its memory limit. Shared pages count once, as in a
// cgroup. That is costly to measure, so it is done only if the plain RSS sum is over the limit.
func (t *Tracker) IsOverLimit() bool {
	resident := t.Stats().RSSKB // also scans, so that processes are known before they detach
	if t.LimitMB == 0 || resident <= t.LimitMB*1024 {
		return false
	}
	list, _ := t.Processes(MaxScanAge)
	var usedKB uint64
	for _, p := range list {
		usedKB += p.proportionalKB()
	}
	return usedKB > t.LimitMB*1024
}

// proportionalKB returns a process's proportional set size (Pss in proc_pid_smaps(5)). It falls
// back to the RSS, which is 0 if the process has exited.
func (p Process) proportionalKB() (kb uint64) {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(p.PID) + "/smaps_rollup")
	if err != nil {
		now, _ := readStat(p.PID)
		return now.rssKB
	}
	_, rest, _ := strings.Cut(string(text), "\nPss:")
	fmt.Sscan(rest, &kb)
	return kb
}

// KillForMemory is like Kill but also counts an OOM kill.
func (t *Tracker) KillForMemory(ctx context.Context) error {
	t.mu.Lock()
	t.oomKills++
	t.mu.Unlock()
	return t.Kill(ctx)
}
