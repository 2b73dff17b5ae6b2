package feed

import (
	"maps"
	"slices"

	"muster/job"
	"muster/sched/view"
	"muster/state"
)

// mayNeedNodes reports whether a job that is not recovering may come to need other or further nodes.
func mayNeedNodes(j *job.Job) bool {
	return j.Request.WantsCheckpointWarnings() || j.Request.Recovery.Elastic || j.MissingSpares() > 0
}

// updateRunning lists the running jobs that need nodes.
func (f *Feed) updateRunning(snap *state.Snapshot) {
	v := &f.view
	v.Recovering = nil
	v.Moves = nil
	v.ShortOfSpares = nil
	v.Elastic = nil
	v.HasGrownJobs = false
	if cluster := snap.Cluster(); cluster != nil {
		v.KillWait = cluster.Timers.KillWait
	}
	for j := range snap.RecoveringJobs() {
		if j.State == job.Running {
			v.Recovering = append(v.Recovering, j)
		}
	}
	if len(f.watched) == 0 {
		return
	}
	var waiting []view.Move
	for _, id := range slices.Sorted(maps.Keys(f.watched)) {
		j := snap.Job(id)
		if j.MissingSpares() > 0 {
			v.ShortOfSpares = append(v.ShortOfSpares, j)
		}
		if j.Request.Recovery.Elastic && j.State.IsActive() && j.Attempt.Cancel == nil {
			if j.MayGrow() || j.Alloc.Resize != nil {
				v.Elastic = append(v.Elastic, j)
			}
			v.HasGrownJobs = v.HasGrownJobs || slices.ContainsFunc(j.Alloc.Nodes, func(s job.Share) bool { return s.Tenure == job.Grown })
		}
		switch move, ok := snap.MoveOf(j); {
		case ok && j.IsMoving(snap.Now()):
			v.Moves = append(v.Moves, view.Move(move))
		case ok:
			waiting = append(waiting, view.Move(move))
		}
	}
	v.Moves = append(v.Moves, waiting...)
}
