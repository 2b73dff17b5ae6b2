package state

import (
	"fmt"
	"slices"

	"muster/job"
	"muster/partition"
)

// SetPartition creates, replaces or deletes a partition (scontrol create, update or delete
// PartitionName=). The change lasts until the next Configure.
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
	list := slices.Clone(m.work.partitions)
	at := slices.IndexFunc(list, func(o *partitionRow) bool { return o.Name == p.Name })
	switch {
	case c.Create && at >= 0:
		return Result{Code: Exists, Text: fmt.Sprintf("partition %s already exists", p.Name)}
	case c.Delete && at < 0:
		return Result{Code: NoSuchPartition, Text: fmt.Sprintf("partition %s does not exist", p.Name)}
	case c.Delete && m.isPartitionInUse(p.Name):
		return Result{Code: PartitionInUse, Text: fmt.Sprintf("partition %s has jobs", p.Name)}
	}
	if at >= 0 {
		m.work.hash.sub(list[at].hash)
	}
	switch {
	case c.Delete:
		list = slices.Delete(list, at, at+1)
	case at < 0:
		list = append(list, m.newPartitionRow(p))
	default:
		list[at] = m.newPartitionRow(p)
	}
	m.setPartitions(list)
	if p.Default && !c.Delete {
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

// newPartitionRow returns a row for p and adds it to the state hash.
func (m *Machine) newPartitionRow(p partition.Partition) *partitionRow {
	row := &partitionRow{Partition: p, members: nodeSet(p.Nodes)}
	row.hash = m.hasher.hashRecord(tablePartitions, 0, &row.Partition)
	m.work.hash.add(row.hash)
	return row
}

// setDefaultPartition clears the Default flag of every partition except the named one.
func (m *Machine) setDefaultPartition(name string) {
	for i, o := range m.work.partitions {
		if o.Default && o.Name != name {
			m.work.hash.sub(o.hash)
			other := o.Partition
			other.Default = false
			m.work.partitions[i] = m.newPartitionRow(other)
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
