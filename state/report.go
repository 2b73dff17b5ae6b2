package state

import (
	"fmt"
	"slices"

	"muster/job"
	"muster/partition"
)

// maxLaunchFailures is the number of consecutive launch failures after which a job is held.
const maxLaunchFailures = 3

// oomSignal is the signal number in Slurm's exit code for a job that ran out of memory (0:125).
const oomSignal = 125

// apply processes the report. A report about an earlier attempt or an earlier boot of the node
// changes nothing.
func (c *Report) apply(m *Machine) Result {
	r := m.edit(c.Job)
	n := m.work.NodeNamed(c.Node)
	switch {
	case r == nil:
		return Result{Code: Stale, Text: fmt.Sprintf("job %d is not known", c.Job)}
	case n == nil:
		return Result{Code: Stale, Text: fmt.Sprintf("node %s is not known", c.Node)}
	case r.Attempt != c.Attempt || r.Alloc == nil:
		return Result{Code: Stale, Text: fmt.Sprintf("job %d is at attempt %d, not %d", c.Job, r.Attempt, c.Attempt)}
	case c.BootID != "" && c.BootID != n.BootID:
		return Result{Code: Stale, Text: fmt.Sprintf("node %s has booted since", c.Node)}
	}
	at := r.Alloc.OnNode(n.ID)
	if at < 0 || r.Alloc.Nodes[at].Released {
		return Result{Code: Stale, Text: fmt.Sprintf("job %d holds nothing on node %s", c.Job, c.Node)}
	}
	if c.Drain != "" {
		m.drainAfterFailure(n, c.Drain)
	}
	batch := r.Alloc.BatchNode == n.ID || r.Alloc.BatchNode == 0 && at == 0
	switch {
	case r.State.Active() && !r.Alloc.Nodes[at].Leaving:
		m.endFromReport(r, c, batch)
	case r.Cancel != nil && c.Ended && batch:
		r.setScriptResult(c.Result) // the earlier termination has already decided the state
	}
	switch {
	case c.Released || c.Failed:
		r.Alloc = releaseShare(r.Alloc, at)
		r.Alloc.Joules += c.Joules
	case c.Staged:
		r.Alloc = markStaged(r.Alloc, at)
	}
	m.finishConfiguring(r)
	if r.State.Active() {
		m.put(r)
	} else {
		m.finish(r)
	}
	return Result{Jobs: []job.ID{c.Job}}
}

// drainAfterFailure drains a node whose prolog or epilog failed (slurm.conf(5), Prolog and
// Epilog). A node that is already drained keeps its reason.
func (m *Machine) drainAfterFailure(old *partition.Node, reason string) {
	if old.Admin&partition.NodeDrain != 0 {
		return
	}
	n := *old
	n.Admin |= partition.NodeDrain
	m.setNodeReason(&n, reason, "root")
	m.putNode(n)
}

// endFromReport ends an active attempt if the report says that it has ended. batch is set if the
// report comes from the node that runs the batch script.
func (m *Machine) endFromReport(r *jobRow, c *Report, batch bool) {
	at := c.At
	if latest := max(m.work.now, c.Latest); at < r.Times.Start || at > latest {
		at = m.work.now
	}
	switch {
	case c.Failed:
		m.endLaunchFailed(r, c, at)
	case c.Ended && batch:
		m.endExited(r, c, at)
	case c.TimedOut && !c.Ended && !c.Released:
		m.endTimedOut(r, at)
	case c.Released && (batch || r.Alloc.Unreleased() == 1):
		// Everything is cleaned up but no exit status was seen, so this cannot count as success.
		m.endAttempt(r, job.NodeFail, job.ReasonNodeDown, at)
	}
}

// endTimedOut ends an attempt that its node has started to kill for exceeding the time limit. The
// node reports the script's exit status later.
func (m *Machine) endTimedOut(r *jobRow, at job.Time) {
	if r.Cancel == nil {
		r.Cancel = &job.Cancel{At: m.work.now, To: job.Timeout, Reason: job.ReasonTimeLimit}
		m.endAttempt(r, job.Timeout, job.ReasonTimeLimit, at)
	}
}

// endExited ends an attempt with the state implied by the batch script's exit status. A committed
// termination request takes precedence.
func (m *Machine) endExited(r *jobRow, c *Report, at job.Time) {
	state, reason := job.Completed, job.ReasonNone
	res := c.Result
	switch {
	case c.OOM:
		state = job.OutOfMemory
		reason = job.ReasonOutOfMemory
		res.ExitCode = 0
		res.Signal = oomSignal
	case c.TimedOut:
		state = job.Timeout
		reason = job.ReasonTimeLimit
	case res.Signal != 0:
		state = job.Failed
		reason = job.ReasonRaisedSignal
	case res.ExitCode != 0:
		state = job.Failed
		reason = job.ReasonNonZeroExitCode
	}
	r.LaunchFails = 0
	m.endAttempt(r, state, reason, at)
	r.setScriptResult(res)
}

// setScriptResult stores the exit status and usage of the batch script of an ended attempt,
// keeping the other fields of its result.
func (r *jobRow) setScriptResult(res job.Result) {
	res.By = r.End.By
	res.ByUser = r.End.ByUser
	res.FailedNode = r.End.FailedNode
	res.Derived = r.End.Derived
	res.DerivedSig = r.End.DerivedSig
	r.End = res
}

// endLaunchFailed ends an attempt that could not be launched. A requeueable job is requeued, and
// held after maxLaunchFailures attempts; any other job fails.
func (m *Machine) endLaunchFailed(r *jobRow, c *Report, at job.Time) {
	r.LaunchFails = min(r.LaunchFails+1, maxLaunchFailures)
	if c.Drain != "" { // the prolog failed, so hold the job at once
		r.LaunchFails = maxLaunchFailures
	}
	r.Detail = c.Detail
	m.endAttempt(r, job.Failed, job.ReasonJobLaunchFailure, at)
	if r.Flags&requeueFlags == 0 && r.State == job.Failed && isRequeueable(r) {
		r.Flags |= job.Requeued | job.LaunchFailed
	}
	r.End.FailedNode = c.Node
	r.End.SystemComment = c.Detail
	r.End.ExitCode = 1
}

// requeueFlags are the flags that send an ended job back to the queue.
const requeueFlags = job.Requeued | job.RequeueHold | job.SpecialExit

// isRequeueable reports whether a job may be requeued automatically.
func isRequeueable(r *jobRow) bool { return r.Request.Requeue && !r.Request.Interactive }

// endAttempt sets the end state of an active row: the one in its termination request if it has
// one, otherwise the given state. The caller must then call finish.
func (m *Machine) endAttempt(r *jobRow, state job.State, reason job.Reason, at job.Time) {
	r.End = job.Result{}
	r.Flags &^= job.Configuring | job.Stopped
	if c := r.Cancel; c != nil {
		state = c.To
		reason = c.Reason
		r.Flags |= c.Flags & requeueFlags
		if state == job.Cancelled {
			r.End.By = c.By
			r.End.ByUser = true
		}
	}
	if r.State == job.Suspended {
		r.Times.Suspend = at
	}
	r.State = state
	r.Reason = reason
	r.Times.End = at
	closeSteps(r, at)
	deriveExitCode(r)
}

// releaseShare returns a copy of a with the share at the given index released. A share that the
// job is leaving is removed instead.
func releaseShare(a *job.Allocation, at int) *job.Allocation {
	next := *a
	next.Nodes = slices.Clone(a.Nodes)
	if next.Nodes[at].Leaving {
		next.Nodes = slices.Delete(next.Nodes, at, at+1)
		return &next
	}
	next.Nodes[at].Released = true
	return &next
}
