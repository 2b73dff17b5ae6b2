package feed

import (
	"cmp"
	"maps"
	"slices"

	"muster/job"
	"muster/sched/view"
	"muster/state"
)

// survey is a shortlist, and the snapshot of which it was made. The zero value omits nothing.
type survey struct {
	list *view.Shortlist
	snap *state.Snapshot
}

// omits reports whether a pending job was considered for the shortlist, and left out. One that has become eligible since, as when
// its dependency is met, counts as new.
func (s survey) omits(j *job.Job) bool {
	if s.list == nil || s.list.Jobs[j.ID].Role != 0 {
		return false
	}
	old := s.snap.Job(j.ID)
	return old != nil && old.State == job.Pending && old.Times.Eligible == j.Times.Eligible
}

func (f *Feed) expectedLength(snap *state.Snapshot) int {
	if f.survey.list != nil {
		return len(f.survey.list.Jobs)
	}
	return snap.PendingCount()
}

// Shorten restricts the queue of later views to a shortlist, and the jobs that have joined it since surveyed, of which the list
// was made. Unless Update has built the whole queue before, its cost depends only on the lengths of the lists.
func (f *Feed) Shorten(list *view.Shortlist, surveyed *state.Snapshot) {
	f.survey = survey{list, surveyed}
	if f.snap == nil {
		return
	}
	var changed []state.JobChange
	for i := range f.view.Pending {
		if j := f.view.Pending[i].Job; f.survey.omits(j) {
			changed = append(changed, state.JobChange{ID: j.ID, Old: j})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(list.Jobs)) {
		if j := f.snap.Job(id); j != nil && j.State == job.Pending {
			if _, isQueued := f.queueIndex(j); !isQueued {
				changed = append(changed, state.JobChange{ID: id})
			}
		}
	}
	slices.SortFunc(changed, func(a, b state.JobChange) int { return cmp.Compare(a.ID, b.ID) })
	for _, c := range changed {
		if entry := f.pending[c.ID]; entry != nil && c.Old != nil {
			f.dropEntry(c.ID, entry)
		}
	}
	f.updateQueue(f.snap, changed)
}
