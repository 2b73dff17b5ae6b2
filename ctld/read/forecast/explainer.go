package forecast

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"muster/ctld/read/diagnoses"
	"muster/ctld/service"
	"muster/internal/panics"
	"muster/job"
	"muster/sched/explain"
	"muster/state"
)

const (
	// answerBudget is how long a caller waits for an analysis. It leaves half a second for the rest of the request.
	answerBudget = 500 * time.Millisecond
	// With up to smallCluster nodes and jobs, an analysis takes milliseconds. It is late only if the host is
	// overloaded, and then a partial answer would be late too.
	smallCluster       = 100
	smallClusterBudget = 10 * time.Second
	// analysisLifetime is how long an analysis is kept for a caller who gave up: in the queue, and again once it is done.
	analysisLifetime = 30 * time.Second
	maxQueued        = 256
)

// AnalyzeFunc is the type of [Forecaster.Explain].
type AnalyzeFunc func(ctx context.Context, id job.ID) (*explain.Explanation, bool, error)

// Explainer bounds the time that callers wait for explanations, and the CPU time that they take from scheduling.
// Analyses run one at a time, and users take turns. It is safe for concurrent use.
type Explainer struct {
	snapshot func() *state.Snapshot
	plan     *diagnoses.Cache
	guard    *panics.Guard
	analyze  AnalyzeFunc
	queue    chan *analysis

	mu        sync.Mutex
	bySubject map[subject]*analysis // unfinished, or kept for a caller who gave up
	byAsker   map[uint32]*analysis  // unfinished
}

// subject identifies a job, and changes when its explanation is certain to be outdated.
type subject struct {
	id      job.ID
	state   job.State
	hold    job.Hold
	reason  job.Reason   // in the last plan
	request *job.Request // immutable, so an update replaces it
}

type analysis struct {
	subject subject
	asker   uint32
	gaveUp  time.Time // when a caller last stopped waiting; guarded by Explainer.mu
	waiting int       // callers; guarded by Explainer.mu

	done   chan struct{} // closed once the fields below are set
	result *explain.Explanation
	ok     bool
	err    error
}

// isOutdated reports whether a finished analysis blames a job that has ended since.
func (a *analysis) isOutdated(snap *state.Snapshot) bool {
	select {
	case <-a.done:
		return a.ok && slices.ContainsFunc(a.result.Blockers, func(b explain.Blocker) bool {
			j := snap.Job(b.Job)
			return j == nil || j.IsTerminal()
		})
	default:
		return false
	}
}

// NewExplainer returns an explainer that answers while Run is running.
func NewExplainer(snapshot func() *state.Snapshot, plan *diagnoses.Cache, guard *panics.Guard, analyze AnalyzeFunc) *Explainer {
	return &Explainer{
		snapshot: snapshot, plan: plan, guard: guard, analyze: analyze, queue: make(chan *analysis, maxQueued),
		bySubject: map[subject]*analysis{}, byAsker: map[uint32]*analysis{},
	}
}

// Explain implements service.Scheduler.Explain.
func (e *Explainer) Explain(ctx context.Context, asker uint32, id job.ID) (*explain.Explanation, bool, error) {
	snap := e.snapshot()
	s := subject{id: id}
	if j := snap.Job(id); j != nil {
		s = subject{id: id, state: j.State, hold: j.Hold, request: j.Request}
	}
	if d, _ := e.plan.Get(id); len(d.Reasons) > 0 {
		s.reason = d.Reasons[0].Reason
	}
	budget := answerBudget
	if snap.NodeCount()+snap.PendingCount()+snap.AllocatedCount() <= smallCluster {
		budget = smallClusterBudget
	}
	ctx, cancel := context.WithTimeoutCause(ctx, budget, service.ErrUnfinished)
	defer cancel()
	for {
		a := e.join(asker, s)
		if a == nil {
			return nil, false, service.ErrUnfinished
		}
		if err := e.wait(ctx, a); err != nil {
			return nil, false, err
		}
		if a.subject == s {
			return a.result, a.ok, a.err
		}
	}
}

// join returns the analysis of s, which it queues if necessary. A user has one place in the queue, so join returns
// their earlier analysis while that is unfinished. It returns nil if the queue is full.
func (e *Explainer) join(asker uint32, s subject) *analysis {
	e.mu.Lock()
	defer e.mu.Unlock()
	a := e.bySubject[s]
	if a == nil || a.isOutdated(e.snapshot()) {
		a = e.byAsker[asker]
	}
	if a == nil {
		a = &analysis{subject: s, asker: asker, done: make(chan struct{})}
		select {
		case e.queue <- a:
		default:
			return nil
		}
		e.bySubject[s] = a
		e.byAsker[asker] = a
	}
	a.waiting++
	return a
}

// wait blocks until a joined analysis is done, or returns the cause of ctx's end.
func (e *Explainer) wait(ctx context.Context, a *analysis) (err error) {
	select {
	case <-a.done:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	a.waiting--
	if err != nil {
		a.gaveUp = time.Now()
	}
	return err
}

// Run performs the queued analyses until ctx is canceled.
func (e *Explainer) Run(ctx context.Context) {
	var duty dutyCycle
	for {
		select {
		case <-ctx.Done():
			return
		case a := <-e.queue:
			start := time.Now()
			e.perform(ctx, a)
			duty.charge(start, time.Now())
		}
		select {
		case <-ctx.Done():
		case <-time.After(duty.rest(time.Now())):
		}
	}
}

func (e *Explainer) perform(ctx context.Context, a *analysis) {
	defer e.finish(a)
	e.mu.Lock()
	isWanted := a.waiting > 0 || time.Since(a.gaveUp) < analysisLifetime
	e.mu.Unlock()
	if !isWanted {
		a.err = service.ErrUnfinished
		return
	}
	a.err = e.guard.Run("explanation", func() (err error) {
		a.result, a.ok, err = e.analyze(ctx, a.subject.id)
		return err
	}, "job", a.subject.id)
}

// finish keeps a result only if it came too late for a caller. Otherwise the next caller can afford a fresh one.
func (e *Explainer) finish(a *analysis) {
	e.mu.Lock()
	defer e.mu.Unlock()
	close(a.done)
	delete(e.byAsker, a.asker)
	if errors.Is(a.err, service.ErrUnfinished) || a.gaveUp.IsZero() {
		delete(e.bySubject, a.subject)
		return
	}
	time.AfterFunc(analysisLifetime, func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		if e.bySubject[a.subject] == a {
			delete(e.bySubject, a.subject)
		}
	})
}
