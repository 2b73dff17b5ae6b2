package views

import (
	"context"
	"sync"
	"time"

	"muster/api"
	v1 "muster/api/v1"
	"muster/api/why"
	"muster/ctld/handler/flowcontrol"
	"muster/ctld/handler/service"
	"muster/ctld/read/readmodel"
	"muster/job"
	"muster/sched/explain"
	"muster/slurm"
)

const (
	// explanationLifetime is how long callers share the explanation of an unchanged job.
	explanationLifetime = 10 * time.Second
	// explainRestFactor is the pause after a scheduling cycle, as a multiple of its duration. It limits
	// explanations for the REST API to a fifth of one CPU.
	explainRestFactor = 4
	// maxExplainWait is how long a request waits for its turn before it fails with api.ErrBusy.
	maxExplainWait = 3 * time.Second
)

// expiringMap holds values for a short time. Its zero value is empty, and it is safe for concurrent use.
type expiringMap[K comparable, V any] struct{ entries sync.Map }

func (m *expiringMap[K, V]) get(key K) (value V, ok bool) {
	entry, ok := m.entries.Load(key)
	if ok {
		value = entry.(V)
	}
	return value, ok
}

func (m *expiringMap[K, V]) set(key K, value V, lifetime time.Duration) {
	if _, isPresent := m.entries.LoadOrStore(key, value); !isPresent {
		time.AfterFunc(lifetime, func() { m.entries.Delete(key) })
	}
}

// explanationKey changes whenever a job's explanation is certain to be outdated.
type explanationKey struct {
	record *job.Job // immutable, so any update replaces it
	reason job.Reason
}

// jobExplainer rations the scheduling cycles that explanations cost.
type jobExplainer struct {
	turn   chan struct{} // full during a cycle and the pause after it
	recent expiringMap[explanationKey, *explain.Explanation]
}

func newJobExplainer() *jobExplainer { return &jobExplainer{turn: make(chan struct{}, 1)} }

// rationedCore is a service.Core whose explanations come from a jobExplainer.
type rationedCore struct {
	service.Core
	explainer *jobExplainer
}

// Explain implements service.Core. The result is shared and must not be modified.
func (c rationedCore) Explain(ctx context.Context, id job.ID) (*explain.Explanation, bool, error) {
	e := c.explainer
	key := explanationKey{record: c.Snapshot().Job(id)}
	if diagnosis, ok := c.Diagnosis(id); ok && len(diagnosis.Reasons) > 0 {
		key.reason = diagnosis.Reasons[0].Reason
	}
	if x, ok := e.recent.get(key); ok {
		return x, true, nil
	}
	if err := e.awaitTurn(ctx); err != nil {
		return nil, false, err
	}
	if x, ok := e.recent.get(key); ok { // from the previous turn
		<-e.turn
		return x, true, nil
	}
	start := time.Now()
	defer func() { time.AfterFunc(explainRestFactor*time.Since(start), func() { <-e.turn }) }()
	x, ok, err := c.Core.Explain(ctx, id)
	if ok && err == nil {
		e.recent.set(key, x, explanationLifetime)
	}
	return x, ok, err
}

func (e *jobExplainer) awaitTurn(ctx context.Context) error {
	defer flowcontrol.Yield(ctx)()
	select {
	case e.turn <- struct{}{}:
		return nil
	case <-time.After(maxExplainWait):
		return &api.Error{Kind: api.ErrBusy, Text: "the scheduler is explaining other jobs", Hint: "retry in a few seconds"}
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (e *jobExplainer) explain(ctx context.Context, core service.Core, r *service.Request, q *v1.JobWhyQuery) (*v1.JobWhy, error) {
	ref, err := slurm.ParseOneJobRef(q.ID)
	if err != nil {
		return nil, err
	}
	reply, err := readmodel.Why(ctx, rationedCore{core, e}, r, &api.WhyRequest{Job: ref, Zone: q.Zone})
	if err != nil {
		return nil, err
	}
	document := &v1.JobWhy{
		Time: int64(core.Now()), Pending: reply.State == job.Pending, JobsAhead: reply.Ahead, Never: reply.Never,
		LatestStart: int64(reply.Planned), PlannedNodes: reply.Nodes,
		Reasons: []v1.JobWhyReason{}, Blockers: []v1.JobWhyBlocker{}, MoreBlockers: reply.MoreBlockers,
		Suggestions: []v1.JobWhySuggestion{}, Notes: why.Notes(reply), Text: why.Format(reply),
		Claim: describeClaim(reply.Claim), Standing: v1.NewJobStanding(reply.Standing),
		Shortness: reply.Shortness, MaxShortness: reply.MaxShortness, Tentative: reply.Tentative,
	}
	fillSummary(document, reply)
	if reply.Likely.IsKnown() {
		document.LikelyWait = &v1.JobWhyWait{MinMS: int64(reply.Likely.Min), MaxMS: int64(reply.Likely.Max)}
	}
	for _, w := range reply.Reasons {
		document.Reasons = append(document.Reasons, v1.JobWhyReason{Reason: w.Reason.String(), Title: describeReason(w.Reason), Detail: w.Detail})
	}
	for _, b := range reply.Blockers {
		document.Blockers = append(document.Blockers, v1.JobWhyBlocker{
			ID: b.Job, Running: b.Running, Nodes: b.Nodes, Holds: b.Holds, StartTime: int64(b.Start), EndTime: int64(b.End),
			Obstacles: why.ObstacleNames(b.Obstacles), Note: why.DescribeObstacles(b.Obstacles),
		})
	}
	for _, s := range reply.Suggestions {
		document.Suggestions = append(document.Suggestions, v1.JobWhySuggestion{Change: s.Change, StartTime: int64(s.Start), Reclaims: s.Reclaims})
	}
	for _, v := range reply.Victims {
		document.Victims = append(document.Victims, v1.JobWhyVictim{ID: v.Job, Time: int64(v.At), Moved: v.Moved, Shrinks: v.Shrinks})
	}
	return document, nil
}

func fillSummary(document *v1.JobWhy, reply *api.WhyReply) {
	s := why.Summarize(reply)
	document.Job = reply.Job
	document.State = reply.State.String()
	document.Cause = s.Cause
	document.Title = s.Title
	document.Sentence = s.Sentence
	document.Likely = s.IsLikely
	document.Evidence = append([]string{}, s.Evidence...)
	document.NextSteps = append([]string{}, s.NextSteps...)
	document.Output = s.Output
	if f := s.FirstFailure; f != nil {
		document.FirstFailure = &v1.JobFirstFailure{
			Step: f.Step, Launcher: f.Launcher, Rank: f.Rank, Node: f.Node, Time: int64(f.At), ExitCode: f.ExitCode, Signal: f.Signal,
		}
	}
}

func describeClaim(c *job.Claim) *v1.JobClaim {
	if c == nil {
		return nil
	}
	claim := &v1.JobClaim{Cover: c.Cover.String(), IsLater: c.IsLater(), From: int64(c.From), Displaces: c.Displaces, Exceptions: why.ObstacleNames(c.Exceptions)}
	for _, n := range c.Needs {
		claim.Needs = append(claim.Needs, v1.JobNeed{
			JobCharge: v1.JobCharge(n.Charge), Account: n.Account, Guaranteed: n.Guaranteed, Used: n.Used, Booked: n.Booked, Excess: n.Excess,
		})
	}
	return claim
}
