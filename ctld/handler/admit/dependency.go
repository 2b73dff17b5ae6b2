package admit

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// setDependencies parses --dependency and stores the conditions that are still open in out.
func (s *submission) setDependencies(ctx context.Context, j *api.SubmitJob, out *state.NewJob) error {
	list, anyOf, err := s.resolveDependencies(ctx, j.Dependency)
	if err != nil {
		return err
	}
	out.Deps = list
	out.AnyDep = anyOf
	return nil
}

// resolveDependencies parses a dependency list and also reports whether any one condition
// suffices. Conditions on jobs in memory are kept for the state machine to track. Conditions on
// other jobs are decided now by resolveFromLedger.
func (s *submission) resolveDependencies(ctx context.Context, text string) ([]job.Dependency, bool, error) {
	list, anyOf, err := slurm.ParseDependency(text)
	if errors.Is(err, slurm.ErrExpand) {
		return nil, false, api.Invalid(err.Error())
	}
	if err != nil {
		return nil, false, &api.Error{Kind: api.ErrInvalid, Text: err.Error(), Hint: "use type:id[:id...]; separate conditions with commas (all) or question marks (any), but not both"}
	}
	var out []job.Dependency
	vis := s.r.Visibility(s.snap, "jobs")
	for _, d := range list {
		if slices.Contains(out, d) {
			continue // duplicate
		}
		if d.Kind == job.DependSingleton || d.On == 0 || s.inMemory(vis, d) {
			out = append(out, d)
			continue
		}
		satisfied, err := s.resolveFromLedger(ctx, vis, &d)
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
func (s *submission) resolveFromLedger(ctx context.Context, vis service.Visibility, d *job.Dependency) (satisfied bool, err error) {
	found, succeeded := false, true
	err = s.core.Ledger().Jobs(ctx, []job.ID{d.On}, func(j *job.Job) bool {
		if (d.Task == job.NoTask || j.Array.Task == d.Task) && vis.CanSeeJob(j) {
			found = true
			succeeded = succeeded && j.State == job.Completed
		}
		return true
	})
	if err != nil {
		return false, api.Errorf(api.ErrUnavailable, "look up job %d in the ledger: %v", d.On, err)
	}
	needsExitStatus := d.Kind == job.DependAfterOK || d.Kind == job.DependAfterNotOK || d.Kind == job.DependAfterCorr
	switch {
	case !found && !vis.SeesAll():
		return false, &api.Error{Kind: api.ErrInvalid, Text: slurm.ErrDependency.Error(), Hint: fmt.Sprintf("job %d does not exist or is private to another user", d.On)}
	case !needsExitStatus:
		return true, nil
	case !found:
		return false, &api.Error{Kind: api.ErrInvalid, Text: slurm.ErrDependency.Error(), Hint: fmt.Sprintf("job %d does not exist", d.On)}
	case succeeded == (d.Kind != job.DependAfterNotOK):
		return true, nil
	}
	d.State = job.DependFailed
	return false, nil
}
