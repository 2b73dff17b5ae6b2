package forecast

import (
	"context"
	"sync"
	"time"

	"muster/job"
	"muster/sched"
	"muster/sched/explain"
	"muster/sched/feed"
	"muster/sched/probe"
	"muster/sched/view"
	"muster/state"
)

// workspaceTTL is how long the view and cache of an explanation are kept for the next one.
const workspaceTTL = time.Minute

// workspace keeps a view and a scheduler cache between requests. With 100,000 pending jobs,
// building the view alone takes about half of the time of an explanation.
type workspace struct {
	exclude func(*job.Job) bool // see feed.NewExcluding; may be nil

	mu     sync.Mutex
	feed   *feed.Feed // nil while unused
	cache  *probe.Cache
	expiry *time.Timer // nil before the first use
}

// use calls work with the view of the latest snapshot, one call at a time. It returns ctx's error
// if the caller gave up while waiting for its turn.
func (w *workspace) use(ctx context.Context, snapshot func() *state.Snapshot, work func(*view.View, *probe.Cache)) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}
	f := w.feed
	cache := w.cache
	if f == nil {
		f = feed.NewExcluding(w.exclude)
		cache = &probe.Cache{}
	}
	w.feed = nil // a panic must not leave them half updated
	work(f.Update(snapshot()), cache)
	w.feed = f
	w.cache = cache

	if w.expiry != nil {
		w.expiry.Stop()
	}
	w.expiry = time.AfterFunc(workspaceTTL, w.release)
	return nil
}

func (w *workspace) release() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.feed = nil
	w.cache = nil
}

// Explain returns why a job is pending in the latest snapshot and when it is likely to start, or
// why a running job waits for nodes. It returns false for any other job.
func (f *Forecaster) Explain(ctx context.Context, id job.ID) (x *explain.Explanation, ok bool, err error) {
	budget := sched.Budget{Steps: maxForecastSteps, Planned: state.MaxPromises} // as in the leader's cycles
	err = f.workspace.use(ctx, f.state.Snapshot, func(v *view.View, cache *probe.Cache) {
		now := f.state.Now()
		x, ok = cache.Explain(v, now, budget, id)
		if ok && !x.IsRunning {
			x.Likely = f.likelyWait(ctx, cache, v, now, id, x)
		}
	})
	return x, ok, err
}
