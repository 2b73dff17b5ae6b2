package state

import (
	"cmp"

	"muster/job"
	"muster/job/lifecycle"
)

// Update modifies a job. Nil and zero fields leave the job unchanged.
type Update struct {
	Target          Target        `wire:"1"`
	Request         *job.Request  `wire:"2"`
	Hold            *job.Hold     `wire:"3"`
	Priority        *uint32       `wire:"4"`
	Deps            *Dependencies `wire:"5"`
	Limit           *job.Minutes  `wire:"6"` // new time limit
	Throttle        *uint32       `wire:"7"` // maximum number of simultaneous array tasks
	Account         *string       `wire:"8"`
	QOS             *string       `wire:"9"`
	Notice          *string       `wire:"11"` // message for a running job (scontrol notify)
	KeepNodes       []job.NodeID  `wire:"12"` // shrink a running job to these nodes
	ResetAccrueTime bool          `wire:"13"` // restart the age priority of a pending job
	Stopped         job.TriState  `wire:"15"` // Yes after SIGSTOP was sent to the job, No after SIGCONT
	// SetLicenses replaces the licenses that a running job holds with Licenses.
	SetLicenses bool          `wire:"16"`
	Licenses    []job.License `wire:"17"`
	// OnlyPending skips a job that has started since the update was validated.
	OnlyPending bool `wire:"24"`
	// ByOperator permits the changes that a job's owner may not make; see checkTerms.
	ByOperator bool `wire:"25"`
	// Revision, if set, is the Job.Revision from which Request was derived. A job that has another is
	// skipped, because Request would undo the update in between.
	Revision *uint32 `wire:"26"`
	// SetsBegin means that the begin time in Request also replaces the delay after a requeue.
	SetsBegin bool `wire:"27"`
	// MoreTargets are updated like Target.
	MoreTargets []Target `wire:"90"`
}

// Dependencies is a complete set of job dependencies. If Any is set, one of them suffices.
type Dependencies struct {
	List []job.Dependency `wire:"1"`
	Any  bool             `wire:"2"`
}

// Kind implements Command.
func (*Update) Kind() Kind { return KindUpdate }

func (c *Update) apply(m *Machine) Result {
	return m.forEachTarget(append([]Target{c.Target}, c.MoreTargets...), func(r *jobRow) *Skip { return m.updateJob(r, c) })
}

// updateJob applies c to one job, or returns why the job was skipped.
func (m *Machine) updateJob(r *jobRow, c *Update) *Skip {
	pending := r.State == job.Pending || r.IsRequeuing()
	switch {
	case r.IsTerminal():
		return newSkip(r, AlreadyDone, "has already ended")
	case r.Request.HealthTest != nil && (c.Request != nil || len(c.KeepNodes) > 0):
		return newSkip(r, WrongState, "is a health test and cannot be modified")
	case c.Notice != nil && !r.State.IsActive():
		return newSkip(r, WrongState, "is not running")
	case !pending && (c.OnlyPending || c.Deps != nil || c.ResetAccrueTime):
		return newSkip(r, WrongState, "is no longer pending execution")
	case c.Revision != nil && *c.Revision != r.Revision:
		return newSkip(r, Conflict, "was modified by another request at the same time; try again")
	case c.Priority != nil && *c.Priority == 0:
		return newSkip(r, Invalid, "cannot be given priority 0; hold it instead")
	}
	if skip := checkTerms(r, c, pending); skip != nil {
		return skip
	}
	if reason := m.checkUpdateCost(r, c); reason != "" {
		return &Skip{Job: r.ID, Code: TooLarge, Text: reason}
	}
	if err := m.checkUpdatedRequest(r, c); err != nil {
		return newSkip(r, Invalid, "cannot be updated: %v", err)
	}
	if c.SetLicenses {
		if skip := m.checkLicenseUpdate(r, c.Licenses); skip != nil {
			return skip
		}
	}
	if len(c.KeepNodes) > 0 {
		if skip := m.shrinkJob(r, c.KeepNodes); skip != nil {
			return skip
		}
	}
	r.saveEndedAttempt()
	r.Expedited = false // the place was granted to the job as it ran
	if c.Request != nil || c.Account != nil || c.QOS != nil || c.Limit != nil {
		r.Revision++
	}
	if c.SetLicenses {
		m.setLicenses(r, c.Licenses)
	}
	if c.Request != nil {
		if r.State != job.Pending && c.Request.Name != r.Request.Name {
			r.Attempt.FormerName = new(r.NameAtLaunch())
		}
		req := *c.Request
		r.Request = &req
	}
	if len(c.KeepNodes) > 0 {
		r.limitGrowth()
	}
	if c.Account != nil {
		r.Account = *c.Account
	}
	if c.QOS != nil {
		r.QOS = *c.QOS
	}
	if c.Notice != nil {
		r.Notice = r.Notice.Next(*c.Notice)
		if m.work.Version() < 2 {
			r.Notice.Earlier = nil
		}
	}
	switch {
	case c.Stopped == job.Yes && r.State == job.Running:
		r.Attempt.IsStopped = true
	case c.Stopped == job.No:
		r.Attempt.IsStopped = false
	}
	r.DeriveState()
	if c.SetsBegin {
		r.DeferredUntil = 0
	}
	if c.Throttle != nil {
		r.Array.Throttle = *c.Throttle
	}
	m.updateLimit(r, c)
	m.updateHold(r, c)
	if c.Deps != nil {
		r.Deps = c.Deps.List
		r.AnyDep = c.Deps.Any
	}
	if r.State != job.Pending {
		m.put(r)
		return nil
	}
	if c.Deps != nil {
		m.wakeCorresponding(r)
	}
	if c.Account != nil || c.QOS != nil {
		m.recheckAccrual(r)
	}
	if c.ResetAccrueTime && r.Times.Accrue != 0 {
		r.Times.Accrue = m.work.now
	}
	m.updateDependencies(r)
	m.putPending(r)
	return nil
}

// checkTerms returns why c may not be applied to a job, or nil if it may. A job that has started keeps
// its terms, and only operators may improve a job's standing. The handler's checks are not enough: it
// saw an earlier state, and only one of the records that c selects.
func checkTerms(r *jobRow, c *Update, pending bool) *Skip {
	changesRequest := !pending && c.Request != nil && !r.Request.MayChangeWhileRunning(c.Request, c.ByOperator)
	changesAssociation := c.Account != nil && *c.Account != r.Account || c.QOS != nil && *c.QOS != r.QOS
	switch {
	case changesRequest, !pending && changesAssociation:
		return newSkip(r, WrongState, "is no longer pending execution")
	case c.ByOperator:
		return nil
	case c.Hold != nil && !c.Hold.IsHeld() && r.Hold == job.HeldByAdmin:
		return newSkip(r, Denied, "can only be released by an operator")
	case c.Priority != nil && (!pending || *c.Priority > r.Priority && !r.Hold.IsHeld()):
		return newSkip(r, Denied, "can only be given this priority by an operator")
	case !pending && c.Limit != nil && *c.Limit > r.Times.Limit:
		return newSkip(r, Denied, "can only be extended by an operator")
	case len(c.Licenses) > 0:
		return newSkip(r, Denied, "can only be given licenses by an operator")
	}
	return nil
}

// checkUpdateCost returns why c would make the record of an array too large, or "" if it would not.
func (m *Machine) checkUpdateCost(r *jobRow, c *Update) string {
	if r.Array.JobID == 0 || c.Request == nil && c.Deps == nil {
		return ""
	}
	req := cmp.Or(c.Request, r.Request)
	deps := r.Deps
	if c.Deps != nil {
		deps = c.Deps.List
	}
	m.charge(recordWork + len(req.Placement.Nodes) + len(req.Placement.Exclude))
	counts := m.work.ArrayCounts(r.Array.JobID)
	return checkArrayCost(int(counts.total()), req, deps)
}

// updateLimit applies the time limit of c, if it has one.
func (m *Machine) updateLimit(r *jobRow, c *Update) {
	if c.Limit == nil {
		return
	}
	before := r.Times
	r.Times.Limit = *c.Limit
	if r.State == job.Pending || r.IsRequeuing() {
		req := *r.Request
		req.Timing.Limit = *c.Limit
		r.Request = &req
		return
	}
	// As in Slurm, later attempts get the limit too, unless it is so short that it can only be meant to end this one.
	if uint64(*c.Limit)*60 > uint64(r.Request.Recovery.CheckpointSignal.Before) && *c.Limit >= r.Request.Timing.MinLimit {
		req := *r.Request
		req.Timing.Limit = *c.Limit
		req.Timing.ByPolicy = false
		req.Timing.ByAdmin = req.Timing.ByAdmin || c.ByOperator
		r.Request = &req
	}
	r.Times.LimitEnd = c.Limit.EndAfter(r.limitStart())
	if *c.Limit == 0 {
		r.Times.LimitEnd = m.work.now
	}
	if *c.Limit == 0 && r.IsLimitPaused() {
		r.Times.LimitEnd = r.Times.Suspend // resuming adds the time since
	}
	if *c.Limit <= before.Limit && before.LimitEnd != 0 { // only a longer limit postpones the end
		r.Times.LimitEnd = min(r.Times.LimitEnd, before.LimitEnd)
	}
	r.capAtReservationEnd()
}

// updateHold applies the hold, release and priority changes of c. Holding a running job does not
// stop it, but keeps it pending if it is requeued (scontrol(1), hold).
func (m *Machine) updateHold(r *jobRow, c *Update) {
	if c.Hold != nil && !c.Hold.IsHeld() && r.IsRequeuing() && r.Attempt.Ending.Action != job.ActionRequeue { // drops the hold that the requeue would set
		m.requestAction(r, job.CauseRequeue, job.ActionRequeue)
	}
	switch {
	case r.Hold == job.HeldByAdmin && !c.ByOperator: // a user's hold does not replace it
	case c.Hold != nil && c.Hold.IsHeld():
		r.Hold = *c.Hold
		r.Priority = 0
		r.Detail = ""
	case c.Hold != nil && (r.Hold.IsHeld() || r.IsRequeuing()):
		r.Hold = job.NotHeld
		r.Detail = ""
		r.Past = lifecycle.Forgive(r.Past)
		r.Rejections = nil
		r.Attempt.IsSpecialExit = false
		r.DeriveState()
		r.Priority = 0
		r.FixedPriority = false
		r.LoweredPriority = false
	}
	if c.Hold != nil && r.State != job.Pending && !r.IsRequeuing() {
		r.Reason = holdReason(r.Hold)
	}
	if c.Priority != nil && !r.Hold.IsHeld() {
		r.Priority = *c.Priority
		r.FixedPriority = true
		r.LoweredPriority = !c.ByOperator
	}
	if c.Priority != nil && r.State.IsActive() {
		alloc := *r.Alloc
		alloc.Priority = *c.Priority
		r.Alloc = &alloc
	}
	if !r.Hold.IsHeld() && r.Priority == 0 {
		r.Priority = m.nextPriority()
	}
}
