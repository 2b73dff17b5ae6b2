package ctld

import (
	"context"

	"muster/api"
	"muster/ctld/auth/join"
	"muster/ctld/flowcontrol"
	"muster/ctld/service"
	"muster/ctld/store/backup"
	"muster/internal/faults"
	"muster/job"
	"muster/sched"
	"muster/sched/explain"
	"muster/sched/probe"
	"muster/sched/quota"
	"muster/slurm/submitfilter"
	"muster/state"
)

var _ service.Core = (*Controller)(nil)

// Snapshot implements service.Core.
func (c *Controller) Snapshot() *state.Snapshot { return c.store.Snapshot() }

// Now implements service.Core.
func (c *Controller) Now() job.Time { return c.store.Now() }

// WaitIndex implements service.Core.
func (c *Controller) WaitIndex(ctx context.Context, index uint64) (*state.Snapshot, error) {
	defer awaitStore(ctx)()
	return c.store.WaitIndex(ctx, index)
}

// Changed implements service.Core.
func (c *Controller) Changed(snap *state.Snapshot) <-chan struct{} { return c.store.Changed(snap) }

// Propose implements service.Core.
func (c *Controller) Propose(ctx context.Context, e state.Envelope, blobs ...state.Blob) (state.Result, uint64, error) {
	defer awaitStore(ctx)()
	if faults.Enabled(faults.NoRequests) {
		e.RequestID = state.RequestID{}
	}
	if faults.Enabled(faults.EarlyReply) && e.Kind == state.KindUpdate {
		go c.store.Propose(context.WithoutCancel(ctx), e) // injected fault: reply before the commit
		return state.Result{}, c.store.Snapshot().Index(), nil
	}
	result, index, err := c.store.Propose(ctx, e, blobs...)
	if err == nil && e.Kind == state.KindSubmit && !result.Duplicate {
		c.metrics.ObserveSubmit(len(result.Jobs))
		for _, id := range result.Jobs {
			c.log.Debug("job submitted", "job", id, "user", e.Actor.User, "from", e.Actor.Host, "index", index)
		}
	}
	return result, index, err
}

// ProposeAll implements service.Core.
func (c *Controller) ProposeAll(ctx context.Context, list []state.Envelope) ([]state.Result, uint64, error) {
	defer awaitStore(ctx)()
	return c.store.ProposeAll(ctx, list)
}

// Blob implements service.Core.
func (c *Controller) Blob(ctx context.Context, h job.Hash) ([]byte, error) {
	defer awaitStore(ctx)()
	return c.store.Blob(ctx, h)
}

// Ledger implements service.Core.
func (c *Controller) Ledger() service.Ledger { return c.ledger }

// Diagnosis implements service.Core.
func (c *Controller) Diagnosis(id job.ID) (sched.Diagnosis, bool) { return c.diagnoses.Get(id) }

// JobsKeepingDevices implements service.Core.
func (c *Controller) JobsKeepingDevices() []job.ID { return c.diagnoses.KeepingDevices() }

// Explain implements service.Core.
func (c *Controller) Explain(ctx context.Context, asker uint32, id job.ID) (*explain.Explanation, bool, error) {
	defer flowcontrol.Yield(ctx)()
	return c.explainer.Explain(ctx, asker, id)
}

// Guarantees implements service.Core.
func (c *Controller) Guarantees() *quota.Report { return c.forecaster.Guarantees() }

// Forecast implements service.Core.
func (c *Controller) Forecast(ctx context.Context, snap *state.Snapshot, j *state.NewJob) (*probe.Forecast, error) {
	return c.forecaster.Forecast(ctx, snap, j)
}

// SubmitFilter implements service.Core.
func (c *Controller) SubmitFilter() *submitfilter.Runner { return c.submitFilter }

// Live implements service.Core. It returns false on a follower.
func (c *Controller) Live(node string) (api.NodeLive, bool) {
	l := c.leader.Load()
	if l == nil {
		return api.NodeLive{}, false
	}
	return l.dispatcher.Live(node)
}

// Usage implements service.Core. It returns false on a follower.
func (c *Controller) Usage(id job.ID) (job.Usage, bool) {
	l := c.leader.Load()
	if l == nil {
		return job.Usage{}, false
	}
	return l.dispatcher.Usage(id)
}

// Sign implements service.Core.
func (c *Controller) Sign(message []byte) (signature, certificate []byte, err error) {
	return c.id.Sign(message)
}

// Authority implements service.Core.
func (c *Controller) Authority() service.Authority {
	return join.Authority{Identity: c.id, CertDir: c.cfg.Certs}
}

// Counters implements service.Core.
func (c *Controller) Counters() service.Counters {
	counters := c.metrics.Counters()
	counters.Started = c.startedAt
	counters.Since = max(counters.Since, c.startedAt)
	return counters
}

// ResetCounters implements service.Core.
func (c *Controller) ResetCounters() { c.metrics.ResetCounters(job.NewTime(c.clock.Now())) }

// ConfirmTime implements service.Core.
func (c *Controller) ConfirmTime(ctx context.Context) {
	c.store.ConfirmTime()
	c.awaitLeader(ctx, "")
}

// ChangeMember implements service.Core.
func (c *Controller) ChangeMember(ctx context.Context, change service.MemberChange) error {
	defer pauseKeepalives(ctx)()
	if change.Op == service.Transfer {
		c.prepareToStepDown()
	}
	return c.members.Change(ctx, change)
}

// Backup implements service.Core.
func (c *Controller) Backup(ctx context.Context, send func(*api.BackupPart) error) error {
	return backup.Write(ctx, c.id.Cluster, c.store, c.ledger, c.Now(), send)
}
