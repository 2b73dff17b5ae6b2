package partition

// MaxWitnesses bounds the nodes that a node asks when it has lost the leader.
const MaxWitnesses = 15

// Witnesses names the nodes that tell an outage of the controllers from a fault of a few nodes. A node that has lost the
// leader keeps its jobs running only while half of them have lost it too, and the leader takes those jobs for frozen only
// if more than half have not. docs/internals/nodes.md explains why that is safe.
type Witnesses struct {
	Serial  uint64   `wire:"1,since=2"` // grows with each change
	Current []string `wire:"2,since=2"` // the leader relies on these
	// Next replaces Current once every node with a job to freeze has confirmed Serial. Until then, nodes need half of both.
	Next []string `wire:"3,since=2"`
}

// IsMajority reports whether the given number of nodes is more than half of Current.
func (w *Witnesses) IsMajority(count int) bool { return 2*count > len(w.Current) }

// witnessVersion is the cluster version with which nodes began to freeze attempts without a lease, and to answer as witnesses.
const witnessVersion = 2

// UsesWitnesses reports whether the node's daemon and shepherd enforce job.Allocation.FreezeAfter.
func (n *Node) UsesWitnesses() bool { return n.NewestVersion >= witnessVersion }

// IsSilentAndDown reports whether the node does not respond and has been set down, which has taken it out of its jobs.
func (n *Node) IsSilentAndDown() bool { return n.State == NodeDown && n.Flags&NodeNotResponding != 0 }
