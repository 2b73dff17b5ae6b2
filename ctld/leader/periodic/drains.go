package periodic

import (
	"muster/job"
	"muster/state"
)

// maxDrainWarningShares bounds one WarnOfDrains command: no job is added once its jobs have this many
// nodes in total.
const maxDrainWarningShares = 5000

// drainWarningCommands warns the jobs with --checkpoint-signal whose nodes have begun to drain. The
// scheduler warns of degraded nodes.
func drainWarningCommands(snap *state.Snapshot, now job.Time) []state.Command {
	cmd := &state.WarnOfDrains{}
	shares := 0
	for j := range snap.AllocatedJobs() {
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

// spareReleaseCommands releases the spares that have left service. The scheduler replenishes them.
func spareReleaseCommands(snap *state.Snapshot, now job.Time) []state.Command {
	var list []state.Command
	for j := range snap.AllocatedJobs() {
		if len(snap.UnusableSpares(j, now)) > 0 {
			list = append(list, &state.UpdateSpares{Job: j.ID, Attempt: j.Attempt})
		}
	}
	return list
}
