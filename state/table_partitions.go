package state

import (
	"maps"
	"slices"

	"muster/partition"
)

// findPartition returns the position of the named partition, or the end of the list.
func (s *Snapshot) findPartition(name string) (at int, found bool) {
	if at := slices.IndexFunc(s.partitions, func(p *partitionRow) bool { return p.Name == name }); at >= 0 {
		return at, true
	}
	return len(s.partitions), false
}

// putPartition replaces the partition of the same name, or appends p.
func (t *tables) putPartition(p partition.Partition) {
	from, to := rowRange(t.work.findPartition(p.Name))
	t.setPartitions(replaceRows(t, t.work.partitions, from, to, t.newPartitionRow(p)))
}

func (t *tables) deletePartition(name string) {
	from, to := rowRange(t.work.findPartition(name))
	t.setPartitions(replaceRows(t, t.work.partitions, from, to))
}

// replacePartitions replaces all partitions.
func (t *tables) replacePartitions(list []partition.Partition) {
	rows := make([]*partitionRow, len(list))
	for i := range list {
		rows[i] = t.newPartitionRow(list[i])
	}
	t.setPartitions(replaceRows(t, t.work.partitions, 0, len(t.work.partitions), rows...))
}

func (t *tables) newPartitionRow(p partition.Partition) *partitionRow {
	row := &partitionRow{Partition: p, members: nodeSet(p.Nodes)}
	row.hash = t.hasher.hashRecord(tablePartitions, 0, &row.Partition)
	return row
}

// setPartitions replaces the partition list. Jobs count against the QOS of their partition, so the
// in-use counts are rebuilt if any partition's QOS has changed.
func (t *tables) setPartitions(list []*partitionRow) {
	before := t.work.partitions
	t.work.partitions = list
	t.invalidateAbsoluteLimits()
	t.invalidateNodeCache()
	qos := func(rows []*partitionRow) map[string]string {
		out := map[string]string{}
		for _, p := range rows {
			if p.QOS != "" {
				out[p.Name] = p.QOS
			}
		}
		return out
	}
	if !maps.Equal(qos(before), qos(list)) {
		t.rebuildInUse()
	}
}
