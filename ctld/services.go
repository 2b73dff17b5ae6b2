package ctld

import (
	"context"

	"muster/api"
	"muster/ctld/handler/admit"
	"muster/ctld/leader/replicas"
	"muster/ctld/leader/task"
	"muster/ctld/leader/watchdog"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// ReportLoad implements service.Core.
func (c *Controller) ReportLoad(report *api.LoadReport) error {
	l := c.leader.Load()
	if l == nil {
		return api.Errorf(api.ErrUnavailable, "controller %s is not the leader", c.cfg.Name)
	}
	return l.gateways.Record(report, c.Now())
}

// newWatchdog returns the task that raises the alerts about daemons in the term that begins now.
func (c *Controller) newWatchdog(env *task.Env, gateways *replicas.Gateways) *watchdog.Watchdog {
	since := c.Now()
	return &watchdog.Watchdog{
		Env:          env,
		Controllers:  c.Controllers,
		LacksGateway: func(snap *state.Snapshot) (bool, bool) { return gateways.AreMissing(snap, since, c.Now()) },
	}
}

// newReplicaRunner returns the task that reconciles services in one term.
func (c *Controller) newReplicaRunner(env *task.Env, gateways *replicas.Gateways) *replicas.Runner {
	return &replicas.Runner{
		Env:      env,
		Gateways: gateways,
		PendingReasons: func(id job.ID) []job.PendingReason {
			diagnosis, _ := c.Diagnosis(id)
			return diagnosis.Reasons
		},
		Admit: func(ctx context.Context, t *state.Template) (*state.NewJob, []state.Blob, error) {
			caller := admit.SubmitterOf(t)
			c.authorizer.AddGroups(ctx, &caller)
			return admit.Replica(ctx, c, &service.Request{Caller: caller, Storage: c.storage}, t)
		},
		Commit: func(ctx context.Context, cmd state.Command, blobs []state.Blob) (state.Result, error) {
			result, _, err := c.store.Propose(ctx, c.internalEnvelope(cmd), blobs...)
			if err == nil {
				c.metrics.ObserveSubmit(len(result.Jobs))
			}
			return result, err
		},
	}
}
