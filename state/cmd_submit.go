package state

import (
	"slices"

	"muster/accounting"
	"muster/internal/taskset"
	"muster/job"
)

// Submit queues a job, a job array, or the components of a heterogeneous job. Everything that
// needs a clock, a name service or randomness is resolved before the command is created.
type Submit struct {
	Jobs []NewJob `wire:"1"` // more than one makes a heterogeneous job
}

// NewJob describes a job to be created by Submit.
type NewJob struct {
	Owner           job.Owner        `wire:"1"`
	Request         job.Request      `wire:"2"`
	Account         string           `wire:"3"`
	QOS             string           `wire:"4"`
	Hold            job.Hold         `wire:"5"`
	Priority        uint32           `wire:"6"`
	FixedPriority   bool             `wire:"14"` // Priority was requested explicitly and is never recomputed
	Tasks           *taskset.Set     `wire:"7"`  // array indices; nil if the job is not an array
	Throttle        uint32           `wire:"9"`  // maximum number of simultaneous array tasks
	Bounds          job.ArrayBounds  `wire:"10"`
	Deps            []job.Dependency `wire:"11"`
	AnyDep          bool             `wire:"12"`
	PriorityOffsets []uint32         `wire:"15"` // see job.Job.PriorityOffsets
	// Wire numbers 8 and 13 are reserved.
}

// Kind implements Command.
func (*Submit) Kind() Kind { return KindSubmit }

// apply queues the new jobs. The RPC handler has already validated the request, so this rejects
// only what would corrupt the state or exceed a submit limit.
func (c *Submit) apply(m *Machine) Result {
	if len(c.Jobs) == 0 {
		return Result{Code: Invalid, Text: "submission contains no jobs"}
	}
	for i := range c.Jobs {
		if user := c.Jobs[i].Owner.User; m.work.trust.IsDisabled(user) { // root and the leader submit for others
			return Result{Code: UserDisabled, Text: disabledText(user)}
		}
		if t := c.Jobs[i].Tasks; t != nil && (t.Empty() || len(c.Jobs) > 1) {
			return Result{Code: Invalid, Text: "an array needs at least one index and cannot be part of a heterogeneous job"}
		}
	}
	if res := m.work.CheckSubmitCost(c.Jobs); res.Code != OK {
		return res
	}
	if err := m.checkNewJobs(c.Jobs); err != nil {
		return Result{Code: Invalid, Text: err.Error()}
	}
	if reason := m.checkSubmitLimits(c.Jobs); reason != "" {
		return Result{Code: OverLimit, Text: reason}
	}
	return Result{Jobs: m.createJobs(c.Jobs)}
}

// createJobs stores a validated job, or the components of a heterogeneous job, and returns the IDs.
func (m *Machine) createJobs(jobs []NewJob) []job.ID {
	ids := make([]job.ID, len(jobs))
	for i := range ids {
		ids[i] = m.nextJobID()
	}
	for i := range jobs {
		r := m.newRow(&jobs[i], ids[i])
		if len(ids) > 1 {
			r.Het = job.Het{Leader: ids[0], Offset: uint32(i)}
			if i == 0 {
				r.Het.IDs = slices.Clone(ids)
			}
		}
		m.enqueue(r)
	}
	return ids
}

// checkSubmitLimits returns why the accounting rules reject the new jobs, or "" if they accept
// them.
func (m *Machine) checkSubmitLimits(jobs []NewJob) string {
	if !m.work.EnforcesAccounting() {
		return ""
	}
	rules := m.work.Rules()
	if !rules.Limits {
		return ""
	}
	for i := range jobs {
		n := &jobs[i]
		req := accounting.LimitRequest{Account: n.Account, User: n.Owner.User, QOS: n.QOS, Want: accounting.InUse{Submitted: 1}}
		if n.Tasks != nil {
			req.Want.Submitted = uint64(n.Tasks.Len())
		}
		if len(jobs) > 1 {
			req.Want.Submitted = uint64(len(jobs))
		}
		for _, req.Partition = range n.Request.Partitions {
			if denial := rules.CheckSubmit(&m.work, &req); denial.Refused() {
				return denial.Reason.String() + ": " + denial.Detail
			}
		}
	}
	return ""
}

// newRow returns the row of a newly submitted job.
func (m *Machine) newRow(n *NewJob, id job.ID) *jobRow {
	r := m.rowPool.get()
	*r = jobRow{epoch: m.epoch, Job: job.Job{
		ID: id, Owner: &n.Owner, Request: &n.Request, State: job.Pending, Priority: n.Priority, Hold: n.Hold,
		Array: job.Array{Task: job.NoTask}, Deps: n.Deps, AnyDep: n.AnyDep,
		FixedPriority: n.FixedPriority, PriorityOffsets: n.PriorityOffsets, Account: n.Account, QOS: n.QOS, SLUID: m.nextSLUID(),
		Times: job.Times{Submit: m.work.now, Limit: n.Request.Timing.Limit},
	}}
	if n.Tasks != nil {
		bounds := n.Bounds
		r.Array = job.Array{JobID: id, Task: job.NoTask, Pending: n.Tasks, Throttle: n.Throttle, Bounds: &bounds}
	}
	switch {
	case r.Hold.IsHeld():
		r.Priority = 0
	case r.Priority == 0:
		r.Priority = m.nextPriority()
	}
	return r
}

// enqueue evaluates the dependencies of a new row and stores it.
func (m *Machine) enqueue(r *jobRow) {
	m.wakeCorresponding(r)
	m.updateDependencies(r)
	m.putPending(r)
}

// DraftJob returns the record that n would get if it were submitted now as an ordinary job without
// hold or dependencies. It does not change the state.
func (s *Snapshot) DraftJob(n *NewJob, now job.Time) *job.Job {
	j := &job.Job{
		ID: s.NextJobID(), Owner: &n.Owner, Request: &n.Request, State: job.Pending, Priority: max(n.Priority, 1),
		Array: job.Array{Task: job.NoTask}, FixedPriority: n.FixedPriority, PriorityOffsets: n.PriorityOffsets, Account: n.Account, QOS: n.QOS,
		Times: job.Times{Submit: now, Eligible: max(now, n.Request.Timing.Begin), Limit: n.Request.Timing.Limit},
	}
	for s.Job(j.ID) != nil { // IDs have wrapped around
		j.ID++
	}
	if n.Priority == 0 && !s.cluster.Policy.Priority.Multifactor {
		j.Priority = s.counters.Priority
	}
	return j
}
