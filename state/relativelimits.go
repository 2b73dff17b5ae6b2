package state

import (
	"sync"

	"muster/accounting"
	"muster/job"
	"muster/partition"
)

// relativeBook is the book with the limits of QOS that are percentages worked out, when
// somebody first asks. Roots share it until the book, a partition or the size of a node
// changes, so that all of them would come to the same.
type relativeBook struct {
	once     sync.Once
	registry *accounting.Registry
}

// renewRelative lets these limits follow from what is known now.
func (t *tables) renewRelative() { t.work.relative = &relativeBook{} }

// limits is the book by which jobs are judged.
func (r *Snapshot) limits() *accounting.Registry {
	if !r.registry.Relative() {
		return r.registry
	}
	c := r.relative
	c.once.Do(func() { c.registry = r.registry.Absolute(r.wholeOf) })
	return c.registry
}

// wholeOf is what the limits of a QOS are parts of: the nodes of the partition that has it,
// else the cluster. Billing counts as CPUs do.
func (r *Snapshot) wholeOf(qos string) accounting.Amounts {
	nodes := r.order
	for _, p := range r.partitions {
		if p.QOS == qos {
			nodes = p.Nodes
			break
		}
	}
	return r.sizeOf(nodes)
}

func (r *Snapshot) sizeOf(nodes []job.NodeID) accounting.Amounts {
	var whole accounting.Amounts
	for _, id := range nodes {
		n := r.Node(id)
		if n == nil {
			continue
		}
		for _, a := range NodeHas(n) {
			have, _ := whole.Get(a.Name)
			whole = whole.With(a.Name, have+a.Count)
		}
	}
	cpus, _ := whole.Get("cpu")
	return whole.With("billing", cpus)
}

func sameSize(a, b *partition.Node) bool {
	return a.Declared.CPUs == b.Declared.CPUs && a.Declared.MemoryMB == b.Declared.MemoryMB && sameDevices(&a.Gres, &b.Gres)
}
