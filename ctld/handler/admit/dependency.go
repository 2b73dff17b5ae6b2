package admit

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"muster/api"
	"muster/api/slurm"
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
	for _, d := range list {
		if slices.Contains(out, d) {
			continue // duplicate
		}
		if d.Kind == job.DependSingleton || d.On == 0 || s.inMemory(d) {
			out = append(out, d)
			continue
		}
		satisfied, err := s.resolveFromLedger(ctx, &d)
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

// inMemory reports whether the job or task that d depends on is in the snapshot.
func (s *submission) inMemory(d job.Dependency) bool {
	if d.Task != job.NoTask {
		return s.snap.ArrayTask(d.On, d.Task) != nil
	}
	if s.snap.Job(d.On) != nil {
		return true
	}
	for range s.snap.ArrayJobs(d.On) {
		return true
	}
	return false
}

// resolveFromLedger decides a condition on a job that has been purged from memory. It returns true
// if the condition is satisfied, and otherwise marks d as failed. An unknown job is an error if
// the condition depends on its exit status, and satisfies the condition if not.
func (s *submission) resolveFromLedger(ctx context.Context, d *job.Dependency) (satisfied bool, err error) {
	found, succeeded := false, true
	err = s.core.Ledger().Jobs(ctx, []job.ID{d.On}, func(j *job.Job) bool {
		if d.Task == job.NoTask || j.Array.Task == d.Task {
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
