package views

import (
	"encoding/json"
	"testing"

	"muster/api"
	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
	"muster/test/bench/schedbench"
	"muster/test/framework/handlertest"
)

// worldCore is a leader with a generated state, an empty ledger and no shared aggregates.
type worldCore struct {
	overviewCore
	world *schedbench.World
}

func (c worldCore) Snapshot() *state.Snapshot { return c.world.Snapshot() }
func (c worldCore) Now() job.Time             { return c.world.Now() }
func (c worldCore) Ledger() service.Ledger    { return c.Core.Ledger() }

func (c worldCore) Live(string) (api.NodeLive, bool) {
	return api.NodeLive{UsageAt: c.Now(), Usage: &api.NodeLoad{}}, true
}

// BenchmarkViews measures the first request for each view, with 10,000 full nodes and 100,000 pending jobs.
func BenchmarkViews(b *testing.B) {
	world, err := schedbench.New(schedbench.FullSize())
	if err != nil {
		b.Fatal(err)
	}
	ctx, core, r := b.Context(), worldCore{overviewCore{handlertest.New(b)}, world}, requestAs("root")
	var running *job.Job
	for running = range world.Snapshot().AllocatedJobs() {
		break
	}
	for _, view := range []struct {
		name string
		get  func() (any, error)
	}{
		{"load", func() (any, error) { return new(overviewHandler).getLoad(ctx, core, r, nil) }},
		{"overview", func() (any, error) { return new(overviewHandler).getOverview(ctx, core, r, &pages.OverviewQuery{}) }},
		{"jobs", func() (any, error) { return newJobSearcher(historyWindow).table(ctx, core, r, &v1.JobSearch{}) }},
		{"job", func() (any, error) { return describeJobPage(ctx, core, r, &viewrpc.JobQuery{ID: running.ID.String()}) }},
		{"nodes", func() (any, error) { return new(nodeLister).nodeMap(ctx, core, r, &pages.NodeMapQuery{}) }},
		{"node", func() (any, error) {
			return describeNode(ctx, core, r, &viewrpc.NodeQuery{Name: running.Alloc.Nodes[0].Name})
		}},
		{"schedule", func() (any, error) { return new(planView).plan(ctx, core, r, &pages.PlanQuery{}) }},
		{"teams", func() (any, error) { return new(teamsHandler).listTeams(ctx, core, r, &pages.TeamsQuery{}) }},
		{"incidents", func() (any, error) { return new(incidentViews).table(ctx, core, r, &pages.IncidentTableQuery{}) }},
	} {
		b.Run(view.name, func(b *testing.B) {
			for b.Loop() {
				document, err := view.get()
				if err == nil {
					_, err = json.Marshal(document)
				}
				if err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
