package dataparser

import (
	"strings"

	"muster/api"
	"muster/slurm/format"
)

// WriteNodeGroups writes the rows of sinfo in the format of sinfo --json.
func WriteNodeGroups(w *Writer, lines []*format.NodeGroup) {
	w.List("sinfo", func() {
		for _, g := range lines {
			w.Map("", func() { writeNodeGroup(w, g) })
		}
	})
}

// writeRange writes the minimum and maximum of a value among a group's nodes.
func writeRange(w *Writer, k string, g *format.NodeGroup, get func(*api.NodeRecord) uint64) {
	low, high := g.Range(get)
	w.Map(k, func() {
		w.Int("minimum", int64(low))
		w.Int("maximum", int64(high))
	})
}

func writeNodeGroup(w *Writer, g *format.NodeGroup) {
	first := &api.NodeRecord{}
	if len(g.Nodes) > 0 {
		first = g.Nodes[0]
	}
	c := format.Count(g)
	w.Int("port", int64(first.Port))
	w.Map("node", func() { w.Strings("state", format.NodeStateJSON(first.Base, first.Flags)) })
	w.Map("nodes", func() {
		w.Int("allocated", int64(c.Allocated))
		w.Int("idle", int64(c.Idle))
		w.Int("other", int64(c.Other))
		w.Int("total", int64(len(g.Nodes)))
		w.List("hostnames", func() {})
		w.List("addresses", func() {})
		w.List("nodes", func() {
			for _, n := range g.Nodes {
				w.String("", n.Name)
			}
		})
	})
	writeGroupSizes(w, g, &c)
	w.Map("features", func() {
		w.String("total", strings.Join(first.Features, ","))
		w.String("active", strings.Join(format.ActiveFeatures(first), ","))
	})
	w.Map("gres", func() {
		w.String("total", format.NodeGRES(first))
		w.String("used", format.NodeGRESUsed(first))
	})
	w.String("cluster", "")
	w.String("comment", first.Comment)
	w.String("extra", first.Extra)
	w.Map("reason", func() {
		w.String("description", first.Reason)
		w.Int("time", first.ReasonAt.Unix())
		if w.Version <= V44 {
			w.String("user", first.ReasonBy)
		}
	})
	w.String("reservation", first.Reservation)
	if w.Version >= V45 {
		w.String("reason_set_by_user", first.ReasonBy)
	}
	w.Map("resource_spec", func() {
		w.String("cpus", "")
		w.Int("memory", int64(first.Shape.MemSpecMB))
	})
	w.Map("partition", func() {
		if g.Part != nil {
			writePartition(w, g.Part)
		}
	})
}

// writeGroupSizes writes a group's CPU, memory, disk and weight figures.
func writeGroupSizes(w *Writer, g *format.NodeGroup, c *format.Counts) {
	w.Map("cpus", func() {
		w.Int("allocated", int64(c.CPUs))
		w.Int("idle", int64(c.IdleCPUs))
		w.Int("other", int64(c.OtherCPUs))
		w.Int("total", int64(c.AllCPUs))
		low, high := g.Range(func(n *api.NodeRecord) uint64 { return uint64(n.Shape.CPUs) })
		w.Int("minimum", int64(low))
		w.Int("maximum", int64(high))
		writeRange(w, "load", g, func(n *api.NodeRecord) uint64 { return uint64(n.Load) })
		w.Map("per_node", func() { w.Number("max", false, true, 0) })
	})
	writeRange(w, "sockets", g, func(n *api.NodeRecord) uint64 { return uint64(n.Shape.Sockets) })
	writeRange(w, "cores", g, func(n *api.NodeRecord) uint64 { return uint64(n.Shape.CoresPerSocket) })
	writeRange(w, "threads", g, func(n *api.NodeRecord) uint64 { return uint64(n.Shape.ThreadsPerCore) })
	writeRange(w, "disk", g, func(n *api.NodeRecord) uint64 { return n.Shape.TmpDiskMB })
	w.Map("memory", func() {
		low, high := g.Range(func(n *api.NodeRecord) uint64 { return n.Shape.MemoryMB })
		w.Int("minimum", int64(low))
		w.Int("maximum", int64(high))
		low, high = g.Range(func(n *api.NodeRecord) uint64 { return n.FreeMemory })
		w.Map("free", func() {
			w.SetNumber("minimum", int64(low))
			w.SetNumber("maximum", int64(high))
		})
		var used uint64
		for _, n := range g.Nodes {
			used += n.Used.MemoryMB
		}
		w.Int("allocated", int64(used))
	})
	writeRange(w, "weight", g, func(n *api.NodeRecord) uint64 { return uint64(n.Weight) })
}
