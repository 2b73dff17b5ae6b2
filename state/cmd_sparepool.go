package state

import (
	"fmt"

	"muster/job"
	"muster/partition"
)

// SetSparePools moves nodes into or out of the partitions' spare pools, or changes their state there.
// It skips nodes and partitions that no longer exist.
type SetSparePools struct {
	Changes []PoolChange `wire:"1"`
}

// PoolChange is the new pool membership of one node.
type PoolChange struct {
	Node      job.NodeID           `wire:"1"`
	Partition string               `wire:"2"` // empty if the node leaves its pool
	State     partition.SpareState `wire:"3"` // 0 if the node leaves its pool
}

// Kind implements Command.
func (*SetSparePools) Kind() Kind { return KindSetSparePools }

func (c *SetSparePools) apply(m *Machine) Result {
	for _, change := range c.Changes {
		if change.State > partition.SpareLent || (change.State == 0) != (change.Partition == "") {
			return Result{Code: Invalid, Text: fmt.Sprintf("node %d: state %d is not valid in spare pool %q", change.Node, change.State, change.Partition)}
		}
	}
	for _, change := range c.Changes {
		old := m.work.Node(change.Node)
		if old == nil || change.Partition != "" && m.work.Partition(change.Partition) == nil {
			continue
		}
		n := *old
		n.SparePool = change.Partition
		n.SpareState = change.State
		m.putNode(n)
	}
	return Result{}
}
