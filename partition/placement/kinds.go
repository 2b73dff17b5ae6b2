package placement

import (
	"iter"

	"muster/partition"
)

// Kind is a number of nodes that requests cannot tell apart but by their names, if all take
// work.
type Kind struct {
	Host  *Host // of one of them
	Count int
}

// KindsOf sorts nodes by kind, in the order in which the kinds first appear.
func KindsOf(nodes iter.Seq[*partition.Node]) []Kind {
	var kinds []Kind
	at := map[string]int{}
	for n := range nodes {
		h := NewHost(n)
		i, known := at[h.Model()]
		if !known {
			i = len(kinds)
			at[h.Model()] = i
			kinds = append(kinds, Kind{Host: h})
		}
		kinds[i].Count++
	}
	return kinds
}
