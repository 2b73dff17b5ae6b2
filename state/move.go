package state

import (
	"time"

	"muster/job"
	"muster/job/lifecycle"
)

// A job that is warned to leave a degraded node has the time of its --checkpoint-signal plus moveSlack to
// save, and at most maxMoveTime. Its next place is idle for that long if it ignores the warning.
const (
	moveSlack   = 5 * time.Minute
	maxMoveTime = 30 * time.Minute
)

// Move describes a running job that should leave degraded nodes.
type Move struct {
	Nodes        []job.NodeID // all that it would leave
	InPlace      bool         // otherwise it is requeued
	NeedsWarning bool         // it has not been warned of all the nodes
}

// MoveOf returns the move of a job that waits for a place to go to, or is saving to go there. A heterogeneous job does
// not move, because the scheduler cannot keep a place for all of its components.
func (s *Snapshot) MoveOf(j *job.Job) (Move, bool) {
	if j.Het.Leader != 0 || !s.acceptsDrainWarnings(j) {
		return Move{}, false
	}
	move := Move{InPlace: s.staysInPlace(j, lifecycle.For(job.CauseDrain))}
	for i := range j.Alloc.Nodes {
		share := &j.Alloc.Nodes[i]
		if cause, isDegraded := s.outOfServiceCause(j, share, s.now); cause != "" && share.IsWorking() && !share.IsReturning() {
			move.Nodes = append(move.Nodes, share.Node)
			move.NeedsWarning = move.NeedsWarning || isDegraded && !j.Attempt.Drains.Covers(share.Node)
		}
	}
	return move, move.NeedsWarning || move.Nodes != nil && j.IsMoving(s.now)
}

// moveDeadline returns job.Job.MoveDeadline for a job that is warned now.
func moveDeadline(j *job.Job, now job.Time) job.Time {
	saveTime := time.Duration(j.Request.Recovery.CheckpointSignal.Before) * time.Second
	return now.Add(min(saveTime+moveSlack, maxMoveTime))
}
