package periodic

import (
	"muster/job"
	"muster/state"
)

// maxHealthBatch bounds the nodes whose conditions one command changes.
const maxHealthBatch = 500

// healthCommands returns the changes of conditions and circuit breakers that the passing of time calls for.
func healthCommands(snap *state.Snapshot, now job.Time) []state.Command {
	cmd := &state.AdvanceHealth{}
	for n := range snap.Nodes() {
		if len(cmd.Nodes) < maxHealthBatch && snap.IsHealthDue(n, now) {
			cmd.Nodes = append(cmd.Nodes, n.ID)
		}
	}
	if len(cmd.Nodes) == 0 && !snap.IsBreakerDue(now) {
		return nil
	}
	return []state.Command{cmd}
}
