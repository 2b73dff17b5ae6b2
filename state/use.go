package state

import (
	"muster/internal/bitset"
	"muster/internal/paged"
	"muster/job"
	"muster/partition"
)

// NodeUse is the total of the unreleased shares that running, suspended and completing jobs hold
// on one node. It is derived from the job table and immutable once published.
type NodeUse struct {
	Cores    *bitset.Set // allocated cores; never nil
	CPUs     uint32      // allocated CPUs; a shared core counts once per job
	MemoryMB uint64
	Devices  []DeviceUse // sorted by name, then type
	Jobs     uint32      // number of jobs on the node
	Whole    uint32      // number of jobs that hold the node exclusively
	Parked   uint32      // number of jobs suspended by preemption; their cores are not counted
	Shared   []SharedUse // oversubscribed cores, sorted by partition name

	epoch paged.Epoch // epoch that created the value and may modify it in place
}

// SharedUse tracks the cores of a node that jobs of one partition share with each other. Held[i]
// is the set of cores held by more than i jobs; the last set is never empty.
type SharedUse struct {
	Partition string
	Held      []*bitset.Set
}

// BusyCPUs returns the number of allocated CPUs on a node of the given size, counting shared CPUs
// once.
func (u *NodeUse) BusyCPUs(size *partition.Shape) uint32 {
	if len(u.Shared) == 0 {
		return u.CPUs
	}
	return min(u.CPUs, uint32(u.Cores.Len())*uint32(size.ThreadsPerCore))
}

// GresUse is the amount of one GRES that jobs hold on a node.
type DeviceUse struct {
	Name, Type string
	Count      uint64
	Index      *bitset.Set // allocated device indices; nil for a GRES without device files
}

// ArrayCounts counts the tasks of an array by progress, so that throttles and dependencies need
// not visit every task. It is derived from the job table.
type ArrayUse struct {
	ID      job.ID
	Waiting uint32 // not started, whether in a meta record or in their own
	Active  uint32 // running, suspended or completing
	Good    uint32 // ended as COMPLETED
	Bad     uint32 // ended in any other state
	// LastEnd is the latest end time of any task so far.
	LastEnd job.Time
}
