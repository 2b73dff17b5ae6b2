package service

import (
	"slices"

	"muster/sched/priority"
	"muster/state"
)

// Ranker works out priorities by what a root says; nil if the cluster orders jobs
// by time of submission.
func Ranker(root *state.Root) *priority.Ranker {
	weights := &root.Cluster().Policy.Priority
	if !weights.Multifactor {
		return nil
	}
	parts := slices.Collect(root.Partitions())
	r := priority.New(weights, parts, root.CPUs(), root.Book(), root.FairShares())
	r.Nodes = len(root.Cluster().Nodes)
	if len(weights.TRES) > 0 {
		r.Sizes = priority.SizesOf(parts, root.Node, root.Cluster().Licenses)
		r.DefMemory = root.Cluster().Policy.DefMemory
	}
	return r
}
