package steps

import (
	"context"
	"fmt"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// updateTimeLimit handles step.limit, which changes the time limit of running steps (scontrol
// update StepId=).
func updateTimeLimit(ctx context.Context, core service.Core, r *service.Request, req *api.StepLimitRequest) (*api.ChangeReply, error) {
	snap := core.Snapshot()
	j := r.VisibleJob(snap, req.Job)
	switch {
	case j == nil:
		return nil, api.Reject(api.ErrNotFound, api.CodeNoSuchJob)
	case !r.OwnsJob(j) && !r.IsOperator(snap):
		return nil, api.Reject(api.ErrDenied, api.CodeDenied)
	case !j.State.IsActive():
		return nil, api.Reject(api.ErrState, api.CodeFinished)
	}
	found := false
	for _, s := range j.Attempt.Steps {
		if !s.IsActive() || !req.All && s.ID != req.Step {
			continue
		}
		found = true
		if err := updateStepLimit(ctx, core, r, req, s.ID); err != nil {
			return nil, err
		}
	}
	if !found && !req.All {
		return nil, api.Reject(api.ErrNotFound, api.CodeNoSuchJob)
	}
	return &api.ChangeReply{}, nil
}

// updateStepLimit changes one step's time limit and retries if it was changed concurrently. It
// does nothing if the step has ended.
func updateStepLimit(ctx context.Context, core service.Core, r *service.Request, req *api.StepLimitRequest, id job.StepID) error {
	for {
		j := core.Snapshot().Job(req.Job)
		if j == nil {
			return nil
		}
		at := j.StepIndex(id)
		if at < 0 {
			return nil
		}
		was := j.Attempt.Steps[at].Limit
		limit, err := newLimit(was, req)
		if err != nil {
			return err
		}
		e := r.NewEnvelope(core, &state.SetStepLimit{Job: j.ID, Attempt: j.Attempt.Number, Step: id, OldLimit: was, Limit: limit})
		// One request may change many steps, and each command needs its own ID.
		e.RequestID = r.DerivedID(fmt.Appendf(nil, "%d.%d", j.ID, id))
		result, err := r.Propose(ctx, core, e)
		if err != nil || result.Code == state.AlreadyDone {
			return err
		}
		if result.Code != state.Conflict {
			return service.ResultError(result)
		}
	}
}

// newLimit applies the request to a step's current time limit.
func newLimit(current job.Minutes, req *api.StepLimitRequest) (job.Minutes, error) {
	unlimited := current == 0 || current == job.Unlimited
	switch {
	case req.Change == "":
		return req.Limit, nil
	case unlimited:
		return 0, api.Errorf(api.ErrInvalid, "cannot adjust the time limit of a step that has none; set it with TimeLimit=")
	case req.Change == "-" && req.Limit >= current:
		return 0, api.Errorf(api.ErrInvalid, "TimeLimit decrement larger than current time limit (%d > %d)", req.Limit, current)
	case req.Change == "-":
		return current - req.Limit, nil
	}
	return current + min(req.Limit, job.Unlimited-1-current), nil
}
