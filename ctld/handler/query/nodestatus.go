package query

import (
	"muster/api"
	"muster/ctld/service"
	"muster/partition"
	"muster/state"
)

// NodeReader gives other handlers the state, load and health of the nodes in one snapshot.
type NodeReader struct {
	nodes *nodeView
	loads *loadView
}

// NewNodeReader returns a reader of snap. Only the leader knows the loads.
func NewNodeReader(core service.Core, snap *state.Snapshot) NodeReader {
	return NodeReader{nodes: newNodeView(core, snap), loads: newLoadView(core, snap)}
}

// Record returns a node's record, as scontrol show node prints it.
func (nr NodeReader) Record(node *partition.Node) api.NodeRecord { return nr.nodes.record(node) }

// Status is a cheaper Record that has only the state, reason, partitions and allocated resources.
func (nr NodeReader) Status(node *partition.Node) api.NodeRecord {
	node = node.WithHealth()
	r := api.NodeRecord{Name: node.Name, Reason: node.Reason, Partitions: nr.nodes.partitions[node.ID]}
	if use := nr.nodes.snap.NodeUse(node.ID); use != nil {
		nr.nodes.fillUsage(&r, node, use)
	}
	nr.nodes.fillState(&r, node)
	return r
}

// Load returns a node's current use, as muster top prints it.
func (nr NodeReader) Load(node *partition.Node) api.TopNode { return nr.loads.nodeRow(node) }

// Health returns a node's health. hideJobs removes the evidence, which may name a job's process.
func (nr NodeReader) Health(node *partition.Node, hideJobs bool) api.NodeHealth {
	return nr.nodes.health(node, hideJobs)
}
