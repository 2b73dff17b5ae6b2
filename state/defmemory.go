package state

// fitDefaultMemory keeps the recommended def_mem_per_cpu low enough for jobs that name no memory to use all CPUs of every node
// in cluster.toml. A small node that joins by itself must not take memory from everyone's jobs, so the other nodes lower
// the default only if no node at all has enough.
func (m *Machine) fitDefaultMemory() {
	if !m.mayResizeDefaults || m.work.cluster == nil || m.work.cluster.Policy.DefMemoryCeiling == 0 {
		return
	}
	mb := m.work.cluster.Policy.DefMemoryCeiling
	var most uint64
	for n := range m.work.Nodes() {
		if n.AwaitsHardware() {
			continue
		}
		perCPU := n.Declared.MemoryPerCPU()
		if n.Dynamic == nil {
			mb = min(mb, perCPU)
		}
		if n.Dynamic == nil || n.Report != nil { // scontrol create gives a node 1 MB by default
			most = max(most, perCPU)
		}
	}
	if most > 0 {
		mb = min(mb, most)
	}
	if mb != m.work.cluster.Policy.DefMemory.MB {
		next := *m.work.cluster
		next.Policy.DefMemory.MB = mb
		m.setCluster(&next)
	}
	m.mayResizeDefaults = false
}
