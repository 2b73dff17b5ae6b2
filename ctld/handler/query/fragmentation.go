package query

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

// fragmentationModel estimates how much of a node's free GPU capacity typical jobs cannot use.
type fragmentationModel struct {
	snap  *state.Snapshot
	mix   *gres.Mix
	fleet *demand.Fleet // nil if no node has GPUs
}

// newFragmentationModel returns a model that assumes future requests resemble those of the pending
// and running jobs.
func newFragmentationModel(snap *state.Snapshot) *fragmentationModel {
	f := &fragmentationModel{snap: snap, fleet: demand.NewFleet(snap.Nodes())}
	if f.fleet != nil {
		f.mix = f.fleet.Mix(f.requests)
	}
	return f
}

func (f *fragmentationModel) requests(yield func(*job.Request) bool) {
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

// freeResources returns a node's free CPUs, memory and GPU fractions, or false if it has no GPUs.
func (f *fragmentationModel) freeResources(n *partition.Node) (gres.NodeFree, bool) {
	if f.fleet == nil {
		return gres.NodeFree{}, false
	}
	size := n.Size()
	r := gres.NodeFree{CPUs: int64(size.CPUs), Memory: int64(size.MemoryMB), Type: f.fleet.Type(n)}
	use := f.snap.NodeUse(n.ID)
	if use != nil {
		r.CPUs -= int64(use.BusyCPUs(&size))
		r.Memory -= int64(use.MemoryMB)
	}
	shards := n.GRES.Shards()
	for i := range n.GRES.Devices {
		d := &n.GRES.Devices[i]
		if !d.IsAccelerator() {
			continue
		}
		free := int32(gres.WholeDevice)
		if use != nil {
			for _, u := range use.GRES {
				if u.Name == d.Name && u.Index.Has(d.Index) {
					free = 0
				}
				if u.Name == gres.Shard {
					free -= int32(shards.CountOnGPU(d.Index, u.Index) * gres.WholeDevice / max(1, shards.PerGPU))
				}
			}
		}
		r.Free = append(r.Free, free)
	}
	return r, len(r.Free) > 0
}

// forNode returns how much of a node's free GPU capacity the next job is expected to be unable to
// use, and the total free capacity, in thousandths of a GPU.
func (f *fragmentationModel) forNode(n *partition.Node) (frag, free int64) {
	r, ok := f.freeResources(n)
	if !ok {
		return 0, 0
	}
	for _, x := range r.Free {
		free += int64(x)
	}
	return f.mix.Fragmentation(&r), free
}

// Fragmentation returns how many of the cluster's free GPUs the next job is expected to be unable
// to use, and how many are free in total.
func Fragmentation(snap *state.Snapshot) (frag, free float64) {
	f := newFragmentationModel(snap)
	var totalFrag, totalFree int64
	for n := range snap.Nodes() {
		nodeFrag, nodeFree := f.forNode(n)
		totalFrag += nodeFrag
		totalFree += nodeFree
	}
	return float64(totalFrag) / gres.WholeDevice, float64(totalFree) / gres.WholeDevice
}
