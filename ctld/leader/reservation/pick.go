package reservation

import (
	"slices"

	"muster/partition"
)

// PickNodes chooses count whole nodes that satisfy the reservation's features. It returns nil if
// there are not enough.
func (s *Selector) PickNodes(count int) []string {
	features, err := partition.ParseConstraint(s.value.Features)
	if err != nil {
		return nil
	}
	candidates := s.candidates()
	for _, shared := range features.Any {
		nodes := slices.DeleteFunc(slices.Clone(candidates), func(n *partition.Node) bool { return !shared.Matches(n.ActiveFeatures()) })
		if names := pickGroups(nodes, features.Counts, count); names != nil {
			return names
		}
	}
	return nil
}

// pickGroups takes the first nodes that satisfy each counted feature group, then any nodes up to
// count. It returns nil if there are not enough.
func pickGroups(nodes []*partition.Node, groups []partition.FeatureCount, count int) (names []string) {
	rest := partition.FeatureCount{Count: count}
	for _, g := range groups {
		rest.Count -= g.Count
	}
	taken := make([]bool, len(nodes))
	for _, g := range append(slices.Clip(groups), rest) {
		for i, n := range nodes {
			if g.Count > 0 && !taken[i] && g.Expr.Matches(n.ActiveFeatures()) {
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

// candidates returns the nodes that the reservation may take, in order of preference: its own
// nodes that run jobs, its other nodes, free nodes, nodes that its flags allow it to share, and nodes
// that have lost a device or are blocked for the moment.
func (s *Selector) candidates() []*partition.Node {
	var used, own, free, shared, impaired []*partition.Node
	strict := *s
	strict.onlyFree = true
	for _, name := range s.PartitionNodes() {
		n := s.snap.NodeByName(name)
		switch held := slices.Contains(s.value.Nodes, n.ID); {
		case !s.isSelectable(n) || s.Overlaps(n.ID) || s.IsBusy(n.ID):
		case held && s.snap.NodeUse(n.ID) != nil:
			used = append(used, n)
		case isDegraded(n) || !held && !n.Available():
			impaired = append(impaired, n)
		case held:
			own = append(own, n)
		case strict.Overlaps(n.ID) || strict.IsBusy(n.ID):
			shared = append(shared, n)
		default:
			free = append(free, n)
		}
	}
	return slices.Concat(used, own, free, shared, impaired)
}
