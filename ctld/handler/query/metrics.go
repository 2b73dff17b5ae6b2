package query

import (
	"context"

	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
)

// LiveMetrics returns the figures for metrics that only the leader has.
func LiveMetrics(core service.Core) *api.LiveMetrics {
	snap := core.Snapshot()
	counters := core.Counters()
	live := readmodel.Shared(core, snap, func() api.LiveMetrics {
		live := api.LiveMetrics{GPUs: readmodel.SumGPUs(core, snap).Load}
		live.IdleSeconds = readmodel.NewLoads(core, snap).IdleTimes()
		for node := range snap.Nodes() {
			if status, ok := core.Live(node.Name); ok {
				live.Nodes = append(live.Nodes, api.NodeMemory{Node: node.ID, FreeMB: status.FreeMemory})
			}
		}
		return live
	})
	live.Stats = schedulerStats(snap, &counters, core.Now())
	return &live
}

// getLiveMetrics serves the followers' metrics endpoints.
func getLiveMetrics(_ context.Context, core service.Core, r *service.Request, _ *api.Empty) (*api.LiveMetrics, error) {
	return LiveMetrics(core), nil
}

// getLocalLoadHistory lets another controller fill the gaps in its samples.
func getLocalLoadHistory(_ context.Context, core service.Core, _ *service.Request, _ *api.Empty) (*api.LoadHistoryReply, error) {
	return &api.LoadHistoryReply{Samples: core.ExportLoadHistory()}, nil
}
