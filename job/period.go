package job

import (
	"cmp"

	"muster/internal/hostlist"
)

// Period is the accounting record of a stretch of one attempt on an unchanged allocation, including the wait for it.
// Everything that reports or bills formats a Period, and none of it interprets a job's flags or shares.
type Period struct {
	Status Status `wire:"1"`
	Cause  Cause  `wire:"2"` // of the interruption that ended it, or 0
	// Continues is set if the period has ended but the job has not.
	Continues bool `wire:"3"`
	// ExitCode and Signal are 0 if the controller has terminated the job, as in Slurm.
	ExitCode uint32 `wire:"4"`
	Signal   uint8  `wire:"5"`

	// A time is 0 if the event has not happened. As in Slurm, a requeue or a resize counts as a submission.
	Submit   Time `wire:"6"`
	Eligible Time `wire:"7"`
	Start    Time `wire:"8"`
	End      Time `wire:"9"`
	// Waited, Elapsed and Suspended are the seconds for which the job was eligible, ran and was suspended.
	Waited    int64 `wire:"10"`
	Elapsed   int64 `wire:"11"`
	Suspended int64 `wire:"12"`

	// Nodes is the hostlist of the NodeCount workers. Allocated also includes Spares, and the places of failed nodes.
	Nodes     string `wire:"13"`
	NodeCount uint32 `wire:"14"`
	Spares    string `wire:"15"`

	Terms     Terms       `wire:"16"`
	Allocated Resources   `wire:"17"`
	Used      Consumption `wire:"18"` // zero unless the period is the last of its attempt
}

// Status is the state of a Period: a State, StatusRequeued or StatusResized.
type Status uint8

// The statuses that are not States. The values are persisted.
const (
	StatusRequeued Status = 64 + iota // or restarted in place, unless for a failed node or a preemption
	StatusResized
)

// Is reports whether the status is the given state.
func (s Status) Is(state State) bool { return s == Status(state) }

// Split returns the state and flag as which Slurm's database holds the status.
func (s Status) Split() (State, Flag) {
	switch s {
	case StatusRequeued:
		return Pending, Requeued
	case StatusResized:
		return Pending, Resizing
	}
	return State(s), 0
}

// String returns the name that sacct shows.
func (s Status) String() string {
	state, flag := s.Split()
	return StateName(state, flag, false)
}

// Terms holds everything in a Period that follows from the configuration and the accounts. It is fixed when a job gets
// its allocation, or ends without one.
type Terms struct {
	Requested Resources `wire:"1"`
	// Memory, Sharing and Limit are those of the request, with the partition's defaults and rules applied.
	Memory  Memory  `wire:"2"`
	Sharing Sharing `wire:"3"`
	Limit   Minutes `wire:"4"`
	// Parents lists the accounts above the job's, from the top and without root, separated by commas.
	Parents string `wire:"5"`
	Tariff  uint32 `wire:"6"` // index into the cluster's history of prices
}

// Period returns the job's latest period. One that has not ended is measured up to now. A job of the state needs
// state.Snapshot.Period, which adds its ended steps and provisional terms. The result must not be modified.
func (j *Job) Period(now Time) *Period {
	if j.Attempt.Record != nil {
		return j.Attempt.Record
	}
	j = j.AsAccounted()
	p := &Period{Status: j.status(), Continues: j.IsRequeuing() || j.Flags&Resizing != 0}
	if j.State.HasEnded() {
		p.Cause = j.Attempt.Ending.Cause
	}
	p.ExitCode, p.Signal = j.accountedExit()
	p.setTimes(j, j.ConfirmedUntil(now))
	if j.Attempt.Terms != nil {
		p.Terms = *j.Attempt.Terms
	}
	if j.State != Pending && j.Alloc != nil {
		p.Nodes = j.NodeList()
		p.NodeCount = uint32(len(j.Listed().Nodes))
		p.Spares = hostlist.Compress(j.Alloc.SpareNames())
		p.Allocated = j.Alloc.Resources()
		p.Used = j.Attempt.consumption(p)
	}
	return p
}

// Seal stores the period of a job that has ended, after which it never changes.
func (j *Job) Seal() {
	j.Attempt.Record = j.Period(j.Times.End)
	j.Attempt.Terms = nil // the record has them
}

func (j *Job) status() Status {
	switch {
	case j.Flags&Resizing != 0:
		return StatusResized
	case j.State == Cancelled && j.IsRequeuing(), j.Flags&Requeued != 0 && j.State != NodeFail && j.State != Preempted:
		return StatusRequeued
	}
	return Status(j.State)
}

func (j *Job) accountedExit() (code uint32, signal uint8) {
	switch {
	case j.State == NodeFail, j.State == Deadline && j.Times.Start == 0:
		return 1, 0 // Slurm's value for a job that reported none
	case j.State.EndedByController() && j.Attempt.Ending.Cause != CauseCrash:
		return 0, 0
	}
	return j.Attempt.Result.ExitCode, j.Attempt.Result.Signal
}

func (p *Period) setTimes(j *Job, until Time) {
	t := &j.Times
	p.Submit = t.PeriodSubmit()
	p.Eligible = cmp.Or(t.Resized, t.Eligible)
	if j.State.HasEnded() {
		p.End = t.End
		until = t.End
	}
	if j.State != Pending && t.Start != 0 {
		p.Start = cmp.Or(t.Resized, t.Start)
		p.Elapsed = runSeconds(p.Start, t.ranUntil(j.State, until), t.TotalSuspended()-t.SuspendedBefore)
		p.Suspended = max(0, until.Unix()-p.Start.Unix()-p.Elapsed)
	}
	if p.Eligible != 0 {
		p.Waited = max(0, cmp.Or(p.Start, until).Unix()-p.Eligible.Unix())
	}
}

// RunSeconds returns for how long a job in the given state has run on its allocation, up to its end or now, without
// suspensions. It spans resizes and restarts in place, at which Period.Elapsed starts again.
func (t *Times) RunSeconds(state State, now Time) int64 {
	if t.Start == 0 || state == Pending {
		return 0
	}
	return runSeconds(t.Start, t.ranUntil(state, now), t.TotalSuspended())
}

// ranUntil returns the latest time at which a job that has started was running.
func (t *Times) ranUntil(state State, now Time) Time {
	switch {
	case state == Suspended:
		return t.Suspend
	case state.HasEnded():
		return cmp.Or(t.End, now)
	}
	return now
}

// runSeconds truncates each term, as Slurm does, so that the result matches the times that are shown beside it.
func runSeconds(start, end, suspended Time) int64 {
	return max(0, end.Unix()-start.Unix()-max(0, suspended.Unix()))
}

// PeriodSubmit returns Period.Submit.
func (t *Times) PeriodSubmit() Time { return cmp.Or(t.Resized, t.Requeued, t.Submit) }

// Earliest returns the first time of the period. Only in an imported record can it precede Submit.
func (p *Period) Earliest() Time {
	return min(p.Submit, cmp.Or(p.Eligible, p.Submit), cmp.Or(p.Start, p.Submit))
}

// Held returns the interval, in Unix seconds, for which Allocated is charged. It is empty if the job did not start.
func (p *Period) Held() (from, to int64) {
	return p.Start.Unix(), p.Start.Unix() + p.Elapsed + p.Suspended
}

// HasFailed reports whether the period has ended in a failure, even if the job continues.
func (p *Period) HasFailed() bool { return p.Status < StatusRequeued && State(p.Status).IsFailure() }
