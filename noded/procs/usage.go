package procs

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"

	"muster/noded/cgroup"
)

// cpuTime is what processes have used themselves, without their children, in microseconds.
type cpuTime struct{ user, system uint64 }

// count adds what a process has used since it was last seen. The caller holds the lock.
func (b *Box) count(p Process) {
	var before cpuTime
	if seen, ok := b.known[p.PID]; ok && seen.start == p.start {
		before = seen.cpu
	}
	b.cpu.user += p.cpu.user - min(before.user, p.cpu.user)
	b.cpu.system += p.cpu.system - min(before.system, p.cpu.system)
}

// Stats implements a box of noded.
func (b *Box) Stats() cgroup.Stats {
	list, _ := b.Processes(ScanAge) // what can't be measured is 0
	s := b.Final()
	for _, p := range list {
		s.RSSKB += p.rssKB
	}
	return s
}

// Final implements a box of noded. It lacks what each process used after the last look at it.
func (b *Box) Final() cgroup.Stats {
	b.mu.Lock()
	defer b.mu.Unlock()
	return cgroup.Stats{UserUS: b.cpu.user, SystemUS: b.cpu.system, OOMKills: b.oom}
}

// MemoryKills implements a box of noded.
func (b *Box) MemoryKills() uint64 { return b.Final().OOMKills }

// OverLimit tells whether the job has more memory than it may. Pages that its processes share
// count once, as in a control group; that is costly to read, so it is done only where it matters.
func (b *Box) OverLimit() bool {
	resident := b.Stats().RSSKB // also to know its processes when they have left it
	if b.Limit == 0 || resident <= b.Limit*1024 {
		return false
	}
	list, _ := b.Processes(ScanAge)
	var usedKB uint64
	for _, p := range list {
		usedKB += p.proportionalKB()
	}
	return usedKB > b.Limit*1024
}

// proportionalKB is the memory of a process, each page divided among those that have it
// (proc_pid_smaps(5), Pss); 0 if it has ended.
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

// KillForMemory is Kill, counted as one for lack of memory.
func (b *Box) KillForMemory(ctx context.Context) error {
	b.mu.Lock()
	b.oom++
	b.mu.Unlock()
	return b.Kill(ctx)
}
