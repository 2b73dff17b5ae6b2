// Package reliability serves muster incidents, and computes the figures of muster report reliability
// from the job history. docs/admin/reports.md defines them.
package reliability

import (
	"context"
	"time"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api"
	"muster/ctld/service"
	"muster/health"
	"muster/job"
	"muster/state"
)

// Methods returns the RPCs of this package. Any controller serves them.
func Methods() []service.Method {
	return []service.Method{service.Unary(api.MethodReliability, report), service.Stream(api.MethodIncidents, listIncidents)}
}

func report(ctx context.Context, core service.Core, r *service.Request, q *api.ReliabilityQuery) (*api.ReliabilityReply, error) {
	if q.From >= q.To {
		return nil, api.Invalid("the report period must start before it ends")
	}
	snap := core.Snapshot()
	if r.HidesNodeHistory(snap) {
		return nil, api.Reject(api.ErrDenied, api.CodeDenied).WithHint("the history of nodes is private on this cluster (private_data)")
	}
	now := max(core.Now(), snap.Now())
	h := newHistory(interval{max(q.From, snap.Retention().Events, 1), min(q.To, now+1)})
	if !h.period.isEmpty() {
		if err := h.load(ctx, core.Ledger(), snap, now); err != nil {
			return nil, err
		}
	}
	reply := h.summarize()
	reply.Cluster = snap.Cluster().Name
	reply.Now = now
	if err := addIncidents(ctx, core.Ledger(), snap, interval{q.From, q.To}, reply); err != nil {
		return nil, err
	}
	return reply, nil
}

// busyUntil returns when the last of the jobs that ran during an event ended, or else the event's start.
func busyUntil(e *accounting.Event, jobs []interval) job.Time {
	end := e.From
	for _, j := range jobs {
		if e.From <= j.from && j.to <= e.To {
			end = max(end, j.to)
		}
	}
	return end
}

// load reads the records that are relevant to the period.
func (h *history) load(ctx context.Context, ledger service.Ledger, snap *state.Snapshot, now job.Time) error {
	// Rollups take whole seconds, so round the end up.
	usage, err := ledger.UsageRollup(ctx, h.period.from, h.period.to.Add(time.Second), rollup.LiveNodes)
	if err != nil {
		return err
	}
	// As in Slurm, a draining node is down only from the end of its last job.
	busy := map[string][]interval{}
	for _, e := range usage.Overlaps {
		if e.OfJob && !e.Maint {
			busy[e.Name] = append(busy[e.Name], interval{e.From, e.To})
		}
	}
	for _, e := range usage.Events {
		if end := busyUntil(&e, busy[e.Name]); e.Kind == accounting.NodeDrained && end > e.From {
			h.addEvent(&accounting.Event{Kind: accounting.NodeInService, Name: e.Name, From: e.From, To: end}, now)
			e.From = end
		}
		if e.From < e.To {
			h.addEvent(&e, now)
		}
	}
	for i := range usage.Outages {
		h.addEvent(&usage.Outages[i], now)
	}

	// A cleared condition carries its start, so nothing before the period needs to be read.
	err = ledger.HealthHistory(ctx, h.period.from, 0, func(_ uint64, t *health.Transition) bool {
		if t.Kind == health.Cleared {
			h.addCondition(t.Node, t.Condition, t.At)
		}
		return true
	})
	if err != nil {
		return err
	}
	for n := range snap.Nodes() {
		if n.Health == nil {
			continue
		}
		for i := range n.Health.Conditions {
			h.addCondition(n.Name, &n.Health.Conditions[i], ongoing)
		}
	}

	for j := range snap.UnrecordedJobs() {
		h.addJob(j)
	}
	scan := accounting.Scan{From: h.period.from, To: h.period.to, Hints: accounting.Hints{States: []job.State{job.NodeFail}}}
	return ledger.Scan(ctx, snap, scan, func(j *job.Job) bool {
		h.addJob(j)
		return true
	})
}
