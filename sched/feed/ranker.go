package feed

import (
	"slices"

	"muster/sched/priority"
	"muster/state"
)

// NewRanker returns the multifactor priority calculator for snap, or nil if the cluster orders
// jobs by submit time.
func NewRanker(snap *state.Snapshot) *priority.Ranker {
	weights := &snap.Cluster().Policy.Priority
	if !weights.Multifactor {
		return nil
	}
	parts := slices.Collect(snap.Partitions())
	r := priority.New(weights, parts, snap.TotalCPUs(), snap.Registry().ForJobs(), snap.FairShares())
	r.Nodes = snap.NodeCount()
	if len(weights.TRES) > 0 || weights.JobSize > 0 {
		r.MeasurePartitions(snap.Cluster(), snap.Licenses(), snap.Node)
	}
	return r
}
