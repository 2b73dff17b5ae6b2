package mail

import (
	"cmp"
	"slices"

	"muster/job"
	"muster/state"
)

// pipeline is a set of one user's submissions that dependencies connect, or have connected. Most have only one. Pipelines
// only ever merge, so a job that replaces a failed one joins its pipeline when the waiting jobs are made to depend on it.
type pipeline struct {
	stages  []stageKey
	jobs    int // the stages that are submissions
	records int // job records in the state
	open    int // those of them that may still run
	// The pipeline has been resumed if it got a new job, or ran one again, after its latest failure.
	failedAt, resumedAt job.Time
	failures            int
	// success is the ending of the job that has completed last, until the user is told or something else ends the pipeline.
	success *ending
}

// hasFailed reports whether the user knows of a failure from which the pipeline has not been resumed.
func (p *pipeline) hasFailed() bool { return p.failedAt > p.resumedAt }

// stageKey names a submission, or else the job name that singleton dependencies share.
type stageKey struct {
	id   job.ID
	name string
}

// stage is a member of a pipeline. It outlives its job records, which are purged long before a pipeline ends.
type stage struct {
	pipeline    *pipeline
	deps        []job.Dependency // the list that was last followed
	after       []job.ID         // likewise for job.Job.After
	isSingleton bool
	isSeen      bool // unless it is only known as a dependency
	hasFailed   bool
}

// ending is a state.Snapshot.Ending with its number.
type ending struct {
	number uint64
	*job.MailEvent
}

// pipelines follows the jobs of one user. The cost of a change does not depend on the size of its pipeline, except that a
// merge moves the smaller one.
type pipelines struct {
	owner  job.Owner
	stages map[stageKey]*stage
	// settling holds the pipelines that have a success and nothing left to run.
	settling map[*pipeline]bool
	discard  func(number uint64) // is called with each ending that is not worth a message
	moves    int                 // of stages, for tests
}

func newPipelines(owner job.Owner, discard func(uint64)) *pipelines {
	return &pipelines{owner: owner, stages: map[stageKey]*stage{}, settling: map[*pipeline]bool{}, discard: discard}
}

func (ps *pipelines) stage(key stageKey) *stage {
	if ps.stages[key] == nil {
		p := &pipeline{stages: []stageKey{key}}
		if key.id != 0 {
			p.jobs = 1
		}
		ps.stages[key] = &stage{pipeline: p}
	}
	return ps.stages[key]
}

// isOpen reports whether the pipeline has to wait for a job record. It need not for one that only handles a failure that has
// not happened. It does for one that a failure blocks, which the user may yet repair.
func isOpen(j *job.Job) bool {
	if j.State != job.Pending || j.Reason != job.ReasonDependencyNeverSatisfied {
		return !j.IsTerminal()
	}
	return slices.ContainsFunc(j.Deps, func(d job.Dependency) bool { return d.State == job.DependFailed && d.Kind != job.DependAfterNotOK })
}

// update takes note that the record before has become after. Either may be nil.
func (ps *pipelines) update(snap *state.Snapshot, before, after *job.Job) {
	key := stageKey{id: state.SubmissionOf(cmp.Or(after, before))}
	s := ps.stage(key)
	if before != nil {
		s.pipeline.count(before, -1)
	}
	if after != nil {
		s.pipeline.count(after, 1)
		ps.follow(snap, s, after)
		ps.joinOriginal(s, after)
	}
	p := s.pipeline
	hasEnded := after != nil && after.IsTerminal() && (before == nil || !before.IsTerminal())
	switch {
	case after == nil:
	case !s.isSeen:
		s.isSeen = true
		p.resumedAt = max(p.resumedAt, after.Times.Submit)
	case s.hasFailed && !after.IsTerminal():
		s.hasFailed = false
		p.resumedAt = snap.Now()
	}
	if hasEnded && after.Attempt.Result.UserCancelled {
		ps.setSuccess(p, nil)
	}
	ps.review(p)
}

func (p *pipeline) count(j *job.Job, delta int) {
	p.records += delta
	if isOpen(j) {
		p.open += delta
	}
}

// follow merges the pipeline of j with those of the owner's jobs on which it depends.
func (ps *pipelines) follow(snap *state.Snapshot, s *stage, j *job.Job) {
	switch {
	case len(j.Deps) > 0 && (len(s.deps) == 0 || &s.deps[0] != &j.Deps[0]): // lists are immutable, and tasks share theirs
		s.deps = j.Deps
	case len(j.Deps) == 0 && !slices.Equal(s.after, j.After): // it may have been submitted or changed just before it started
		s.after = j.After
		s.deps = nil
		for _, id := range j.After {
			s.deps = append(s.deps, job.Dependency{Kind: job.DependAfterAny, On: id})
		}
	default:
		return
	}
	for _, d := range s.deps {
		s.isSingleton = s.isSingleton || d.Kind == job.DependSingleton
		if other := snap.Job(d.On); other == nil || other.Owner.UID == ps.owner.UID {
			ps.merge(s.pipeline, ps.stage(parentKey(snap, j.Request.Name, d)).pipeline)
		}
	}
}

// joinOriginal adds a rerun to the pipeline of the job that it replaces. No dependency does so for the last job of a pipeline.
func (ps *pipelines) joinOriginal(s *stage, j *job.Job) {
	if s.isSeen || j.Request.Invocation == nil || j.Request.Invocation.RerunOf == 0 {
		return
	}
	if original := ps.stages[stageKey{id: j.Request.Invocation.RerunOf}]; original != nil && original.pipeline.jobs > 1 {
		ps.merge(s.pipeline, original.pipeline)
	}
}

// parentKey returns what a job with the given name depends on.
func parentKey(snap *state.Snapshot, name string, d job.Dependency) stageKey {
	if d.Kind == job.DependSingleton {
		return stageKey{name: name}
	}
	if other := snap.Job(d.On); other != nil {
		return stageKey{id: state.SubmissionOf(other)}
	}
	return stageKey{id: d.On}
}

func (ps *pipelines) merge(p, small *pipeline) {
	if p == small {
		return
	}
	if len(p.stages) < len(small.stages) {
		p, small = small, p
	}
	for _, key := range small.stages {
		ps.stages[key].pipeline = p
	}
	ps.moves += len(small.stages)
	p.stages = append(p.stages, small.stages...)
	p.jobs += small.jobs
	p.records += small.records
	p.open += small.open
	p.failures += small.failures
	p.failedAt = max(p.failedAt, small.failedAt)
	p.resumedAt = max(p.resumedAt, small.resumedAt)
	delete(ps.settling, small)
	switch {
	case small.success == nil:
	case p.success == nil || p.success.number < small.success.number:
		ps.setSuccess(p, small.success)
	default:
		ps.discard(small.success.number)
	}
}

func (ps *pipelines) setSuccess(p *pipeline, e *ending) {
	if p.success != nil {
		ps.discard(p.success.number)
	}
	p.success = e
}

// review files a pipeline that has changed, and forgets one of which nothing is left.
func (ps *pipelines) review(p *pipeline) {
	if p.open == 0 && p.success != nil {
		ps.settling[p] = true
		return
	}
	delete(ps.settling, p)
	if p.records == 0 {
		for _, key := range p.stages {
			delete(ps.stages, key)
		}
	}
}

// noteFailure records that a submission has failed at the given time, and reports whether that is news to the user.
func (ps *pipelines) noteFailure(id job.ID, at job.Time) (p *pipeline, isNews bool) {
	s := ps.stage(stageKey{id: id})
	p = s.pipeline
	isNews = p.jobs == 1 || !p.hasFailed()
	s.hasFailed = true
	p.failures++
	p.failedAt = max(p.failedAt, at)
	ps.setSuccess(p, nil)
	ps.review(p)
	return p, isNews
}

// noteSuccess records that a submission has completed. If it came after a failed one by design, the pipeline has resumed.
func (ps *pipelines) noteSuccess(snap *state.Snapshot, e *ending) {
	s := ps.stage(stageKey{id: e.Job})
	p := s.pipeline
	followsFailure := func(d job.Dependency) bool {
		parent := ps.stages[parentKey(snap, e.Name, d)]
		return parent != nil && parent.hasFailed
	}
	if p.hasFailed() && (s.hasFailed || s.isSingleton || slices.ContainsFunc(s.deps, followsFailure)) {
		p.resumedAt = max(p.failedAt, e.QueuedAt)
	}
	s.hasFailed = false
	ps.setSuccess(p, e)
	ps.review(p)
}

// takeCompleted returns the jobs and pipelines that have completed, and are worth a message. It waits for gatherTime,
// because a script may still be submitting the next stage.
func (ps *pipelines) takeCompleted(now job.Time, longSeconds uint32) (list []news) {
	for p := range ps.settling {
		e := p.success
		if now.Sub(e.QueuedAt) < gatherTime {
			continue
		}
		if !p.hasFailed() && (p.jobs > 1 || e.Seconds >= longSeconds) {
			list = append(list, news{ending: *e, jobs: p.jobs, failures: p.failures})
			p.success = nil
			p.failures = 0
		}
		ps.setSuccess(p, nil)
		ps.review(p)
	}
	slices.SortFunc(list, func(a, b news) int { return cmp.Compare(a.number, b.number) })
	return list
}
