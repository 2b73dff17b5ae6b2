package ctld

import (
	"context"

	"muster/api"
	"muster/ctld/leader/dispatch"
	"muster/ctld/service"
	"muster/internal/faults"
	"muster/job"
	"muster/sched"
	"muster/state"
)

// Snapshot implements service.Core.
func (c *Controller) Snapshot() *state.Snapshot { return c.store.Snapshot() }

// Now implements service.Core.
func (c *Controller) Now() job.Time { return c.store.Now() }

// WaitIndex implements service.Core.
func (c *Controller) WaitIndex(ctx context.Context, index uint64) (*state.Snapshot, error) {
	return c.store.WaitIndex(ctx, index)
}

// Changed implements service.Core.
func (c *Controller) Changed(r *state.Snapshot) <-chan struct{} { return c.store.Changed(r) }

// Propose implements service.Core.
func (c *Controller) Propose(ctx context.Context, e state.Envelope, blobs ...state.Blob) (state.Result, uint64, error) {
	if faults.On(faults.NoRequests) {
		e.Request = state.RequestID{}
	}
	if faults.On(faults.EarlyReply) && e.Kind == state.KindUpdate {
		go c.store.Propose(context.WithoutCancel(ctx), e) // the fault: nobody waits for it
		return state.Result{}, c.store.Snapshot().Index(), nil
	}
	result, index, err := c.store.Propose(ctx, e, blobs...)
	if err == nil && e.Kind == state.KindSubmit && !result.Repeated {
		c.stats.submitted(len(result.Jobs))
		for _, id := range result.Jobs {
			c.log.Debug("job submitted", "job", id, "user", e.By.User, "from", e.By.Host, "index", index)
		}
	}
	return result, index, err
}

// Blob implements service.Core.
func (c *Controller) Blob(ctx context.Context, h job.Hash) ([]byte, error) {
	return c.store.Blob(ctx, h)
}

// Verdict implements service.Core.
func (c *Controller) Verdict(id job.ID) (sched.Diagnosis, bool) { return c.words.get(id) }

// Signal implements service.Core.
func (c *Controller) Signal(ctx context.Context, s service.Signal) error {
	l := c.leading.Load()
	if l == nil {
		return api.Errorf(api.ErrUnavailable, "controller %s does not lead", c.cfg.Name)
	}
	return l.dispatcher.Signal(ctx, dispatch.Signal{Job: s.Job, Number: s.Number, Batch: s.Batch, Full: s.Full, Step: s.Step, Late: s.Late})
}

// Live implements service.Core. Only the leader knows.
func (c *Controller) Live(name string) (api.NodeLive, bool) {
	l := c.leading.Load()
	if l == nil {
		return api.NodeLive{}, false
	}
	return l.dispatcher.Live(name)
}

// Usage implements service.Core. Only the leader knows.
func (c *Controller) Usage(id job.ID) (job.Usage, bool) {
	l := c.leading.Load()
	if l == nil {
		return job.Usage{}, false
	}
	return l.dispatcher.Usage(id)
}

// Sign implements service.Core.
func (c *Controller) Sign(message []byte) (signature, certificate []byte, err error) {
	return c.id.Sign(message)
}

// Ledger implements service.Core.
func (c *Controller) Ledger() service.Ledger { return c.ledger }

// Counters implements service.Core.
func (c *Controller) Counters() service.Counters {
	n := c.stats.counters()
	n.Started = c.started
	n.Since = max(n.Since, n.Started)
	return n
}

// ResetCounters implements service.Core.
func (c *Controller) ResetCounters() { c.stats.reset(job.TimeOf(c.clock.Now())) }

// Controllers implements service.Core.
func (c *Controller) Controllers() []service.Controller {
	leader := c.store.Leader()
	var out []service.Controller
	for _, m := range c.members() {
		r := service.Controller{Name: m.Name, Address: m.Address, Votes: m.Votes, Leader: m.Name == leader}
		if m.Name == c.cfg.Name {
			r.Up = true
			r.Index = c.store.Snapshot().Index()
		} else {
			r.Index, r.Up = c.peers.standing(m.Name)
		}
		out = append(out, r)
	}
	return out
}
