package view

import (
	"cmp"
	"slices"

	"muster/job"
	"muster/sched/limits"
)

// WithRequeuingJobs returns a view whose queue also has the preempted and the expedited jobs that
// are still terminating and will be requeued, so that they keep their places. v is not modified.
func (v *View) WithRequeuingJobs(now job.Time) *View {
	mayPreempt := v.MayPreempt()
	var returning []PendingJob
	seen := map[job.ID]bool{}
	for i := range v.Nodes {
		for k := range v.Nodes[i].Allocs {
			a := &v.Nodes[i].Allocs[k]
			keepsPlace := a.Expedited || mayPreempt && a.Record != nil && a.Record.IsBeingPreempted() && willBeRequeued(a.Record)
			if keepsPlace && !seen[a.Job] {
				seen[a.Job] = true
				returning = append(returning, newTerminatingJob(a.Record, AllocEnd(a.Until, now)))
			}
		}
	}
	if returning == nil {
		return v
	}

	compare := func(a, b PendingJob) int {
		return cmp.Or(cmp.Compare(b.Summary.Priority, a.Summary.Priority), cmp.Compare(a.Summary.ID, b.Summary.ID))
	}
	slices.SortFunc(returning, compare)
	adjusted := *v
	adjusted.Pending = make([]PendingJob, 0, len(v.Pending)+len(returning))
	rest := v.Pending
	for _, p := range returning {
		at, _ := slices.BinarySearchFunc(rest, p, compare)
		adjusted.Pending = append(adjusted.Pending, rest[:at]...)
		adjusted.Pending = append(adjusted.Pending, p)
		rest = rest[at:]
	}
	adjusted.Pending = append(adjusted.Pending, rest...)
	return &adjusted
}

func willBeRequeued(j *job.Job) bool {
	if j.State.IsActive() {
		return j.Attempt.Ending.Action == job.ActionRequeue
	}
	return j.Flags&job.RequeueFlags == job.Requeued
}

// newTerminatingJob returns the queue entry that a terminating job will have from end on. An array
// task or a heterogeneous component stands for itself.
func newTerminatingJob(running *job.Job, end job.Time) PendingJob {
	j := *running
	j.Expedited = running.WillBeExpedited()
	j.State = job.Pending
	j.Flags = 0
	j.Array = job.Array{Task: job.NoTask}
	j.Het = job.Het{}
	subject := limits.SubjectOf(&j)
	info := NewJobInfo(&j, &subject)
	info.RequeuedAt = end
	info.Summary.Terminating = true
	info.Summary.PreemptedFrom = running.Array.JobID
	info.Summary.HasDeadline = false // it expires only once it is pending
	return NewPendingJob(&j, NewClass(j.EffectiveRequest()), &info)
}
