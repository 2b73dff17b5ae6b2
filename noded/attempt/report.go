package attempt

import (
	"cmp"
	"maps"
	"slices"

	"muster/api/pb"
	"muster/internal/faults"
	"muster/noded/attempt/lifecycle"
	"muster/noded/hook"
	"muster/noded/link"
)

// postReport is report for callers outside the event loop, which must not use r afterwards.
func (a *runner) postReport(r *pb.Report) { a.post(func() { a.report(r) }) }

// report writes r to the journal and sends it to the leader once it is on disk. The attempt's
// files are removed only after its final report is durable.
func (a *runner) report(r *pb.Report) {
	s := a.set
	r.Attempt = a.launch.Attempt
	r.Detail = link.Truncate(r.Detail)
	r.DrainReason = link.Truncate(r.DrainReason)
	s.cfg.Log.Debug("reporting job", "job", a.key.Job, "attempt", a.key.Attempt, "ended", r.Ended, "code", r.ExitCode, "signal", r.ExitSignal,
		"failed", r.Failed, "released", r.Released, "detail", r.Detail)
	s.cfg.Journal.AssignNumber(r)
	s.unsent[r.Number] = r
	if s.diskFault != nil {
		s.send(r)
	}
	s.cfg.Journal.Put(r, func() {
		if r.Released {
			s.cfg.Preparer.RemoveFiles(a.launch)
		}
		s.cfg.Loop.Post(s.ctx, func() { a.handleReportDurable(r) })
	})
	if r.Released && a.phase != lifecycle.Released { // an abandoned cleanup may complete after all
		a.enter(lifecycle.Released)
	}
	if s.allReleased() || a.hooks.Dir != "" && a.launch.LeaseS != 0 { // a restart in place may be waiting
		s.cfg.Journal.FlushSoon()
	}
}

// allReleased reports whether every attempt has queued its final report, so that the node is
// otherwise idle.
func (s *Set) allReleased() bool {
	for _, a := range s.runners {
		if a.phase != lifecycle.Released {
			return false
		}
	}
	return true
}

// handleReportDurable sends a report that has reached the disk, and forgets the attempt if the
// report was its last.
func (a *runner) handleReportDurable(r *pb.Report) {
	s := a.set
	if faults.Enabled(faults.DropReport) && r.Number%10 == 0 {
		s.cfg.Journal.Delete(r.Number) // injected fault: the report is lost
		delete(s.unsent, r.Number)
	} else if s.unsent[r.Number] != nil {
		s.send(r)
	}
	if !r.Released || s.runners[a.key] != a {
		return
	}
	if a.launch.Batch {
		s.cfg.Shepherd.Ack(a.key)
	}
	if !a.hooks.MountNamespace.IsEmpty() {
		s.cfg.Shepherd.Release(a.key)
	}
	s.guard(a.key, func() { a.hooks.Observe(hook.Removed) })
	s.Steps.Forget(s.ctx, a.key)
	s.cfg.Usage.Forget(a.key)
	delete(s.runners, a.key)
	s.noteChange(a)
	a.releasePredecessors()
	if faults.Enabled(faults.StartTwice) && a.launch.Batch {
		s.start(a.launch, a.index) // injected fault: relaunch before it is marked done
	}
	s.done.add(a.key, recentEnd{attempt: a.launch.Attempt, reason: a.end.failure, joinedIn: a.launch.JoinedIn})
	if s.inTheWay[a.key] {
		delete(s.inTheWay, a.key)
		s.cfg.Reconnect() // so that the leader sends the new attempt again
	}
}

// send sends a report that has its number, and keeps it until it is acknowledged.
func (s *Set) send(r *pb.Report) {
	delete(s.unsent, r.Number)
	s.unacked[r.Number] = r
	s.cfg.Checks.SendUnsent() // the health report may explain why the job ended
	s.cfg.Send(&pb.FromNode{Report: r})
}

// release reports, without the journal, that an attempt of which nothing runs has left the node. If r is lost, the leader
// asks for the attempt again.
func (s *Set) release(r *pb.Report) {
	r.Released = true
	r.Detail = link.Truncate(r.Detail)
	s.cfg.Journal.AssignNumber(r)
	s.send(r)
}

// SetDiskFault tells why the data directory takes no writes, or nil if it does. Meanwhile the node rejects the batch scripts
// that it has not launched. Its other new attempts wait, because their jobs may already run elsewhere. It also sends reports
// ahead of the journal. That is safe, because an attempt's record and its exit status are kept until its last report is on disk.
func (s *Set) SetDiskFault(err error) {
	isNew := err != nil && s.diskFault == nil
	s.diskFault = err
	if !isNew {
		return
	}
	for _, number := range slices.Sorted(maps.Keys(s.unsent)) {
		s.send(s.unsent[number])
	}
	for k, a := range s.runners {
		if a.phase == lifecycle.Preparing && a.launch.Batch {
			s.rejectForDisk(a.launch)
			s.guard(k, a.kill)
		}
	}
}

func (s *Set) rejectForDisk(l *pb.Launch) {
	s.cfg.Log.Warn("rejecting job", "job", l.Attempt.GetJob(), "attempt", l.Attempt.GetAttempt(), "err", s.diskFault)
	s.release(&pb.Report{Attempt: l.Attempt, Failed: true, NodeFault: true, Rejected: true, Detail: s.diskFault.Error()})
}

// Acknowledge drops a report that the leader has acknowledged.
func (s *Set) Acknowledge(number uint64) {
	r := s.unacked[number]
	if r == nil {
		return
	}
	delete(s.unacked, number)
	s.cfg.Journal.Delete(number)
	if a := s.find(r.Attempt); a != nil && r.NodeFault && a.end.onFaultAcked != nil {
		a.end.onFaultAcked()
	}
}

// Unacked returns the reports that the leader has not acknowledged, in sequence order.
func (s *Set) Unacked() []*pb.Report {
	return slices.SortedFunc(maps.Values(s.unacked), func(a, b *pb.Report) int { return cmp.Compare(a.Number, b.Number) })
}
