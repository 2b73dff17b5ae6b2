package state

import (
	"iter"
	"slices"
	"sync"

	"muster/job"
	"muster/partition"
	"muster/partition/placement"
)

// nodeKinds is what follows from the nodes and partitions alone, each part worked out when
// somebody first asks: a submit must not look at ten thousand nodes. Roots share it until a
// node or partition changes so that it would be another.
type nodeKinds struct {
	mu       sync.Mutex
	kinds    map[*partition.Partition][]placement.Kind
	features map[string]bool
	devices  map[string]bool
}

// renewKinds lets it follow from what is known now.
func (t *tables) renewKinds() {
	t.work.known = &nodeKinds{kinds: map[*partition.Partition][]placement.Kind{}}
}

// Kinds sorts the nodes of a partition of this root by kind.
func (r *Snapshot) Kinds(p *partition.Partition) []placement.Kind {
	c := r.known
	c.mu.Lock()
	defer c.mu.Unlock()
	kinds, known := c.kinds[p]
	if !known {
		kinds = placement.KindsOf(r.nodesOf(p.Nodes))
		c.kinds[p] = kinds
	}
	return kinds
}

func (r *Snapshot) nodesOf(ids []job.NodeID) iter.Seq[*partition.Node] {
	return func(yield func(*partition.Node) bool) {
		for _, id := range ids {
			if n := r.Node(id); n != nil && !yield(n) {
				return
			}
		}
	}
}

// HasFeature tells whether some node may have a feature.
func (r *Snapshot) HasFeature(name string) bool { return r.counted().features[name] }

// HasDevices tells whether some node has devices of a name.
func (r *Snapshot) HasDevices(name string) bool { return r.counted().devices[name] }

// counted is nodeKinds with the names that nodes know.
func (r *Snapshot) counted() *nodeKinds {
	c := r.known
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.features != nil {
		return c
	}
	c.features = map[string]bool{}
	c.devices = map[string]bool{}
	for n := range r.Nodes() {
		for _, f := range n.Features {
			c.features[f] = true
		}
		for _, d := range n.Gres.Devices {
			c.devices[d.Name] = true
		}
		for _, d := range n.Gres.Counts {
			c.devices[d.Name] = true
		}
	}
	return c
}

// sameKind tells whether nodeKinds are the same with either record of a node.
func sameKind(a, b *partition.Node) bool {
	return a.Declared == b.Declared && a.Found == b.Found && sameDevices(&a.Gres, &b.Gres) &&
		slices.Equal(a.Features, b.Features) && slices.Equal(a.FeaturesOf(), b.FeaturesOf()) && a.Scratch == b.Scratch
}
