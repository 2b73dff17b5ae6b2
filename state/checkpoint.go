package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"muster/health"
	"muster/job"
	"muster/job/lifecycle"
	"muster/partition"
)

// A job with --checkpoint-signal is warned before a planned end, and resumed if it then stops; see outstandingWarning.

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
		shrink := &job.Reshape{Leave: nodes, Grace: m.work.drainGrace(j, nodes), Cause: job.ResizeDrain}
		if j.IsResizable() && !j.RestartsToResize() && m.beginShrink(r, shrink) {
			res.Jobs = append(res.Jobs, id)
			continue
		}
		if c.HasPlace {
			r.MoveDeadline = moveDeadline(j, m.work.now)
		}
		m.addDrainWarning(r, nodes)
		for _, other := range m.work.warnedWith(j) {
			m.addDrainWarning(m.edit(other.ID), nodes)
		}
		res.Jobs = append(res.Jobs, id)
	}
	return res
}

// addDrainWarning warns an attempt of nodes, which may be those of another component. It stores r.
func (m *Machine) addDrainWarning(r *jobRow, nodes []job.NodeID) {
	earlier := cmp.Or(r.Attempt.Drains, &job.DrainWarning{Since: m.work.now})
	r.Attempt.Drains = &job.DrainWarning{
		Nodes: slices.Concat(earlier.Nodes, nodes), Since: earlier.Since, Deadline: m.work.firstStop(nodes, earlier.Deadline),
	}
	m.put(r)
}

// firstStop returns the earliest of deadline and the times at which some of the nodes stop. 0 stands for never.
func (s *Snapshot) firstStop(nodes []job.NodeID, deadline job.Time) job.Time {
	for _, id := range nodes {
		if stop := s.Node(id).Stop; stop != nil {
			deadline = min(cmp.Or(deadline, stop.Deadline), stop.Deadline)
		}
	}
	return deadline
}

// drainGrace returns the seconds for which an elastic job that does not restart keeps its draining nodes. Nothing can take
// a node sooner once it is returning, so the job does not choose that time if healthy nodes have to leave too.
func (s *Snapshot) drainGrace(j *job.Job, nodes []job.NodeID) uint32 {
	grace := min(uint32(j.Request.Recovery.CheckpointSignal.Before), uint32(maxMoveTime/time.Second))
	if deadline := s.firstStop(nodes, 0); deadline != 0 {
		grace = min(grace, uint32(max(deadline.Sub(s.now)/time.Second, 1)))
	}
	if len(j.SharesToReturn(nodes)) > len(nodes) {
		return min(grace, s.cluster.Policy.Preempt.ReclaimGraceTime)
	}
	return grace
}

// NewDrains returns the draining nodes of a job for which it has not been warned yet. Nodes that are merely
// degraded count only if the job has a place to go to.
func (s *Snapshot) NewDrains(j *job.Job, now job.Time, hasPlace bool) []job.NodeID {
	if !j.Request.WantsCheckpointWarnings() || !j.IsUndisturbed() {
		return nil
	}
	canResume := s.acceptsDrainWarnings(j)
	var nodes []job.NodeID
	for i := range j.Alloc.Nodes {
		share := &j.Alloc.Nodes[i]
		cause, isDegraded := s.outOfServiceCause(j, share, now)
		shouldLeave := cause != "" && share.IsWorking() && !share.IsReturning() && (hasPlace || !isDegraded)
		if !shouldLeave {
			continue
		}
		isNew := !j.Attempt.Drains.Covers(share.Node)
		if n := s.Node(share.Node); n.IsStopping() { // a job that cannot be resumed has nothing to lose by saving now
			isNew = isNew || !j.Attempt.Drains.Announces(n.Stop.Deadline)
		} else if !canResume {
			continue
		}
		if isNew {
			nodes = append(nodes, share.Node)
		}
	}
	return nodes
}

// acceptsDrainWarnings is false for a job that could not be resumed, because saving would end it.
func (s *Snapshot) acceptsDrainWarnings(j *job.Job) bool {
	j = cmp.Or(s.decidingLeader(j), j)
	return j.Request.WantsCheckpointWarnings() && j.IsUndisturbed() && s.decide(j, lifecycle.For(job.CauseDrain)).Ending.Action != job.ActionEnd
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
	if n.Stop != nil {
		return stopEvidence, false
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

// outstandingWarning returns the cause of which an active attempt had been warned at the given time, or 0 if there is
// none, and the time of its first warning. Each node times the warning of the time limit, so the caller says whether
// that has been given.
func (r *jobRow) outstandingWarning(at job.Time, isNearLimit bool) (cause job.Cause, since job.Time) {
	if !r.Request.WantsCheckpointWarnings() {
		return 0, 0
	}
	consider := func(c job.Cause, warnedAt job.Time) {
		if warnedAt > at+eventClockSlack {
			return
		}
		since = min(cmp.Or(since, warnedAt), warnedAt)
		if lifecycle.Supersedes(c, cause) {
			cause = c
		}
	}
	if r.InGraceTime() {
		consider(r.Attempt.Cancel.Cause, r.Attempt.Cancel.At)
	}
	if warnedAt := limitWarningTime(&r.Job); isNearLimit && warnedAt <= at {
		consider(job.CauseTimeLimit, warnedAt)
	} else if isNearLimit { // the limit has been raised since
		consider(job.CauseTimeLimit, r.Times.Start)
	}
	if r.Attempt.Drains != nil {
		consider(job.CauseDrain, r.Attempt.Drains.Since)
	}
	if r.Alloc.Resize != nil && r.RestartsToResize() {
		consider(job.CauseResize, r.Alloc.Resize.Since)
	}
	return cause, since
}

func limitWarningTime(j *job.Job) job.Time {
	return j.Times.LimitEnd.Add(-time.Duration(j.Request.Recovery.CheckpointSignal.Before) * time.Second)
}

// isNearLimit reports whether the warning of a job's time limit is due at the given time.
func isNearLimit(j *job.Job, at job.Time) bool {
	return j.Times.LimitEnd != 0 && limitWarningTime(j) <= at
}

// hasFinished reports whether the exit of a script shows that its work is done, despite a warning at the given time.
// Frameworks save and exit with 0 on a signal, so success proves that only if no signal can have reached a process. Later
// commands of the script must not hide an unfinished step either.
func (r *jobRow) hasFinished(c *AttemptReport, warnedAt job.Time) bool {
	signal := r.Request.Recovery.CheckpointSignal
	if c.OOM || c.Result.ExitCode != 0 || c.Result.Signal != 0 || signal.Number != 0 && !c.SignalUnheard {
		return false
	}
	last := r.lastEndedStep()
	return !slices.ContainsFunc(r.allSteps(), func(s job.Step) bool {
		wasWarned := s.IsActive() || s.End >= warnedAt-eventClockSlack
		// The report speaks for other nodes only if the step has run on its node too, and began after the warning.
		wasSpared := c.SignalUnheard && slices.Contains(s.Nodes, r.Alloc.BatchNode) && (len(s.Nodes) == 1 || s.Start > warnedAt+eventClockSlack)
		wasSignaled := signal.Number != 0 && !signal.Shell && !wasSpared
		hasFailedLast := last != nil && s.ID == last.ID && s.State != job.Completed
		return s.ExitCode == job.ExitSaved || wasWarned && (wasSignaled || hasFailedLast)
	})
}

// applyCheckpointExit applies the report of a script's exit if the job has answered a warning and
// restarts in place, and reports whether it did. Otherwise it ends an active attempt that has answered, or
// that has finished in its grace time, and leaves storing r to the caller.
func (m *Machine) applyCheckpointExit(r *jobRow, c *AttemptReport, n *partition.Node, at int) bool {
	isExit := c.Ended && !c.NodeFault && !c.TimedOut && r.RunsScriptOn(at)
	if !isExit || !r.Request.WantsCheckpointWarnings() || !r.State.IsActive() || r.Alloc.Recovery.StopsAllNodes() {
		return false
	}
	end := m.reportedEnd(r, c)
	// The nodes of another component may have given the warning first.
	isOtherNearLimit := slices.ContainsFunc(m.work.warnedWith(&r.Job), func(other *job.Job) bool { return isNearLimit(other, end) })
	cause, since := r.outstandingWarning(end, c.WarnedOfTimeLimit || isOtherNearLimit)
	cause = cmp.Or(cause, r.Attempt.Answered)
	if cause == 0 || r.Attempt.Answered == 0 && m.work.withStepsOfComponents(r).hasFinished(c, since) {
		m.withdrawPreemption(r, c, end)
		return false
	}
	if c.Result.ExitCode == 0 && c.Result.Signal == 0 && len(c.MissingResults) == 0 || c.StoppedWithResults {
		r.HasDeliveredResults = true
	}
	m.stopForWarning(r, cause, end)
	if r.State.IsActive() {
		m.applyStopReport(r, c, n, at)
		return true
	}
	r.setScriptResult(c.Result)
	return false
}

// withdrawPreemption gives an attempt that has finished in its grace time its own outcome.
func (m *Machine) withdrawPreemption(r *jobRow, c *AttemptReport, end job.Time) {
	cancel := r.Attempt.Cancel
	if cancel == nil {
		return
	}
	if cancel.Cause == job.CauseUsageLimit {
		r.Attempt.Result.SystemComment = ""
	}
	r.Attempt.Cancel = nil
	r.setEnding(job.Ending{})
	m.withdrawGraceOfComponents(&r.Job)
	m.endExited(r, c, end)
	if r.IsStagingOut() && cancel.Cause != job.CauseUsageLimit { // the preemptor still waits
		m.cancelStageOut(r, cancel)
	} else {
		r.Preemption = nil
	}
}

// answerByRequeue treats a requeue by the job's owner as the answer to a warning, which is how frameworks use it. It
// reports whether there is such a warning, in which case it has stored any change to r.
func (m *Machine) answerByRequeue(r *jobRow) bool {
	if m.actor.UID != r.Owner.UID || !r.Request.WantsCheckpointWarnings() || r.Attempt.Phase < job.PhaseRunning || r.IsTerminal() {
		return false
	}
	resumesAtLimit := m.work.cluster.Recovery.ResumeAfterTimeLimit
	answerer := cmp.Or(m.work.decidingLeader(&r.Job), &r.Job)
	if cause := answerer.Attempt.Ending.Cause; answerer.State.HasEnded() { // another rank has answered, or the time is up
		return cause.IsPlanned() && (cause != job.CauseTimeLimit || resumesAtLimit)
	}
	now := m.work.now
	cause, _ := r.outstandingWarning(now, resumesAtLimit && isNearLimit(&r.Job, now+eventClockSlack))
	if cause != 0 && !r.Alloc.Recovery.StopsAllNodes() {
		m.stopForWarning(r, cause, now)
		m.store(r)
	}
	return cause != 0
}

// stopForWarning interrupts an attempt that has answered a warning at the given time. The caller stores the row.
func (m *Machine) stopForWarning(r *jobRow, cause job.Cause, at job.Time) {
	e := lifecycle.Event{At: at, Comment: fmt.Sprintf("stopped after the checkpoint warning (%s)", cause)}
	if cause == job.CauseUsageLimit {
		e.Comment = "" // it describes the limit already
	}
	if cause == job.CauseDrain {
		isLeaving := false
		for _, share := range r.Alloc.Nodes {
			if evidence := m.work.drainCause(&r.Job, &share, m.work.now); evidence != "" && r.State.IsActive() {
				isLeaving = true
				e.Why = job.Interruption{Node: share.Name, Evidence: evidence}
				e.Lost = share.Node
				if m.work.Node(share.Node).Stop != nil {
					e.Comment = "stopped after the checkpoint warning, because " + stopEvidence
				}
				m.terminate(r, &job.Cancel{Cause: cause}, e)
			}
		}
		if isLeaving {
			return
		}
		e.Why = m.work.explainDrainElsewhere(&r.Job)
	}
	m.terminate(r, &job.Cancel{Cause: cause}, e)
}

// explainDrainElsewhere returns why a job stops after the warning of a drain, although none of its own nodes is draining.
func (s *Snapshot) explainDrainElsewhere(j *job.Job) job.Interruption {
	first := j.Attempt.Drains.Nodes[0]
	name := j.Alloc.NodeName(first)
	for _, other := range s.warnedWith(j) {
		for _, share := range other.Alloc.Nodes {
			if evidence := s.drainCause(other, &share, s.now); evidence != "" {
				return job.Interruption{Node: share.Name, Evidence: evidence}
			}
			if share.Node == first {
				name = share.Name
			}
		}
	}
	return job.Interruption{Node: name, Evidence: "the drain has been canceled"}
}

// grantTimeToSave gives a job with --checkpoint-signal a grace time. If it is preempted without one, that replaces the wait between
// SIGTERM and SIGKILL, so that the preemptor's longest wait stays the same. At a usage limit it is the time that the job has asked for,
// within a bound, because the job spends what is no longer there.
func (m *Machine) grantTimeToSave(r *jobRow, c *job.Cancel) {
	switch {
	case !r.Request.WantsCheckpointWarnings() || !r.IsUndisturbed():
	case c.Cause == job.CausePreemption && c.Grace == 0:
		c.Grace = m.work.cluster.Timers.KillWait
		c.SkipKillWait = true
	case c.Cause == job.CauseUsageLimit:
		c.Grace = max(1, min(uint32(r.Request.Recovery.CheckpointSignal.Before), uint32(maxMoveTime/time.Second)))
	}
}
