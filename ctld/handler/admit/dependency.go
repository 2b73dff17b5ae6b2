package admit

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"muster/api"
	"muster/api/why"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/taskset"
	"muster/job"
	"muster/job/pipeline"
	"muster/slurm"
	"muster/state"
)

// setDependencies parses --dependency and stores in out the conditions that remain to be tracked.
func (s *submission) setDependencies(ctx context.Context, j *api.SubmitJob, out *state.NewJob) error {
	list, anyOf, err := s.resolveDependencies(ctx, j.Dependency)
	if err != nil {
		return err
	}
	out.Deps = list
	out.AnyDep = anyOf
	return nil
}

// checkNotRepeated refuses a rerun of work that an earlier rerun is doing, or has done.
func (s *submission) checkNotRepeated(ctx context.Context, n *state.NewJob) error {
	if n.Request.Invocation == nil {
		return nil
	}
	p := readmodel.NewPipelines(ctx, s.core, s.snap, s.r)
	first := p.Stage(n.Request.Invocation.RerunOf)
	if first == nil || !s.r.OwnsJob(first.Records[0]) {
		return p.Err()
	}
	if err := p.LinkAll(first.Records[0]); err != nil {
		return err
	}
	tasks := cmp.Or(n.Tasks, taskset.Of(0))
	repeated, as := p.Repeated(first, tasks)
	if repeated.Empty() || !tasks.Intersect(first.Failed).Without(repeated).Empty() {
		return p.Err()
	}
	text := fmt.Sprintf("job %d has already been submitted again as job %d, which has not failed", first.ID, as)
	if first.IsArray {
		text = fmt.Sprintf("the failed tasks of array %d have already been submitted again, last as array %d", first.ID, as)
	}
	return &api.Error{Kind: api.ErrState, Text: text, Hint: "to run it once more, force the submission or change its options"}
}

// checkNotBlocked refuses jobs that could never start because of a dependency.
func (s *submission) checkNotBlocked(ctx context.Context, jobs []state.NewJob) error {
	p := readmodel.NewPipelines(ctx, s.core, s.snap, s.r)
	for i := range jobs {
		n := &jobs[i]
		w := pipeline.Wait{Tasks: cmp.Or(n.Tasks, taskset.Of(0)), Deps: n.Deps, AnyDep: n.AnyDep}
		if cause := p.Evaluate(n.Tasks != nil, &w).Cause; cause != nil && p.Err() == nil {
			described := p.Describe(cause)
			hint := "give it another --dependency"
			if described.HasFailed && described.IsOwn {
				hint = fmt.Sprintf("submit job %d again instead, which resumes the jobs behind it", described.Root)
			}
			return &api.Error{Kind: api.ErrState, Text: "the new job could never start, because " + why.DescribeCause(described), Hint: hint}
		}
	}
	return p.Err()
}

// resolveDependencies parses a dependency list and also reports whether any one condition
// suffices. Conditions on jobs in memory are kept for the state machine to track. Conditions on
// other jobs are decided now by resolveFromLedger.
func (s *submission) resolveDependencies(ctx context.Context, text string) ([]job.Dependency, bool, error) {
	list, anyOf, err := slurm.ParseDependency(text)
	if errors.Is(err, slurm.ErrExpand) {
		return nil, false, &api.Error{Kind: api.ErrInvalid, Errno: api.CodeNotSupported, Text: err.Error()}
	}
	if errors.Is(err, slurm.ErrTooManyDependencies) {
		return nil, false, api.Invalid(err.Error())
	}
	if err != nil {
		return nil, false, &api.Error{Kind: api.ErrInvalid, Text: err.Error(), Hint: "use type:id[:id...]; separate conditions with commas (all) or question marks (any), but not both"}
	}
	var out []job.Dependency
	seen := map[job.Dependency]bool{}
	vis := s.r.Visibility(s.snap, "jobs")
	ledger := newLedgerOutcomes(s.core.Ledger(), vis, list)
	for _, d := range list {
		if seen[d] {
			continue
		}
		seen[d] = true
		if d.Kind == job.DependSingleton || d.On == 0 || s.inMemory(vis, d) {
			out = append(out, d)
			continue
		}
		satisfied, err := resolveFromLedger(ctx, ledger, &d)
		switch {
		case err != nil:
			return nil, false, err
		case satisfied && anyOf:
			return nil, false, nil // one satisfied condition is enough
		case !satisfied:
			out = append(out, d)
		}
	}
	return out, anyOf, nil
}

// inMemory reports whether the job or task that d depends on is in the snapshot and visible.
func (s *submission) inMemory(vis service.Visibility, d job.Dependency) bool {
	if d.Task != job.NoTask {
		j := s.snap.ArrayTask(d.On, d.Task)
		return j != nil && vis.CanSeeJob(j)
	}
	if j := s.snap.Job(d.On); j != nil {
		return vis.CanSeeJob(j)
	}
	for j := range s.snap.ArrayJobs(d.On) {
		return vis.CanSeeJob(j)
	}
	return false
}

// resolveFromLedger decides a condition on a job that has been purged from memory. It returns true
// if the condition is satisfied, and otherwise marks d as failed. An unknown job is an error if
// the condition depends on its exit status, and satisfies the condition if not. With private jobs
// it is always an error, because it may be a hidden job that is still running.
func resolveFromLedger(ctx context.Context, ledger *ledgerOutcomes, d *job.Dependency) (satisfied bool, err error) {
	succeeded, found, err := ledger.lookup(ctx, taskRef{d.On, d.Task})
	if err != nil {
		return false, api.Errorf(api.ErrUnavailable, "look up job %d in the ledger: %v", d.On, err)
	}
	needsExitStatus := d.Kind == job.DependAfterOK || d.Kind == job.DependAfterNotOK || d.Kind == job.DependAfterCorr
	switch {
	case !found && !ledger.vis.SeesAll():
		return false, api.Reject(api.ErrInvalid, api.CodeDependency).WithHint(fmt.Sprintf("job %d does not exist or is private to another user", d.On))
	case !needsExitStatus:
		return true, nil
	case !found:
		return false, api.Reject(api.ErrInvalid, api.CodeDependency).WithHint(fmt.Sprintf("job %d does not exist", d.On))
	case succeeded == (d.Kind != job.DependAfterNotOK):
		return true, nil
	}
	d.State = job.DependFailed
	return false, nil
}

// taskRef names an array task, or with job.NoTask a whole job or array.
type taskRef struct {
	job  job.ID
	task uint32
}

// ledgerOutcomes looks up how the jobs of a dependency list ended. It reads each job or array from
// the ledger once, however many of its tasks the list names.
type ledgerOutcomes struct {
	ledger    service.Ledger
	vis       service.Visibility
	wanted    map[taskRef]bool
	read      map[job.ID]bool
	succeeded map[taskRef]bool // has an entry for each wanted job that was found
}

func newLedgerOutcomes(ledger service.Ledger, vis service.Visibility, list []job.Dependency) *ledgerOutcomes {
	o := &ledgerOutcomes{ledger: ledger, vis: vis, wanted: map[taskRef]bool{}, read: map[job.ID]bool{}, succeeded: map[taskRef]bool{}}
	for _, d := range list {
		o.wanted[taskRef{d.On, d.Task}] = true
	}
	return o
}

// lookup reports whether the ledger has records of ref, and whether all its jobs are COMPLETED.
func (o *ledgerOutcomes) lookup(ctx context.Context, ref taskRef) (succeeded, found bool, err error) {
	if !o.read[ref.job] {
		o.read[ref.job] = true
		var ends map[job.ID]service.JobEnd
		ends, err = service.RecordedEnds(ctx, o.ledger, o.vis, ref.job)
		for _, end := range ends {
			o.add(taskRef{ref.job, job.NoTask}, end.State)
			o.add(taskRef{ref.job, end.Task}, end.State)
		}
	}
	succeeded, found = o.succeeded[ref]
	return succeeded, found, err
}

func (o *ledgerOutcomes) add(ref taskRef, final job.State) {
	if o.wanted[ref] {
		soFar, found := o.succeeded[ref]
		o.succeeded[ref] = (soFar || !found) && final == job.Completed
	}
}
