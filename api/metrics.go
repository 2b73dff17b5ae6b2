package api

import (
	"muster/accounting"
	"muster/job"
)

// LiveMetrics holds the figures for metrics that are not in the replicated state.
type LiveMetrics struct {
	Stats StatsReply   `wire:"1"` // without Calls and Users
	GPUs  GPULoad      `wire:"2"` // summed over all nodes
	Nodes []NodeMemory `wire:"3"` // nodes that have sent a heartbeat
	// GPUUses is the latest sample of all GPUs, as if it lasted for a second. Its parties are accounts.
	GPUUses []accounting.GPUTime `wire:"4,since=2"`
	// IdleSeconds covers the idle GPUs of the jobs that are expected to use them.
	IdleSeconds job.IdleTimes `wire:"340,since=2"`
}

// NodeMemory is the free memory that a node last reported.
type NodeMemory struct {
	Node   job.NodeID `wire:"1"`
	FreeMB uint64     `wire:"2"`
}

// LoadHistoryReply holds a controller's samples of the cluster's load.
type LoadHistoryReply struct {
	Samples []byte `wire:"1"` // encoded by package ctld/read/loadhistory
}
