package profile

import (
	"iter"
	"math/bits"

	"muster/job"
)

// Filter is the least that a node must have free to take any share of a job, in the form that the
// grid needs. The methods that take a Filter return supersets of the nodes that fit.
type Filter struct {
	rows    []int  // the highest row of each resource, the most selective first
	storage [4]int // of rows; saves a cache miss for each class in each cycle
	min     Amount
	level   level
}

// NewFilter returns the filter for nodes with at least the given amount free, and with all cores
// free if idle is set. It returns nil if the profile has no grid.
func (p *Profile) NewFilter(least Amount, idle bool) *Filter {
	if p.grid == nil {
		return nil
	}
	s := &p.grid.scale
	f := &Filter{min: least, level: s.levelOfAmount(least)}
	f.level.idle = idle
	f.rows = f.storage[:0]
	if idle {
		f.rows = append(f.rows, s.idleRow())
	}
	if f.level.gpus > 0 {
		f.rows = append(f.rows, s.gpuRow(f.level.gpus-1))
	}
	f.rows = append(f.rows, max(0, f.level.cores-1))
	if f.level.memory > 0 {
		f.rows = append(f.rows, s.memoryRow(f.level.memory-1))
	}
	return f
}

// HasGrid reports whether the profile has a grid.
func (p *Profile) HasGrid() bool { return p.grid != nil }

// AnyFreeNow reports whether any of the nodes may pass a filter from now until the given time.
func (p *Profile) AnyFreeNow(nodes *NodeSet, f *Filter, until job.Time) bool {
	p.Steps += nodes.words()
	return p.grid.free.any(nodes, f.rows, p.grid.column(until))
}

// FreeNow returns the nodes that may pass a filter from now until the given time. The result is
// valid until the next call of FreeNow or ReservedFreeNow, and the caller may modify it.
func (p *Profile) FreeNow(nodes *NodeSet, f *Filter, until job.Time) Mask {
	p.Steps += nodes.words()
	return p.grid.selectNodes(&p.grid.free, nodes, f, until)
}

// AnyReservedFreeNow is like AnyFreeNow for the nodes in advance reservations, as if those did not
// exist.
func (p *Profile) AnyReservedFreeNow(nodes *NodeSet, f *Filter, until job.Time) bool {
	return p.HasReservations() && p.grid.reserved.any(nodes, f.rows, p.grid.column(until))
}

// ReservedFreeNow is the corresponding variant of FreeNow. HasReservations must be true.
func (p *Profile) ReservedFreeNow(nodes *NodeSet, f *Filter, until job.Time) Mask {
	return p.grid.selectNodes(&p.grid.reserved, nodes, f, until)
}

func (g *grid) selectNodes(sets *rowSets, nodes *NodeSet, f *Filter, until job.Time) Mask {
	copy(g.freeNow, nodes.Mask)
	columns := g.column(until)
	for _, row := range f.rows {
		in := sets.nodes(row, spanWithin[columns])
		for word := nodes.firstWord; word <= nodes.lastWord; word++ {
			g.freeNow[word] &= in[word]
		}
	}
	return g.freeNow
}

// ByFewestGPUs yields the nodes of free with indexes in [first, end), by ascending number of GPUs
// that are free until the given time, as far as the grid tells them apart. free must come from
// FreeNow with the same filter; the yielded nodes are removed from it.
func (p *Profile) ByFewestGPUs(free Mask, f *Filter, until job.Time, first, end int) iter.Seq[int] {
	g := p.grid
	span := spanWithin[g.column(until)]
	return func(yield func(int) bool) {
		for gpus := f.level.gpus; gpus <= len(g.scale.gpus) && free.Count(first, end) > 0; gpus++ {
			var more Mask // nodes that reach the next threshold
			if gpus < len(g.scale.gpus) {
				more = g.free.nodes(g.scale.gpuRow(gpus), span)
			}
			for word := first / 64; word < wordsFor(end); word++ {
				set := free[word] & wordRange(word, first, end)
				if more != nil {
					set &^= more[word]
				}
				free[word] &^= set
				for set != 0 {
					if !yield(word*64 + popLowest(&set)) {
						return
					}
				}
			}
		}
	}
}

// SplitIdle divides nodes into those whose cores the grid knows to be all free now, and the others.
// Without a grid, all nodes count as used.
func (p *Profile) SplitIdle(nodes, used, idle Mask) {
	copy(used, nodes)
	if p.grid == nil {
		clear(idle)
		return
	}
	for word, set := range p.grid.free.nodes(p.grid.scale.idleRow(), 0) {
		idle[word] = nodes[word] & set
		used[word] &^= set
	}
}

// Passes reports whether a node's timeline has a filter's amount free throughout [from, to). It
// ignores advance reservations.
func (p *Profile) Passes(node int, f *Filter, from, to job.Time) bool {
	p.Steps++
	return p.nodes[node].seg.hasThroughout(from, to, &f.min, p.grid.scale.nodes[node].gpuKinds)
}

// OpenNodes returns the nodes that pass a filter and are not reserved throughout a future
// interval. The result is valid until the next call.
func (p *Profile) OpenNodes(nodes *NodeSet, f *Filter, from, to job.Time) Mask {
	g := p.grid
	clear(g.open)
	for word := nodes.firstWord; word <= nodes.lastWord; word++ {
		for set := g.mayHaveGap(f, word, nodes.Mask[word], from, to-from); set != 0; {
			node := word*64 + bits.TrailingZeros64(set)
			identical := p.popIdentical(word, &set)
			if p.Passes(node, f, from, to) && p.Conflict(node, from, to, Access{}) == nil {
				g.open[word] |= identical
			}
		}
	}
	return g.open
}

// popIdentical removes and returns the lowest node of a word's set and the following nodes that
// have the same availability. It compares contents rather than pointers, because step counts must
// not depend on which timelines earlier cycles left shared.
func (p *Profile) popIdentical(word int, set *uint64) uint64 {
	first := word*64 + popLowest(set)
	identical := bitOf(first)
	for *set != 0 {
		next := word*64 + bits.TrailingZeros64(*set)
		if !p.nodes[first].equal(&p.nodes[next]) || !p.equivalent(first, next) {
			break
		}
		identical |= 1 << popLowest(set)
	}
	return identical
}
