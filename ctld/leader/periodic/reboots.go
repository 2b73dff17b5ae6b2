package periodic

import (
	"time"

	"muster/ctld/leader/task"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// rebootTimers watches the nodes whose reboot is requested or under way.
type rebootTimers struct{ nodes task.NodeWatchlist }

// commands issues the requested reboots of idle nodes, and reports the nodes that did not
// come back in time.
func (r *rebootTimers) commands(snap *state.Snapshot, now job.Time) []state.Command {
	timeout := time.Duration(snap.Cluster().Timers.RebootTimeout) * time.Second
	_, outageEnd := snap.LastOutage() // a node could not register before then
	cmd := &state.Reboot{}
	for _, n := range r.nodes.Select(snap, (*partition.Node).IsRebooting) {
		switch {
		case n.Flags&partition.NodeRebootIssued != 0:
			if now > max(n.Reboot.Issued, outageEnd).Add(timeout) {
				cmd.TimedOut = append(cmd.TimedOut, n.ID)
			}
		case n.Flags&partition.NodeRebootRequested != 0 && n.Flags&partition.NodeNotResponding == 0 && isIdle(snap, n.ID):
			cmd.Issue = append(cmd.Issue, n.ID)
		}
	}
	if len(cmd.Issue)+len(cmd.TimedOut) == 0 {
		return nil
	}
	return []state.Command{cmd}
}

func isIdle(snap *state.Snapshot, n job.NodeID) bool {
	for range snap.JobsOnNode(n) {
		return false
	}
	return true
}
