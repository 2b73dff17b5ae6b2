package state

import (
	"slices"

	"muster/job"
)

// Suspend suspends or resumes running jobs.
type Suspend struct {
	Targets []Target `wire:"1"`
	Resume  bool     `wire:"2"`
	// Preempt marks a suspension by preemption, which lets other jobs use the cores. Combined with
	// Resume it means that the preemptors have ended; the jobs resume unless they were also
	// suspended explicitly.
	Preempt bool `wire:"3"`
	// ByUser is set if the sender is not an operator. Such a suspension does not pause the time limit,
	// and is the only kind that such a sender can end.
	ByUser bool `wire:"4"`
}

// Kind implements Command.
func (*Suspend) Kind() Kind { return KindSuspend }

// apply suspends or resumes the targeted jobs. A suspended job keeps its memory and GRES, and also
// its cores unless it is preempted. Suspended time does not count toward the time limit,
// except with ByUser.
func (c *Suspend) apply(m *Machine) Result {
	return m.forEachTarget(c.Targets, func(r *jobRow) *Skip { return m.suspendJob(r, c) })
}

// suspendJob suspends or resumes one job, or returns why the job was skipped.
func (m *Machine) suspendJob(r *jobRow, c *Suspend) *Skip {
	resume, preempt := c.Resume, c.Preempt
	now := m.work.now
	t := &r.Times
	resumesPreempted := preempt && resume && r.State == job.Suspended
	switch {
	case preempt && r.Attempt.Cancel != nil:
		return newSkip(r, AlreadyDone, "is being terminated")
	case resumesPreempted && (!r.isPreemptSuspended() || r.Alloc.AdminSuspended):
		return newSkip(r, WrongState, "was suspended explicitly")
	case c.ByUser && !resume && r.State == job.Suspended:
		return nil
	case c.ByUser && r.State == job.Suspended && !r.Alloc.SuspendedByUser:
		return newSkip(r, Denied, "was suspended by an operator or for another job")
	case c.ByUser && r.State == job.Suspended && r.isPreemptSuspended(): // the scheduler resumes it
		r.endUserSuspension(now)
		r.setPreemptSuspended(true)
	case resume && r.State == job.Suspended:
		r.endUserSuspension(now)
		if r.isPreemptSuspended() {
			if reason := m.checkResume(r); reason != "" {
				r.setAdminSuspended(false)
				m.put(r)
				return newSkip(r, NoLongerFits, "was preempted by a job that still uses its cores: %s", reason)
			}
			r.setPreemptSuspended(false)
		}
		r.Attempt.IsSuspended = false
		r.DeriveState()
		if t.LimitEnd != 0 {
			t.LimitEnd += now - t.Suspend
			r.capAtReservationEnd()
		}
		t.Suspend = now
	case !resume && r.State == job.Running:
		r.Attempt.IsSuspended = true
		r.DeriveState()
		t.PreSuspend += now - max(t.Suspend, t.Start)
		t.Suspend = now
		if preempt {
			r.setPreemptSuspended(true)
		}
		r.setSuspendedByUser(c.ByUser)
	case !resume && r.State == job.Suspended && preempt:
		if r.isPreemptSuspended() {
			return nil
		}
		r.setPreemptSuspended(true)
		r.setAdminSuspended(true)
	case !resume && r.State == job.Suspended:
		r.endUserSuspension(now)
		r.setAdminSuspended(r.isPreemptSuspended())
	case r.State == job.Pending:
		return newSkip(r, WrongState, "is waiting")
	case r.State.HasEnded():
		return newSkip(r, AlreadyDone, "has already ended")
	default:
		return newSkip(r, WrongState, "is %s", r.State)
	}
	m.put(r)
	return nil
}

// isPreemptSuspended reports whether the job is suspended by preemption, so that other jobs may
// use its cores.
func (r *jobRow) isPreemptSuspended() bool {
	return r.Alloc != nil && len(r.Alloc.Nodes) > 0 && r.Alloc.Nodes[0].PreemptSuspended
}

// setPreemptSuspended makes the cores of a suspended job available to other jobs, or reclaims them
// if suspended is false.
func (r *jobRow) setPreemptSuspended(suspended bool) {
	next := *r.Alloc
	next.Nodes = slices.Clone(next.Nodes)
	next.AdminSuspended = false
	for i := range next.Nodes {
		next.Nodes[i].PreemptSuspended = suspended
	}
	r.Alloc = &next
}

func (r *jobRow) setAdminSuspended(suspended bool) {
	next := *r.Alloc
	next.AdminSuspended = suspended
	r.Alloc = &next
}

func (r *jobRow) setSuspendedByUser(suspended bool) {
	next := *r.Alloc
	next.SuspendedByUser = suspended
	r.Alloc = &next
}

// endUserSuspension pauses the time limit of a suspended job from now on, if it has kept running.
func (r *jobRow) endUserSuspension(now job.Time) {
	if !r.Alloc.SuspendedByUser {
		return
	}
	r.setSuspendedByUser(false)
	if r.Times.LimitEnd != 0 {
		r.Times.LimitEnd -= now - r.Times.Suspend // resuming adds the whole suspension
	}
}

// checkResume returns why a job suspended by preemption cannot reclaim its cores, or "" if it can.
func (m *Machine) checkResume(r *jobRow) string {
	maxSharers := 1
	if p := m.work.partition(r.Alloc.Partition); p != nil {
		maxSharers = p.JobsPerCoreFor(r.Request)
	}
	for i := range r.Alloc.Nodes {
		s := r.Alloc.Nodes[i]
		n := m.work.Node(s.Node)
		u := m.work.NodeUse(s.Node)
		if !s.HoldsResources() || n == nil || u == nil {
			continue
		}
		size := n.Size()
		if reason := u.checkCores(&s, r.Alloc.Partition, max(maxSharers, 2), &size); reason != "" {
			return "node " + s.Name + ": " + reason
		}
	}
	return ""
}
