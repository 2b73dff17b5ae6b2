package cgroup

import (
	"path/filepath"
	"sync"
)

// Memory is a reading of the memory of a set of processes. Each page counts once, however many of them map it.
type Memory struct {
	// UsedKB is what counts toward the memory limit and cannot be reclaimed: private and shared memory, and files in tmpfs.
	UsedKB uint64
	// CacheKB is the rest of the kernel's charge. It grows up to the limit in any job that reads enough files.
	CacheKB uint64
	// MaxChargeKB is the highest sum of the two so far. It is 0 without the memory controller, and with v2 before Linux 5.19.
	MaxChargeKB uint64
}

// Memory reads the memory of the group, including nested cgroups. A group that has never held 4 MB reports its peak.
func (g *Group) Memory() Memory {
	if g.IsPolled() {
		pids, _ := g.PIDs() // on error the usage reads as 0
		return ProcessMemory(pids)
	}
	const negligible = 4 << 20 // not worth three more reads at the end of every trivial job
	maxCharge := g.maxCharge()
	if maxCharge > 0 && maxCharge < negligible {
		return Memory{UsedKB: maxCharge >> 10, MaxChargeKB: maxCharge >> 10}
	}
	var charge, active, inactive, kernel uint64
	if g.unified {
		charge = readUint(filepath.Join(g.v2, "memory.current"))
		readKeyed(filepath.Join(g.v2, "memory.stat"), map[string]*uint64{"active_file": &active, "inactive_file": &inactive, "slab_reclaimable": &kernel})
	} else if d := g.dirs["memory"]; d != "" {
		charge = readUint(filepath.Join(d, "memory.usage_in_bytes"))
		kernel = readUint(filepath.Join(d, "memory.kmem.usage_in_bytes")) // v1 does not tell cached inodes from the rest
		readKeyed(filepath.Join(d, "memory.stat"), map[string]*uint64{"total_active_file": &active, "total_inactive_file": &inactive})
	}
	cache := active + inactive + kernel
	return Memory{UsedKB: (charge - min(charge, cache)) >> 10, CacheKB: cache >> 10, MaxChargeKB: maxCharge >> 10}
}

func (g *Group) maxCharge() uint64 {
	if g.unified {
		return readUint(filepath.Join(g.v2, "memory.peak"))
	}
	if d := g.dirs["memory"]; d != "" {
		return readUint(filepath.Join(d, "memory.max_usage_in_bytes"))
	}
	return 0
}

// MemoryPeak derives the highest Memory.UsedKB of a task or batch script from readings. It is safe for concurrent use.
type MemoryPeak struct {
	mu              sync.Mutex
	usedKB, cacheKB uint64 // the highest so far
}

// Observe adds a reading and returns the peak in KB. What the cache does not explain of the highest charge was in
// use between two readings.
func (p *MemoryPeak) Observe(m Memory) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cacheKB = max(p.cacheKB, m.CacheKB)
	p.usedKB = max(p.usedKB, m.UsedKB, m.MaxChargeKB-min(m.MaxChargeKB, p.cacheKB))
	return p.usedKB
}

// ObserveExit is like Observe for the last reading. processKB is the peak RSS of the largest process, which reveals a
// peak that the cache hides. It includes pages shared among the step's tasks on the node, of which there are tasks.
func (p *MemoryPeak) ObserveExit(m Memory, processKB uint64, tasks int) uint64 {
	if m.MaxChargeKB == 0 {
		return max(p.Observe(m), processKB/uint64(tasks))
	}
	return max(p.Observe(m), min(processKB, m.MaxChargeKB))
}
