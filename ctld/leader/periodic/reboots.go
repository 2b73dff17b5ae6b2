package periodic

import (
	"time"

	"muster/job"
	"muster/partition"
	"muster/state"
)

// rebootCommands issues the requested reboots of idle nodes, and reports the nodes that did not
// come back in time.
func rebootCommands(snap *state.Snapshot, now job.Time) []state.Command {
	timeout := time.Duration(snap.Cluster().Timers.Reboot) * time.Second
	cmd := &state.Reboot{}
	for n := range snap.Nodes() {
		switch {
		case n.Admin&partition.NodeRebootIssued != 0:
			if now > n.Reboot.Issued.Add(timeout) {
				cmd.Late = append(cmd.Late, n.ID)
			}
		case n.Admin&partition.NodeRebootRequested != 0 && n.Admin&partition.NodeNotResponding == 0 && isIdle(snap, n.ID):
			cmd.Issue = append(cmd.Issue, n.ID)
		}
	}
	if len(cmd.Issue)+len(cmd.Late) == 0 {
		return nil
	}
	return []state.Command{cmd}
}

func isIdle(snap *state.Snapshot, n job.NodeID) bool {
	for range snap.OnNode(n) {
		return false
	}
	return true
}
