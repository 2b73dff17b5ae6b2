package sched

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
)

const (
	// victimLooks is how many nodes may be looked at to find a cheaper set of victims for one
	// job, once a set that suffices is known.
	victimLooks = 20_000
	// mostBargained is the same for all jobs of a cycle.
	mostBargained = 1_000_000
)

// looksOn is how many sets of victims may be tried for a job on so many nodes.
func (pr *preemptor) looksOn(nodes int) int {
	looks := min(victimLooks, mostBargained-pr.bargained)
	pr.bargained += looks
	return looks / max(1, nodes)
}

// cheapest finds the victims without which a job fits, of those that are given. What they
// lose in the highest QOS and tier counts first, then in the next and so on (price). It
// begins with the first ones, if they suffice, without those not needed. Then it looks for a
// cheaper set, which is the cheapest of all if so many looks are enough; more victims must
// never make a job fit less.
func (pr *preemptor) cheapest(all []*victim, first, looks int, fits func([]*victim) (spot, bool)) (chosen []*victim, s spot, ok bool) {
	n := first
	if _, ok := fits(all[:n]); !ok || n == 0 {
		n = enoughOf(all, fits)
	}
	if n == 0 {
		return nil, s, false
	}
	chosen = inTheWay(all[:n], fits)
	for i := len(chosen) - 1; i >= 0 && looks > 0; i-- {
		looks--
		fewer := slices.Delete(slices.Clone(chosen), i, i+1)
		if _, ok := fits(fewer); ok {
			chosen = fewer
		}
	}
	b := &bargain{fits: fits, looks: looks, best: chosen, price: priceOf(chosen)}
	for _, v := range all { // one that costs as much by itself is in no cheaper set
		if cheaper(priceOf([]*victim{v}), b.price) {
			b.all = append(b.all, v)
		}
	}
	slices.SortFunc(b.all, func(a, b *victim) int { return byPrice(b, a) })
	if b.suffices(nil, 0) {
		b.look(nil, 0)
	}
	s, ok = fits(b.best)
	return b.best, s, ok && len(b.best) > 0
}

// inTheWay lists those of some victims that suffice who are on the nodes which the job gets. Where its nodes must lie
// together, the cheapest that suffice are all over the cluster: far more than can be tried one by one.
func inTheWay(some []*victim, fits func([]*victim) (spot, bool)) []*victim {
	s, _ := fits(some)
	var nodes bitset.Set
	s.addNodes(&nodes)
	there := slices.DeleteFunc(slices.Clone(some), func(v *victim) bool {
		return !slices.ContainsFunc(v.holds, func(h taken) bool { return nodes.Has(h.node) })
	})
	if len(there) < len(some) {
		if _, ok := fits(there); !ok {
			return slices.Clone(some)
		}
	}
	return there
}

// addNodes adds all nodes of which a spot takes something to a set.
func (s *spot) addNodes(to *bitset.Set) {
	for i := range s.placed {
		to.Add(s.placed[i].Candidate)
	}
	for i := range s.later {
		s.later[i].addNodes(to)
	}
}

// enoughOf is the least number of victims, from the first on, with which a job fits; 0 if it
// does not with all of them.
func enoughOf(all []*victim, fits func([]*victim) (spot, bool)) int {
	if _, ok := fits(all); !ok {
		return 0
	}
	low, high := 0, len(all) // low does not suffice, high does
	for high-low > 1 {
		mid := low + (high-low)/2
		if _, ok := fits(all[:mid]); ok {
			high = mid
		} else {
			low = mid
		}
	}
	return high
}

// bargain is a search for the cheapest set: it decides on one victim after the other, the
// dearest first.
type bargain struct {
	all   []*victim // by falling price
	fits  func([]*victim) (spot, bool)
	looks int // that are left
	best  []*victim
	price []uint64
}

// suffices tells whether the victims chosen so far do with all that are not decided on.
func (b *bargain) suffices(chosen []*victim, at int) bool {
	if b.looks--; b.looks < 0 {
		return false
	}
	_, ok := b.fits(slices.Concat(chosen, b.all[at:]))
	return ok
}

// look decides on the victims from a place on; those chosen do with all of them.
func (b *bargain) look(chosen []*victim, at int) {
	price := priceOf(chosen)
	if !cheaper(price, b.price) {
		return
	}
	if at == len(b.all) {
		b.best, b.price = slices.Clone(chosen), price
		return
	}
	if b.suffices(chosen, at+1) {
		b.look(chosen, at+1)
	}
	b.look(append(slices.Clip(chosen), b.all[at]), at+1)
}

// priceOf is what a set of victims loses, by class from the highest on that one of them
// is in.
func priceOf(set []*victim) []uint64 {
	out := make([]uint64, 0, 8)
	for _, v := range set {
		for len(out) <= v.class {
			out = append(out, 0)
		}
	}
	for _, v := range set {
		out[len(out)-1-v.class] += v.worth
	}
	return out
}

// cheaper tells whether one price is below another.
func cheaper(a, b []uint64) bool {
	return cmp.Or(cmp.Compare(len(a), len(b)), slices.Compare(a, b)) < 0
}

// byPrice sorts victims: first those that are suspended already, then those of the lowest
// QOS and partition, of these the ones that lose the least CPU time.
func byPrice(a, b *victim) int {
	return cmp.Or(cmp.Compare(a.class, b.class), cmp.Compare(a.worth, b.worth), cmp.Compare(b.job.ID, a.job.ID))
}

// classify numbers the QOS and tiers of victims from 1 on, the lowest first. In class 0
// are those that are suspended already.
func classify(list []*victim) {
	sorted := slices.DeleteFunc(slices.Clone(list), func(v *victim) bool { return v.parked })
	order := func(a, b *victim) int { return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.tier, b.tier)) }
	slices.SortFunc(sorted, order)
	for i, v := range sorted {
		if v.class = 1; i > 0 {
			v.class = sorted[i-1].class + min(1, order(v, sorted[i-1]))
		}
	}
}
