package view

import (
	"fmt"
	"math"
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/sched/limits"
)

// PendingJob is one pending record: a job, the unstarted tasks of an array, or the leader of a
// heterogeneous job. Create it with NewPendingJob.
type PendingJob struct {
	Job         *job.Job
	Class       *Class
	Info        *JobInfo
	Components  []PendingJob // of a heterogeneous job, starting with the leader; otherwise nil
	ActiveTasks uint32       // running tasks of the job's array

	// ClassNumber and Summary are copies from Class and Info. They let a cycle evaluate most jobs
	// of a long queue without the cache misses of reading their records.
	ClassNumber uint32
	Summary     JobSummary
}

// NewPendingJob returns the queue entry of a job. info must have been computed from j.
func NewPendingJob(j *job.Job, class *Class, info *JobInfo) PendingJob {
	return PendingJob{Job: j, Class: class, Info: info, ClassNumber: uint32(class.Number), Summary: info.Summary}
}

// JobInfo caches the values that follow from a pending job's record alone.
type JobInfo struct {
	Subject    *limits.Subject
	MinUsage   accounting.InUse // lower bound on the usage of the job, or of one array task
	AdminLimit bool             // an operator set the time limit, so wall time limits do not apply
	Summary    JobSummary
	RequeuedAt job.Time // when a job with Summary.Terminating will be pending

	begin job.Time
	holds []job.PendingReason // Holds after the begin time, if time alone will not lift them
	early *earlyHolds         // nil unless the job was submitted with a begin time
}

// earlyHolds is the result of Holds until a job's begin time.
type earlyHolds struct {
	until   job.Time
	reasons []job.PendingReason
}

// JobSummary holds the fields of a record that every cycle reads.
type JobSummary struct {
	// ReadyAt is the time from which Holds is empty, or Never if that takes more than time.
	ReadyAt         job.Time
	QueuedSince     job.Time // see job.Times.QueuedSince
	ID              job.ID
	PreemptedFrom   job.ID // the array of a task that keeps its place after preemption; otherwise 0
	MovedFor        job.ID // see job.Job.MovedFor
	Subject         uint32 // limits.Subject.Number
	Priority        uint32
	Adjustment      int32  // the site factor minus the nice value
	Throttle        uint32 // maximum number of running tasks of the array; 0 is unlimited
	MinUsage        limits.MinUsage
	InArray         bool
	Interactive     bool
	HasDeadline     bool
	FixedPriority   bool // the priority was set explicitly
	LoweredPriority bool // see job.Job.LoweredPriority
	Expedited       bool // see job.Job.Expedited
	Terminating     bool // the job is not pending yet; see View.WithRequeuingJobs
}

// NewJobInfo computes the JobInfo of a record. subject must be that of the job, and may be shared.
func NewJobInfo(j *job.Job, subject *limits.Subject) JobInfo {
	info := JobInfo{
		Subject:    subject,
		MinUsage:   limits.MinimumUsage(j),
		AdminLimit: j.Request.Timing.ByAdmin,
		begin:      j.NotBefore(),
	}
	info.Summary = JobSummary{
		ReadyAt:         readyAt(j),
		QueuedSince:     j.Times.QueuedSince(),
		ID:              j.ID,
		MovedFor:        j.MovedFor(),
		Subject:         uint32(subject.Number),
		Priority:        j.Priority,
		Throttle:        j.Array.Throttle,
		MinUsage:        limits.NewMinUsage(&info.MinUsage),
		Interactive:     j.Request.Interactive,
		InArray:         j.Array.JobID != 0,
		HasDeadline:     j.Request.Timing.Deadline != 0,
		FixedPriority:   j.FixedPriority,
		LoweredPriority: j.LoweredPriority,
		Adjustment:      int32(min(max(int64(j.Request.SitePriority)-int64(j.Request.Nice), math.MinInt32), math.MaxInt32)),
		Expedited:       j.Expedited,
	}
	if j.Times.Queued != 0 {
		info.Summary.PreemptedFrom = j.Array.JobID
	}
	if info.Summary.ReadyAt == Never {
		info.holds = slices.Clip(holds(j, Never))
	}
	if begin := j.Begin(); begin > j.Times.Submit {
		info.early = &earlyHolds{until: begin, reasons: slices.Clip(holds(j, begin-1))}
	}
	return info
}

// IsExpedited reports whether the job, or a component of a heterogeneous job, leads the queue after
// a node failure.
func (p *PendingJob) IsExpedited() bool {
	for i := range p.Components {
		if p.Components[i].Summary.Expedited {
			return true
		}
	}
	return p.Summary.Expedited
}

// Holds returns the reasons for which the job's own state keeps it from starting: a hold,
// dependencies, its begin time, or an earlier attempt that is still being cleaned up. The caller
// must not modify the elements.
func (p *PendingJob) Holds(now job.Time) []job.PendingReason {
	if p.Summary.ReadyAt <= now {
		return nil
	}
	if p.Info.holds != nil && p.Info.begin <= now {
		return p.Info.holds
	}
	if early := p.Info.early; early != nil && now < early.until {
		return early.reasons
	}
	return holds(p.Job, now)
}

func holds(j *job.Job, now job.Time) []job.PendingReason {
	var reasons []job.PendingReason
	switch {
	case j.Hold != job.NotHeld && j.Reason != job.ReasonNone && j.Detail != "":
		reasons = append(reasons, j.Reason.With(j.Detail)) // held automatically, such as after a failed launch
	case j.Hold == job.HeldByUser && j.Reason == job.ReasonJobHoldMaxRequeue:
		reasons = append(reasons, j.Reason.With("held after repeated failures of its nodes"))
	case j.Hold == job.HeldByUser:
		reasons = append(reasons, job.ReasonJobHeldUser.With("held by its owner; release it with scontrol release"))
	case j.Hold == job.HeldByAdmin, j.Priority == 0:
		reasons = append(reasons, job.ReasonJobHeldAdmin.With("held by an administrator"))
	}
	if reason := checkDependencies(j); reason.IsSet() {
		reasons = append(reasons, reason)
	}
	if j.Begin() > now {
		reasons = append(reasons, job.ReasonBeginTime.With("its begin time has not been reached"))
	} else if j.NotBefore() > now {
		reasons = append(reasons, j.RejectionReason())
	}
	if j.Flags&job.Completing != 0 {
		reasons = append(reasons, job.ReasonCleaning.With("its previous attempt is still being cleaned up"))
	}

	// The state machine refuses to start a job that it has not marked as eligible.
	eligible := j.Times.Eligible != 0 && j.Times.Eligible <= now
	if len(reasons) == 0 && !eligible {
		reason := j.Reason
		if reason == job.ReasonNone {
			reason = job.ReasonBeginTime
		}
		reasons = append(reasons, reason.With("it is not eligible to run yet"))
	}
	return reasons
}

// checkDependencies summarizes the dependency states that the state machine has recorded.
func checkDependencies(j *job.Job) job.PendingReason {
	var open, failed, met int
	var firstOpen, firstFailed job.Dependency
	for _, d := range j.Deps {
		switch d.State {
		case job.DependFailed:
			failed++
			if firstFailed.On == 0 {
				firstFailed = d
			}
		case job.DependFulfilled:
			met++
		default:
			open++
			if firstOpen.On == 0 {
				firstOpen = d
			}
		}
	}
	switch {
	case met == len(j.Deps), j.AnyDep && met > 0:
		return job.PendingReason{}
	case failed > 0 && !j.AnyDep, failed == len(j.Deps):
		return job.ReasonDependencyNeverSatisfied.Withf("job %s did not end in the required state", dependencyTarget(firstFailed))
	case firstOpen.On == 0:
		return job.ReasonDependency.With("another job with the same name and user must finish first")
	}
	return job.ReasonDependency.Withf("waiting for %d of %d dependencies, the first on job %s", open, len(j.Deps), dependencyTarget(firstOpen))
}

// dependencyTarget returns the ID of the job or array task that d waits for.
func dependencyTarget(d job.Dependency) string {
	if d.Task == job.NoTask {
		return d.On.String()
	}
	return fmt.Sprintf("%d_%d", d.On, d.Task)
}

func readyAt(j *job.Job) job.Time {
	held := j.Hold != job.NotHeld || j.Priority == 0
	cleaning := j.Flags&job.Completing != 0
	if held || cleaning || j.Times.Eligible == 0 || checkDependencies(j).IsSet() {
		return Never
	}
	return max(j.NotBefore(), j.Times.Eligible)
}
