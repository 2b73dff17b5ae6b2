package periodic

import (
	"time"

	"muster/job"
	"muster/partition"
	"muster/state"
)

// reboots has nodes boot that are to do so and are without jobs, and gives up those that
// have not come back in time.
func reboots(snap *state.Snapshot, now job.Time) []state.Command {
	patience := time.Duration(snap.Cluster().Timers.Reboot) * time.Second
	cmd := &state.Reboot{}
	for n := range snap.Nodes() {
		switch {
		case n.Admin&partition.NodeRebootIssued != 0:
			if now > n.Reboot.Issued.Add(patience) {
				cmd.Late = append(cmd.Late, n.ID)
			}
		case n.Admin&partition.NodeRebootRequested != 0 && n.Admin&partition.NodeNotResponding == 0 && idle(snap, n.ID):
			cmd.Issue = append(cmd.Issue, n.ID)
		}
	}
	if len(cmd.Issue)+len(cmd.Late) == 0 {
		return nil
	}
	return []state.Command{cmd}
}

func idle(snap *state.Snapshot, n job.NodeID) bool {
	for range snap.OnNode(n) {
		return false
	}
	return true
}
