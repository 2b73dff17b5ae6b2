package task

import (
	"muster/internal/bitset"
	"muster/internal/minheap"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// NodeAgenda is like NodeWatchlist for nodes that need attention at a certain time. The zero value is ready to use. It
// is not safe for concurrent use.
type NodeAgenda struct {
	previous *state.Snapshot
	dueAt    map[job.NodeID]job.Time
	queue    minheap.Heap[appointment] // includes those that dueAt has superseded
}

// TakeDue returns, by ascending ID, the nodes whose time has come and those whose record or use by jobs has changed
// since the previous call. It returns all nodes at first, and after a change of the configuration or of a partition. A
// node is returned once; call Schedule to see it again.
func (a *NodeAgenda) TakeDue(snap *state.Snapshot, now job.Time) []*partition.Node {
	if a.previous != nil && (a.previous.Cluster() != snap.Cluster() || !snap.SamePartitions(a.previous)) {
		*a = NodeAgenda{}
	}
	var due bitset.Set
	for id := range snap.DiffNodes(a.previous) {
		due.Add(int(id))
	}
	for id := range snap.DiffNodeUses(a.previous) {
		due.Add(int(id))
	}
	a.previous = snap
	for len(a.queue) > 0 && a.queue[0].at <= now {
		first := a.queue.Pop()
		if at, ok := a.dueAt[first.node]; ok && at == first.at {
			delete(a.dueAt, first.node)
			due.Add(int(first.node))
		}
	}
	var nodes []*partition.Node
	for id := range due.All {
		if n := snap.Node(job.NodeID(id)); n != nil {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// Schedule makes a node due at the given time, unless it is due earlier already.
func (a *NodeAgenda) Schedule(id job.NodeID, at job.Time) {
	if earlier, ok := a.dueAt[id]; ok && earlier <= at {
		return
	}
	if a.dueAt == nil {
		a.dueAt = map[job.NodeID]job.Time{}
	}
	a.dueAt[id] = at
	a.queue.Push(appointment{at, id})
}

type appointment struct {
	at   job.Time
	node job.NodeID
}

// Before orders appointments by time.
func (a appointment) Before(b appointment) bool { return a.at < b.at }
