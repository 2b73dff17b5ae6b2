package dispatch

import (
	"errors"

	"muster/api/pb"
	"muster/job"
	"muster/state"
)

// A node learns only of committed entries. If it has seen one that the leader lacks, the controllers' data was rolled back,
// as to the snapshot of a virtual machine, or this leader has been deposed. The node's registration tells the two apart,
// because a deposed leader cannot commit it.
//
// The leader takes the node's word only for that node: its registration gives up the attempts that it no longer has, and it
// is told to forget the lost history. The one effect on the cluster is that job IDs are skipped, once in a term.

// recoveryTermGap tells a recovery from elections. An election raises the term by one, and muster restore and muster
// controllers recover set it to the Unix time.
const recoveryTermGap = 1000

// isAhead reports whether the node has seen an entry that snap does not descend from.
func (s *Session) isAhead(snap *state.Snapshot) bool {
	seen := s.hello.History
	// The term and the index are in use again after a while, but there is no entry from the time of an outage.
	start, end := snap.LastOutage()
	isInOutage := start < job.Time(seen.GetEntryMs()) && job.Time(seen.GetEntryMs()) < end
	return seen.GetTerm() > s.d.cfg.Term || seen.GetIndex() > snap.Index() || isInOutage
}

// provesRollback reports whether the node is ahead although it is not from another cluster, and no administrator has
// restored or recovered this one.
func (s *Session) provesRollback(snap *state.Snapshot) bool {
	n := snap.NodeByName(s.name)
	wasRecovered := s.d.cfg.Term > recoveryTermGap && s.hello.History.GetTerm() < s.d.cfg.Term-recoveryTermGap
	return s.isAhead(snap) && n != nil && n.BootID != "" && n.PendingRestore == 0 && !wasRecovered
}

// errRewound closes the stream of a node that must register again without its history.
var errRewound = errors.New("the node has seen changes that the controllers have lost, and must register again")

// rewind continues after the registration of a node that is ahead has been committed.
func (s *Session) rewind(provesRollback bool) {
	if provesRollback {
		seen := s.hello.History
		s.d.cfg.Log.Error("the cluster's state was rolled back: a node has seen changes that the controllers lack; see muster doctor",
			"node", s.name, "node_term", seen.GetTerm(), "node_index", seen.GetIndex(), "term", s.d.cfg.Term)
	}
	s.out.Send(&pb.ToNode{Term: s.d.cfg.Term, Rewind: s.hello.History})
	s.out.Close(errRewound)
}

// isAttemptOf reports whether a is the current attempt of j, which may be nil.
func isAttemptOf(a *pb.Attempt, j *job.Job) bool {
	return j != nil && j.IsAttempt(a.Attempt, job.Time(a.AllocatedMs))
}

// runningAttempts returns the attempts of the node's hello that snap knows as current.
func (s *Session) runningAttempts(snap *state.Snapshot) (list []state.AttemptID) {
	for _, a := range s.hello.Running {
		if isAttemptOf(a, snap.Job(job.ID(a.Job))) {
			list = append(list, state.AttemptID{Job: job.ID(a.Job), Attempt: a.Attempt})
		}
	}
	return list
}
