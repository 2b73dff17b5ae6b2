package state

import (
	"cmp"
	"strings"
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
	if r.Cancel != nil || r.State == job.NodeFail {
		limitEnd = now
	}
	deadline := job.StageOutDeadline(now, limitEnd, time.Duration(scratch.CopyTimeout)*time.Second, time.Duration(scratch.StageOutOverrun)*time.Second)
	if r.IsBeingPreempted() {
		deadline = m.preemptedStageOutEnd(r.Cancel)
	}
	r.Flags |= job.StageOut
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
	a.StageOut = &phase
}

// markUnsaved records that the results on the share at the given index were not saved. a must be a private copy of j's
// allocation.
func (m *Machine) markUnsaved(j *job.Job, a *job.Allocation, at int, u job.UnsavedResults) {
	share := &a.Nodes[at]
	share.Unsaved = true
	u.Node = share.Name
	u.IsSuperseded = share.Failed
	if n := m.work.Node(share.Node); n != nil && u.Dir == "" {
		u.Dir = job.ScratchDir(cmp.Or(n.Scratch, "DATA_DIR/scratch"), n.Name, j.ID, j.Attempt-share.DataRestarts)
	}
	if a.Unsaved == nil || a.Unsaved.IsSuperseded && !u.IsSuperseded {
		a.Unsaved = &u
	}
}

// loseResults records that the node of the share at the given index was lost before it had staged out. That is no fault
// of a job that has completed, so it may run again. The caller stores the row.
func (m *Machine) loseResults(r *jobRow, at int, why job.Interruption) {
	if share := &r.Alloc.Nodes[at]; !r.IsStagingOut() || share.Released || share.Spare || share.Leaving {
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
		cancel := &job.Cancel{At: m.work.now, FinalState: job.NodeFail, Reason: job.ReasonNodeDown}
		if isRequeueable(r) && r.NodeFailAction() != job.NodeFailFail {
			cancel.Flags = job.Requeued
		}
		m.cancelStageOut(r, cancel)
		m.put(r)
	}
}

// concludeStageOut ends the stage-out of an attempt whose nodes have all been released, and settles its outcome.
func (r *jobRow) concludeStageOut() {
	phase := r.Alloc.StageOut
	r.Flags &^= job.StageOut
	r.Times.End = max(r.Times.End, phase.RunEnd+phase.Took)
	unsaved := r.Alloc.Unsaved
	if unsaved != nil {
		r.Result.SystemComment = strings.TrimPrefix(r.Result.SystemComment+"; "+describeUnsaved(r.Alloc), "; ")
	}
	c := phase.Cancel
	switch {
	case unsaved == nil || unsaved.IsSuperseded || r.State != job.Completed:
		if c != nil && r.Cancel == nil && r.WasPreempted() { // it has kept its own outcome
			r.Preemption = nil
		}
		return
	case c == nil:
		r.State = job.Failed
		r.Reason = job.ReasonStageOutFailed
	default:
		r.State = c.FinalState
		r.Reason = c.Reason
		r.Flags |= c.Flags
		if c.FinalState == job.Cancelled {
			r.Result.CancelledBy = c.By
			r.Result.CancelledByUser = c.ByUser
			r.Result.UserCancelled = true
		}
	}
	r.Result.ExitCode = 1 // for sbatch --wait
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
