package sched

import (
	"muster/internal/bitset"
	"muster/partition/placement"
)

// coresBySocket takes up to count open cores, at most so many of each socket (--ntasks-per-socket). Those
// near the job's devices come first.
func coresBySocket(h *placement.Host, open, near *bitset.Set, count, each int) *bitset.Set {
	out, taken := &bitset.Set{}, map[int]int{}
	for _, beside := range []bool{true, false} {
		for core := range open.All {
			if socket := core / int(h.Size.CoresPerSocket); count > 0 && near.Has(core) == beside && taken[socket] < each {
				out.Add(core)
				taken[socket]++
				count--
			}
		}
	}
	return out
}

// coresByDevice takes up to count open cores, an even part beside each device, so that each task can run
// near its own. What is missing there comes from those near any of them.
func coresByDevice(open, near *bitset.Set, sides []*bitset.Set, count int) *bitset.Set {
	out, taken := &bitset.Set{}, 0
	fill := func(from *bitset.Set, upTo int) {
		for core := from.Next(0); core >= 0 && taken < upTo; core = from.Next(core + 1) {
			if open.Has(core) && !out.Has(core) {
				out.Add(core)
				taken++
			}
		}
	}
	for i, side := range sides {
		fill(side, (count*(i+1)+len(sides)-1)/len(sides))
	}
	fill(near, count)
	return out
}
