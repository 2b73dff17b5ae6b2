package sched

import (
	"cmp"
	"iter"
	"slices"

	"muster/internal/bitset"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/demand"
)

// Of several nodes that have room, a job gets those of the least weight (slurm.conf(5),
// Weight), and of these the ones with the fewest GPUs free. So GPUs stay free together,
// for jobs that want many on one node, and jobs without GPUs leave nodes with free ones
// alone while others will do. A job that starts on a single node may then be moved to a better
// one of the same weight: see pack.go.

// preferences is what the order follows from.
type preferences struct {
	weights  []int         // where each weight begins in view.Nodes
	gpus     bool          // some node has GPUs
	devices  bool          // some node has any
	sharded  bool          // some node has shards
	gpuTypes []int         // of each node, as the fleet numbers them
	fleet    *demand.Fleet // nil: none has any with numbers
}

func preferencesOf(v *View) preferences {
	var p preferences
	for i := range v.Nodes {
		h := v.Nodes[i].Host
		p.gpus = p.gpus || len(h.GPUs) > 0
		p.devices = p.devices || len(h.Kinds) > 0
		p.sharded = p.sharded || h.ShardKind() >= 0
		if i == 0 || h.Node.Weight != v.Nodes[i-1].Host.Node.Weight {
			p.weights = append(p.weights, i)
		}
	}
	p.fleet = demand.NewFleet(func(yield func(*partition.Node) bool) {
		for i := 0; i < len(v.Nodes) && yield(v.Nodes[i].Host.Node); i++ {
		}
	})
	for i := 0; p.fleet != nil && i < len(v.Nodes); i++ {
		p.gpuTypes = append(p.gpuTypes, p.fleet.Type(v.Nodes[i].Host.Node))
	}
	return p
}

// byPreference puts the candidates of a trial into order. On a large cluster only jobs that name nodes
// or that are in a reservation come here: they take them as they lie.
func (f *finder) byPreference(t *trial) {
	if !f.gpus || f.grid != nil || t.class.Request.Placement.Prefer != "" {
		return
	}
	slices.SortStableFunc(f.cands, func(a, b placement.Candidate) int {
		return cmp.Or(cmp.Compare(a.Host.Node.Weight, b.Host.Node.Weight), cmp.Compare(a.Host.CountGPUs(&a.Free), b.Host.CountGPUs(&b.Free)))
	})
}

// prefersReserved tells whether the reservation of a trial has nodes, and lets its jobs have others, too.
func (t *trial) prefersReserved() bool {
	return t.resv != nil && len(t.resv.Nodes) > 0 && !t.resv.ConfinesToNodes()
}

// chooseReservedFirst is choose within the reservation if that suffices, else with its nodes ahead of the
// others: what its jobs leave of it nobody else can have.
func (f *finder) chooseReservedFirst(t *trial) ([]placement.Assignment, bool) {
	var reserved bitset.Set
	for _, id := range t.resv.Nodes {
		reserved.Add(int(id))
	}
	outside := func(x placement.Candidate) bool { return !x.Required && !reserved.Has(int(x.Host.Node.ID)) }
	all := f.cands
	slices.SortStableFunc(all, func(a, b placement.Candidate) int { return cmp.Compare(bit(outside(a), 0), bit(outside(b), 0)) })
	if within := slices.IndexFunc(all, outside); within > 0 && !t.need.PrefersMoreNodes() {
		f.cands = all[:within]
		if placed, ok := f.choose(t); ok {
			return placed, true
		}
		f.cands = all
	}
	return f.choose(t)
}

// preferred goes through the numbers of first candidates that are all preferred to those behind
// them: they are lighter, or have no GPU free where those have.
func preferred(cands []placement.Candidate) iter.Seq[int] {
	return func(yield func(int) bool) {
		for first := 0; first < len(cands); {
			end, without, inOrder := first, 0, true
			for ; end < len(cands) && cands[end].Host.Node.Weight == cands[first].Host.Node.Weight; end++ {
				if x := &cands[end]; x.Host.CountGPUs(&x.Free) == 0 {
					inOrder = inOrder && without == end-first
					without++
				}
			}
			if inOrder && without > 0 && first+without < end && !yield(first+without) || end < len(cands) && !yield(end) {
				return
			}
			first = end
		}
	}
}

// leftNow goes in order through the nodes that the grid leaves to a trial from now on for
// so many columns.
func (f *finder) leftNow(t *trial, columns int) iter.Seq[int] {
	return func(yield func(int) bool) {
		left := f.freeNow(t, t.rows, columns)
		for k, first := range f.weights {
			end := f.weightEnd(k)
			for gpus := t.floor.gpus; gpus <= len(f.grid.gpus) && anyBetween(left, first-t.low*64, end-t.low*64); gpus++ {
				more := f.grid.withMore(gpus, columns)
				for word := max(t.low, first/64); word <= min(t.high, (end-1)/64); word++ {
					set := left[word-t.low] & members(first-word*64, end-word*64)
					if more != nil {
						set &^= more[word]
					}
					left[word-t.low] &^= set
					for set != 0 {
						if !yield(word*64 + lowest(&set)) {
							return
						}
					}
				}
			}
		}
	}
}

// weightEnd is where the nodes of a weight end in view.Nodes.
func (f *finder) weightEnd(k int) int {
	if k+1 < len(f.weights) {
		return f.weights[k+1]
	}
	return len(f.view.Nodes)
}

// withMore is the nodes that have more GPUs free, from now on for so many columns, than
// those in so many rows of GPUs have to have; nil: none can.
func (g *grid) withMore(gpus, columns int) []uint64 {
	if gpus == len(g.gpus) {
		return nil
	}
	return g.now.span(len(g.cores)+len(g.memory)+gpus, columns)
}

// anyBetween tells whether a set by words has a member from first up to end.
func anyBetween(set []uint64, first, end int) bool {
	for w := max(0, first/64); w < min(len(set), (end+63)/64); w++ {
		if set[w]&members(first-w*64, end-w*64) != 0 {
			return true
		}
	}
	return false
}

// members is the set of the numbers from first up to end, of those that a word can have.
func members(first, end int) uint64 {
	set := ^uint64(0) << max(0, first)
	if end < 64 {
		set &= 1<<max(0, end) - 1
	}
	return set
}
