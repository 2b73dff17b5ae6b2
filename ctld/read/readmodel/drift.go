package readmodel

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"muster/api"
	"muster/ctld/service"
	"muster/gres"
	"muster/health"
	"muster/internal/hostlist"
	"muster/partition"
	"muster/state"
)

// Drift returns the facts in which nodes differ from most of the nodes like them. If selected is not nil, it leaves
// out the differences that concern none of the selected nodes.
func Drift(snap *state.Snapshot, selected map[string]bool) []api.Drift {
	groups := map[nodeKind][]*partition.Node{}
	for n := range snap.Nodes() {
		if len(n.Facts) > 0 {
			kind := kindOf(n)
			groups[kind] = append(groups[kind], n)
		}
	}
	var drifts []api.Drift
	for _, nodes := range groups {
		drifts = append(drifts, findDrift(nodes, selected)...)
	}
	slices.SortFunc(drifts, func(a, b api.Drift) int {
		return cmp.Or(cmp.Compare(a.Peers, b.Peers), cmp.Compare(a.Fact, b.Fact), cmp.Compare(a.Value, b.Value))
	})
	return drifts
}

// SharedDrift is like Drift for all nodes, but on a large cluster the result may be a few seconds older than snap. The
// caller must not modify it.
func SharedDrift(core service.Core, snap *state.Snapshot) []api.Drift {
	return Shared(core, snap, func() []api.Drift { return Drift(snap, nil) })
}

// nodeKind is equal for nodes that should be alike.
type nodeKind struct {
	arch, models string
	cpus         uint32
	// declaredGPUs is 0 if the GPUs are detected, so that a node that lacks one stays among its peers.
	declaredGPUs int
}

func kindOf(n *partition.Node) nodeKind {
	kind := nodeKind{arch: n.Arch, cpus: n.Size().CPUs}
	for i := range n.Facts {
		if f := &n.Facts[i]; f.Name.IsModel() {
			kind.models += f.Value() + "\n"
		}
	}
	if inventory := n.FullGRES(); !inventory.Detected {
		for i := range inventory.Devices {
			if gres.IsAccelerator(inventory.Devices[i].Name) {
				kind.declaredGPUs++
			}
		}
	}
	return kind
}

// findDrift compares nodes of one kind.
func findDrift(nodes []*partition.Node, selected map[string]bool) []api.Drift {
	holders := map[health.FactName]map[string][]string{} // the nodes with each value of each fact
	var all []string
	for _, n := range nodes {
		all = append(all, n.Name)
		for i := range n.Facts {
			f := &n.Facts[i]
			if len(f.Values) == 0 { // the node is unmonitored, which is reported as such
				continue
			}
			if holders[f.Name] == nil {
				holders[f.Name] = map[string][]string{}
			}
			value := f.Value()
			holders[f.Name][value] = append(holders[f.Name][value], n.Name)
		}
	}
	var drifts []api.Drift
	peers := hostlist.Compress(all)
	for name, byValue := range holders {
		usual := slices.MaxFunc(slices.Collect(maps.Keys(byValue)), func(a, b string) int {
			return cmp.Or(cmp.Compare(len(byValue[a]), len(byValue[b])), strings.Compare(a, b))
		})
		for value, names := range byValue {
			isSelected := selected == nil || slices.ContainsFunc(names, func(name string) bool { return selected[name] })
			if value != usual && isSelected {
				drifts = append(drifts, api.Drift{
					Fact: name, Nodes: hostlist.Compress(names), Value: value, Usual: usual, UsualCount: uint32(len(byValue[usual])), Peers: peers,
				})
			}
		}
	}
	return drifts
}
