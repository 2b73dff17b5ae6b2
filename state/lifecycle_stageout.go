package state

import (
	"cmp"
	"slices"
	"time"

	"muster/internal/english"
	"muster/job"
	"muster/partition"
)

// An attempt with --stage-out ends like any other, but then passes through a job.StageOutPhase. Each node
// copies the results before it reports its release, and says in that report if it has failed.

// beginStageOut starts the stage-out of an attempt that has just ended, if it has one.
func (m *Machine) beginStageOut(r *jobRow) {
	if len(r.Request.Staging.Out) == 0 {
		return
	}
	now := m.work.now
	scratch := &m.work.cluster.Scratch
	limitEnd := r.Times.LimitEnd
	if c := r.Attempt.Cancel; c != nil && !c.Cause.IsPlanned() || r.State == job.NodeFail {
		limitEnd = now
	}
	deadline := job.StageOutDeadline(now, limitEnd, time.Duration(scratch.CopyTimeout)*time.Second, time.Duration(scratch.StageOutOverrun)*time.Second)
	if r.IsBeingPreempted() {
		deadline = m.preemptedStageOutEnd(r.Attempt.Cancel)
	}
	r.Enter(job.PhaseStagingOut)
	r.editAlloc().StageOut = &job.StageOutPhase{RunEnd: r.Times.End, Began: now, Deadline: deadline}
}

// preemptedStageOutEnd returns the deadline for the stage-out of a preempted job. The preemptor waits no longer than
// for a job that ignores SIGTERM.
func (m *Machine) preemptedStageOutEnd(c *job.Cancel) job.Time {
	graceEnd := c.At + job.Time(c.Grace)*1000
	if c.SkipKillWait {
		return graceEnd
	}
	return max(graceEnd, m.work.now) + job.Time(m.work.cluster.Timers.KillWait)*1000
}

// cancelStageOut brings the deadline of a stage-out forward: to now or, for a preemption, to the end of the grace time.
// The caller stores the row.
func (m *Machine) cancelStageOut(r *jobRow, c *job.Cancel) {
	deadline := m.work.now
	if c.FinalState == job.Preempted {
		deadline = m.preemptedStageOutEnd(c)
	}
	phase := *r.Alloc.StageOut
	if phase.Cancel == nil || c.FinalState == job.Cancelled {
		phase.Cancel = c
	}
	phase.Deadline = min(phase.Deadline, deadline)
	r.editAlloc().StageOut = &phase
}

// noteStageOut records the outcome of the stage-out on the share at the given index, whose release c reports. a must be
// a private copy of j's allocation.
func (m *Machine) noteStageOut(j *job.Job, a *job.Allocation, at int, c *AttemptReport) {
	if c.Unsaved != nil {
		m.markUnsaved(j, a, at, *c.Unsaved)
	}
	if a.StageOut == nil {
		return
	}
	phase := *a.StageOut
	phase.Notice = cmp.Or(phase.Notice, c.ResultsNotice)
	end := min(m.work.now, phase.Deadline)
	if c.At != 0 {
		end = min(end, c.At+a.ClockLag)
	}
	// The user does not pay for an outage of the controllers, during which only the script's node has begun.
	from := phase.Began
	if end < from {
		from = phase.RunEnd
	}
	phase.Took = max(phase.Took, end-from)
	if share := &a.Nodes[at]; len(phase.Missing) > 0 && share.IsWorking() && !a.IsBatchShare(at) {
		isFound := func(i uint32) bool { return c.Unsaved == nil || !slices.Contains(c.Unsaved.Missing, i) }
		phase.Missing = slices.DeleteFunc(slices.Clone(phase.Missing), isFound)
	}
	a.StageOut = &phase
}

// markUnsaved records that the results on the share at the given index were not saved. a must be a private copy of j's
// allocation.
func (m *Machine) markUnsaved(j *job.Job, a *job.Allocation, at int, u job.UnsavedResults) {
	share := &a.Nodes[at]
	share.Unsaved = true
	u.Node = share.Name
	u.IsSuperseded = share.HasFailed()
	if n := m.work.Node(share.Node); n != nil && u.Dir == "" {
		u.Dir = job.ScratchDir(cmp.Or(n.Scratch, job.UnknownDataDir+"scratch"), n.Name, j.ID, j.Attempt.Number-share.DataRestarts)
	}
	if a.Unsaved == nil || !u.IsSuperseded && (a.Unsaved.IsSuperseded || len(a.Unsaved.Missing) > 0 && len(u.Missing) == 0) {
		a.Unsaved = &u
	}
}

// loseResults records that the node of the share at the given index was lost before it had staged out. That is no fault
// of a job that has completed, so it may run again. The caller stores the row.
func (m *Machine) loseResults(r *jobRow, at int, why job.Interruption) {
	if share := &r.Alloc.Nodes[at]; !r.IsStagingOut() || !share.HoldsResources() || !share.HasRank() {
		return
	}
	m.noteStageOut(&r.Job, r.editAlloc(), at, &AttemptReport{Unsaved: &job.UnsavedResults{Cause: "the node was lost"}})
	if r.State == job.Completed && hasOwnOutcome(&r.Job) && r.Alloc.StageOut.Cancel == nil {
		m.blameNode(r, why)
	}
}

// stopStageOuts ends the stage-outs on a node that has been set down although it responds.
func (m *Machine) stopStageOuts(n *partition.Node) {
	for _, id := range m.jobsOn(n.ID) {
		if !m.work.Job(id).IsStagingOut() {
			continue
		}
		m.flushBatched()
		r := m.edit(id)
		m.cancelStageOut(r, &job.Cancel{At: m.work.now, Cause: job.CauseNodeDown, FinalState: job.NodeFail, Reason: job.ReasonNodeDown})
		m.put(r)
	}
}

// concludeStageOut ends the stage-out of an attempt whose nodes have all been released, and settles its outcome.
func (m *Machine) concludeStageOut(r *jobRow) {
	phase := r.Alloc.StageOut
	r.Enter(job.PhaseCleaning)
	r.Times.End = max(r.Times.End, phase.RunEnd+phase.Took)
	if u := r.Alloc.Unsaved; u != nil && len(u.Missing) > 0 && len(phase.Missing) == 0 { // the nodes complement each other
		r.editAlloc().Unsaved = nil
		for i := range r.Alloc.Nodes {
			r.Alloc.Nodes[i].Unsaved = false
		}
	}
	if phase.Notice != "" {
		r.addComment(phase.Notice)
	}
	unsaved := r.Alloc.Unsaved
	if unsaved != nil {
		r.addComment(describeUnsaved(r.Alloc))
		r.HasDeliveredResults = false
		// The attempt may have finished the job, and the next would then succeed without the results. A preemption
		// routinely cuts a copy short.
		hasSucceeded := r.Attempt.Result.ExitCode == 0 && r.Attempt.Result.Signal == 0
		if hasSucceeded && !unsaved.IsSuperseded && r.IsRequeuing() && r.Attempt.Ending.Cause.IsPlanned() && r.State != job.Preempted && phase.Cancel == nil {
			m.requestAction(r, job.CauseRequeue, job.ActionRequeueHold)
		}
	}
	c := phase.Cancel
	switch {
	case unsaved == nil || unsaved.IsSuperseded || r.State != job.Completed:
		if c != nil && r.Attempt.Cancel == nil && r.WasPreempted() { // it has kept its own outcome
			r.Preemption = nil
		}
		return
	case c == nil:
		r.setOutcome(job.Failed, job.ReasonStageOutFailed)
	default:
		r.setCancelled(c)
		m.requestAction(r, c.Cause, c.Requested)
	}
	r.Attempt.Result.ExitCode = 1 // for sbatch --wait
}

// describeUnsaved returns the text for a job's SystemComment.
func describeUnsaved(a *job.Allocation) string {
	others := 0
	for i := range a.Nodes {
		if a.Nodes[i].Unsaved && a.Nodes[i].Name != a.Unsaved.Node {
			others++
		}
	}
	if others == 0 {
		return a.Unsaved.String()
	}
	return a.Unsaved.String() + "; likewise on " + english.Count(others, "other node") + ", which muster why lists"
}
