package views

import (
	"context"
	"slices"

	"muster/api"
	"muster/api/pages"
	"muster/api/viewrpc"
	"muster/ctld/handler/gantt"
	"muster/ctld/service"
	"muster/partition"
)

func scheduleMethods() []service.Method {
	v := &planView{}
	return []service.Method{service.View(viewrpc.MethodPlan, v.plan)}
}

// planView serves the plan. Its charts are shared between all users, and redacted for each request.
type planView struct {
	charts service.PacedCache[chartKey, *gantt.Chart]
	// ranges holds the charts of chosen ranges, which may be slow to build and must not delay the others.
	ranges    service.PacedCache[chartKey, *gantt.Chart]
	incidents incidentViews
	backlogs  service.PacedCache[string, *gantt.Backlog] // by partition
}

type chartKey struct {
	query    pages.PlanQuery
	topology *partition.Topology // nil if there is none or it is hidden
}

func (v *planView) plan(ctx context.Context, core service.Core, r *service.Request, q *pages.PlanQuery) (*pages.Plan, error) {
	snap := core.Snapshot()
	hidesPartitions := r.IsPrivate(snap, "partitions")
	if r.IsPrivate(snap, "nodes") {
		return nil, api.Reject(api.ErrDenied, api.CodeDenied).WithHint("Nodes are private on this cluster (private_data).")
	}
	if hidesPartitions && q.Partition != "" {
		return nil, api.Reject(api.ErrDenied, api.CodeDenied).WithHint("Partitions are private on this cluster (private_data).")
	}
	key := chartKey{query: *q}
	if !hidesPartitions { // hidden partitions hide the topology too, as in scontrol
		key.topology = snap.MainTopology()
	}
	charts := &v.charts
	if !q.To.IsZero() {
		charts = &v.ranges
	}
	chart, err := charts.Get(snap, key, func() (*gantt.Chart, error) {
		return gantt.New(ctx, core.Ledger(), snap, key.topology, q, max(core.Now(), snap.Now()))
	})
	if err != nil {
		return nil, err
	}
	backlog, err := v.backlogs.Get(snap, q.Partition, func() (*gantt.Backlog, error) {
		return gantt.NewBacklog(snap, q.Partition), nil
	})
	if err != nil {
		return nil, err
	}
	jobs := r.Visibility(snap, "jobs")
	incidents, incidentErr := v.incidents.find(ctx, core, r, snap, &api.IncidentQuery{})
	plan := chart.Plan(snap, &gantt.Viewer{
		Jobs:             jobs,
		HidesReservation: func(name string) bool { return r.HidesReservation(snap, name) },
		HidesNodeHistory: r.HidesNodeHistory(snap),
		Incidents:        incidents,
	})
	if incidentErr != nil {
		plan.Past.Error = incidentErr.Error()
	}
	plan.Unplanned = backlog.Count(jobs)
	for p := range snap.Partitions() {
		if !hidesPartitions && (!p.Hidden || r.IsOperator(snap)) {
			plan.Partitions = append(plan.Partitions, p.Name)
		}
	}
	slices.Sort(plan.Partitions)
	return plan, nil
}
