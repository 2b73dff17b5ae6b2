package query

import (
	"context"
	"slices"

	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/health"
	"muster/internal/hostlist"
	"muster/internal/setof"
	"muster/state"
)

// healthChunk is the number of nodes or transitions per response chunk. A node with the maximum
// number of conditions takes about 200 kB.
const healthChunk = 32

// listHealth serves muster health. The private_data category "nodes" hides all of it, "events" the
// history, and "jobs" the affected jobs and the evidence, which may name a job's process.
func listHealth(ctx context.Context, core service.Core, r *service.Request, q *api.HealthQuery, send func(*api.HealthList) error) error {
	snap := core.Snapshot()
	r.Index = snap.Index()
	if r.IsPrivate(snap, "nodes") {
		return errPrivate()
	}
	var selected map[string]bool
	if q.Nodes != "" {
		names, err := service.ExpandHealthNodes(snap, q.Nodes)
		if err != nil {
			return err
		}
		selected = setof.List(names)
	}
	hideJobs := r.IsPrivate(snap, "jobs")
	summary := healthSummary(core, snap)
	summary.Drift = readmodel.Drift(snap, selected)
	var history []health.Transition
	if q.Limit > 0 && !r.IsPrivate(snap, "events") {
		var err error
		history, summary.OmittedHistory, err = recentTransitions(ctx, core, q, selected)
		if err != nil {
			return err
		}
	}
	for i := range history {
		redactTransition(&history[i], hideJobs)
	}
	var nodes []api.NodeHealth
	view := readmodel.NewNodes(core, snap)
	for n := range snap.Nodes() {
		if selected == nil || selected[n.Name] {
			nodes = append(nodes, view.Health(n, hideJobs))
		}
	}
	chunks := []api.HealthList{{Summary: summary}}
	for part := range slices.Chunk(nodes, healthChunk) {
		chunks = append(chunks, api.HealthList{Nodes: part})
	}
	for part := range slices.Chunk(history, healthChunk) {
		chunks = append(chunks, api.HealthList{History: part})
	}
	for i := range chunks {
		if err := send(&chunks[i]); err != nil {
			return err
		}
	}
	return nil
}

func healthSummary(core service.Core, snap *state.Snapshot) api.HealthSummary {
	config := &snap.Cluster().Health
	now := core.Now()
	var withheld []string
	for n := range snap.Nodes() {
		if n.Health.Any(state.IsWithheldByBreaker) {
			withheld = append(withheld, n.Name)
		}
	}
	var breakers []api.CheckBreaker
	for _, b := range snap.Breakers().List {
		if counted := len(b.Active(&config.Breaker, now)); counted > 0 || b.IsOpen() {
			breakers = append(breakers, api.CheckBreaker{Check: b.Check, Counted: uint32(counted), OpenedAt: b.OpenedAt})
		}
	}
	return api.HealthSummary{
		Now:    now,
		DryRun: config.DryRun,
		Breaker: api.BreakerStatus{
			WindowSeconds: config.Breaker.Window,
			Limit:         uint32(snap.BreakerLimit()),
			Checks:        breakers,
			Withheld:      hostlist.Compress(withheld),
		},
	}
}

// recentTransitions returns the last transitions of the selected nodes and of the breaker, and the
// number of earlier ones. A nil selection stands for all nodes.
func recentTransitions(ctx context.Context, core service.Core, q *api.HealthQuery, selected map[string]bool) (list []health.Transition, omitted uint32, err error) {
	limit := int(min(q.Limit, api.MaxHealthHistory))
	err = core.Ledger().HealthHistory(ctx, q.Since, 0, func(_ uint64, t *health.Transition) bool {
		if selected != nil && t.Node != "" && !selected[t.Node] {
			return true
		}
		list = append(list, *t)
		if len(list) > limit {
			list = list[1:]
			omitted++
		}
		return true
	})
	return list, omitted, err
}

func redactTransition(t *health.Transition, hideJobs bool) {
	if hideJobs {
		t.Jobs = nil
	}
	if t.Condition != nil {
		c := *t.Condition
		readmodel.RedactCondition(&c, hideJobs)
		t.Condition = &c
	}
}
