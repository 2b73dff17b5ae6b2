package state

import (
	"fmt"
	"slices"

	"muster/job"
	"muster/partition"
)

// SetPartition creates, replaces or deletes a partition (scontrol create, update or delete
// PartitionName=). The change lasts until the next Configure, except for KeptPartitionStates.
type SetPartition struct {
	Value  partition.Partition `wire:"1"` // its Nodes are derived from its NodeList
	Create bool                `wire:"2"` // fail if the name is taken
	Delete bool                `wire:"3"` // fail if a job is pending or running in the partition
}

// Kind implements Command.
func (*SetPartition) Kind() Kind { return KindSetPartition }

func (c *SetPartition) apply(m *Machine) Result {
	p := c.Value
	if p.Name == "" {
		return Result{Code: Invalid, Text: "partition name is required"}
	}
	// An unchanged list may name dynamic nodes that have been deleted since.
	old := m.work.Partition(p.Name)
	isUnchanged := old != nil && old.NodeList == p.NodeList
	exists := func(name string) bool { return isUnchanged || m.work.NodeByName(name) != nil }
	if reason := validateNodeList(m.work.cluster, &p, exists); reason != "" {
		return Result{Code: Invalid, Text: reason}
	}
	selector, _ := m.work.cluster.NodeSelector(p.NodeList)
	p.Nodes = m.selectNodes(&selector)
	switch {
	case c.Create && old != nil:
		return Result{Code: Exists, Text: fmt.Sprintf("partition %s already exists", p.Name)}
	case c.Delete && old == nil:
		return Result{Code: NoSuchPartition, Text: fmt.Sprintf("partition %s does not exist", p.Name)}
	case c.Delete && m.isPartitionInUse(p.Name):
		return Result{Code: PartitionInUse, Text: fmt.Sprintf("partition %s has jobs", p.Name)}
	}
	if c.Delete {
		m.deletePartition(p.Name)
		return Result{}
	}
	m.putPartition(p)
	if p.Default {
		m.setDefaultPartition(p.Name)
	}
	return Result{}
}

func (m *Machine) nodeIDs(names []string) []job.NodeID {
	var ids []job.NodeID
	for _, name := range names {
		if n := m.work.NodeByName(name); n != nil {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// setDefaultPartition clears the Default flag of every partition except the named one.
func (m *Machine) setDefaultPartition(name string) {
	for _, o := range m.work.partitions {
		if o.Default && o.Name != name {
			other := o.Partition
			other.Default = false
			m.putPartition(other)
		}
	}
}

// isPartitionInUse reports whether any unfinished job requests or runs in the named partition.
func (m *Machine) isPartitionInUse(name string) bool {
	for j := range m.work.Jobs() {
		if j.IsTerminal() {
			continue
		}
		runsThere := j.Alloc != nil && j.Alloc.Partition == name
		if runsThere || slices.Contains(j.Request.Partitions, name) {
			return true
		}
	}
	return false
}
