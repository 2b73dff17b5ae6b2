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
	v.Needs = nil
	v.HasGrownJobs = false
	if cluster := snap.Cluster(); cluster != nil {
		v.KillWait = cluster.Timers.KillWait
	}
	for j := range snap.RecoveringJobs() {
		if j.State == job.Running {
			v.Needs = append(v.Needs, view.Need{Job: j, Purpose: view.Recovery})
		}
	}
	if len(f.watched) == 0 {
		return
	}
	var waiting []view.Need
	for _, id := range slices.Sorted(maps.Keys(f.watched)) {
		j := snap.Job(id)
		if j.MissingSpares() > 0 {
			v.Needs = append(v.Needs, view.Need{Job: j, Purpose: view.Spare})
		}
		if j.Request.Recovery.Elastic && j.State.IsActive() && j.Attempt.Cancel == nil {
			if j.MayGrow() || j.Alloc.Resize != nil {
				v.Needs = append(v.Needs, view.Need{Job: j, Purpose: view.Resize})
			}
			v.HasGrownJobs = v.HasGrownJobs || slices.ContainsFunc(j.Alloc.Nodes, func(s job.Share) bool { return s.Tenure == job.Grown })
		}
		move, ok := snap.MoveOf(j)
		need := view.Need{Job: j, Purpose: view.Move, Leave: move.Nodes, InPlace: move.InPlace, NeedsWarning: move.NeedsWarning}
		switch {
		case ok && j.IsMoving(snap.Now()):
			v.Needs = append(v.Needs, need)
		case ok:
			waiting = append(waiting, need)
		}
	}
	v.Needs = append(v.Needs, waiting...)
}
