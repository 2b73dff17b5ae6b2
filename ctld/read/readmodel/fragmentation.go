package readmodel

import (
	"iter"

	"muster/api"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/sched/demand"
	"muster/state"
)

// mixJobs is how many pending jobs, and as many running jobs, are sampled to estimate the request
// mix.
const mixJobs = 5_000

// Fragmentation estimates how much of a node's free GPU capacity typical jobs cannot use.
type Fragmentation struct {
	snap  *state.Snapshot
	gpus  *GPUs
	mix   *gres.Mix
	fleet *demand.Fleet // nil if no node has GPUs
}

// NewFragmentation returns a model that assumes future requests resemble those of the pending
// and running jobs.
func NewFragmentation(snap *state.Snapshot, plan Planner) *Fragmentation {
	f := &Fragmentation{snap: snap, gpus: NewGPUs(snap, plan), fleet: demand.NewFleet(snap.Nodes())}
	if f.fleet != nil {
		f.mix = f.fleet.Mix(f.requests, &snap.Cluster().Policy)
	}
	return f
}

func (f *Fragmentation) requests(yield func(*job.Request) bool) {
	for _, jobs := range []iter.Seq[*job.Job]{f.snap.PendingJobs(), f.snap.AllocatedJobs()} {
		left := mixJobs
		for j := range jobs {
			if !yield(j.Request) {
				return
			}
			left--
			if left == 0 {
				break
			}
		}
	}
}

// ForNode returns how much of a node's free GPU capacity the next job is expected to be unable to
// use, and the total free capacity, in thousandths of a GPU.
func (f *Fragmentation) ForNode(n *partition.Node) (frag, free int64) {
	return f.evaluate(n, f.gpus.States(n))
}

// evaluate is like ForNode for a node whose GPUs have the given states.
func (f *Fragmentation) evaluate(n *partition.Node, states []GPUState) (frag, free int64) {
	var r gres.NodeFree
	for _, s := range states {
		if s.Obstacle != 0 {
			s.Unallocated = 0
		}
		if s.IsLinked() {
			r.Free = append(r.Free, int32(s.Unallocated))
			free += int64(s.Unallocated)
		}
	}
	if f.fleet == nil || len(r.Free) == 0 {
		return 0, 0
	}
	size := n.Size()
	r.CPUs, r.Memory, r.Type = int64(size.CPUs), int64(size.MemoryMB), f.fleet.Type(n)
	if use := f.snap.NodeUse(n.ID); use != nil {
		r.CPUs -= int64(use.BusyCPUs(&size))
		r.Memory -= int64(use.MemoryMB)
	}
	return f.mix.Fragmentation(&r), free
}

// GPUCounts divides the cluster's GPUs by their use. A GPU whose shards are partly allocated counts
// in fractions.
type GPUCounts struct {
	Total       float64
	Allocated   float64
	Free        float64
	Unavailable float64 // not allocated, but out of service, reserved or used outside Muster
	Reserved    float64 // the part of Unavailable that works, but is kept for a reservation or for other jobs
	Fragmented  float64 // the part of Free that the next job is expected to be unable to use
	Types       []api.GPUCount
}

// CountGPUs counts the GPUs of all nodes.
func CountGPUs(snap *state.Snapshot, plan Planner) GPUCounts {
	f := NewFragmentation(snap, plan)
	var types []api.GPUCount
	var fragmented int64
	for n := range snap.Nodes() {
		states := f.gpus.States(n)
		types = api.AddGPUCounts(types, CountByType(states)...)
		nodeFragmented, _ := f.evaluate(n, states)
		fragmented += nodeFragmented
	}
	var free, allocated, unavailable, reserved uint64
	for _, c := range types {
		free += c.Free
		allocated += c.Allocated
		unavailable += c.Unavailable()
		reserved += c.Reserved
	}
	gpus := func(thousandths uint64) float64 { return float64(thousandths) / gres.WholeDevice }
	return GPUCounts{
		Total:       gpus(allocated + free + unavailable),
		Allocated:   gpus(allocated),
		Free:        gpus(free),
		Unavailable: gpus(unavailable),
		Reserved:    gpus(reserved),
		Fragmented:  gpus(uint64(fragmented)),
		Types:       types,
	}
}
