package state

import (
	"fmt"
	"slices"
	"time"

	"muster/job"
	"muster/job/lifecycle"
	"muster/partition"
)

// AttemptReport is a node's report on an attempt, for example that the batch script has exited or
// that cleanup is complete.
type AttemptReport struct {
	Job     job.ID `wire:"1"`
	Attempt uint32 `wire:"2"`
	Node    string `wire:"3"`
	BootID  string `wire:"4"`
	// AllocatedAt identifies the attempt's start; see job.Job.IsAttempt.
	AllocatedAt job.Time `wire:"310"`
	// Ended is set if the batch script on this node has exited, with the outcome in Result.
	Ended  bool       `wire:"5"`
	Result job.Result `wire:"6"`
	OOM    bool       `wire:"7"`
	// TimedOut is set if the node is killing, or has killed, the attempt for exceeding its time
	// limit or its grace time.
	TimedOut bool `wire:"8"`
	// Released is set once all processes have exited and cleanup is complete.
	Released bool `wire:"9"`
	// Failed is set if the attempt could not be launched, with the cause in Detail. It implies
	// Released.
	Failed bool   `wire:"10"`
	Detail string `wire:"11"`
	// At is the time of the event on the attempt clock (see job.Allocation.ClockLag), or 0 if it is
	// not known.
	At job.Time `wire:"12"`
	// Confirms is set if the report only says that the attempt is still running. It is the state
	// time at which the leader asked.
	Confirms job.Time `wire:"13"`
	// DrainReason, if set, drains the node because its prolog or epilog failed.
	DrainReason string `wire:"14"`
	// Staged is set once the node has staged in the job's data.
	Staged bool `wire:"15"`
	// Joules is the energy that the node consumed during the attempt. It is sent with Released.
	Joules uint64 `wire:"16"`
	// GPUUsage summarizes the use of the attempt's GPUs on the node. It is sent with Released.
	GPUUsage *job.GPUUsage `wire:"61"`
	// Profile is the attempt's usage over time on the node. It is sent with Released.
	Profile *job.Profile `wire:"180"`
	// NodeFault is set if the node, not the job, caused the attempt to end, with the cause in
	// Detail.
	NodeFault bool `wire:"20"`
	// OverLimit is set if the node is terminating the attempt for exceeding the limit that Detail names.
	OverLimit bool `wire:"150"`
	// LostSnapshot is set if the node is terminating the attempt because it cannot show its snapshot, with the cause in Detail.
	LostSnapshot bool `wire:"400,since=2"`
	// Rejected qualifies NodeFault: the node rejected the attempt before anything ran.
	Rejected bool `wire:"43"`
	// Inconclusive qualifies Ended or Failed: the batch script could not be started, for a reason that may lie with
	// the job or with the node.
	Inconclusive bool `wire:"44"`
	// Unkillable qualifies DrainReason: all processes of the attempt were sent SIGKILL, and some are
	// stuck in the kernel.
	Unkillable bool `wire:"110"`
	// WarnedOfTimeLimit qualifies Ended: the node had given the checkpoint warning for the time limit.
	WarnedOfTimeLimit bool `wire:"135"`
	// SignalUnheard qualifies Ended: the node has warned, but no checkpoint signal has reached a process there.
	SignalUnheard bool `wire:"136"`
	// Delivery is set if the report only says what has become of a checkpoint signal on the node.
	Delivery job.Delivery `wire:"137"`
	// Parked is like Released, but the node keeps the scratch directory for a restart in place.
	Parked bool `wire:"75"`
	// LeaseHeld is set if the report only says that the node now enforces the attempt's lease.
	LeaseHeld bool `wire:"120"`
	// FrozenSince is set if an expired lease has frozen the attempt from this time, on the attempt clock,
	// until At. Without Ended, the report says nothing else.
	FrozenSince job.Time `wire:"80"`
	// Unsaved qualifies Released: the node could not stage out. Its Node and IsSuperseded are not set.
	Unsaved *job.UnsavedResults `wire:"160"`
	// ResultsNotice qualifies Released: what the stage-out has to tell the user.
	ResultsNotice string `wire:"320,since=2"`
	// StoppedWithResults qualifies Ended: the node has ended the script after its warned program had succeeded, and has
	// all of its results.
	StoppedWithResults bool `wire:"321,since=2"`
	// Leftovers qualifies Released: the attempt has left files in its private directories.
	Leftovers *job.Leftovers `wire:"163,since=2"`
	// MissingResults qualifies Ended; see job.StageOutPhase.Missing.
	MissingResults []uint32 `wire:"161"`
	// Failure qualifies Ended: the batch script ran and failed. Its Node is not set.
	Failure *job.Failure `wire:"185"`
	// Listener is set if the report only describes the job's endpoint. Its Attempt and times are not set.
	Listener *job.Listener `wire:"270"`
}

// Kind implements Command.
func (*AttemptReport) Kind() Kind { return KindAttemptReport }

// reportEvent is the main thing that an AttemptReport says. The constants are in order of precedence. From reportNodeFault
// on, a report may also say that the node has cleaned up; see isCleanedUp.
type reportEvent uint8

const (
	reportListener reportEvent = iota
	reportDelivery
	reportLeaseHeld
	reportThawed
	reportParked
	reportStillRunning
	reportNodeFault
	reportLaunchFailed
	reportEnded
	reportReleased
	reportTimedOut
	reportOther // only Staged, OverLimit, LostSnapshot or DrainReason, which also count beside other events
)

// event classifies the report.
func (c *AttemptReport) event() reportEvent {
	switch {
	case c.Listener != nil:
		return reportListener
	case c.Delivery != job.DeliveryNone:
		return reportDelivery
	case c.LeaseHeld:
		return reportLeaseHeld
	case c.FrozenSince != 0 && !c.Ended:
		return reportThawed
	case c.Parked:
		return reportParked
	case c.Confirms != 0:
		return reportStillRunning
	case c.NodeFault:
		return reportNodeFault
	case c.Failed:
		return reportLaunchFailed
	case c.Ended:
		return reportEnded
	case c.Released:
		return reportReleased
	case c.TimedOut:
		return reportTimedOut
	}
	return reportOther
}

// isCleanedUp reports whether nothing of the attempt remains on the node.
func (c *AttemptReport) isCleanedUp() bool { return c.Released || c.Failed }

// apply processes the report. A report about an earlier attempt or an earlier boot of the node
// changes nothing.
func (c *AttemptReport) apply(m *Machine) Result {
	r := m.edit(c.Job)
	n := m.work.NodeByName(c.Node)
	switch {
	case r == nil:
		return Result{Code: Stale, Text: fmt.Sprintf("job %d is not known", c.Job)}
	case n == nil:
		return Result{Code: Stale, Text: fmt.Sprintf("node %s is not known", c.Node)}
	case r.Attempt.Number != c.Attempt || r.Alloc == nil:
		return Result{Code: Stale, Text: fmt.Sprintf("job %d is at attempt %d, not %d", c.Job, r.Attempt.Number, c.Attempt)}
	case !r.IsAttempt(c.Attempt, c.AllocatedAt):
		return Result{Code: Stale, Text: fmt.Sprintf("report is about a start of job %d that a rollback has undone", c.Job)}
	case c.BootID != "" && c.BootID != n.BootID:
		return Result{Code: Stale, Text: fmt.Sprintf("report is from an earlier boot of node %s", c.Node)}
	}
	at := r.Alloc.ShareIndex(n.ID)
	if at < 0 || !r.Alloc.Nodes[at].HoldsResources() {
		return Result{Code: Stale, Text: fmt.Sprintf("job %d holds no resources on node %s", c.Job, c.Node)}
	}
	switch c.event() {
	case reportListener:
		return m.applyListener(r, *c.Listener, at)
	case reportDelivery:
		if c.Delivery <= r.Attempt.Delivery {
			return Result{}
		}
		r.Attempt.Delivery = c.Delivery
		m.put(r)
	case reportLeaseHeld:
		r.editAlloc().Nodes[at].ConfirmLease()
		m.put(r)
	case reportThawed:
		m.recordFreeze(r, c, at)
		m.put(r)
	case reportParked:
		r = m.noteCircumstances(r, c, n, at)
		m.applyParked(r, c, at)
	default:
		r = m.noteCircumstances(r, c, n, at)
		m.applyProgress(r, c, n, at)
	}
	return Result{Jobs: []job.ID{c.Job}}
}

// noteCircumstances records what a report says besides its event, and returns the row to continue with. at is the index of
// the share on node n.
func (m *Machine) noteCircumstances(r *jobRow, c *AttemptReport, n *partition.Node, at int) *jobRow {
	if c.FrozenSince != 0 {
		m.recordFreeze(r, c, at)
		m.put(r)
		r = m.edit(c.Job)
	}
	if c.DrainReason != "" {
		m.drainAfterFailure(n, c.DrainReason)
	}
	if c.Ended && r.Alloc.IsBatchShare(at) {
		r.noteScriptEnd(c)
		if c.OOM && m.work.Version() >= 2 { // the state does not say so if something else has ended the attempt
			r.editPostmortem().HasScriptMemoryKill = true
		}
	}
	return r
}

// applyProgress applies a report that may end the attempt, advance its recovery or release the share at the given index. It
// stores r.
func (m *Machine) applyProgress(r *jobRow, c *AttemptReport, n *partition.Node, at int) {
	// Without a stage-out, a node keeps the scratch directory of a script that a checkpoint warning has ended.
	if c.Released && (len(r.Request.Staging.Out) > 0 || c.Unsaved != nil && m.work.Version() >= 2) {
		m.noteStageOut(&r.Job, r.editAlloc(), at, c)
	}
	c = m.forgiveInconclusive(r, c)
	isRejection := isCleanRejection(&r.Job, c, at)
	if !isRejection && (m.applyCheckpointExit(r, c, n, at) || m.applyRecoveryReport(r, c, n, at)) {
		return
	}
	batch := r.Alloc.IsBatchShare(at)
	isRunning := r.State.IsActive() && !r.Alloc.Nodes[at].IsLeaving()
	if isRunning && c.NodeFault && !c.Failed && !batch && r.Request.NoKill {
		m.loseShare(r, n, c.interruption(), c.Released)
		return
	}
	switch {
	case c.event() == reportStillRunning:
		m.confirmAttempt(r, c.Confirms, c.At)
	case isRejection:
		m.applyRejection(r, c)
	case isRunning:
		m.endFromReport(r, c, batch)
	case r.Attempt.Cancel != nil && c.Ended && batch:
		r.setScriptResult(c.Result) // the earlier termination has already decided the state
	}
	scriptExited := c.Ended && batch && !c.NodeFault
	if scriptExited && c.Detail != "" && (r.Attempt.Result.SystemComment == "" || r.Request.HealthTest != nil) {
		r.Attempt.Result.SystemComment = c.Detail // why the script could not start, or the last line of a test's output
	}
	if scriptExited && r.Request.HealthTest == nil {
		m.requeueOnExit(r)
	}
	switch {
	case c.isCleanedUp():
		r.Alloc = releaseShare(r.Alloc, at)
		c.addUsageTo(r.Alloc)
	case c.Staged:
		m.applyStaged(r, at)
	}
	m.finishConfiguring(r)
	m.store(r)
}

// drainAfterFailure drains a node whose prolog or epilog failed (slurm.conf(5), Prolog and
// Epilog). A node that is already drained keeps its reason.
func (m *Machine) drainAfterFailure(old *partition.Node, reason string) {
	if old.HasLastingDrain() {
		return
	}
	n := *old
	n.Drain()
	n.SetReason(reason, "root", m.work.now)
	m.putNode(n)
}

// endFromReport ends an active attempt if the report says that it has ended. batch is set if the
// report comes from the node that runs the batch script.
func (m *Machine) endFromReport(r *jobRow, c *AttemptReport, batch bool) {
	at := m.reportedEnd(r, c)
	switch event := c.event(); {
	case event == reportNodeFault:
		m.endNodeFault(r, c, at)
	case event == reportLaunchFailed:
		if r.Attempt.Cancel == nil && (r.Alloc.Generation > 0 || r.Attempt.StepSeq > 0) { // otherwise there was nothing to interrupt
			m.openIncident(r, c.interruption())
		}
		m.endLaunchFailed(r, c, at)
	case event == reportEnded && batch:
		m.endExited(r, c, at)
	case c.OverLimit:
		m.terminate(r, &job.Cancel{Cause: job.CauseOverLimit}, lifecycle.Event{At: at, Comment: c.Detail})
	case c.LostSnapshot:
		r.Detail = c.Detail // for an srun that waits for its allocation
		m.terminate(r, &job.Cancel{Cause: job.CauseSnapshot}, lifecycle.Event{At: at, Comment: c.Detail})
	case event == reportTimedOut:
		m.endTimedOut(r, at)
	case c.Released && (batch || r.Alloc.UnreleasedCount() == 1):
		// Everything is cleaned up but no exit status was seen, so this cannot count as success.
		if r.Attempt.Cancel != nil {
			m.endAttempt(r, job.NodeFail, job.ReasonNodeDown, at)
			return
		}
		m.interrupt(r, lifecycle.Event{Why: c.interruption(), At: at, LosesAllocation: true})
	}
}

// reportedEnd returns the state time of the end that a report describes.
func (m *Machine) reportedEnd(r *jobRow, c *AttemptReport) job.Time {
	if c.At == 0 {
		return r.ConfirmedUntil(m.work.now)
	}
	return min(max(c.At+r.Alloc.ClockLag, r.Times.Start, r.Times.Resized), m.work.now)
}

// endTimedOut ends an attempt that its node has started to kill for exceeding the time limit or
// the grace time. The node reports the script's exit status later.
func (m *Machine) endTimedOut(r *jobRow, at job.Time) {
	m.terminate(r, &job.Cancel{Cause: job.CauseTimeLimit}, lifecycle.Event{At: at})
}

// endExited ends an attempt with the state implied by the batch script's exit status. A committed
// termination request takes precedence.
func (m *Machine) endExited(r *jobRow, c *AttemptReport, at job.Time) {
	res := c.Result
	switch {
	case c.OOM:
		res.ExitCode = 0
		res.Signal = job.OOMSignal
		m.endAttempt(r, job.OutOfMemory, job.ReasonOutOfMemory, at)
	case c.TimedOut, (res.Signal != 0 || res.ExitCode != 0) && m.hasComponentTimedOut(&r.Job, at):
		m.interrupt(r, lifecycle.Event{Why: job.Interruption{Cause: job.CauseTimeLimit}, At: at})
	case res.Signal != 0:
		m.endAttempt(r, job.Failed, job.ReasonRaisedSignal, at)
	case res.ExitCode != 0:
		m.endAttempt(r, job.Failed, job.ReasonNonZeroExitCode, at)
	default:
		m.endAttempt(r, job.Completed, job.ReasonNone, at)
		if r.IsStagingOut() && r.State == job.Completed && !r.HasDeliveredResults {
			r.Alloc.StageOut.Missing = c.MissingResults
		}
	}
	r.setScriptResult(res)
	m.recordCrash(r)
}

// hasComponentTimedOut reports whether another component of a heterogeneous job, with the same time limit, had run
// out of time at the given moment. Each has its own clock, so the script may fail from that just before its own limit.
func (m *Machine) hasComponentTimedOut(leader *job.Job, at job.Time) bool {
	return slices.ContainsFunc(leader.Het.IDs, func(id job.ID) bool {
		c := m.work.Job(id)
		if c == nil || id == leader.ID || c.Times.Limit != leader.Times.Limit {
			return false
		}
		return c.State == job.Timeout || m.work.isOverdue(c, at)
	})
}

// isOverdue reports whether an active job had run out of time at the given moment. Its node then terminates it, and
// the consequences can reach the leader before the node's report does.
func (s *Snapshot) isOverdue(j *job.Job, at job.Time) bool {
	overTime := time.Duration(s.cluster.Timers.OverTimeLimit) * time.Minute
	return j.State.IsActive() && !j.IsBooting() && j.Times.LimitEnd != 0 && !j.IsLimitPaused() && j.Times.LimitEnd.Add(overTime) <= at
}

// isKilledAtLimit reports whether the time limit is why srun has exited at the given moment with the given status (see
// job.ShellStatus). A success counts even after the limit, because srun may have had to wait for a node daemon.
func (s *Snapshot) isKilledAtLimit(r *jobRow, status uint32, at job.Time) bool {
	if status == 0 || r.Attempt.Cancel != nil || !s.isOverdue(&r.Job, at) {
		return false
	}
	// A step of state time makes an unconfirmed job look overdue, so that alone is no evidence.
	return !r.IsUnconfirmed() || status == job.ShellStatus(0, signalTerm) || status == job.ShellStatus(0, signalKill)
}

// setScriptResult stores the exit status and usage of the batch script of an ended attempt,
// keeping the other fields of its result.
func (r *jobRow) setScriptResult(res job.Result) {
	res.CancelledBy = r.Attempt.Result.CancelledBy
	res.CancelledByUser = r.Attempt.Result.CancelledByUser
	res.UserCancelled = r.Attempt.Result.UserCancelled
	res.FailedNode = r.Attempt.Result.FailedNode
	res.SystemComment = r.Attempt.Result.SystemComment
	res.DerivedExitCode = r.Attempt.Result.DerivedExitCode
	res.DerivedSignal = r.Attempt.Result.DerivedSignal
	r.Attempt.Result = res
}

// endLaunchFailed ends an attempt that could not be launched.
func (m *Machine) endLaunchFailed(r *jobRow, c *AttemptReport, at job.Time) {
	why := job.Interruption{Cause: job.CauseLaunchFailure, Node: c.Node}
	if c.DrainReason != "" && m.work.cluster.Policy.Requeueing.HoldOnPrologFail {
		why.Cause = job.CauseProlog
	}
	r.Detail = c.Detail
	m.interrupt(r, lifecycle.Event{Why: why, At: at, LosesAllocation: true, Comment: c.Detail})
	r.Attempt.Result.ExitCode = 1
}

// endNodeFault ends an attempt because its node reported a fault of its own.
func (m *Machine) endNodeFault(r *jobRow, c *AttemptReport, at job.Time) {
	e := lifecycle.Event{Why: c.interruption(), At: at, Lost: m.work.NodeByName(c.Node).ID, LosesAllocation: true, Comment: c.Detail}
	// The script may have run on another node, so this is a mere rejection only for a job that could run again anyway.
	if d := m.work.decide(&r.Job, e); c.Rejected && (d.IsOverruled || d.Ending.Action.Requeues()) {
		e.Why.Cause = job.CauseRejection
	}
	r.Detail = c.Detail
	m.interrupt(r, e)
}

// addUsageTo adds what the node has measured to an allocation that may be modified.
func (c *AttemptReport) addUsageTo(a *job.Allocation) {
	a.Joules += c.Joules
	a.GPUUsage = a.GPUUsage.Plus(c.GPUUsage)
	a.Profile = a.Profile.Plus(c.Profile)
	a.Leftovers = a.Leftovers.Plus(c.Leftovers)
}
