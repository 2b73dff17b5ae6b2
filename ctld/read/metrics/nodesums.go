package metrics

import (
	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// nodeSums holds what all endpoints report about nodes. It is immutable.
type nodeSums struct {
	// For Slurm's metrics.
	cluster    *nodeTotals
	partitions map[string]*nodeTotals
	nodes      []slurmRow[nodeTotals]

	// For Muster's.
	byState      map[string]float64 // by the values of nodeStates
	unavailable  []unavailableNode
	cpus, memory capacity
	withHealth   []*partition.Node
}

type unavailableNode struct{ name, state string }

// sumNodes returns the sums that the endpoints share. The free memory comes from live, which may be nil; as in Slurm,
// it is 0 if it is unknown.
func (e *Exporter) sumNodes(snap *state.Snapshot, live *api.LiveMetrics) *nodeSums {
	return readmodel.Shared(e.Core, snap, func() *nodeSums {
		freeMB := map[job.NodeID]uint64{}
		if live != nil {
			for _, n := range live.Nodes {
				freeMB[n.Node] = n.FreeMB
			}
		}
		s := &nodeSums{cluster: newNodeTotals(), partitions: map[string]*nodeTotals{}, byState: map[string]float64{}}
		for p := range snap.Partitions() {
			s.partitions[p.Name] = newNodeTotals()
		}
		records := readmodel.NewNodes(e.Core, snap)
		for n := range snap.Nodes() {
			r := records.Record(n)
			r.FreeMemory = freeMB[n.ID]
			s.addSlurm(&r)
			s.addNative(n, &r)
		}
		return s
	})
}

func (s *nodeSums) addSlurm(r *api.NodeRecord) {
	s.cluster.add(r)
	for _, name := range r.Partitions {
		s.partitions[name].add(r)
	}
	node := newNodeTotals()
	node.add(r)
	s.nodes = append(s.nodes, newRow(node, label("node", r.Name)))
}

func (s *nodeSums) addNative(n *partition.Node, r *api.NodeRecord) {
	name := nodeStateLabel(n, r)
	s.byState[name]++
	if !n.Available() && n.State != partition.NodeFuture {
		s.unavailable = append(s.unavailable, unavailableNode{n.Name, name})
	}
	s.cpus.addNode(float64(r.Shape.EffectiveCPUs()), float64(r.Used.CPUs), n.Available())
	s.memory.addNode(float64(r.Shape.EffectiveMemoryMB())*bytesPerMB, float64(r.Used.MemoryMB)*bytesPerMB, n.Available())
	if n.Health != nil {
		s.withHealth = append(s.withHealth, n)
	}
}
