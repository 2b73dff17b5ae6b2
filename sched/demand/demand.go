// Package demand estimates what the next jobs will ask of a node with GPUs, from the jobs that
// run and wait now. The planner places jobs by that estimate, and the measure of fragmentation
// goes by it.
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
	// maxConstraints bounds how many constraints are remembered: users choose their texts.
	maxConstraints = 1000
	// lastType is the number that all GPU types from the 64th on share.
	lastType = 63
	// maxCount caps counts that users choose, so that their products cannot overflow.
	maxCount = 1 << 14
)

// Fleet is the GPUs of a cluster. It is not safe for concurrent use.
type Fleet struct {
	types    map[kind]int      // numbers of GPU types
	named    map[string]uint64 // the types under each name, such as gpu or npu
	models   []model           // one for each pair of type and features
	rooms    []gres.Room       // one for each node with GPUs: its type and how many it has
	shards   int64             // the most shards that a GPU is cut into
	matching map[string]uint64 // by constraint: the types of the nodes that meet it
}

// kind is the name and type of a node's GPUs, or of the accelerators in their place.
type kind struct{ name, typ string }

// model is what constraints can tell of a node.
type model struct {
	typ      int
	features []string
}

// NewFleet takes stock of the GPUs of nodes. It is nil if they have none.
func NewFleet(nodes iter.Seq[*partition.Node]) *Fleet {
	f := &Fleet{types: map[kind]int{}, named: map[string]uint64{}, matching: map[string]uint64{}}
	seen := map[[3]string]bool{}
	for n := range nodes {
		has, count := gpusOf(n)
		if count == 0 {
			continue
		}
		typ, known := f.types[has]
		if !known {
			typ = min(len(f.types), lastType)
			f.types[has] = typ
			f.named[has.name] |= 1 << typ
		}
		f.rooms = append(f.rooms, gres.Room{Type: typ, Free: make([]int32, count)})
		f.shards = max(f.shards, int64(n.Gres.Shards().Per))
		if key := [3]string{has.name, has.typ, strings.Join(n.FeaturesOf(), ",")}; !seen[key] {
			seen[key] = true
			f.models = append(f.models, model{typ, n.FeaturesOf()})
		}
	}
	if len(f.rooms) == 0 {
		return nil
	}
	return f
}

// gpusOf counts the GPUs of a node. A node with several types counts as one of the last.
func gpusOf(n *partition.Node) (has kind, count int) {
	for i := range n.Gres.Devices {
		if d := &n.Gres.Devices[i]; d.Computes() {
			has = kind{d.Name, d.Type}
			count++
		}
	}
	return has, count
}

// Type is the number of a node's type of GPU, for gres.Room.
func (f *Fleet) Type(n *partition.Node) int {
	has, _ := gpusOf(n)
	return f.types[has]
}

// Mix takes some requests as a sample of those to come. Requests without GPUs do not count.
func (f *Fleet) Mix(sample iter.Seq[*job.Request]) *gres.Mix {
	var asks []gres.Ask
	places := map[gres.Ask]int{}
	for r := range sample {
		a := f.Ask(r)
		if a.Count == 0 {
			continue
		}
		at, known := places[a]
		if !known {
			at = len(asks)
			places[a] = len(asks)
			asks = append(asks, a)
		}
		asks[at].Weight++
	}
	return gres.NewMix(asks, f.rooms)
}

// Ask is what a request asks of one of its nodes, in CPUs, MB and GPUs, as far as that can be
// told before it is placed. Defaults of partitions are left out.
func (f *Fleet) Ask(r *job.Request) gres.Ask {
	nodes := int64(max(1, r.Size.MinNodes))
	tasks := min(maxCount, cmp.Or(int64(r.Size.TasksPerNode), ceilDiv(int64(r.Size.Tasks), nodes), 1))
	a := gres.Ask{Share: gres.Whole}
	f.addGPUs(&a, r.Gres.PerNode, 1, 1)
	f.addGPUs(&a, r.Gres.PerSocket, int64(max(1, r.Size.SocketsPerNode)), 1)
	f.addGPUs(&a, r.Gres.PerTask, tasks, 1)
	f.addGPUs(&a, r.Gres.PerJob, 1, nodes)
	if a.Count > 0 && a.Types == 0 && r.Place.Constraint != "" {
		a.Types = f.typesFor(r.Place.Constraint)
	}
	if a.Count > 0 && len(f.named) > 1 {
		a.Types = cmp.Or(a.Types, math.MaxUint64) & f.typesNamedIn(&r.Gres)
	}
	a.CPUs = min(maxCount, max(tasks*int64(max(1, r.Size.CPUsPerTask)), int64(a.Count)*int64(r.Gres.CPUsPerGPU)))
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

// addGPUs notes the GPUs of a list that is asked for so many times over so many nodes. The lists
// of one request are about the same devices (sbatch(1), --gpus), so the largest counts.
func (f *Fleet) addGPUs(a *gres.Ask, list gres.Spec, times, nodes int64) {
	gpus := int64(0)
	for _, it := range list {
		count := ceilDiv(int64(min(it.Count, maxCount))*times, nodes)
		switch {
		case f.named[it.Name] != 0:
			gpus += count
			if typ, known := f.types[kind{it.Name, it.Type}]; known && it.Type != "" {
				a.Types |= 1 << typ
			}
		case it.Name == gres.Shard && a.Count == 0 && 0 < count && count <= f.shards:
			a.Count = 1
			a.Share = int(count * gres.Whole / f.shards)
		}
	}
	if gpus > 0 {
		a.Count = max(a.Count, int(min(gpus, maxCount)))
		a.Share = gres.Whole
	}
}

// typesNamedIn is the set of the types under the names that a job asks for: an NPU is no use to who wants a GPU.
func (f *Fleet) typesNamedIn(g *job.GresRequest) (types uint64) {
	for _, list := range [...]gres.Spec{g.PerNode, g.PerSocket, g.PerTask, g.PerJob} {
		for _, it := range list {
			types |= f.named[it.Name]
			if it.Name == gres.Shard {
				types |= f.named["gpu"]
			}
		}
	}
	return types
}

// typesFor is the set of the GPU types of the nodes that meet a constraint.
func (f *Fleet) typesFor(constraint string) uint64 {
	types, known := f.matching[constraint]
	if known {
		return types
	}
	if want, err := partition.ParseFeatures(constraint); err == nil { // else the job never runs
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
