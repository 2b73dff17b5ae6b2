package config

import (
	"slices"

	"muster/gres"
	"muster/internal/english"
	"muster/internal/hostlist"
)

// noteNodeTables reports the nodes for which the file has no table. It fails if a table is impossible for the hardware
// of its node.
func (p *preview) noteNodeTables() error {
	next := &p.after.Cluster
	unknown := slices.DeleteFunc(next.NamesWithoutTable(), func(name string) bool { return p.snap.NodeByName(name) != nil })
	if len(unknown) > 0 {
		p.addEffect("node %s: the file names it, but it has not joined and has no [[node]] table; check the spelling", hostlist.Compress(unknown))
	}
	tables := next.NodeTables()
	var staying []string
	dynamic := 0
	for n := range p.snap.Nodes() {
		if !p.snap.KeepsWithoutTable(n) || tables[n.Name] != nil {
			continue
		}
		dynamic++
		if !n.IsDynamic() {
			staying = append(staying, n.Name)
		}
	}
	if len(staying) > 0 {
		p.addEffect("node %s: stays in the cluster with what it detects; `scontrol delete nodename=%[1]s` removes it", hostlist.Compress(staying))
	}
	lowersLimit := next.NodeLimit() < p.snap.Cluster().NodeLimit()
	if lowersLimit && len(next.Nodes)+dynamic > next.NodeLimit() {
		p.addEffect("the cluster keeps its %s, but exceeds max_node_count, so no more can join", english.Count(dynamic, "dynamic node"))
	}
	return p.snap.CheckNodeTables(next)
}

// noteHiddenGPUs reports nodes that lose their detected GPUs to a gres key that lists only other GRES.
func (p *preview) noteHiddenGPUs() {
	isAccelerator := func(d gres.Device) bool { return gres.IsAccelerator(d.Name) }
	var names []string
	for def := range p.after.Cluster.DeclaredNodes() {
		n := p.snap.NodeByName(def.Name)
		offersDetected := n != nil && n.GRES.Detected && slices.ContainsFunc(n.GRES.Devices, isAccelerator)
		if offersDetected && def.GRES.IsDeclared() && !slices.ContainsFunc(def.GRES.Devices, isAccelerator) {
			names = append(names, n.Name)
		}
	}
	if len(names) > 0 {
		p.addEffect("node %s: will offer no GPUs; to keep them, list them in gres", hostlist.Compress(names))
	}
}
