package reservation

import (
	"slices"

	"muster/gres"
	"muster/health"
	"muster/internal/setof"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/state"
)

// ReplaceNodes returns a copy of r in which lost nodes (see isLost), and with REPLACE also nodes that
// run jobs, are replaced by idle nodes as far as there are any. It returns false if nothing
// changes. Explicitly named nodes are never replaced, and nodes under maintenance never replace
// others. justAllocated lists nodes that count as running jobs even if snap shows none there.
//
// A node promised to a pending job may replace only an unavailable node. Otherwise the
// reservation's jobs could starve a large job.
func ReplaceNodes(snap *state.Snapshot, now job.Time, r *partition.Reservation, justAllocated ...job.NodeID) (*partition.Reservation, bool) {
	if keepsNodes(r) {
		return nil, false
	}
	next := *r
	s := NewSelector(snap, now, &next)
	isOwn := setof.List(r.Nodes)
	allocated := setof.List(justAllocated)
	for j := range snap.RecoveringJobs() { // they may return to their failed nodes
		for _, at := range j.Alloc.Vacancies() {
			if id := j.Alloc.Nodes[at].Node; !isOwn[id] {
				allocated[id] = true
			}
		}
	}
	busy := func(id job.NodeID) bool {
		for j := range snap.JobsOnNode(id) {
			if isOwn[id] || j.Alloc.Nodes[j.Alloc.ShareIndex(id)].Tenure != job.Grown {
				return true
			}
		}
		return allocated[id]
	}
	var kept, lost, used []string
	// Cores and GRES by node name, if the reservation does not hold whole nodes.
	cores := map[string]uint32{}
	devices := map[string]gres.Spec{}
	for i, id := range r.Nodes {
		n := snap.Node(id)
		if n != nil && i < len(r.Cores) {
			cores[n.Name] = r.Cores[i]
			devices[n.Name] = r.GRESOn(id)
		}
		switch {
		case n == nil:
		case s.isLost(n):
			lost = append(lost, n.Name)
		case r.HasFlag(partition.FlagReplace) && busy(id):
			used = append(used, n.Name)
		default:
			kept = append(kept, n.Name)
		}
	}
	waiting := slices.Concat(lost, used)
	features, err := partition.ParseConstraint(r.Features)
	if len(waiting) == 0 || err != nil {
		return nil, false
	}
	free, promised := splitByPromise(snap, r, s.PartitionNodes())
	// Nodes with the same accelerators come first. No other replaces a node that has only lost devices.
	candidates := slices.Concat(free, promised)
	for i, name := range slices.Concat(candidates, candidates) {
		isSecondPass := i >= len(candidates)
		isFree := i%len(candidates) < len(free)
		mayTakeOver := func(old string) bool { return isFree || slices.Contains(lost, old) }
		if len(waiting) == 0 || !mayTakeOver(waiting[0]) {
			continue
		}
		n := snap.NodeByName(name)
		idle := n.Available() && !isOwn[n.ID] && !busy(n.ID) && !s.Overlaps(n.ID) && !s.underMaintenance(n.ID)
		if !idle || !s.hasFeatures(n) || slices.Contains(kept, name) {
			continue
		}
		at := slices.IndexFunc(waiting, func(old string) bool {
			if !mayTakeOver(old) || !canReplace(features, n, snap.NodeByName(old)) {
				return false
			}
			if len(r.Cores) == 0 {
				other := snap.NodeByName(old)
				return !isDegraded(n) && (hasAcceleratorsOf(n, other) || isSecondPass && !isDegraded(other))
			}
			return s.canSupply(n, cores[old], devices[old])
		})
		if at >= 0 {
			kept = append(kept, name)
			cores[name] = cores[waiting[at]]
			devices[name] = devices[waiting[at]]
			waiting = slices.Delete(waiting, at, at+1)
		}
	}
	if len(waiting) == len(lost)+len(used) {
		return nil, false
	}
	s.SetNodes(append(kept, waiting...))
	if len(r.Cores) > 0 {
		s.value.Cores = nil
		s.value.GRES = nil
		for _, id := range s.value.Nodes {
			name := snap.Node(id).Name
			s.value.Cores = append(s.value.Cores, cores[name])
			for _, it := range devices[name] {
				s.value.GRES = append(s.value.GRES, partition.ReservedGRES{Node: id, Item: it})
			}
		}
	}
	return &next, true
}

// MayReplaceNodes reports whether ReplaceNodes can change r, depending on jobs and the time. Otherwise it cannot until
// a node record or r changes.
func MayReplaceNodes(snap *state.Snapshot, r *partition.Reservation) bool {
	mayBeLost := func(id job.NodeID) bool {
		n := snap.Node(id)
		return n != nil && (!n.Settled().Available() || isDegraded(n))
	}
	return !keepsNodes(r) && (r.HasFlag(partition.FlagReplace) || slices.ContainsFunc(r.Nodes, mayBeLost))
}

// isLost reports whether a node of the reservation is out of service, or has lost a device that the reservation
// needs. Transient conditions do not count.
func (s *Selector) isLost(n *partition.Node) bool {
	if !n.Settled().Available() {
		return true
	}
	return isDegraded(n) && (len(s.value.Cores) == 0 || !s.canSupply(n, 0, s.value.GRESOn(n.ID)))
}

// lastingHost returns a node's resources without the devices that lasting conditions block.
func lastingHost(n *partition.Node) *placement.Host {
	return placement.NewUsableHost(n.WithLastingConditions())
}

func isDegraded(n *partition.Node) bool {
	return n.Health.Any((*health.Condition).IsLasting) && lastingHost(n).IsDegraded()
}

// hasAcceleratorsOf reports whether n has at least as many accelerators of each type as other.
func hasAcceleratorsOf(n, other *partition.Node) bool {
	have := n.GRES.Kinds()
	h := placement.NewHost(other)
	for _, k := range h.Accelerators {
		want := &h.Kinds[k]
		if !slices.ContainsFunc(have, func(k gres.Kind) bool { return k.Name == want.Name && k.Type == want.Type && k.Total >= want.Total }) {
			return false
		}
	}
	return true
}

// splitByPromise separates the nodes that are promised to a pending job before the reservation
// ends, or lent to an elastic job, from the free ones. Promised nodes may be idle only because backfill is accumulating them
// for that job.
func splitByPromise(snap *state.Snapshot, r *partition.Reservation, names []string) (free, promised []string) {
	taken := map[job.NodeID]bool{}
	markPromised := func(start job.Time, nodes []state.PromisedShare) {
		for i := 0; i < len(nodes) && (start < r.End || r.Recurs()); i++ {
			taken[nodes[i].Node] = true
		}
	}
	for _, p := range snap.Promises() {
		markPromised(p.Start, p.Nodes)
		for _, task := range p.NextTasks {
			markPromised(task.Start, task.Nodes)
		}
	}
	for _, name := range names {
		if id := snap.NodeByName(name).ID; taken[id] || snap.NodeUse(id) != nil {
			promised = append(promised, name)
		} else {
			free = append(free, name)
		}
	}
	return free, promised
}

// SyncNodes returns a copy of an ALL_NODES or PART_NODES reservation with the current nodes of the
// cluster or partition (scontrol(1), PART_NODES). It returns false if r is up to date or has
// neither flag.
func SyncNodes(snap *state.Snapshot, r *partition.Reservation) (*partition.Reservation, bool) {
	var nodes []job.NodeID
	switch p := snap.Partition(r.Partition); {
	case len(r.Cores) > 0:
	case r.HasFlag(PartNodes) && p != nil:
		nodes = p.Nodes
	case r.HasFlag(AllNodes):
		for n := range snap.Nodes() {
			nodes = append(nodes, n.ID)
		}
	}
	sorted := func(ids []job.NodeID) []job.NodeID { return slices.Sorted(slices.Values(ids)) }
	if len(nodes) == 0 || slices.Equal(sorted(nodes), sorted(r.Nodes)) { // with no nodes, its jobs would not be confined to any
		return nil, false
	}
	names := make([]string, len(nodes))
	for i, id := range nodes {
		names[i] = snap.Node(id).Name
	}
	next := *r
	NewSelector(snap, 0, &next).SetNodes(names)
	return &next, true
}

// canReplace reports whether n has all the requested features that other has.
func canReplace(f *partition.Constraint, n, other *partition.Node) bool {
	lacks := func(e partition.Expr) bool {
		return e.Matches(other.ActiveFeatures()) && !e.Matches(n.ActiveFeatures())
	}
	return !slices.ContainsFunc(f.Any, lacks) &&
		!slices.ContainsFunc(f.Counts, func(g partition.FeatureCount) bool { return lacks(g.Expr) })
}

// keepsNodes reports whether a reservation keeps nodes that become unavailable. Replacing them is
// the default (scontrol(1), REPLACE_DOWN), except for maintenance reservations and core
// reservations that span several nodes.
func keepsNodes(r *partition.Reservation) bool {
	wantsReplacement := r.HasFlag(partition.FlagReplace) || r.HasFlag(partition.FlagReplaceDown)
	staticByDefault := r.HasFlag(partition.FlagStatic) || r.IsMaintenance() || len(r.Cores) > 1
	return r.HasFlag(SpecNodes) || !wantsReplacement && staticByDefault
}
