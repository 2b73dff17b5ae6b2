package views

import (
	"context"
	"slices"

	"muster/api/pages"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/state"
)

func describeNodeSet(_ context.Context, core service.Core, r *service.Request, q *pages.NodeSetQuery) (*pages.NodeSet, error) {
	snap := core.Snapshot()
	if r.IsPrivate(snap, "nodes") {
		return nil, errNodesHidden()
	}
	nodes, err := service.FindNodes(snap, q.Nodes)
	if err != nil { // which is no failure while the user is typing
		return &pages.NodeSet{Problem: err.Error()}, nil
	}
	allows := func(action string) func(*partition.Node) bool {
		return func(n *partition.Node) bool { return slices.Contains(nodeActions(n), action) }
	}
	return &pages.NodeSet{
		Count:     len(nodes),
		InService: nodeSubset(snap, nodes, allows("drain")),
		Drained:   nodeSubset(snap, nodes, func(n *partition.Node) bool { return n.Flags&partition.NodeDrain != 0 }),
		Disabled:  nodeSubset(snap, nodes, allows("resume")),
	}, nil
}

func nodeSubset(snap *state.Snapshot, nodes []*partition.Node, matches func(*partition.Node) bool) pages.NodeSubset {
	var names []string
	jobs := map[job.ID]bool{}
	for _, n := range nodes {
		if matches(n) {
			names = append(names, n.Name)
			for j := range snap.JobsOnNode(n.ID) {
				jobs[j.ID] = true
			}
		}
	}
	return pages.NodeSubset{Names: hostlist.Compress(names), Count: len(names), JobCount: len(jobs)}
}
