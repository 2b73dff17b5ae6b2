package query

import (
	"iter"

	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/sched/demand"
	"muster/state"
)

// mixJobs is of how many waiting jobs, and as many running ones, the mix of requests is made.
const mixJobs = 5_000

// fragments judges what is free of the GPUs of nodes by what jobs ask for.
type fragments struct {
	snap  *state.Snapshot
	mix   *gres.Mix
	fleet *demand.Fleet // nil: no node has GPUs
}

// newFragments takes the requests of the jobs that wait and run as what will be
// asked for.
func newFragments(snap *state.Snapshot) *fragments {
	f := &fragments{snap: snap, fleet: demand.NewFleet(snap.Nodes())}
	if f.fleet != nil {
		f.mix = f.fleet.Mix(f.requests)
	}
	return f
}

func (f *fragments) requests(yield func(*job.Request) bool) {
	for _, jobs := range []iter.Seq[*job.Job]{f.snap.Waiting(), f.snap.Holding()} {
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

// room is what is free of a node; false if it has no GPUs.
func (f *fragments) room(n *partition.Node) (gres.Room, bool) {
	if f.fleet == nil {
		return gres.Room{}, false
	}
	size := n.Size()
	r := gres.Room{CPUs: int64(size.CPUs), Memory: int64(size.MemoryMB), Type: f.fleet.Type(n)}
	use := f.snap.NodeUse(n.ID)
	if use != nil {
		r.CPUs -= int64(use.BusyCPUs(&size))
		r.Memory -= int64(use.MemoryMB)
	}
	shards := n.Gres.Shards()
	for i := range n.Gres.Devices {
		d := &n.Gres.Devices[i]
		if !d.Computes() {
			continue
		}
		free := int32(gres.Whole)
		if use != nil {
			for _, u := range use.Devices {
				if u.Name == d.Name && u.Index.Has(d.Index) {
					free = 0
				}
				if u.Name == gres.Shard {
					free -= int32(shards.Of(d.Index, u.Index) * gres.Whole / max(1, shards.Per))
				}
			}
		}
		r.Free = append(r.Free, free)
	}
	return r, len(r.Free) > 0
}

// of is how much of the GPUs that are free on a node the next job is expected not
// to be able to use, and what is free, in thousandths of a GPU.
func (f *fragments) of(n *partition.Node) (frag, free int64) {
	r, ok := f.room(n)
	if !ok {
		return 0, 0
	}
	for _, x := range r.Free {
		free += int64(x)
	}
	return f.mix.Frag(&r), free
}

// Fragmentation is, over all nodes, how much of the free GPUs the next job is
// expected not to be able to use, and what is free, in GPUs.
func Fragmentation(snap *state.Snapshot) (frag, free float64) {
	f := newFragments(snap)
	var a, b int64
	for n := range snap.Nodes() {
		x, y := f.of(n)
		a = a + x
		b = b + y
	}
	return float64(a) / gres.Whole, float64(b) / gres.Whole
}
