package power

import (
	"slices"

	"muster/internal/bitset"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// excludedNodes returns the IDs of the nodes that are not suspended for being idle (slurm.conf(5),
// SuspendExcNodes, SuspendExcParts and SuspendExcStates). It is complete only among the candidates.
func excludedNodes(snap *state.Snapshot, candidates []*partition.Node, now job.Time) *bitset.Set {
	config := &snap.Cluster().Power.Exclusions
	excluded := &bitset.Set{}
	entries, _ := partition.ParseNodeExclusions(config.Nodes) // validated when it was set
	for _, entry := range entries {
		for _, n := range keptNodes(snap, entry) {
			excluded.Add(int(n.ID))
		}
	}
	for _, name := range config.Partitions {
		if p := snap.Partition(name); p != nil {
			for _, id := range p.Nodes {
				excluded.Add(int(id))
			}
		}
	}
	for _, name := range config.States {
		addNodesInState(excluded, snap, candidates, name, now)
	}
	return excluded
}

// keptNodes returns the nodes that an entry of SuspendExcNodes keeps powered on. If the entry has a
// count, it returns just enough idle nodes for the number of usable nodes, idle or busy, to reach
// that count.
func keptNodes(snap *state.Snapshot, entry partition.NodeExclusion) []*partition.Node {
	selector, err := snap.Cluster().NodeSelector(hostlist.Compress(entry.Names))
	if err != nil {
		return nil
	}
	var all, idle []*partition.Node
	missing := entry.Count
	for _, name := range selector.Select(snap.Nodes()) {
		n := snap.NodeByName(name)
		if n == nil {
			continue
		}
		all = append(all, n)
		switch {
		case !n.IsReady() || n.Flags&partition.NodePowerDown != 0:
		case snap.NodeUse(n.ID) != nil:
			missing--
		default:
			idle = append(idle, n)
		}
	}
	if entry.Count == 0 || entry.Count >= len(all) {
		return all
	}
	return idle[:min(len(idle), max(missing, 0))]
}

// addNodesInState adds at least the candidates that are in a state of partition.SuspendExcStates to set.
func addNodesInState(set *bitset.Set, snap *state.Snapshot, candidates []*partition.Node, name string, now job.Time) {
	switch name {
	case "PLANNED":
		for _, promise := range snap.Promises() {
			for i := range promise.Nodes {
				set.Add(int(promise.Nodes[i].Node))
			}
		}
	case "RESERVED", "MAINTENANCE":
		for v := range snap.Reservations() {
			if v.Active(now) && (name == "RESERVED" || slices.Contains(v.Flags, "MAINT")) {
				for _, id := range v.Nodes {
					set.Add(int(id))
				}
			}
		}
	default:
		for _, n := range candidates {
			if isInState(n.WithHealth(), name) {
				set.Add(int(n.ID))
			}
		}
	}
}

// isInState reports whether a node's own record puts it in the named state.
func isInState(n *partition.Node, name string) bool {
	switch name {
	case "DOWN":
		return n.State == partition.NodeDown
	case "CLOUD":
		return n.Flags&partition.NodeCloud != 0
	case "DRAIN":
		return n.Flags&partition.NodeDrain != 0
	case "DYNAMIC_NORM":
		return n.IsDynamic()
	case "FAIL":
		return n.Flags&partition.NodeFail != 0
	case "INVALID_REG":
		return n.Flags&partition.NodeInvalidReg != 0
	case "NOT_RESPONDING":
		return n.Flags&partition.NodeNotResponding != 0 || n.State == partition.NodeUnknown
	}
	return false // no node is DYNAMIC_FUTURE
}
