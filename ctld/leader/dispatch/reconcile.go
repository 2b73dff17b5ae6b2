package dispatch

import (
	"fmt"

	"muster/api/pb"
	"muster/ctld/nodes/nodeconn"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// heldShareOn returns the index of the share that j still holds on node n, or -1. j may be nil.
func heldShareOn(j *job.Job, n job.NodeID) int {
	if j == nil {
		return -1
	}
	return heldShare(j, j.Alloc.ShareIndex(n))
}

// heldShare returns i if j still holds the share at index i of its allocation, and -1 otherwise. A
// parked share (see job.Allocation.IsParked) counts as not held, because its node has already cleaned
// up, unless the node keeps data.
func heldShare(j *job.Job, i int) int {
	if i < 0 {
		return -1
	}
	if !j.HoldsResources() || !j.Alloc.Nodes[i].HoldsResources() || j.Alloc.IsParkedWithoutData(i) {
		return -1
	}
	return i
}

// shouldRun reports whether the current attempt of an allocated job should keep running.
func shouldRun(j *job.Job) bool { return j.State.IsActive() && j.Attempt.Cancel == nil }

// shouldRunOn is like shouldRun for the node at index i of the allocation.
func shouldRunOn(j *job.Job, i int) bool {
	share := &j.Alloc.Nodes[i]
	return shouldRun(j) && !share.MustStop() && !share.HasParkedData()
}

// shouldKeepData reports whether j may run its script again with the node at index i of the allocation.
func shouldKeepData(j *job.Job, i int) bool {
	return j.Alloc.Recovery.StopsAllNodes() && j.Alloc.Nodes[i].IsInUse() && !j.Alloc.Nodes[i].IsReturning()
}

// reconcile compares a job with what the node was last sent about it, and adds the difference to
// the session's pending message. j is nil if the job was purged. i is the index of the share that
// it holds on the node, or -1.
func (s *Session) reconcile(snap *state.Snapshot, id job.ID, j *job.Job, i int) {
	t := s.attempts[id]
	if t != nil && (i < 0 || t.attempt.Attempt != j.Attempt.Number) {
		s.forget(id, t)
		t = nil
	}
	if i < 0 || j.IsBooting() && shouldRun(j) {
		return
	}
	if t == nil {
		t = newSentAttempt(j)
		if shouldRunOn(j, i) {
			n := snap.Node(s.node)
			if n == nil || n.BootID != s.hello.BootId {
				return // the node is about to register with a new boot ID
			}
			s.addLaunch(s.pendingUpdate(), snap, n, j, i)
			if runsScript(j, n.ID) {
				s.pendingUpdate().Notices = append(s.pendingUpdate().Notices, earlierFaultNotices(snap, j)...)
				t.recoveryNotice = 0
			}
			s.d.cfg.Log.Debug("sending job to node", "job", id, "attempt", j.Attempt.Number, "node", s.name, "index", snap.Index())
		}
		s.attempts[id] = t
	}
	s.sendNotices(j, i, t)
	if d := s.nextDesired(snap, j, i, t); d != nil {
		s.pendingUpdate().Attempts = append(s.pendingUpdate().Attempts, d)
	}
}

// nextDesired returns the desired value of j's attempt for the node at index i, and records it in t as sent. It returns
// nil if the node does not need it.
func (s *Session) nextDesired(snap *state.Snapshot, j *job.Job, i int, t *sentAttempt) *pb.DesiredAttempt {
	d := desiredOn(snap, j, i, &t.desired, s.d.cfg.Core.Now())
	if !d.stops && j.NodeFailAction() == job.NodeFailContinue {
		d.nodeListVersion = s.d.describeJob(snap, j).nodeList().Version
	}
	if t.hasDesired && d == t.desired {
		return nil
	}
	t.desired = d
	t.hasDesired = true
	if d.stops && t.ended && j.Alloc.Lease == 0 && !j.IsStagingOut() && !d.runsEpilog {
		return nil // the node cleans up on its own; with a lease, it waits to learn whether to keep the data
	}
	return s.encodeDesired(snap, j, &d)
}

// sendNotices adds the messages for j's user that the node at index i has not been sent.
func (s *Session) sendNotices(j *job.Job, i int, t *sentAttempt) {
	send := func(n *pb.Notice) { s.pendingUpdate().Notices = append(s.pendingUpdate().Notices, n) }
	for _, f := range j.FaultsAfter(t.fault) {
		t.fault = f.Number
		send(faultNotice(j, &f))
	}
	if number := lastNotice(j); number != t.notice {
		t.notice = number
		send(&pb.Notice{Attempt: toAttempt(j), Text: j.Notice.Text, Plain: j.Notice.IsAdvice})
	}
	if notice := j.RecoveryNotice(); notice.Number > t.recoveryNotice && j.Alloc.BatchNode == s.node {
		t.recoveryNotice = notice.Number
		send(newNotice(j, notice.Text))
	}
	if j.WasPreempted() && !t.desired.stops && !shouldRunOn(j, i) {
		send(newNotice(j, fmt.Sprintf("job %d is being %s", j.ID, j.Preemption)))
	}
}

// newNotice returns a message about an interruption, which is no error for a job that is prepared for it.
func newNotice(j *job.Job, text string) *pb.Notice {
	return &pb.Notice{Attempt: toAttempt(j), Text: text, Plain: j.HasRecoveryOptions()}
}

// addLaunch adds the launch of j's share i on node n to desired. A panic leaves out only this job,
// which would otherwise break every sync of its nodes.
func (s *Session) addLaunch(desired *pb.DesiredState, snap *state.Snapshot, n *partition.Node, j *job.Job, i int) {
	add := func() {
		desired.Launch = append(desired.Launch, s.newLaunch(snap, n, j, i))
		if !runsScript(j, n.ID) {
			return
		}
		if short := job.FindShortShare(snap.Components(j)...); short != nil {
			desired.Notices = append(desired.Notices, &pb.Notice{Attempt: toAttempt(j), Text: short.String(), Plain: true})
		}
	}
	if !s.d.cfg.Guard.Do("job launch", add, "job", j.ID, "node", s.name) {
		s.d.lastDescription = jobDescription{}
	}
}

// forget drops an attempt that no longer holds resources on the node. Unless the node released it
// itself, the node is told to kill it; this happens when the node was marked down, for example.
func (s *Session) forget(id job.ID, t *sentAttempt) {
	delete(s.attempts, id)
	if t.released {
		return
	}
	s.pendingUpdate().Attempts = append(s.pendingUpdate().Attempts, newKill(t.attempt, s.d.cfg.Core.Now()))
}

// lastNotice returns the number of j's latest notice, or 0 if it has none. A notice that was not
// delivered before the node's stream broke is not sent again.
func lastNotice(j *job.Job) uint32 {
	if j.Notice == nil {
		return 0
	}
	return j.Notice.Number
}

// pendingUpdate returns the message that collects the node's changes for the current snapshot,
// creating it if necessary.
func (s *Session) pendingUpdate() *pb.DesiredState {
	if s.pending == nil {
		s.pending = &pb.DesiredState{}
		s.d.dirty = append(s.d.dirty, s)
	}
	return s.pending
}

// flush sends the pending message, if there is one.
func (s *Session) flush(snap *state.Snapshot) {
	if s.pending == nil {
		return
	}
	m := s.d.newMessage(snap)
	m.Desired = s.pending
	s.pending = nil
	nodeconn.SendDesired(s.out, m)
}

// clockLagMS returns how far behind state time the attempt clock of a new launch starts. An outage
// that delayed the launch counts neither as run time nor toward the time limit.
func (s *Session) clockLagMS(snap *state.Snapshot, j *job.Job) int64 {
	now := s.d.cfg.Core.Now()
	resumeAt := now
	switch {
	case j.IsUnconfirmed():
		resumeAt = j.Alloc.UnconfirmedSince
	case now.Sub(snap.Now()) > state.MaxEntryGap: // the next entry will record an outage
		resumeAt = snap.Now()
	}
	return int64(j.Alloc.ClockLag + now - resumeAt)
}

// endMS returns the time on the attempt clock at which the node should terminate the attempt on its
// own, or 0 for never. There is no such time while the time limit is paused.
func endMS(snap *state.Snapshot, j *job.Job) int64 {
	if j.Times.LimitEnd == 0 || j.IsLimitPaused() {
		return 0
	}
	var overTimeMS int64
	if c := snap.Cluster(); c != nil {
		overTimeMS = int64(c.Timers.OverTimeLimit) * 60_000
	}
	return int64(j.Times.LimitEnd-j.Alloc.ClockLag) + overTimeMS
}

// newSentAttempt returns the record for an attempt that is new to the session. Its past notices count as sent.
func newSentAttempt(j *job.Job) *sentAttempt {
	return &sentAttempt{attempt: toAttempt(j), notice: lastNotice(j), fault: j.LastFault(), recoveryNotice: j.RecoveryNotice().Number}
}

func toAttempt(j *job.Job) *pb.Attempt {
	a := &pb.Attempt{Job: uint32(j.ID), Attempt: j.Attempt.Number}
	if j.Alloc != nil {
		a.AllocatedMs = int64(j.Alloc.AllocatedAt)
	}
	return a
}
