package placement

import (
	"iter"

	"muster/partition"
)

// NodeClass is a group of nodes with the same hardware, GRES and features.
type Kind struct {
	Host  *Host // a representative node
	Count int
}

// ClassifyNodes groups nodes by Host.HardwareKey, in order of first appearance.
func KindsOf(nodes iter.Seq[*partition.Node]) []Kind {
	var classes []Kind
	at := map[string]int{}
	for n := range nodes {
		h := NewHost(n)
		i, known := at[h.Model()]
		if !known {
			i = len(classes)
			at[h.Model()] = i
			classes = append(classes, Kind{Host: h})
		}
		classes[i].Count++
	}
	return classes
}
