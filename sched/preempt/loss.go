package preempt

import (
	"muster/gres"
	"muster/job"
	"muster/sched/quota"
	"muster/sched/view"
)

// installed is the cluster's total of the resources by which jobs are measured.
type installed struct {
	cpus, memoryMB uint64
	accelerators   map[string]uint64 // by GRES name; shards count as if every GPU had them
}

func newInstalled(v *view.View) *installed {
	in := &installed{accelerators: map[string]uint64{}}
	shardsPerGPU := 0
	for i := range v.Nodes {
		h := v.Nodes[i].Host
		in.cpus += uint64(h.Cores * h.Threads)
		in.memoryMB += uint64(h.Total().MemoryMB)
		shardsPerGPU = max(shardsPerGPU, h.Shards.PerGPU)
		for k := range h.Kinds {
			if kind := &h.Kinds[k]; gres.IsAccelerator(kind.Name) {
				in.accelerators[kind.Name] += kind.Total
			}
		}
	}
	in.accelerators[gres.Shard] = in.accelerators[gres.GPU] * uint64(shardsPerGPU)
	in.accelerators[gres.MPS] = in.accelerators[gres.Shard]
	return in
}

// sizeOf returns the dominant share of an allocation: its share of the cluster's CPUs, memory or
// accelerators, whichever is largest. quota.WholeCluster stands for all of one.
func (pr *Preemptor) sizeOf(a *job.Allocation) uint64 {
	if pr.installed == nil {
		pr.installed = newInstalled(pr.view)
	}
	in := pr.installed
	var devices uint64
	for i := range a.Nodes {
		for _, d := range a.Nodes[i].GRES {
			if total := in.accelerators[d.Name]; total > 0 {
				devices += d.Count * (quota.WholeCluster / total)
			}
		}
	}
	size := max(1, devices, uint64(a.CPUs)*(quota.WholeCluster/max(1, in.cpus)))
	if pr.view.Policy.TrackMemory {
		size = max(size, a.MemoryMB*quota.WholeCluster/max(1, in.memoryMB))
	}
	return size
}

// lossOf returns victim.loss for one component that loses the given run time.
func lossOf(size uint64, wasted job.Time) uint64 {
	return size * uint64(max(0, wasted)+view.Minute)
}
