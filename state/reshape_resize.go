package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"muster/event"
	"muster/job"
	"muster/job/lifecycle"
)

// growthWait is how long a job that has stopped in order to grow waits for a full scheduling cycle to name its new
// nodes. It then restarts at its old size.
const growthWait = 15 * time.Second

// shrinkElastic applies job.Shrink or job.TakeOverdue.
func (m *Machine) shrinkElastic(r *jobRow, c *job.Reshape) Result {
	switch {
	case r.Attempt.Cancel != nil:
		return Result{Code: Stale, Text: "it is ending"}
	case c.Op == job.TakeOverdue:
		m.takeOverdueNodes(r)
	case m.beginShrink(r, c):
		m.notePreemptor(c.For)
	default:
		return Result{Code: Stale, Text: "it cannot give up these nodes"}
	}
	return Result{}
}

// beginShrink applies a job.Shrink and stores r, or returns false.
func (m *Machine) beginShrink(r *jobRow, c *job.Reshape) bool {
	returned := r.SharesToReturn(c.Leave)
	if returned == nil {
		return false
	}
	deadline := m.work.now.Add(time.Duration(cmp.Or(c.Grace, m.work.cluster.Timers.KillWait)) * time.Second)
	alloc := r.editAlloc()
	for _, at := range returned {
		share := &alloc.Nodes[at]
		share.ReturnBy = deadline
		share.ReturnFor = c.For
		switch {
		case !alloc.IsParked(at):
		case share.HasParkedData(): // the node has yet to drop it
			share.Stop()
			alloc.Recovery.Fenced = false
			alloc.Recovery.Deadline = m.stopDeadline(alloc)
		default:
			share.FinishStop()
		}
	}
	alloc.AssignTenures(r.Request)
	m.announceResize(r, c.Cause, cmp.Or(alloc.ReturnDeadline(), deadline))
	m.putActive(r)
	return true
}

// announceResize makes the dispatcher warn a job whose allocation is a private copy. The caller stores the row.
func (m *Machine) announceResize(r *jobRow, cause job.ResizeCause, deadline job.Time) {
	pending := &job.PendingResize{Cause: cause, Since: m.work.now, WarnedAt: m.work.now, Warnings: 1, Deadline: deadline}
	if earlier := r.Alloc.Resize; earlier != nil {
		pending.Warnings += earlier.Warnings
		pending.Since = earlier.Since
	}
	r.Alloc.Resize = pending
}

// takeOverdueNodes takes the nodes that a job has not given up in time. It stores r if it changes it.
func (m *Machine) takeOverdueNodes(r *jobRow) {
	switch deadline := r.Alloc.ReturnDeadline(); {
	case deadline == 0 || deadline > m.work.now:
	case r.RestartsToResize():
		m.interrupt(r, lifecycle.For(job.CauseResize))
		m.store(r)
	default:
		m.continueWithout(r, func(s *job.Share) bool { return s.ReturnBy <= m.work.now })
		m.putActive(r)
	}
}

// continueWithout lets a job with --on-node-fail=continue go on without those of its returning nodes that are due. The
// caller stores the row.
func (m *Machine) continueWithout(r *jobRow, isDue func(*job.Share) bool) {
	before := rankCount(r.Alloc)
	var leaving []job.NodeID
	for i := range r.Alloc.Nodes {
		if s := &r.Alloc.Nodes[i]; s.IsReturning() && s.IsWorking() && isDue(s) {
			leaving = append(leaving, s.Node)
			r.markFailedNode(s.Node) // so that its steps do without the tasks
		}
	}
	m.removeNodes(r, func(id job.NodeID) bool { return slices.Contains(leaving, id) })
	m.concludeResize(r, before)
}

// rankCount returns the number of nodes that have a rank in an allocation, including those that have failed or are
// still to be given up.
func rankCount(a *job.Allocation) (n uint32) {
	for _, s := range a.Workers() {
		if s.HasRank() {
			n++
		}
	}
	return n
}

// resizeBetween describes the change of an elastic job from a number of ranks to the allocation next, in which its
// resize or recovery is still pending. It returns false if there is no change.
func (m *Machine) resizeBetween(r *jobRow, before uint32, next *job.Allocation) (job.Resize, bool) {
	resize := job.Resize{At: m.work.now, From: before, To: rankCount(next), Cause: job.ResizeFailure}
	switch {
	case resize.To > resize.From:
		resize.Cause = job.ResizeGrowth
	case next.Resize != nil && !next.Resize.IsGrowth():
		resize.Cause = next.Resize.Cause
	}
	return resize, r.Request.Recovery.Elastic && resize.To != resize.From
}

// concludeResize records and announces a change from the given number of ranks to the job's allocation, which is a
// private copy. The caller stores the row.
func (m *Machine) concludeResize(r *jobRow, before uint32) {
	resize, ok := m.resizeBetween(r, before, r.Alloc)
	if r.Alloc.ReturnDeadline() == 0 {
		r.Alloc.Resize = nil
	}
	r.Alloc.AssignTenures(r.Request)
	if !ok {
		return
	}
	r.Resizes = append(slices.Clip(r.Resizes[max(0, len(r.Resizes)+1-job.MaxResizes):]), resize)
	log := r.editIncidents()
	text := fmt.Sprintf("job %d %s", r.ID, resize)
	if log.NoticeAttempt == r.Attempt.Number && r.Times.Restarted == m.work.now && log.Notice.Text != "" {
		text = fmt.Sprintf("%s, and %s", log.Notice.Text, resize)
	}
	log.Notice = job.Notice{Number: log.Notice.Number + 1, Text: text}
	log.NoticeAttempt = r.Attempt.Number
	described := describeJob(&r.Job, event.JobResized)
	described.Resize = &resize
	m.emit(&event.Event{Type: event.JobResized, Job: described})
}

// grow applies job.Grow.
func (m *Machine) grow(r *jobRow, shares []job.Share) Result {
	if !r.AwaitsGrowth() && (!r.MayGrow() || len(shares) == 0) {
		return Result{Code: Stale, Text: "it cannot grow"}
	}
	next, reason := m.extendAllocation(r, shares)
	switch {
	case reason != "":
		return Result{Code: NoLongerFits, Text: reason}
	case r.IsRecovering():
		m.resumeIn(r, next)
	case r.RestartsToResize():
		r.editAlloc()
		m.announceResize(r, job.ResizeGrowth, moveDeadline(&r.Job, m.work.now))
		m.put(r)
	default:
		before := rankCount(r.Alloc)
		next.Generation++
		updateTotals(next)
		m.chargeResize(r, next, true)
		r.Alloc = next
		m.concludeResize(r, before)
		m.put(r)
	}
	return Result{}
}

// extendAllocation returns a copy of a job's allocation with further workers, or why it cannot have them.
func (m *Machine) extendAllocation(r *jobRow, list []job.Share) (next *job.Allocation, reason string) {
	next = new(*r.Alloc)
	if len(list) > 0 && !r.Request.AllowsSize(next.Size()+uint32(len(list))) {
		return nil, fmt.Sprintf("%d more nodes do not give an allowed size", len(list))
	}
	var names []string
	for _, s := range next.Workers() {
		names = append(names, s.Name)
	}
	missed := r.BroadcastsTo(names...)
	next.Nodes = slices.Clone(next.Workers())
	added := map[job.NodeID]bool{}
	for i := range list {
		share, reason := m.checkNewShare(r, &list[i])
		if reason != "" {
			return nil, reason
		}
		if added[share.Node] || r.Alloc.ShareIndex(share.Node) >= 0 {
			return nil, "node " + share.Name + " is already in the job"
		}
		added[share.Node] = true
		share.Tenure = job.Grown
		share.Segment = list[i].Segment
		share.Tasks = next.Nodes[0].Tasks
		share.MissedBroadcasts = missed
		share.JoinedIn = next.Generation + 1
		next.Nodes = append(next.Nodes, share)
	}
	next.Nodes = append(next.Nodes, r.Alloc.Spares()...)
	next.Departed = slices.DeleteFunc(slices.Clone(next.Departed), func(d job.DepartedNode) bool { return added[d.Node] })
	next.Generation += uint32(len(r.Alloc.Departed) - len(next.Departed)) // NodeListVersion must not fall
	return next, m.assignChannels(&r.Job, next)
}

// limitGrowth keeps an elastic job that its user has shrunk from growing back.
func (r *jobRow) limitGrowth() {
	if !r.Request.Recovery.Elastic {
		return
	}
	request := *r.Request
	size := &request.Size
	size.MaxNodes = r.Alloc.Size()
	size.NodeCounts = slices.DeleteFunc(slices.Clone(size.NodeCounts), func(n uint32) bool { return n > size.MaxNodes })
	r.Request = &request
}
