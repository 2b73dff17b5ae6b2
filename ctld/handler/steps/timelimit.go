package steps

import (
	"cmp"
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
	var steps []job.StepID
	for _, s := range j.Attempt.Steps {
		if s.IsActive() && (req.All || s.ID == req.Step) {
			steps = append(steps, s.ID)
		}
	}
	if len(steps) == 0 && !req.All {
		return nil, api.Reject(api.ErrNotFound, api.CodeNoSuchJob)
	}
	for len(steps) > 0 {
		var err error
		if steps, err = updateStepLimits(ctx, core, r, req, steps); err != nil {
			return nil, err
		}
	}
	return &api.ChangeReply{}, nil
}

// updateStepLimits changes the time limits of those of the steps that have not ended. It returns the steps whose limit was
// changed concurrently, which need another try.
func updateStepLimits(ctx context.Context, core service.Core, r *service.Request, req *api.StepLimitRequest, steps []job.StepID) (conflicts []job.StepID, err error) {
	j := core.Snapshot().Job(req.Job)
	if j == nil {
		return nil, nil
	}
	var refusal error
	err = r.InBatches(ctx, core, len(steps), func(b *service.Batch, n int) error {
		id := steps[n]
		at := j.StepIndex(id)
		if at < 0 {
			return nil
		}
		was := j.Attempt.Steps[at].Limit
		limit, err := newLimit(was, req)
		if err != nil {
			return err
		}
		name := fmt.Sprintf("%d.%d", j.ID, id)
		e := r.NewEnvelope(core, &state.SetStepLimit{Job: j.ID, Attempt: j.Attempt.Number, Step: id, OldLimit: was, Limit: limit})
		// One request may change many steps, and each command needs its own ID.
		e.RequestID = r.DerivedID([]byte(name))
		return b.Add(ctx, &service.JobTarget{Name: name}, e, func(result *state.Result) {
			switch {
			case result.Code == state.Conflict:
				conflicts = append(conflicts, id)
			case result.Code != state.AlreadyDone && refusal == nil:
				refusal = service.ResultError(*result)
			}
		})
	})
	return conflicts, cmp.Or(refusal, err)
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
