// Package demand estimates the per-node GPU demand of future jobs from the jobs that are running
// and pending now. The scheduler uses the resulting [gres.Mix] to choose nodes, and the
// fragmentation metric is based on it.
package demand

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"

	"muster/gres"
	"muster/job"
	"muster/partition"
)

const (
	// maxConstraints limits the cache of constraints, whose texts users choose.
	maxConstraints = 1000
	// lastType is the type number shared by the 64th and all later GPU types.
	lastType = 63
	// maxCount caps user-supplied counts so that their products cannot overflow.
	maxCount = 1 << 14
)

// Fleet describes the GPUs of a cluster. It is not safe for concurrent use.
type Fleet struct {
	types    map[kind]int      // type number of each kind
	named    map[string]uint64 // set of type numbers under each GRES name, such as gpu or npu
	models   []model           // distinct combinations of GPU type and node features
	nodes    []gres.NodeFree   // GPU type and count of each GPU node
	shards   int64             // largest number of shards per GPU
	matching map[string]uint64 // cache: the GPU types of the nodes that satisfy a constraint
}

// kind is the GRES name and type of a node's GPUs or other accelerators.
type kind struct{ name, typ string }

// model is a GPU type with the features of a node that has it.
type model struct {
	typ      int
	features []string
}

// NewFleet returns the Fleet of the nodes, or nil if they have no GPUs.
func NewFleet(nodes iter.Seq[*partition.Node]) *Fleet {
	f := &Fleet{types: map[kind]int{}, named: map[string]uint64{}, matching: map[string]uint64{}}
	seen := map[[3]string]bool{}
	for n := range nodes {
		gpuKind, count := countGPUs(n)
		if count == 0 {
			continue
		}
		typ, known := f.types[gpuKind]
		if !known {
			typ = min(len(f.types), lastType)
			f.types[gpuKind] = typ
			f.named[gpuKind.name] |= 1 << typ
		}
		f.nodes = append(f.nodes, gres.NodeFree{Type: typ, Free: make([]int32, count)})
		f.shards = max(f.shards, int64(n.GRES.Shards().PerGPU))
		if key := [3]string{gpuKind.name, gpuKind.typ, strings.Join(n.ActiveFeatures(), ",")}; !seen[key] {
			seen[key] = true
			f.models = append(f.models, model{typ, n.ActiveFeatures()})
		}
	}
	if len(f.nodes) == 0 {
		return nil
	}
	return f
}

// countGPUs returns the kind and number of a node's GPUs. If it has several types, all count as
// the last.
func countGPUs(n *partition.Node) (gpuKind kind, count int) {
	for i := range n.GRES.Devices {
		if d := &n.GRES.Devices[i]; d.IsLinked() {
			gpuKind = kind{d.Name, d.Type}
			count++
		}
	}
	return gpuKind, count
}

// Type returns the type number of a node's GPUs, as used in gres.NodeFree.
func (f *Fleet) Type(n *partition.Node) int {
	gpuKind, _ := countGPUs(n)
	return f.types[gpuKind]
}

// Mix returns the workload mix of a sample of requests. Requests without GPUs are ignored.
func (f *Fleet) Mix(sample iter.Seq[*job.Request], policy *partition.Policy) *gres.Mix {
	var demands []gres.Demand
	index := map[gres.Demand]int{}
	for r := range sample {
		a := f.Demand(r)
		if a.Count == 0 {
			continue
		}
		a.TakesCPUs, a.TakesMemory = policy.GPUShareFor(r, nil)
		at, known := index[a]
		if !known {
			at = len(demands)
			index[a] = len(demands)
			demands = append(demands, a)
		}
		demands[at].Weight++
	}
	return gres.NewMix(demands, f.nodes)
}

// Demand estimates the CPUs, memory in MB and GPUs that a request needs on each of its nodes,
// without partition defaults.
func (f *Fleet) Demand(r *job.Request) gres.Demand {
	nodes := int64(r.Size.LeastNodes())
	tasks := min(maxCount, cmp.Or(int64(r.Size.TasksPerNode), ceilDiv(int64(r.Size.Tasks), nodes), 1))
	a := gres.Demand{Share: gres.WholeDevice}
	total := r.GRESOn(uint32(nodes))
	f.setGPUs(&a, total, nodes)
	if a.Count > 0 && a.Types == 0 && r.Placement.Constraint != "" {
		a.Types = f.typesFor(r.Placement.Constraint)
	}
	if a.Count > 0 && len(f.named) > 1 {
		a.Types = cmp.Or(a.Types, math.MaxUint64) & f.typesNamedIn(total)
	}
	a.CPUs = min(maxCount, max(tasks*int64(max(1, r.Size.CPUsPerTask)), int64(a.Count)*int64(r.GRES.CPUsPerGPU)))
	switch mb := int64(min(r.Memory.MB, 1<<40)); r.Memory.Per {
	case job.MemoryPerNode:
		a.Memory = mb
	case job.MemoryPerCPU:
		a.Memory = mb * a.CPUs
	case job.MemoryPerGPU:
		a.Memory = mb * int64(a.Count)
	}
	return a
}

// setGPUs sets the devices of a to one node's part of the total GRES of a job.
func (f *Fleet) setGPUs(a *gres.Demand, total gres.Spec, nodes int64) {
	gpus := int64(0)
	for _, it := range total {
		count := ceilDiv(int64(min(it.Count, math.MaxInt32)), nodes)
		switch {
		case f.named[it.Name] != 0:
			gpus += count
			if typ, known := f.types[kind{it.Name, it.Type}]; known && it.Type != "" {
				a.Types |= 1 << typ
			}
		case gres.IsShard(it.Name) && a.Count == 0 && 0 < count && count <= f.shards:
			a.Count = 1
			a.Share = int(count * gres.WholeDevice / f.shards)
		}
	}
	if gpus > 0 {
		a.Count = int(min(gpus, maxCount))
		a.Share = gres.WholeDevice
	}
}

// typesNamedIn returns the set of types under the GRES names that a job requests, so that an NPU
// is not offered to a job that needs a GPU.
func (f *Fleet) typesNamedIn(total gres.Spec) (types uint64) {
	for _, it := range total {
		types |= f.named[it.Name]
		if gres.IsShard(it.Name) {
			types |= f.named[gres.GPU]
		}
	}
	return types
}

// typesFor returns the set of GPU types on the nodes that satisfy a constraint.
func (f *Fleet) typesFor(constraint string) uint64 {
	types, known := f.matching[constraint]
	if known {
		return types
	}
	if want, err := partition.ParseConstraint(constraint); err == nil { // a job with an invalid constraint never runs
		for _, m := range f.models {
			if slices.ContainsFunc(want.Any, func(e partition.Expr) bool { return e.Matches(m.features) }) {
				types |= 1 << m.typ
			}
		}
	}
	if len(f.matching) >= maxConstraints {
		clear(f.matching)
	}
	f.matching[constraint] = types
	return types
}

func ceilDiv(a, b int64) int64 { return (a + b - 1) / b }
