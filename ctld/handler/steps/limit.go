package steps

import (
	"context"
	"slices"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// limitStep gives steps that run another time limit (scontrol update StepId=): step.limit.
func limitStep(ctx context.Context, core service.Core, r *service.Request) error {
	var req api.StepLimitRequest
	if err := r.Decode(&req); err != nil {
		return err
	}
	snap := core.Snapshot()
	j := snap.Job(req.Job)
	switch {
	case j == nil:
		return &api.Error{Kind: api.ErrNotFound, Text: slurm.TextNoSuchJob}
	case j.Owner.UID != r.Caller.UID && !r.Operates(snap):
		return api.Denied(slurm.TextDenied)
	case !j.State.Active():
		return &api.Error{Kind: api.ErrState, Text: slurm.TextFinished}
	}
	found := false
	for _, s := range j.Steps {
		if !s.Active() || !req.All && s.ID != req.Step {
			continue
		}
		found = true
		if err := limitOne(ctx, core, r, &req, s.ID); err != nil {
			return err
		}
	}
	if !found && !req.All {
		return &api.Error{Kind: api.ErrNotFound, Text: slurm.TextNoSuchJob}
	}
	return r.Answer(&api.ChangeReply{})
}

// limitOne changes the limit of one step, from what it has then. One that has ended needs none.
func limitOne(ctx context.Context, core service.Core, r *service.Request, req *api.StepLimitRequest, id job.StepID) error {
	for {
		j := core.Snapshot().Job(req.Job)
		if j == nil {
			return nil
		}
		at := slices.IndexFunc(j.Steps, func(s job.Step) bool { return s.ID == id })
		if at < 0 {
			return nil
		}
		was := j.Steps[at].Limit
		limit, err := changedLimit(was, req)
		if err != nil {
			return err
		}
		e := r.Seal(core, &state.StepLimit{Job: j.ID, Attempt: j.Attempt, Step: id, Was: was, Limit: limit})
		e.Request[0], e.Request[1] = e.Request[0]^byte(id), e.Request[1]^byte(id>>8) // one request may change many steps
		result, err := r.Propose(ctx, core, e)
		if err != nil || result.Code == state.AlreadyDone {
			return err
		}
		if result.Code != state.Conflict {
			return service.ResultError(result)
		}
	}
}

// changedLimit is the limit of a step that has one now, or none.
func changedLimit(now job.Minutes, req *api.StepLimitRequest) (job.Minutes, error) {
	none := now == 0 || now == job.Unlimited
	switch {
	case req.Change == "":
		return req.Limit, nil
	case none:
		return 0, api.Errorf(api.ErrInvalid, "the step has no time limit of its own that could be changed by so much")
	case req.Change == "-" && req.Limit >= now:
		return 0, api.Errorf(api.ErrInvalid, "TimeLimit decrement larger than current time limit (%d > %d)", req.Limit, now)
	case req.Change == "-":
		return now - req.Limit, nil
	}
	return min(now+req.Limit, job.Unlimited-1), nil
}
