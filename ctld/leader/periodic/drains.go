package periodic

import (
	"muster/ctld/leader/task"
	"muster/job"
	"muster/state"
)

// maxDrainWarningShares bounds one WarnOfDrains command: no job is added once its jobs have this many
// nodes in total.
const maxDrainWarningShares = 5000

// drainWarner watches the running jobs with --checkpoint-signal.
type drainWarner struct{ jobs task.JobWatchlist }

func wantsDrainWarnings(j *job.Job) bool {
	return j.State.IsActive() && j.Request.WantsCheckpointWarnings()
}

// commands warns the jobs whose nodes have begun to drain. The
// scheduler warns of degraded nodes.
func (d *drainWarner) commands(snap *state.Snapshot, now job.Time) []state.Command {
	cmd := &state.WarnOfDrains{}
	shares := 0
	for _, j := range d.jobs.Select(snap, wantsDrainWarnings) {
		if len(snap.NewDrains(j, now, false)) == 0 {
			continue
		}
		cmd.Jobs = append(cmd.Jobs, j.ID)
		shares += len(j.Alloc.Nodes)
		if shares >= maxDrainWarningShares {
			break
		}
	}
	if len(cmd.Jobs) == 0 {
		return nil
	}
	return []state.Command{cmd}
}

// spareReleaser watches the running jobs that have spares.
type spareReleaser struct{ jobs task.JobWatchlist }

func hasSpares(j *job.Job) bool { return j.State.IsActive() && len(j.Alloc.Spares()) > 0 }

// commands releases the spares that have left service. The scheduler replenishes them.
func (s *spareReleaser) commands(snap *state.Snapshot, now job.Time) []state.Command {
	var list []state.Command
	for _, j := range s.jobs.Select(snap, hasSpares) {
		if len(snap.UnusableSpares(j, now)) > 0 {
			list = append(list, &state.Reshape{Change: j.NewReshape(job.ReleaseSpares, nil)})
		}
	}
	return list
}
