package state

import (
	"sync"

	"muster/accounting"
	"muster/job"
	"muster/partition"
)

// absoluteLimitsCache holds the registry with relative QOS limits (percentages) converted to
// absolute values. It is computed on first use and shared by snapshots until the registry, a
// partition or the size of a node changes.
type relativeBook struct {
	once     sync.Once
	registry *accounting.Registry
}

// invalidateAbsoluteLimits discards the cached absolute limits.
func (t *tables) renewRelative() { t.work.relative = &relativeBook{} }

// effectiveRegistry returns the registry that limits are enforced from, in which all limits are
// absolute.
func (r *Snapshot) limits() *accounting.Registry {
	if !r.registry.Relative() {
		return r.registry
	}
	c := r.relative
	c.once.Do(func() { c.registry = r.registry.Absolute(r.wholeOf) })
	return c.registry
}

// relativeLimitBase returns the TRES that the relative limits of a QOS refer to: those of the
// partition that uses the QOS, or else of the whole cluster. Billing is taken to equal the CPU
// count.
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
