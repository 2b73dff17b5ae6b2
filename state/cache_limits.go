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
type absoluteLimitsCache struct {
	once     sync.Once
	registry *accounting.Registry
}

// invalidateAbsoluteLimits discards the cached absolute limits.
func (t *tables) invalidateAbsoluteLimits() { t.work.absoluteLimits = &absoluteLimitsCache{} }

// effectiveRegistry returns the registry that limits are enforced from, in which all limits are
// absolute.
func (s *Snapshot) effectiveRegistry() *accounting.Registry {
	if !s.registry.HasRelativeQOS() {
		return s.registry.ForJobs()
	}
	c := s.absoluteLimits
	c.once.Do(func() { c.registry = s.registry.ForJobs().ResolveRelative(s.relativeLimitBase) })
	return c.registry
}

// relativeLimitBase returns the TRES that the relative limits of a QOS refer to: those of the
// partition that uses the QOS, or else of the whole cluster. Billing is taken to equal the CPU
// count.
func (s *Snapshot) relativeLimitBase(qos string) accounting.TRESList {
	nodes := s.order
	for _, p := range s.partitions {
		if p.QOS == qos {
			nodes = p.Nodes
			break
		}
	}
	return s.totalTRES(nodes)
}

// InstalledCapacity returns the TRES of all nodes, and the cluster's licenses. Billing is taken to equal the CPU count.
func (s *Snapshot) InstalledCapacity() accounting.TRESList {
	return s.withLicenses(s.totalTRES(s.order))
}

// Capacity returns the part of InstalledCapacity that is in service: the available nodes without their blocked devices.
func (s *Snapshot) Capacity() accounting.TRESList {
	var blocked accounting.TRESList // a name may repeat
	var nodes []job.NodeID
	for n := range s.Nodes() {
		if n.Available() {
			nodes = append(nodes, n.ID)
			blocked = append(blocked, blockedTRES(n)...)
		}
	}
	total := s.totalTRES(nodes)
	for _, b := range blocked {
		have, _ := total.Get(b.Name)
		total = total.With(b.Name, have-b.Count)
	}
	return s.withLicenses(total)
}

func (s *Snapshot) withLicenses(total accounting.TRESList) accounting.TRESList {
	for _, l := range s.Licenses() {
		total = total.With("license/"+l.Name, uint64(l.Total))
	}
	return total
}

func (s *Snapshot) totalTRES(nodes []job.NodeID) accounting.TRESList {
	var total accounting.TRESList
	for _, id := range nodes {
		n := s.Node(id)
		if n == nil {
			continue
		}
		for _, a := range NodeTRES(n) {
			have, _ := total.Get(a.Name)
			total = total.With(a.Name, have+a.Count)
		}
	}
	cpus, _ := total.Get("cpu")
	return total.With("billing", cpus)
}

// sameSize reports whether two versions of a node have the same CPUs, memory and GRES.
func sameSize(a, b *partition.Node) bool {
	return a.Declared.CPUs == b.Declared.CPUs && a.Declared.MemoryMB == b.Declared.MemoryMB && sameDevices(&a.GRES, &b.GRES)
}
