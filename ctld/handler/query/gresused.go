package query

import (
	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// gresDetails describes, for each GRES kind, which of the node's devices are in use, excluding
// completing jobs.
func (n *nodeView) gresDetails(node *partition.Node, kinds []gres.Item) []string {
	if len(node.GRES.Devices) == 0 {
		return nil
	}
	held := map[string]*bitset.Set{}
	for _, k := range kinds {
		held[k.Name] = &bitset.Set{}
	}
	if use := n.snap.NodeUse(node.ID); use != nil {
		for _, d := range use.GRES {
			if set := held[d.Name]; set != nil {
				set.Union(d.Index)
			}
		}
	}
	for j := range n.snap.JobsOnNode(node.ID) {
		if j.Flags&job.Completing == 0 {
			continue
		}
		for _, d := range j.Alloc.Nodes[j.Alloc.ShareIndex(node.ID)].GRES {
			if set := held[d.Name]; set != nil {
				set.Subtract(d.Index)
			}
		}
	}
	out := make([]string, len(kinds))
	for i, k := range kinds {
		out[i] = node.GRES.UsedDetail(k, held)
	}
	return out
}
