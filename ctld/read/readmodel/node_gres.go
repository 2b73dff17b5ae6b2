package readmodel

import (
	"fmt"
	"strings"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// gresDetails describes, for each GRES kind, which of the node's devices are in use, excluding
// completing jobs.
func (n *Nodes) gresDetails(node *partition.Node, kinds []gres.Item) []string {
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

// drainedGRES describes the devices that the node's health keeps jobs off, in the format of
// GresUsed, such as "gpu:h100:2(IDX:3,5)". It returns "" if there are none.
func drainedGRES(node *partition.Node, kinds []gres.Item) string {
	if node.Health == nil {
		return ""
	}
	var parts []string
	for _, kind := range kinds {
		var blocked bitset.Set
		for i := range node.GRES.Devices {
			d := &node.GRES.Devices[i]
			if d.Name == kind.Name && d.Type == kind.Type && node.Health.BlocksDevice(d.Name, d.Index) {
				blocked.Add(d.Index)
			}
		}
		if blocked.Len() > 0 {
			name := strings.TrimSuffix(kind.Name+":"+kind.Type, ":")
			parts = append(parts, fmt.Sprintf("%s:%d(IDX:%s)", name, blocked.Len(), gres.FormatIndex(&blocked)))
		}
	}
	return strings.Join(parts, ",")
}
