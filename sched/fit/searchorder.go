package fit

import (
	"cmp"
	"iter"
	"slices"

	"muster/job"
	"muster/partition/placement"
	"muster/sched/profile"
)

// A search tries nodes by ascending rank, and then by ascending number of free GPUs. That is the
// part of a score which the profile can supply for any time, and so all that planned starts use.

// sortByPreference orders the candidates of a query that does not use the grid. On a large cluster
// those are only special cases, and keep the order of the view.
func (f *Finder) sortByPreference(q *Query, candidates []placement.Candidate) {
	if !f.cluster.hasGPUs || f.profile.HasGrid() || q.request().Placement.Prefer != "" {
		return
	}
	slices.SortStableFunc(candidates, func(a, b placement.Candidate) int {
		return cmp.Or(cmp.Compare(a.Host.Rank, b.Host.Rank), cmp.Compare(a.Host.CountGPUs(&a.Free), b.Host.CountGPUs(&b.Free)))
	})
}

// byPreferenceNow yields the nodes that the grid has found free, in order of preference.
func (f *Finder) byPreferenceNow(q *Query, free profile.Mask, until job.Time) iter.Seq[int] {
	return func(yield func(int) bool) {
		for k := range f.cluster.rankStarts {
			first, end := f.cluster.rankRange(k)
			for node := range f.profile.ByFewestGPUs(free, q.filter, until, first, end) {
				if !yield(node) {
					return
				}
			}
		}
	}
}

// preferenceBoundaries yields each n for which all of candidates[:n] are preferred to the rest:
// they have a lower rank, or no free GPUs where the others have some.
func preferenceBoundaries(candidates []placement.Candidate) iter.Seq[int] {
	return func(yield func(int) bool) {
		for first := 0; first < len(candidates); {
			end := first
			withoutGPUs := 0
			leading := true // the nodes without free GPUs come first
			for ; end < len(candidates) && candidates[end].Host.Rank == candidates[first].Host.Rank; end++ {
				if c := &candidates[end]; c.Host.CountGPUs(&c.Free) == 0 {
					leading = leading && withoutGPUs == end-first
					withoutGPUs++
				}
			}
			splits := leading && withoutGPUs > 0 && first+withoutGPUs < end
			if splits && !yield(first+withoutGPUs) {
				return
			}
			if end < len(candidates) && !yield(end) {
				return
			}
			first = end
		}
	}
}
