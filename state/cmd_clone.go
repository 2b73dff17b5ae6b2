package state

import (
	"fmt"

	"muster/partition"
)

// RecordClone records that the leader has refused a second machine with a node's certificate.
type RecordClone struct {
	Node  string          `wire:"1"`
	Clone partition.Clone `wire:"2"` // RefusedAt is not set
}

// Kind implements Command.
func (*RecordClone) Kind() Kind { return KindRecordClone }

func (c *RecordClone) apply(m *Machine) Result {
	old := m.work.NodeByName(c.Node)
	if old == nil || old.BootID == c.Clone.BootID && old.Journal == c.Clone.Journal {
		return Result{Code: Stale, Text: fmt.Sprintf("node %s is not known, or that machine has registered", c.Node)}
	}
	clone := c.Clone
	clone.RefusedAt = m.work.now
	n := *old
	n.AddClone(clone)
	m.putNode(n)
	return Result{}
}
