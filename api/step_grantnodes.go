package api

import (
	"bytes"
	"slices"
	"strings"

	"muster/internal/wire"
)

// GrantNodes lists the nodes of a step. Every node receives the whole list, so consecutive nodes with equal shares are
// encoded as one share and their names and addresses. Decoded nodes share memory, and must not be modified.
type GrantNodes []GrantNode

// grantRun is a series of nodes that differ only in their names, addresses and ranks.
type grantRun struct {
	First  GrantNode `wire:"1"`
	Stride uint32    `wire:"2"` // what each node adds to the ranks of the one before it, modulo 2^32
	Names  []string  `wire:"3"` // of the nodes after First
	Routes []string  `wire:"4"` // indexed like Names
}

// Code implements wire.Message.
func (nodes *GrantNodes) Code(c *wire.Coder) {
	var runs []grantRun
	if !c.Decoding() {
		for _, n := range *nodes {
			if len(runs) == 0 || !runs[len(runs)-1].extend(&n) {
				runs = append(runs, grantRun{First: n})
			}
		}
		wire.Slice(c, 1, &runs)
		return
	}
	wire.Slice(c, 1, &runs)
	for _, r := range runs {
		if len(r.Routes) != len(r.Names) {
			c.Fail("the grant has %d routes for %d nodes", len(r.Routes), len(r.Names))
			return
		}
		*nodes = append(slices.Grow(*nodes, 1+len(r.Names)), r.First)
		for i := range r.Names {
			*nodes = append(*nodes, r.node(i))
		}
	}
}

// extend adds n to the run if it would be decoded unchanged, and reports whether it did.
func (r *grantRun) extend(n *GrantNode) bool {
	longer := grantRun{r.First, r.Stride, append(r.Names, n.Name), append(r.Routes, n.Route())}
	if len(r.Names) == 0 && len(n.Tasks) > 0 && len(r.First.Tasks) > 0 {
		longer.Stride = n.Tasks[0] - r.First.Tasks[0]
	}
	decoded := longer.node(len(r.Names))
	if !bytes.Equal(wire.Encode(nil, &decoded), wire.Encode(nil, n)) {
		return false
	}
	*r = longer
	return true
}

// node returns the node that Names[i] names.
func (r *grantRun) node(i int) GrantNode {
	n := r.First
	n.Name = r.Names[i]
	n.Address = r.Routes[i]
	n.Preferred = nil
	if comma := strings.LastIndexByte(n.Address, ','); comma >= 0 {
		n.Preferred = strings.Split(n.Address[:comma], ",")
		n.Address = n.Address[comma+1:]
	}
	n.Tasks = slices.Clone(n.Tasks)
	for k := range n.Tasks {
		n.Tasks[k] += uint32(i+1) * r.Stride
	}
	return n
}
