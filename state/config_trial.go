package state

import "muster/conf/settings"

// TryConfiguration returns a state that has only the nodes and partitions that Configure with c would
// leave. c must be valid and pass CheckNodeTables.
func (s *Snapshot) TryConfiguration(c *settings.Cluster) *Snapshot {
	m := New()
	m.work.now = s.now
	m.work.counters.Node = s.counters.Node
	m.work.counters.Version = s.counters.Version
	m.setTrust(s.trust)
	m.setCluster(c)
	for n := range s.Nodes() {
		m.putNode(*n)
	}
	m.setNodeOrder(s.order)
	m.configureNodes(c, nil)
	m.configurePartitions(c, s.KeptPartitionStates(c))
	return &m.work
}
