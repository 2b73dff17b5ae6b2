package sched

import (
	"cmp"
	"slices"

	"muster/partition"
	"muster/partition/placement"
)

// withFeatures places on the candidates that meet one alternative of a constraint such as [a|b],
// with as many of each counted feature as one such as [a*2&b*1] wants (sbatch(1), --constraint).
func (f *finder) withFeatures(t *trial, alternative *partition.Expr) ([]placement.Assignment, bool) {
	var cands []placement.Candidate
	for _, x := range f.cands {
		if alternative.Matches(x.Host.Node.ActiveFeatures()) {
			cands = append(cands, x)
		} else if x.Required {
			return nil, false
		}
	}
	if len(t.class.Features.Counts) == 0 {
		return f.lay(t, t.need, cands)
	}
	if placed, ok := f.counted(t, slices.Clone(cands)); ok {
		return placed, true
	}
	slices.SortStableFunc(cands, func(a, b placement.Candidate) int { // the first ones had too little free
		return cmp.Or(b.Free.Cores-a.Free.Cores, cmp.Compare(b.Host.CountGPUs(&b.Free), a.Host.CountGPUs(&a.Free)))
	})
	return f.counted(t, cands)
}

// counted marks so many candidates as required for each counted feature, and places. Those that
// the job names count first, and each counts for one feature.
func (f *finder) counted(t *trial, cands []placement.Candidate) ([]placement.Assignment, bool) {
	used, total := make([]bool, len(cands)), 0
	for _, g := range t.class.Features.Counts {
		left := g.Count
		total += g.Count
		for _, named := range []bool{true, false} {
			for i := 0; i < len(cands) && left > 0; i++ {
				x := &cands[i]
				if x.Required == named && !used[i] && g.Expr.Matches(x.Host.Node.ActiveFeatures()) && t.need.Capacity(x.Host, &x.Free, 1, &t.cost) > 0 {
					x.Required, used[i] = true, true
					left--
				}
			}
		}
		if left > 0 {
			return nil, false
		}
	}
	wider := *t.need
	if wider.MinNodes = max(wider.MinNodes, total); wider.MaxNodes > 0 {
		wider.MaxNodes = max(wider.MaxNodes, wider.MinNodes)
	}
	return f.lay(t, &wider, cands)
}
