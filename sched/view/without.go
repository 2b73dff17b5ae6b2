package view

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// Removal selects the jobs and advance reservations that View.Without leaves out.
type Removal struct {
	Jobs         func(job.ID) bool // nil selects none
	Reservations []string
}

// Without returns the view that would follow if some jobs were canceled and had released their resources, and
// some advance reservations were deleted. Dependencies and priorities stay as they are. v is not modified.
func (v *View) Without(r Removal) *View {
	w := *v
	w.Reservations = slices.DeleteFunc(slices.Clone(v.Reservations), func(resv *partition.Reservation) bool {
		return slices.Contains(r.Reservations, resv.Name)
	})
	if r.Jobs == nil {
		return &w
	}
	r.Jobs = v.withComponents(r.Jobs)
	ended := w.removeAllocs(r.Jobs)
	w.removePending(r.Jobs, ended)
	w.LicenseAllocs = slices.DeleteFunc(slices.Clone(v.LicenseAllocs), func(a LicenseAlloc) bool { return r.Jobs(a.Job) })
	w.Needs = slices.DeleteFunc(slices.Clone(v.Needs), func(n Need) bool { return r.Jobs(n.Job.ID) })
	w.Promises = slices.DeleteFunc(slices.Clone(v.Promises), func(p Promise) bool { return r.Jobs(p.Job) })
	if v.Limits != nil {
		accounts := *v.Limits
		accounts.Ended = ended
		w.Limits = &accounts
	}
	return &w
}

// withComponents extends a selection of jobs by the running components that would end with their leaders.
func (v *View) withComponents(isRemoved func(job.ID) bool) func(job.ID) bool {
	follows := map[job.ID]bool{}
	for i := range v.Nodes {
		for k := range v.Nodes[i].Allocs {
			if a := &v.Nodes[i].Allocs[k]; a.Leader() != a.Job && isRemoved(a.Leader()) {
				follows[a.Job] = true
			}
		}
	}
	return func(id job.ID) bool { return isRemoved(id) || follows[id] }
}

// removeAllocs replaces v.Nodes, and returns the removed jobs that counted toward limits.
func (v *View) removeAllocs(isRemoved func(job.ID) bool) (ended []*job.Job) {
	seen := map[job.ID]bool{}
	v.Nodes = slices.Clone(v.Nodes)
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if !slices.ContainsFunc(n.Allocs, func(a NodeAlloc) bool { return isRemoved(a.Job) }) {
			continue
		}
		var kept []NodeAlloc
		for _, a := range n.Allocs {
			switch {
			case !isRemoved(a.Job):
				kept = append(kept, a)
			case !seen[a.Job] && a.Record != nil && a.Record.UsesAllocation():
				seen[a.Job] = true
				ended = append(ended, a.Record)
			}
		}
		n.Allocs = kept
		n.Version = 0
		n.BusyCores = &bitset.Set{}
		n.BusyDevices = make([]*bitset.Set, len(n.Host.Kinds))
		n.Recount()
	}
	return ended
}

// removePending replaces v.Pending. A heterogeneous job goes with any of its components.
func (v *View) removePending(isRemoved func(job.ID) bool, ended []*job.Job) {
	endedTasks := map[job.ID]uint32{}
	for _, j := range ended {
		endedTasks[j.Array.JobID]++
	}
	var keptAt bitset.Set
	isChanged := false
	for i := range v.Pending {
		p := &v.Pending[i]
		isGone := isRemoved(p.Summary.ID) || slices.ContainsFunc(p.Components, func(c PendingJob) bool { return isRemoved(c.Summary.ID) })
		if !isGone {
			keptAt.Add(i)
		}
		isChanged = isChanged || isGone || p.ActiveTasks > 0
	}
	if !isChanged {
		return // a long queue is expensive to copy
	}
	kept := make([]PendingJob, 0, keptAt.Len())
	for i := range keptAt.All {
		p := v.Pending[i]
		if p.ActiveTasks > 0 {
			p.ActiveTasks -= min(p.ActiveTasks, endedTasks[cmp.Or(p.Job.Array.JobID, p.Job.ID)])
		}
		kept = append(kept, p)
	}
	v.Pending = kept
}
