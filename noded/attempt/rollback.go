package attempt

import (
	"muster/api/pb"
	"muster/noded/hook"
	"muster/noded/shepherd"
)

// After a rollback, the controllers may want an attempt that has ended, or give the numbers of an old attempt to a new one.
// The node copes with both whether or not the rollback was noticed.

// Rewind forgets the Raft indexes at which the attempts were launched, because the controllers have lost those entries.
func (s *Set) Rewind() {
	for _, a := range s.runners {
		a.index = 0
	}
}

// clearTheWay reports whether an attempt from another start has the numbers of id, and kills it. id must wait until it is gone.
func (s *Set) clearTheWay(id *pb.Attempt) bool {
	k := hook.KeyOf(id)
	a := s.runners[k]
	if a == nil || !a.launch.Attempt.HasOtherStart(id) {
		return false
	}
	s.inTheWay[k] = true
	s.guard(k, a.kill)
	return true
}

// reportLostEnds answers a full desired state that has attempts whose end a leader has already acknowledged.
func (s *Set) reportLostEnds(d *pb.DesiredState) {
	isReported := map[shepherd.Key]bool{}
	for _, r := range s.unacked {
		isReported[hook.KeyOf(r.Attempt)] = true
	}
	isLost := func(id *pb.Attempt) bool { return s.done.has(hook.KeyOf(id)) && !isReported[hook.KeyOf(id)] }
	for _, l := range d.Launch {
		s.done.forgetIfRejoined(l)
		if isLost(l.Attempt) {
			s.release(&pb.Report{Attempt: l.Attempt, Failed: true, NodeFault: true, Detail: "the job's result was lost in a rollback of the controllers"})
		}
	}
	for _, want := range d.Attempts {
		if want.Termination != nil && isLost(want.Attempt) {
			s.release(&pb.Report{Attempt: want.Attempt})
		}
	}
}
