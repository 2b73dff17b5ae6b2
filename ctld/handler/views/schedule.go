package views

import (
	"context"
	"slices"

	"muster/api"
	"muster/api/slurm"
	v1 "muster/api/v1"
	"muster/ctld/handler/gantt"
	"muster/ctld/service"
)

func scheduleMethods() []service.Method {
	v := &planView{}
	return []service.Method{service.View(v1.MethodPlan, v.plan)}
}

// planView serves the plan. Its charts are shared between all users, and redacted for each request.
type planView struct {
	charts   pacedCache[v1.PlanQuery, *gantt.Chart]
	backlogs pacedCache[string, *gantt.Backlog] // by partition
}

func (v *planView) plan(_ context.Context, core service.Core, r *service.Request, q *v1.PlanQuery) (*v1.Plan, error) {
	snap := core.Snapshot()
	hidesPartitions := r.IsPrivate(snap, "partitions")
	if r.IsPrivate(snap, "nodes") {
		return nil, &api.Error{Kind: api.ErrDenied, Text: slurm.TextDenied, Hint: "Nodes are private on this cluster (private_data)."}
	}
	if hidesPartitions && q.Partition != "" {
		return nil, &api.Error{Kind: api.ErrDenied, Text: slurm.TextDenied, Hint: "Partitions are private on this cluster (private_data)."}
	}
	chart, err := v.charts.get(snap, *q, func() (*gantt.Chart, error) {
		return gantt.New(snap, q, max(core.Now(), snap.Now()))
	})
	if err != nil {
		return nil, err
	}
	backlog, err := v.backlogs.get(snap, q.Partition, func() (*gantt.Backlog, error) {
		return gantt.NewBacklog(snap, q.Partition), nil
	})
	if err != nil {
		return nil, err
	}
	jobs := r.Visibility(snap, "jobs")
	plan := chart.Plan(jobs, func(name string) bool { return r.HidesReservation(snap, name) })
	plan.Unplanned = backlog.Count(jobs)
	for p := range snap.Partitions() {
		if !hidesPartitions && (!p.Hidden || r.IsOperator(snap)) {
			plan.Partitions = append(plan.Partitions, p.Name)
		}
	}
	slices.Sort(plan.Partitions)
	return plan, nil
}
