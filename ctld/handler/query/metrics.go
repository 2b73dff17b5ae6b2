package query

import (
	"context"
	"slices"

	"muster/accounting"
	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
)

// LiveMetrics returns the figures for metrics that only the leader has.
func LiveMetrics(core service.Core) *api.LiveMetrics {
	snap := core.Snapshot()
	counters := core.Counters()
	live := readmodel.Shared(core, snap, func() api.LiveMetrics {
		var live api.LiveMetrics
		if loads := readmodel.NewLoads(core, snap); !loads.AwaitsNodes() {
			live.GPUs = readmodel.SumGPUs(core, snap).Load
			live.IdleSeconds = loads.IdleTimes()
		}
		for node := range snap.Nodes() {
			if status, ok := core.Live(node.Name); ok {
				live.Nodes = append(live.Nodes, api.NodeMemory{Node: node.ID, FreeMB: status.FreeMemory})
			}
		}
		return live
	})
	if meter, err := core.GPUMeter(); err == nil { // a former leader reports none
		live.GPUUses = usesByAccount(meter.Latest(), !slices.Contains(snap.Cluster().Policy.Permissions.PrivateData, "usage"))
	}
	live.Stats = schedulerStats(snap, &counters, core.Now())
	return &live
}

// usesByAccount sums up a sample by use and, if accounts may be shown, by account.
func usesByAccount(sample []accounting.GPUTime, showsAccounts bool) (uses []accounting.GPUTime) {
	for _, t := range sample {
		sum := accounting.GPUTime{Use: t.Use, MS: t.MS}
		if showsAccounts {
			sum.By.Account = t.By.Account
		}
		uses = append(uses, sum)
	}
	return accounting.SumGPUTimes(uses)
}

// getLiveMetrics serves the followers' metrics endpoints.
func getLiveMetrics(_ context.Context, core service.Core, r *service.Request, _ *api.Empty) (*api.LiveMetrics, error) {
	return LiveMetrics(core), nil
}

// getLocalLoadHistory lets another controller fill the gaps in its samples.
func getLocalLoadHistory(_ context.Context, core service.Core, _ *service.Request, _ *api.Empty) (*api.LoadHistoryReply, error) {
	return &api.LoadHistoryReply{Samples: core.ExportLoadHistory()}, nil
}
