package readmodel

import (
	"iter"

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
	mix   *gres.Mix
	fleet *demand.Fleet // nil if no node has GPUs
}

// NewFragmentation returns a model that assumes future requests resemble those of the pending
// and running jobs.
func NewFragmentation(snap *state.Snapshot) *Fragmentation {
	f := &Fragmentation{snap: snap, fleet: demand.NewFleet(snap.Nodes())}
	if f.fleet != nil {
		f.mix = f.fleet.Mix(f.requests)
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

// freeResources returns a node's free CPUs, memory and GPU fractions. Unallocated GPUs that new jobs
// cannot get are not free; they are summed up in unavailable, in thousandths of a GPU.
func (f *Fragmentation) freeResources(n *partition.Node) (r gres.NodeFree, unavailable int64) {
	if f.fleet == nil {
		return gres.NodeFree{}, 0
	}
	size := n.Size()
	r = gres.NodeFree{CPUs: int64(size.CPUs), Memory: int64(size.MemoryMB), Type: f.fleet.Type(n)}
	use := f.snap.NodeUse(n.ID)
	if use != nil {
		r.CPUs -= int64(use.BusyCPUs(&size))
		r.Memory -= int64(use.MemoryMB)
	}
	shards := n.GRES.Shards()
	for i := range n.GRES.Devices {
		d := &n.GRES.Devices[i]
		if !d.IsLinked() {
			continue
		}
		free := int32(gres.WholeDevice)
		if use != nil {
			for _, u := range use.GRES {
				if u.Name == d.Name && u.Index.Has(d.Index) {
					free = 0
				}
				if gres.IsShard(u.Name) {
					free -= int32(shards.CountOnGPU(d.Index, u.Index) * gres.WholeDevice / max(1, shards.PerGPU))
				}
			}
		}
		if !n.Available() || n.Health.BlocksDevice(d.Name, d.Index) {
			unavailable += int64(free)
			free = 0
		}
		r.Free = append(r.Free, free)
	}
	return r, unavailable
}

// ForNode returns how much of a node's free GPU capacity the next job is expected to be unable to
// use, and the total free capacity, in thousandths of a GPU.
func (f *Fragmentation) ForNode(n *partition.Node) (frag, free int64) {
	r, _ := f.freeResources(n)
	return f.evaluate(&r)
}

// evaluate is like ForNode for a node with the free resources r.
func (f *Fragmentation) evaluate(r *gres.NodeFree) (frag, free int64) {
	if len(r.Free) == 0 {
		return 0, 0
	}
	for _, x := range r.Free {
		free += int64(x)
	}
	return f.mix.Fragmentation(r), free
}

// GPUCounts divides the cluster's GPUs by their use. A GPU whose shards are partly allocated counts
// in fractions.
type GPUCounts struct {
	Total       float64
	Allocated   float64
	Free        float64
	Unavailable float64 // not allocated, but unhealthy or on a node that accepts no new jobs
	Fragmented  float64 // the part of Free that the next job is expected to be unable to use
}

// CountGPUs counts the GPUs of all nodes.
func CountGPUs(snap *state.Snapshot) GPUCounts {
	f := NewFragmentation(snap)
	var total, free, unavailable, fragmented int64
	for n := range snap.Nodes() {
		r, nodeUnavailable := f.freeResources(n)
		nodeFragmented, nodeFree := f.evaluate(&r)
		total += int64(len(r.Free)) * gres.WholeDevice
		free += nodeFree
		unavailable += nodeUnavailable
		fragmented += nodeFragmented
	}
	gpus := func(thousandths int64) float64 { return float64(thousandths) / gres.WholeDevice }
	return GPUCounts{
		Total:       gpus(total),
		Allocated:   gpus(total - free - unavailable),
		Free:        gpus(free),
		Unavailable: gpus(unavailable),
		Fragmented:  gpus(fragmented),
	}
}
