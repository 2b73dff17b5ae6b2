package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"muster/health"
	"muster/job"
	"muster/partition"
)

// A job with --checkpoint-signal is warned before a planned end, and resumed if it then exits with
// job.ExitSaved or dies from the warning. Each kind of warning has its own source:
//
//   - Time limit: a timer on each node, which needs no controller. The report of the script's exit says
//     whether it has fired.
//   - Preemption and quota reclaim: the grace time in job.Cancel.
//   - Drain: job.Allocation.DrainWarnings, to which the leader adds with WarnOfDrains.
//   - Resize: job.Allocation.Resize, which ShrinkJob and GrowJob set.

// WarnOfDrains asks jobs to save a checkpoint because some of their nodes are being taken out of
// service. It ignores the jobs that have nothing to be warned of.
type WarnOfDrains struct {
	Jobs []job.ID `wire:"1"`
	// HasPlace means that the scheduler has set nodes aside for the jobs, so that they are also warned of
	// degraded nodes; see Snapshot.MoveOf.
	HasPlace bool `wire:"70"`
}

// Kind implements Command.
func (*WarnOfDrains) Kind() Kind { return KindWarnOfDrains }

func (c *WarnOfDrains) apply(m *Machine) Result {
	var res Result
	for _, id := range c.Jobs {
		j := m.work.Job(id)
		if j == nil {
			continue
		}
		nodes := m.work.NewDrains(j, m.work.now, c.HasPlace)
		if len(nodes) == 0 {
			continue
		}
		r := m.edit(id)
		shrink := &ShrinkJob{Nodes: nodes, Grace: m.work.drainGrace(j, nodes), Cause: job.ResizeDrain}
		if j.IsResizable() && !j.RestartsToResize() && m.beginShrink(r, shrink) {
			res.Jobs = append(res.Jobs, id)
			continue
		}
		if c.HasPlace {
			r.MoveDeadline = moveDeadline(j, m.work.now)
		}
		alloc := r.editAlloc()
		alloc.DrainWarnings = slices.Concat(alloc.DrainWarnings, nodes)
		alloc.DrainWarnedAt = m.work.now
		m.put(r)
		res.Jobs = append(res.Jobs, id)
	}
	return res
}

// drainGrace returns the seconds for which an elastic job that does not restart keeps its draining nodes. Nothing can take
// a node sooner once it is returning, so the job does not choose that time if healthy nodes have to leave too.
func (s *Snapshot) drainGrace(j *job.Job, nodes []job.NodeID) uint32 {
	grace := min(uint32(j.Request.Recovery.CheckpointSignal.Before), uint32(maxMoveTime/time.Second))
	if len(j.SharesToReturn(nodes)) > len(nodes) {
		return min(grace, s.cluster.Policy.Preempt.ReclaimGraceTime)
	}
	return grace
}

// NewDrains returns the draining nodes of a job for which it has not been warned yet. Nodes that are merely
// degraded count only if the job has a place to go to.
func (s *Snapshot) NewDrains(j *job.Job, now job.Time, hasPlace bool) []job.NodeID {
	if !s.acceptsDrainWarnings(j) {
		return nil
	}
	var nodes []job.NodeID
	for i := range j.Alloc.Nodes {
		share := &j.Alloc.Nodes[i]
		cause, isDegraded := s.outOfServiceCause(j, share, now)
		shouldLeave := cause != "" && share.IsWorking() && !share.IsReturning() && (hasPlace || !isDegraded)
		if shouldLeave && !slices.Contains(j.Alloc.DrainWarnings, share.Node) {
			nodes = append(nodes, share.Node)
		}
	}
	return nodes
}

// acceptsDrainWarnings is false for a job that could not be resumed, because saving would end it.
func (s *Snapshot) acceptsDrainWarnings(j *job.Job) bool {
	return j.Request.WantsCheckpointWarnings() && j.IsUndisturbed() && (j.Request.Requeue || s.mayMoveInPlace(j))
}

// drainCause describes why a job's tasks should leave the node of a share, or returns "" if they need not.
func (s *Snapshot) drainCause(j *job.Job, share *job.Share, now job.Time) string {
	if !share.IsWorking() {
		return ""
	}
	cause, _ := s.outOfServiceCause(j, share, now)
	return cause
}

// outOfServiceCause describes why a share is being taken out of service, or returns "" if it is not.
// isDegraded means that the cause is the node's health, and not an administrator.
func (s *Snapshot) outOfServiceCause(j *job.Job, share *job.Share, now job.Time) (cause string, isDegraded bool) {
	n := s.Node(share.Node)
	if n == nil {
		return "", false
	}
	if n.IsDrained() {
		return cmp.Or(n.Reason, "drained"), false
	}
	for _, r := range s.reservations {
		if isMaintenanceDue(&r.Reservation, j, now) && r.members.Has(int(n.ID)) {
			return "maintenance reservation " + r.Name, false
		}
	}
	if repair := n.Health.NodeRepair(); repair != nil && n.Health.Any((*health.Condition).AsksJobsToLeave) {
		return repair.String(), true
	}
	if c := findConditionToLeave(n, share); c != nil {
		return c.Finding.String(), true
	}
	return "", false
}

// findConditionToLeave returns a condition that asks a job to leave its share of node n, or nil.
func findConditionToLeave(n *partition.Node, share *job.Share) *health.Condition {
	if n.Health == nil {
		return nil
	}
	for i := range n.Health.Conditions {
		if c := &n.Health.Conditions[i]; c.AsksJobsToLeave() && affectsShare(n, &c.Finding, share) {
			return c
		}
	}
	return nil
}

// isMaintenanceDue reports whether r reserves whole nodes for maintenance before the time limit of j,
// and starts within the time that j needs to save. A job that could start on those nodes again, through
// a reservation or by borrowing them, is exempt.
func isMaintenanceDue(r *partition.Reservation, j *job.Job, now job.Time) bool {
	isMaintenance := r.HasFlag(partition.FlagMaint) && len(r.Cores) == 0 && r.FloatOffset == 0
	if !isMaintenance || j.Alloc.Reservation != "" || r.LendsTo(j.Request) {
		return false
	}
	overlaps := now < r.End && (j.Times.LimitEnd == 0 || j.Times.LimitEnd > r.Start)
	saveTime := time.Duration(j.Request.Recovery.CheckpointSignal.Before) * time.Second
	return overlaps && now.Add(saveTime) >= r.Start
}

// finalStatus returns the exit status of a batch script. Later commands must not hide unfinished work,
// so a script that succeeded has job.ExitSaved if any step has, and otherwise the status of the last
// step to end.
func finalStatus(r *jobRow, c *AttemptReport) uint32 {
	code := c.Result.ExitCode
	signal := c.Result.Signal
	if c.OOM {
		signal = job.OOMSignal
	}
	if code == 0 && signal == 0 {
		if slices.ContainsFunc(r.allSteps(), func(s job.Step) bool { return s.ExitCode == job.ExitSaved }) {
			return job.ExitSaved
		}
		if last := r.lastEndedStep(); last != nil {
			code = last.ExitCode
			signal = last.Signal
		}
	}
	return job.ShellStatus(code, signal)
}

// answeredWarning returns the reason for the warning in response to which a job has exited with job.ExitSaved
// or died, or 0 if there is none. c reports the exit of its script. Preemptions are not covered, because they
// requeue the job regardless of its status.
func (m *Machine) answeredWarning(r *jobRow, c *AttemptReport) job.CheckpointReason {
	if !r.Request.WantsCheckpointWarnings() {
		return 0
	}
	hasSaved := finalStatus(r, c) == job.ExitSaved
	limitWarnedAt := r.Times.LimitEnd.Add(-r.timeToSave())
	switch {
	case c.WarnedOfTimeLimit && (hasSaved || m.diedFromWarning(r, c, limitWarnedAt)):
		return job.CheckpointTimeLimit
	case len(r.Alloc.DrainWarnings) > 0 && (hasSaved || m.diedFromWarning(r, c, r.Alloc.DrainWarnedAt)):
		return job.CheckpointDrain
	case r.Alloc.Resize != nil && r.RestartsToResize() && (hasSaved || m.diedFromWarning(r, c, r.Alloc.Resize.WarnedAt)):
		return job.CheckpointResize
	}
	return 0
}

func (r *jobRow) timeToSave() time.Duration {
	return time.Duration(r.Request.Recovery.CheckpointSignal.Before) * time.Second
}

// diedFromWarning reports whether a checkpoint warning at the given time explains why a job has ended without
// job.ExitSaved. A launcher hides both that status and the signal, so any failure within the time to save counts.
func (m *Machine) diedFromWarning(r *jobRow, c *AttemptReport, warnedAt job.Time) bool {
	if c.TimedOut || c.OOM || finalStatus(r, c) == job.ExitSaved {
		return false
	}
	exit := newScriptExit(&c.Result, m.reportedEnd(r, c))
	if signal := r.Request.Recovery.CheckpointSignal.Number; signal != 0 {
		killed := job.ShellStatus(0, signal)
		wasKilled := func(s job.Step) bool {
			return s.End >= warnedAt-eventClockSlack && job.ShellStatus(s.ExitCode, s.Signal) == killed
		}
		if exit.status == killed || slices.ContainsFunc(r.allSteps(), wasKilled) {
			return true
		}
	}
	deliveredBy := max(warnedAt, r.Times.Suspend) // a suspended job is warned when it resumes
	return r.failedDuring(exit, warnedAt, deliveredBy.Add(r.timeToSave()))
}

// warningInterruption describes the death of a job from the warning of a time limit or a preemption.
func warningInterruption(reason job.CheckpointReason) job.Interruption {
	return job.Interruption{Cause: job.CauseWarning, Evidence: fmt.Sprintf("ended without status %d after the checkpoint warning (%s)", job.ExitSaved, reason)}
}

// applyCheckpointExit applies the report of a script's exit if the job has answered a warning and
// restarts in place, and reports whether it did. Otherwise it ends an active attempt that has answered, or
// that has finished in its grace time, and leaves storing r to the caller.
func (m *Machine) applyCheckpointExit(r *jobRow, c *AttemptReport, n *partition.Node, at int) bool {
	isExit := c.Ended && !c.NodeFault && runsScriptOn(&r.Job, at)
	if !isExit || !r.Request.WantsCheckpointWarnings() || !r.State.IsActive() || r.Alloc.Recovery.StopsAllNodes() {
		return false
	}
	if r.InGraceTime() && m.diedFromWarning(r, c, r.Cancel.At) {
		m.openIncident(r, warningInterruption(job.CheckpointPreemption))
		return false
	}
	if r.InGraceTime() && !c.TimedOut && finalStatus(r, c) == 0 {
		cancel := r.Cancel
		r.Cancel = nil
		m.endExited(r, c, m.reportedEnd(r, c))
		if r.IsStagingOut() { // the preemptor still waits
			m.cancelStageOut(r, cancel)
		} else {
			r.Preemption = nil
		}
		return false
	}
	reason := m.answeredWarning(r, c)
	if reason == 0 || r.Cancel != nil {
		return false
	}
	if reason == job.CheckpointResize {
		m.beginRecovery(r, job.RecoveryRestarting, job.CauseResize)
		m.applyStopReport(r, c, n, at)
		return true
	}
	if reason == job.CheckpointDrain && m.work.mayMoveInPlace(&r.Job) {
		m.applyStopReport(m.leaveDrainingNodes(r), c, n, at)
		return true
	}
	if reason == job.CheckpointDrain {
		m.openIncident(r, m.work.drainInterruption(&r.Job, r.Alloc.DrainWarnings[0]))
		m.endAttempt(r, job.Cancelled, job.ReasonNone, m.reportedEnd(r, c))
	} else {
		if finalStatus(r, c) != job.ExitSaved {
			m.openIncident(r, warningInterruption(reason))
		}
		m.endAttempt(r, job.Timeout, job.ReasonTimeLimit, m.reportedEnd(r, c))
	}
	r.setScriptResult(c.Result)
	m.requeueSaved(r, reason)
	return false
}

// drainInterruption describes the interruption that the drain of a node causes for j.
func (s *Snapshot) drainInterruption(j *job.Job, id job.NodeID) job.Interruption {
	why := job.Interruption{Cause: job.CauseDrain}
	if at := j.Alloc.ShareIndex(id); at >= 0 {
		why.Node = j.Alloc.Nodes[at].Name
		why.Evidence = cmp.Or(s.drainCause(j, &j.Alloc.Nodes[at], s.now), "the drain has been canceled")
	}
	return why
}

// leaveDrainingNodes begins a restart in place that replaces the job's draining nodes. It stores r and
// returns a new copy of the row.
func (m *Machine) leaveDrainingNodes(r *jobRow) *jobRow {
	id := r.ID
	var draining []job.NodeID
	for i := range r.Alloc.Nodes {
		if share := &r.Alloc.Nodes[i]; m.work.drainCause(&r.Job, share, m.work.now) != "" {
			draining = append(draining, share.Node)
		}
	}
	if len(draining) == 0 {
		m.restartInPlace(r, m.work.drainInterruption(&r.Job, r.Alloc.DrainWarnings[0]))
		return m.edit(id)
	}
	m.beginRecovery(r, job.RecoveryRestarting, job.CauseDrain) // the script has exited, whatever the job's action
	for _, node := range draining {
		m.failShare(r, r.Alloc.ShareIndex(node), m.work.drainInterruption(&r.Job, node), false)
		r = m.edit(id)
	}
	return r
}

// missedLimitWarning reports whether a recovery, a freeze or a stop of a node's daemon has cut into the time that an
// active job has to save before its time limit. If it then times out, it is resumed from its last checkpoint.
func (s *Snapshot) missedLimitWarning(r *jobRow) bool {
	if !r.Request.WantsCheckpointWarnings() || r.Times.LimitEnd == 0 {
		return false
	}
	warnAt := r.Times.LimitEnd.Add(-r.timeToSave())
	freeze := r.LastFreeze()
	wasPaused := r.IsRecovering() || r.Alloc.Generation > 0 && r.Times.Resized > warnAt || freeze != nil && freeze.ResumedAt > warnAt
	return wasPaused || slices.ContainsFunc(r.Alloc.Workers(), func(share job.Share) bool {
		n := s.Node(share.Node)
		return n != nil && (n.Status() == partition.StatusNotResponding || n.Started > max(warnAt, r.Times.Start))
	})
}

// requeueSavedLate requeues a job that has saved a checkpoint between its time limit and SIGKILL. c
// reports the exit of its script.
func (m *Machine) requeueSavedLate(r *jobRow, c *AttemptReport) {
	if c.TimedOut && r.State == job.Timeout && !r.IsRequeuing() && m.answeredWarning(r, c) == job.CheckpointTimeLimit {
		m.requeueSaved(r, job.CheckpointTimeLimit)
	}
}

// requeueSaved marks an ended attempt that has answered a warning for requeue, or records why it cannot
// be resumed. Only a requeue at the time limit counts toward --max-restarts, because a job cannot cause
// a drain.
func (m *Machine) requeueSaved(r *jobRow, reason job.CheckpointReason) {
	isTimeLimit := reason == job.CheckpointTimeLimit
	comment := fmt.Sprintf("saved a checkpoint (%s)", reason)
	if finalStatus(r, &AttemptReport{Result: r.Result}) != job.ExitSaved {
		comment = warningInterruption(reason).Evidence
	}
	switch {
	case r.Alloc.SavedFor != 0: // see missedLimitWarning
	case !isRequeueable(r):
		comment += "; not resumed: the job may not be requeued"
	case isTimeLimit && !m.work.cluster.Recovery.ResumeAfterTimeLimit:
		comment += "; not resumed: the cluster does not resume jobs after their time limit"
	case isTimeLimit && m.work.isAtRestartLimit(&r.Job):
		comment += fmt.Sprintf("; not resumed: the limit of %d restarts is reached", r.Restarts.Count)
	default:
		r.Flags |= job.Requeued
		r.editAlloc().SavedFor = reason
		if isTimeLimit {
			r.Restarts.Count++
		}
	}
	r.Result.SystemComment = comment
}

// grantTimeToSave turns the wait between SIGTERM and SIGKILL into a grace time for a job with
// --checkpoint-signal that has just been preempted without a grace time. The preemptor's longest wait
// stays the same.
func (m *Machine) grantTimeToSave(r *jobRow) {
	isRunning := r.State == job.Running && r.Flags&job.Configuring == 0 && !r.IsRecovering()
	lacksGraceTime := r.Cancel.FinalState == job.Preempted && r.Cancel.Grace == 0
	if r.Request.WantsCheckpointWarnings() && isRunning && lacksGraceTime {
		r.Cancel.Grace = m.work.cluster.Timers.KillWait
		r.Cancel.SkipKillWait = true
	}
}
