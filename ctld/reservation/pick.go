package reservation

import (
	"slices"

	"muster/partition"
)

// pick chooses NodeCnt nodes by the reservation's features; nil if there are not enough.
func (u *reservationUpdate) pick() []string {
	features, err := partition.ParseFeatures(u.value.Features)
	if err != nil {
		return nil
	}
	candidates := u.candidates()
	for _, shared := range features.Any {
		nodes := slices.DeleteFunc(slices.Clone(candidates), func(n *partition.Node) bool { return !shared.Matches(n.FeaturesOf()) })
		if names := pickGroups(nodes, features.Groups, u.count); names != nil {
			return names
		}
	}
	return nil
}

// pickGroups takes the first nodes that meet each group, and any up to a count; nil if that cannot be done.
func pickGroups(nodes []*partition.Node, groups []partition.Group, count int) (names []string) {
	rest := partition.Group{Count: count}
	for _, g := range groups {
		rest.Count -= g.Count
	}
	taken := make([]bool, len(nodes))
	for _, g := range append(slices.Clip(groups), rest) {
		for i, n := range nodes {
			if g.Count > 0 && !taken[i] && g.Expr.Matches(n.FeaturesOf()) {
				names = append(names, n.Name)
				taken[i] = true
				g.Count--
			}
		}
		if g.Count != 0 {
			return nil
		}
	}
	return names
}

// candidates lists the nodes that the reservation may have, the best first: its own with jobs, its other
// ones, free ones, and those that flags let it share.
func (u *reservationUpdate) candidates() []*partition.Node {
	var used, own, free, shared []*partition.Node
	strict := *u
	strict.onlyFree = true
	for _, name := range u.partitionNodes() {
		n := u.snap.NodeNamed(name)
		switch held := slices.Contains(u.value.Nodes, n.ID); {
		case !n.Available() || u.overlaps(n.ID) || u.busy(n.ID):
		case held && u.snap.NodeUse(n.ID) != nil:
			used = append(used, n)
		case held:
			own = append(own, n)
		case strict.overlaps(n.ID) || strict.busy(n.ID):
			shared = append(shared, n)
		default:
			free = append(free, n)
		}
	}
	return slices.Concat(used, own, free, shared)
}

// standsIn tells whether a node has the features for which the reservation has another.
func (u *reservationUpdate) standsIn(n, other *partition.Node) bool {
	f, err := partition.ParseFeatures(u.value.Features)
	lacks := func(e partition.Expr) bool { return e.Matches(other.FeaturesOf()) && !e.Matches(n.FeaturesOf()) }
	return err == nil && u.featured(n) && !slices.ContainsFunc(f.Any, lacks) &&
		!slices.ContainsFunc(f.Groups, func(g partition.Group) bool { return lacks(g.Expr) })
}

// keepsNodes tells whether lost nodes stay in a reservation. To replace them is the default (scontrol(1),
// REPLACE_DOWN), except for maintenance and for parts of several nodes.
func keepsNodes(r *partition.Reservation) bool {
	asked := r.Has(partition.Replace) || r.Has(partition.ReplaceDown)
	return r.Has(specNodes) || !asked && (r.Has(partition.StaticAlloc) || r.Maintenance() || len(r.Cores) > 1)
}
