// Package reservation selects the nodes, cores and GRES of advance reservations and computes
// their recurrence.
//
// The RPC handler (ctld/handler/reservations) uses a Selector to fill in a new or updated
// reservation. The leader's periodic tasks keep existing reservations current with Advance,
// SyncNodes and ReplaceNodes. Nothing here changes the cluster state; callers propose the result.
package reservation

import (
	"slices"
	"time"

	"muster/gres"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// Flags that record how a reservation's nodes were specified (scontrol(1), Flags).
const (
	SpecNodes = "SPEC_NODES" // listed by name
	AllNodes  = "ALL_NODES"  // all nodes of the cluster
	PartNodes = "PART_NODES" // all nodes of a partition
)

// Selector chooses resources for one reservation, avoiding those that other reservations and
// running jobs hold.
type Selector struct {
	snap  *state.Snapshot
	now   job.Time
	value *partition.Reservation
	// onlyFree forbids sharing with other reservations and jobs even if the flags allow it.
	onlyFree bool
	overlaps map[string]job.Time // results of firstOverlap, by reservation name
	zone     *time.Location      // loaded on first use
}

// NewSelector returns a Selector that reads and modifies r in place. r's times and recurrence must
// be final before any method other than SetNodes and PartitionNodes is called.
func NewSelector(snap *state.Snapshot, now job.Time, r *partition.Reservation) *Selector {
	return &Selector{snap: snap, now: now, value: r, overlaps: map[string]job.Time{}}
}

// Demand holds the amounts requested for a reservation. Zero values mean not requested.
type Demand struct {
	Nodes        int       // NodeCnt=
	Cores        int       // CoreCnt= or TRES=cpu=
	GRES         gres.Spec // TRES=gres/
	GRESPerNode  gres.Spec // TRESPerNode=gres/
	CoresPerNode int       // TRESPerNode=cpu=
	NodesNamed   bool      // Nodes= was given, so the reservation's current nodes must be used
}

// AllocateCores reserves individual cores instead of whole nodes (scontrol(1), CoreCnt). It
// reports whether enough were available.
func (s *Selector) AllocateCores(d *Demand) bool { return s.preferFree(s.allocateCores, d) }

// AllocateGRES reserves GRES together with cores (scontrol(1), TRES and TRESPerNode) and reports
// whether enough were available. As in Slurm, if no CPUs are requested it reserves all cores of
// each node, or one core per node if the GRES are requested per node.
func (s *Selector) AllocateGRES(d *Demand) bool { return s.preferFree(s.allocateGRES, d) }

// preferFree runs allocate on unused resources first. As in Slurm, it shares resources with other
// reservations and jobs, where the flags allow that, only if the unused ones are not enough.
func (s *Selector) preferFree(allocate func(*Demand) bool, d *Demand) bool {
	s.onlyFree = true
	ok := allocate(d)
	s.onlyFree = false
	return ok || allocate(d)
}

// SetNodes replaces the reservation's nodes with the named ones, which must exist.
func (s *Selector) SetNodes(names []string) {
	names = slices.Clone(names)
	hostlist.Sort(names)
	names = slices.Compact(names) // a node may be listed twice
	s.value.Nodes = nil
	s.value.NodeList = hostlist.Compress(names)
	for _, n := range names {
		s.value.Nodes = append(s.value.Nodes, s.snap.NodeByName(n).ID)
	}
}

// PartitionNodes returns the names of the nodes in the reservation's partition, or of all nodes if
// it has none.
func (s *Selector) PartitionNodes() []string {
	var names []string
	if p := s.snap.Partition(s.value.Partition); p != nil {
		for _, id := range p.Nodes {
			names = append(names, s.snap.Node(id).Name)
		}
		return names
	}
	for n := range s.snap.Nodes() {
		names = append(names, n.Name)
	}
	return names
}

// hasFeatures reports whether a node satisfies the reservation's feature constraint.
func (s *Selector) hasFeatures(n *partition.Node) bool {
	f, err := partition.ParseConstraint(s.value.Features)
	return err == nil && slices.ContainsFunc(f.Any, func(e partition.Expr) bool { return e.Matches(n.ActiveFeatures()) })
}
