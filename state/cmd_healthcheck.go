package state

import (
	"fmt"

	"muster/job"
)

// HealthCheckExit reports that the HealthCheckProgram has run after the start of a node's daemon,
// so that the node may get jobs.
type HealthCheckExit struct {
	Node    job.NodeID `wire:"1"`
	Started job.Time   `wire:"2"` // start time of the daemon that ran the program
}

// Kind implements Command.
func (*HealthCheckExit) Kind() Kind { return KindHealthCheckExit }

func (c *HealthCheckExit) apply(m *Machine) Result {
	old := m.work.Node(c.Node)
	if old == nil || !old.HealthCheckPending || old.Started != c.Started {
		return Result{Code: Stale, Text: fmt.Sprintf("node %d does not wait for this health check", c.Node)}
	}
	n := *old
	n.HealthCheckPending = false
	m.putNode(n)
	m.admitBootedNode(n.ID)
	return Result{}
}
