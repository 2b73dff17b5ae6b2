package scenarios

import (
	"muster/job"
	"muster/partition"
	"muster/state"
)

// powerTick is how often the power states are checked while nothing else happens.
const powerTick = job.Time(30_000)

// changePower does the work of the power loop, registers the nodes that have booted and passes their
// preflight checks. It reports whether anything changed.
func (c *controller) changePower() bool {
	snap := c.Snapshot()
	if !snap.Cluster().Power.IsEnabled() {
		return false
	}
	var commands []state.Command
	for n := range snap.Nodes() {
		bootTime := job.Time(snap.PowerTimers(n).ResumeTimeout) * 1000 / 2
		if n.Flags&partition.NodePoweringUp != 0 && c.Time >= n.Power.Since+bootTime {
			commands = append(commands, registration(n))
		}
	}
	for j := range snap.AllocatedJobs() {
		if j.AwaitsPreflight() && !snap.AwaitsNodes(j) {
			commands = append(commands, &state.PreflightExit{Job: j.ID, Attempt: j.Attempt.Number})
		}
	}
	if change := c.power.Plan(snap, c.Time, func(job.NodeID) bool { return false }); change != nil {
		commands = append(commands, change)
	}
	c.commit(commands...)
	return len(commands) > 0
}

func registration(n *partition.Node) *state.NodeRegister {
	return &state.NodeRegister{Name: n.Name, BootID: "b", Journal: "j"}
}
