package sched

import (
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/sched/limits"
)

// JobInfo is what follows from the record of a waiting job alone. Records do not
// change, so whoever keeps a view up to date works it out once for each; a plan is
// the same without it.
type JobInfo struct {
	Subject *limits.Subject
	Clear   job.Time        // from then on nothing of its own holds it; never if that is not known
	Held    []PendingReason // what own says from its begin time on, if that will not change; nil: not known
	Begin   job.Time        // of its request
	Due     bool            // it has a deadline
	// AnyWall: no limit on time holds it, since an operator gave it its own.
	AnyWall bool
	Least   accounting.InUse // the least that the job, or one task of it, comes to
	Summary JobSummary
}

// JobSummary is what suffices of a record to answer most jobs of a long queue. It lies in the queue itself:
// a look at each record would take longer than all else.
type JobSummary struct {
	Clear   job.Time // as of Known; never for a job that must be looked at in full
	ID      job.ID   // 0: nothing is known
	Subject uint32   // its number
	limits.MinUsage
	Throttle uint32 // how many tasks of its array may run at once; 0: any number
	Array    bool   // it is of an array
	Seniority
}

// Seniority is what orders a record in the queue.
type Seniority struct {
	Eligible job.Time
	Priority uint32
	Fixed    bool // somebody has set the priority
}

func seniorityOf(j *job.Job) Seniority {
	return Seniority{j.Times.Eligible, j.Priority, j.FixedPriority}
}

// seniority is that of a record, known or not.
func (w *PendingJob) seniority() Seniority {
	if w.ID == 0 {
		return seniorityOf(w.Job)
	}
	return w.Seniority
}

// NewJobInfo works out what follows from a record. The payer is that of the record, and
// may be shared with others.
func NewJobInfo(j *job.Job, payer *limits.Subject) JobInfo {
	k := JobInfo{Subject: payer, Clear: clearFrom(j), Begin: j.Request.Timing.Begin, Least: limits.MinimumUsage(j), Due: j.Request.Timing.Deadline != 0, AnyWall: j.Request.Timing.ByAdmin}
	k.Summary = JobSummary{Clear: k.Clear, ID: j.ID, Subject: uint32(payer.Number), MinUsage: limits.NewMinUsage(&k.Least), Throttle: j.Array.Throttle, Array: j.Array.JobID != 0,
		Seniority: seniorityOf(j)}
	if k.Clear == never {
		k.Held = own(j, never)
	}
	if k.Due || j.Het.Leader != 0 || j.Request.Reservation != "" || j.Request.Placement.Switches != 0 {
		k.Summary.Clear = never
	}
	return k
}

// known is Known of a record, also if nobody has worked that out.
func (w *PendingJob) known() *JobInfo {
	if w.Info != nil {
		return w.Info
	}
	payer := limits.SubjectOf(w.Job)
	k := NewJobInfo(w.Job, &payer)
	return &k
}

// payer is whose limits the job of a record counts against; nil: not known.
func (w *PendingJob) payer() *limits.Subject {
	if w.Info == nil {
		return nil
	}
	return w.Info.Subject
}

// own lists what holds a record's job by itself.
func (w *PendingJob) own(now job.Time) []PendingReason {
	switch k := w.Info; {
	case k == nil || k.Held == nil && k.Clear > now:
	case k.Clear <= now:
		return nil
	case k.Begin <= now:
		return slices.Clip(k.Held)
	}
	return own(w.Job, now)
}

// clearFrom is when own finds nothing any more that holds a job; never if it is held,
// depends on others, or is not known to be eligible.
func clearFrom(j *job.Job) job.Time {
	if j.Hold != job.NotHeld || j.Priority == 0 || j.Times.Eligible == 0 || j.Flags&job.Completing != 0 || dependency(j).Reason != job.ReasonNone {
		return never
	}
	return max(j.Request.Timing.Begin, j.Times.Eligible)
}
