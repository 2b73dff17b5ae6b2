package job

import "muster/internal/bitset"

// A stored share is in one of the situations below. On the left are its fields, and on the right the answers to the main
// questions: x is true, - is false and ? is either. The tests of package state read this table, and check shares against it.
//
//	situation        Spare Dormant Failed Leaving Stopping Released | HoldsResources IsRetained IsInUse IsWorking HasRank IsStandby MustStop
//	worker           -     -       -      -       -        -        | x              x          x       x         x       -         -
//	stopping-worker  -     -       -      -       x        -        | x              x          x       x         x       -         x
//	failed-worker    -     -       x      -       x        -        | x              x          -       -         x       -         x
//	failed-at-end    -     -       x      -       -        -        | x              x          -       -         x       -         -
//	fenced-worker    -     -       x      -       -        x        | -              -          -       -         x       -         -
//	released-worker  -     -       -      -       -        x        | -              -          -       -         x       -         -
//	spare            x     ?       -      -       -        -        | x              x          x       -         -       x         -
//	stopping-spare   x     -       -      -       x        -        | x              x          x       -         -       x         x
//	released-spare   x     ?       -      -       -        x        | -              -          -       -         -       x         -
//	leaving-worker   -     -       ?      x       ?        -        | x              -          -       -         -       -         x
//	leaving-spare    x     ?       -      x       ?        -        | x              -          -       -         -       -         x
//
// A failed worker is fenced once nothing can run on its node, and keeps its rank for a replacement. It is failed-at-end if
// the attempt ends before that. A leaving share is not released, but removed from the allocation.
//
// KeepsData, Staging and LeasePending record a node's progress, and change none of these answers. Other packages use these
// nine fields only through the questions and transitions in this file.

// Share is the part of an allocation that lies on one node.
type Share struct {
	Node      NodeID      `wire:"1"`
	Name      string      `wire:"2"`
	CPUs      uint32      `wire:"3"`
	Cores     *bitset.Set `wire:"4"` // node-wide core indices
	MemoryMB  uint64      `wire:"5"`
	Tasks     uint32      `wire:"6"`
	GRES      []GRESShare `wire:"7"`
	WholeNode bool        `wire:"8"`  // the node is allocated exclusively
	Shared    bool        `wire:"11"` // jobs of the same partition may share the cores (OverSubscribe)
	Released  bool        `wire:"9"`  // the node has reported that the attempt is cleaned up
	// PreemptSuspended is set while the job is suspended for a preemptor, which may use its cores.
	// The job keeps its memory and GRES.
	PreemptSuspended bool `wire:"13"`
	// Leaving is set if the job continues without this node and the node has not yet reported that
	// it has cleaned up.
	Leaving bool `wire:"10"`
	Staging bool `wire:"12"`  // the node is still staging in the job's data, or checking its snapshot
	Unsaved bool `wire:"160"` // the node has failed to stage out
	// Spare is set if the node is held as a replacement and runs no tasks. Spares follow all other
	// shares.
	Spare bool `wire:"14"`
	// Dormant is set for a spare on which only the next attempt is launched; see Allocation.LaunchesSpareOn.
	Dormant bool `wire:"70"`
	// Failed is set if the node has failed and the share keeps its position for the replacement.
	Failed bool `wire:"15"`
	// Stopping is set from when a recovery stops the attempt on this node until the node has cleaned
	// up or its lease has expired.
	Stopping bool `wire:"16"`
	// LeasePending is set until the node has confirmed a lease that began while the attempt was running.
	LeasePending bool `wire:"120"`
	// KeepsData is set if the node has stopped the attempt but still has its scratch directory.
	KeepsData bool `wire:"75"`
	// DataRestarts is the number of earlier attempts that have used the same scratch directory on this node.
	DataRestarts uint32 `wire:"76"`
	// MissedBroadcasts has bit i set if the node lacks Allocation.Broadcasts[i].
	MissedBroadcasts uint64 `wire:"77"`
	// Replaces names the failed nodes that held this position earlier in the attempt.
	Replaces []string `wire:"121"`
	// Segment is the index of the share's segment. It is 0 unless --segment is at least 2.
	Segment uint32 `wire:"230"`
	// Channel is the job's IMEX channel on this node, or 0 if it has none.
	Channel uint32 `wire:"231"`
	Tenure  Tenure `wire:"290"`
	// ReturnBy is when the node is taken from an elastic job that has been told to give it up, or 0. ReturnFor is the
	// job that needs it, or 0.
	ReturnBy  Time `wire:"291"`
	ReturnFor ID   `wire:"292"`
	// JoinedIn orders the nodes that an elastic job gained by growing: a later growth has a higher
	// value. It is 0 for the other nodes.
	JoinedIn uint32 `wire:"293"`
	// WholeCPUs and WholeMemoryMB are the default share of the job's GPUs, as it was when the job got this node. Each is 0
	// unless the job got much less.
	WholeCPUs     uint32 `wire:"17,since=2"`
	WholeMemoryMB uint64 `wire:"18,since=2"`
	// ChecksSnapshot is set if the node's stage-in includes a check that it can read the job's snapshot. It stays set afterwards.
	ChecksSnapshot bool `wire:"410,since=2"`
}

// HoldsResources reports whether the share's cores, memory and GRES are still allocated on its node.
func (s *Share) HoldsResources() bool { return !s.Released }

// IsCharged reports whether the share counts in the accounting record of the job, even after its release.
func (s *Share) IsCharged() bool { return !s.Leaving }

// IsRetained reports whether the share holds resources and is not leaving the job. Its node may have failed.
func (s *Share) IsRetained() bool { return !s.Released && !s.Leaving }

// IsInUse reports whether the share is retained and has not failed. It may be a spare.
func (s *Share) IsInUse() bool { return s.IsRetained() && !s.Failed }

// IsWorking reports whether the share is in use and not a spare, so that it can run tasks.
func (s *Share) IsWorking() bool { return s.IsInUse() && !s.Spare }

// HasRank reports whether the share has a position among the job's workers. It keeps that when it fails or is released.
func (s *Share) HasRank() bool { return !s.Spare && !s.Leaving }

// IsStandby reports whether the share is a spare that the job has not given up.
func (s *Share) IsStandby() bool { return s.Spare && !s.Leaving }

// IsSpare reports whether the share was allocated to run no tasks, even if it is leaving.
func (s *Share) IsSpare() bool { return s.Spare }

// IsDormant reports whether the share is a spare on which the current attempt is not launched.
func (s *Share) IsDormant() bool { return s.Dormant }

// IsLeaving reports whether the job continues without the share, whose node has yet to clean up.
func (s *Share) IsLeaving() bool { return s.Leaving }

// IsReturning reports whether an elastic job has been told to give up the share.
func (s *Share) IsReturning() bool { return s.ReturnBy != 0 }

// isStaying reports whether a share has a rank that the job will keep, if need be on another node.
func (s *Share) isStaying() bool {
	return !s.Spare && !s.Leaving && !s.IsReturning() && (!s.Released || s.Failed)
}

// HasFailed reports whether a recovery in place has given up on the share's node.
func (s *Share) HasFailed() bool { return s.Failed }

// NeedsReplacement reports whether the share has failed, and the job wants another node in its place.
func (s *Share) NeedsReplacement() bool { return s.Failed && !s.Leaving && !s.IsReturning() }

// IsPlaceholder reports whether the share only keeps a rank until the recovery ends: its node has failed or has been returned.
func (s *Share) IsPlaceholder() bool {
	return (s.Failed || s.IsReturning() && s.Released) && !s.Leaving
}

// MustStop reports whether the node has to end the attempt even if the job goes on.
func (s *Share) MustStop() bool { return s.Stopping || s.Leaving }

// HasParkedData reports whether the node has ended the attempt and reported its usage, but keeps the scratch directory.
func (s *Share) HasParkedData() bool { return s.KeepsData }

// AwaitsInput reports whether the node has yet to stage in the job's data, or to check its snapshot.
func (s *Share) AwaitsInput() bool { return s.Staging }

// AwaitsLease reports whether the node has yet to confirm a lease that began while the attempt was running.
func (s *Share) AwaitsLease() bool { return s.LeasePending }

// The following questions also depend on the recovery that is in progress.

// IsParked reports whether the share at index i is held for the job's next attempt, while nothing of
// the current one is on its node.
func (a *Allocation) IsParked(i int) bool {
	s := &a.Nodes[i]
	return (s.Dormant || a.Recovery.StopsAllNodes()) && !s.Stopping && !s.Leaving && !s.Released
}

// IsParkedWithoutData reports whether the share at index i is parked, and its node has nothing left to clean up or report.
func (a *Allocation) IsParkedWithoutData(i int) bool { return a.IsParked(i) && !a.Nodes[i].KeepsData }

// MayPromote reports whether a spare can become a worker in this recovery. A dormant one needs a new attempt.
func (a *Allocation) MayPromote(spare *Share) bool {
	return !spare.Leaving && (!spare.Dormant || a.Recovery.StopsAllNodes())
}

// HasStoppedForRecovery reports whether the attempt has ended on every node on which the recovery stops it. This is the
// condition for Recovery.Fenced.
func (a *Allocation) HasStoppedForRecovery() bool {
	for i := range a.Nodes {
		s := &a.Nodes[i]
		if s.Spare && a.Recovery.IsChecking() { // it explains no failure; a restart still waits for it
			continue
		}
		// The release of a leaving node could not be matched to its attempt after a restart.
		if s.Stopping || s.Leaving && a.Recovery.StopsAllNodes() {
			return false
		}
	}
	return true
}

// The transitions follow. They modify the share, so it must not belong to a stored record.

// Acquire makes the share hold its resources.
func (s *Share) Acquire() { s.Released = false }

// Release frees the share's resources. Nothing of the attempt may be able to run on the node.
func (s *Share) Release() { s.Released = true }

// AssignRole makes a share of a new allocation a spare or a worker.
func (s *Share) AssignRole(isSpare bool) { s.Spare = isSpare }

// StandBy makes a new or a replaced share a spare of a running job.
func (s *Share) StandBy(isDormant bool) {
	s.Spare = true
	s.Dormant = isDormant
	s.Failed = false
	s.Released = false
}

// Promote makes a spare a worker; see Allocation.MayPromote.
func (s *Share) Promote() { s.Spare = false }

// Leave lets the job continue without the share, which holds its resources until the node has cleaned up.
func (s *Share) Leave() { s.Leaving = true }

// Fail records that the node has failed. Unless the share is released, the recovery waits for FinishStop.
func (s *Share) Fail() {
	s.Failed = true
	s.Stopping = !s.Released
}

// AssumeFenced lets a planner ask what would follow if the node had failed. With true it marks the
// share as failed and released. With false it clears the failure, but does not undo a release.
func (s *Share) AssumeFenced(isFenced bool) {
	s.Failed = isFenced
	s.Released = s.Released || isFenced
}

// Stop makes the recovery wait for the node to clean up, unless the attempt is not on it.
func (s *Share) Stop() { s.Stopping = !s.Released && !s.Dormant }

// FinishStop records that neither a process nor data of the attempt remains on the node. A healthy node stays allocated,
// unless the job gives it up.
func (s *Share) FinishStop() {
	s.Stopping = false
	s.Released = s.Failed || s.IsReturning()
	s.KeepsData = false
}

// AbandonStop ends the recovery's wait for the node, because the whole attempt is ending.
func (s *Share) AbandonStop() { s.Stopping = false }

// Park records that the node has stopped, and keeps its data for the next attempt.
func (s *Share) Park() {
	s.Stopping = false
	s.KeepsData = true
}

// KeepUnwantedData is like Park for a node on which the job will not restart. Its stop is not finished.
func (s *Share) KeepUnwantedData() { s.KeepsData = true }

// DropData records that the attempt no longer has a scratch directory on the node.
func (s *Share) DropData() { s.KeepsData = false }

// Restart prepares the share for the next attempt of j in the same allocation, which has the given number of nodes. A node
// that has kept its scratch directory uses it again.
func (s *Share) Restart(j *Job, nodes int) {
	s.DataRestarts++
	if !s.KeepsData {
		s.DataRestarts = 0
	}
	s.BeginStageIn(j, nodes)
	if s.KeepsData {
		s.Staging = s.ChecksSnapshot
	}
	s.KeepsData = false
	s.Dormant = false
	s.LeasePending = false // the next launch carries the lease
	s.MissedBroadcasts = 0 // the script repeats them
	s.Replaces = nil
}

// BeginStageIn makes the share wait for the input of j, if there is any, and for a check of the snapshot. nodes is the size of
// the allocation.
func (s *Share) BeginStageIn(j *Job, nodes int) {
	s.ChecksSnapshot = j.ChecksSnapshotOn(nodes)
	s.Staging = s.ChecksSnapshot || j.Request.Staging.HasInput()
}

// FinishStageIn records that the node has the job's input.
func (s *Share) FinishStageIn() { s.Staging = false }

// RequestLease makes the dispatcher send the attempt's lease to a node that already runs it.
func (s *Share) RequestLease() { s.LeasePending = true }

// ConfirmLease records that the node enforces the lease.
func (s *Share) ConfirmLease() { s.LeasePending = false }
