package dispatch

import (
	"muster/api/pb"
	"muster/ctld/nodeconn"
	"muster/job"
	"muster/state"
)

// shareOn finds what a job still holds on a node; -1 if nothing.
func shareOn(j *job.Job, n job.NodeID) int {
	if j == nil {
		return -1
	}
	return held(j, j.Alloc.OnNode(n))
}

// held is i if the job still holds its share i, else -1.
func held(j *job.Job, i int) int {
	if i < 0 || !j.State.Active() && j.Flags&job.Completing == 0 || j.Alloc.Nodes[i].Released {
		return -1
	}
	return i
}

// wanted tells whether the attempt of a job that holds something should run.
func wanted(j *job.Job) bool { return j.State.Active() && j.Cancel == nil }

// wantedOn is wanted for the part of it in share i.
func wantedOn(j *job.Job, i int) bool { return wanted(j) && !j.Alloc.Nodes[i].Leaving }

// reconcile compares a job's record with what the node was told of it, and adds
// the difference to the session's pending message. j is nil for a purged job; i is
// the share that it holds on the node, or -1.
func (s *Session) reconcile(snap *state.Snapshot, id job.ID, j *job.Job, i int) {
	t := s.told[id]
	if t != nil && (i < 0 || t.attempt != j.Attempt) {
		s.forget(id, t)
		t = nil
	}
	if i < 0 || j.Alloc.Booting && wanted(j) {
		return
	}
	switch {
	case wantedOn(j, i) && t == nil:
		n := snap.Node(s.node)
		if n == nil || n.BootID != s.hello.BootId {
			return // it is about to register with another boot
		}
		s.told[id] = &told{attempt: j.Attempt, endMS: s.endMS(snap, j), suspended: j.State == job.Suspended, notice: noticed(j), staging: j.Flags&job.Configuring != 0}
		s.change().Launch = append(s.change().Launch, s.launch(snap, n, j, i))
		if j.State == job.Suspended {
			s.change().Suspend = append(s.change().Suspend, attemptOf(j))
		}
		s.d.cfg.Log.Debug("job is sent to a node", "job", id, "attempt", j.Attempt, "node", s.name, "index", snap.Index())
	case wantedOn(j, i):
		s.adjust(snap, j, t)
	case t == nil:
		s.told[id] = &told{attempt: j.Attempt, ending: true, grace: j.InGrace()}
		s.change().Ending = append(s.change().Ending, ending(j))
	case !t.ending, t.grace && !j.InGrace():
		t.ending = true
		t.grace = j.InGrace()
		if t.ended {
			return // it cleans up by itself
		}
		s.change().Ending = append(s.change().Ending, ending(j))
	}
}

// forget drops an attempt that holds nothing here any more. If it was not the
// node that gave it up (it was declared down, say), the node is told to end it.
func (s *Session) forget(id job.ID, t *told) {
	delete(s.told, id)
	if t.released {
		return
	}
	s.change().Ending = append(s.change().Ending, &pb.Ending{
		Attempt: &pb.Attempt{Job: uint32(id), Attempt: t.attempt}, Now: true, AtMs: int64(s.d.cfg.Core.Now())})
}

// noticed is the number of a job's last notice; 0: there was none. One that nobody was
// told before the node's stream broke is not sent again.
func noticed(j *job.Job) uint32 {
	if j.Notice == nil {
		return 0
	}
	return j.Notice.Number
}

// adjust passes on a new time limit, the beginning of a job that waited for its data, a
// notice, suspension and resumption.
func (s *Session) adjust(snap *state.Snapshot, j *job.Job, t *told) {
	if end := s.endMS(snap, j); end != t.endMS {
		t.endMS = end
		s.change().Limits = append(s.change().Limits, &pb.Limit{Attempt: attemptOf(j), EndMs: end})
	}
	if t.staging && j.Flags&job.Configuring == 0 {
		t.staging = false
		s.change().Begin = append(s.change().Begin, attemptOf(j))
	}
	if number := noticed(j); number != t.notice {
		t.notice = number
		s.change().Notices = append(s.change().Notices, &pb.Notice{Attempt: attemptOf(j), Text: j.Notice.Text})
	}
	suspended := j.State == job.Suspended
	if suspended == t.suspended {
		return
	}
	t.suspended = suspended
	if suspended {
		s.change().Suspend = append(s.change().Suspend, attemptOf(j))
	} else {
		s.change().Resume = append(s.change().Resume, attemptOf(j))
	}
}

// change is the message that the present root's differences are gathered in.
func (s *Session) change() *pb.Desired {
	if s.pending == nil {
		s.pending = &pb.Desired{}
		s.d.altered = append(s.d.altered, s)
	}
	return s.pending
}

// flush sends what was gathered.
func (s *Session) flush(snap *state.Snapshot) {
	if s.pending == nil {
		return
	}
	m := s.d.message(snap)
	m.Desired = s.pending
	s.pending = nil
	nodeconn.SendDesired(s.out, m)
}

// endMS is when the node ends the attempt by itself; 0: never. A suspended
// attempt's time stands still.
func (s *Session) endMS(snap *state.Snapshot, j *job.Job) int64 {
	if j.Times.LimitEnd == 0 || j.State == job.Suspended {
		return 0
	}
	var over int64
	if c := snap.Cluster(); c != nil {
		over = int64(c.Timers.OverTime) * 60_000
	}
	return int64(j.Times.LimitEnd) + over
}

func attemptOf(j *job.Job) *pb.Attempt {
	return &pb.Attempt{Job: uint32(j.ID), Attempt: j.Attempt}
}

// ending says why an attempt ends, for the line in the job's output.
func ending(j *job.Job) *pb.Ending {
	e := &pb.Ending{Attempt: attemptOf(j)}
	c := j.Cancel
	if c == nil {
		e.AtMs = int64(j.Times.End) // ended elsewhere, or by itself
		e.Now = j.State.Active()    // it goes on without this node
		if j.State == job.NodeFail || j.State == job.Failed {
			e.Why = j.State.String()
		}
		return e
	}
	e.AtMs = int64(c.At)
	e.Why = c.To.String()
	if j.InGrace() {
		e.GraceS = c.Grace
	}
	if c.Flags&(job.Requeued|job.RequeueHold|job.SpecialExit) != 0 && c.To != job.Preempted && c.To != job.NodeFail {
		e.Why = "REQUEUED"
	}
	return e
}
