package placement

import (
	"iter"

	"muster/partition"
)

// NodeClass is a group of nodes with the same hardware, GRES and features.
type NodeClass struct {
	Host  *Host // a representative node
	Count int
}

// ClassifyNodes groups nodes by Host.HardwareKey, in order of first appearance.
func ClassifyNodes(nodes iter.Seq[*partition.Node]) []NodeClass {
	var classes []NodeClass
	at := map[string]int{}
	for n := range nodes {
		h := NewHost(n)
		i, known := at[h.HardwareKey()]
		if !known {
			i = len(classes)
			at[h.HardwareKey()] = i
			classes = append(classes, NodeClass{Host: h})
		}
		classes[i].Count++
	}
	return classes
}
