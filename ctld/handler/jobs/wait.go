package jobs

import (
	"context"
	"slices"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// complete ends an allocation that has no script: job.complete.
func complete(ctx context.Context, core service.Core, r *service.Request) error {
	var req api.CompleteRequest
	if err := r.Decode(&req); err != nil {
		return err
	}
	j := core.Snapshot().Job(req.Job)
	switch {
	case j == nil:
		return &api.Error{Kind: api.ErrNotFound, Text: slurm.TextNoSuchJob}
	case j.Owner.UID != r.Caller.UID && r.Caller.UID != 0:
		return api.Denied(slurm.TextDenied)
	}
	cmd := &state.Complete{Job: req.Job, Attempt: j.Attempt, ExitCode: req.ExitCode, Signal: req.Signal}
	result, err := r.Propose(ctx, core, r.Seal(core, cmd))
	if err == nil {
		err = service.ResultError(result)
	}
	if err != nil {
		return err
	}
	return r.Answer(&api.ChangeReply{})
}

// ready answers once a job waits no longer: job.ready.
func ready(ctx context.Context, core service.Core, r *service.Request) error {
	var req api.ReadyRequest
	if err := r.Decode(&req); err != nil {
		return err
	}
	if r.MinIndex > 0 {
		if _, err := core.WaitIndex(ctx, r.MinIndex); err != nil {
			return api.Errorf(api.ErrUnavailable, "waiting for index %d: %v", r.MinIndex, err)
		}
	}
	for {
		snap := core.Snapshot()
		j := snap.Job(req.Job)
		if j == nil || j.State != job.Pending && !(j.State.Active() && j.Alloc.Booting) {
			reply := &api.ReadyReply{Known: j != nil}
			if j != nil {
				reply.State = j.State
				reply.Attempt = j.Attempt
				reply.Reason = j.Reason
				reply.Detail = j.Detail
			}
			r.Index = snap.Index()
			return r.Answer(reply)
		}
		select {
		case <-core.Changed(snap):
		case <-ctx.Done():
			return api.Errorf(api.ErrUnavailable, "waiting for job %d: %v", req.Job, ctx.Err())
		}
	}
}

// waitJob answers once all records of a job have ended, or one runs, or none of its steps does,
// if that is asked for: job.wait.
func waitJob(ctx context.Context, core service.Core, r *service.Request) error {
	var req api.WaitRequest
	if err := r.Decode(&req); err != nil {
		return err
	}
	if r.MinIndex > 0 {
		if _, err := core.WaitIndex(ctx, r.MinIndex); err != nil {
			return api.Errorf(api.ErrUnavailable, "waiting for index %d: %v", r.MinIndex, err)
		}
	}
	// the last notice
	seen := uint32(0)
	begun := false
	for {
		snap := core.Snapshot()
		records := awaited(snap, &req)
		if len(records) == 0 {
			reply, err := waitedInLedger(ctx, core, req.Job)
			if err != nil {
				return err
			}
			return r.Answer(reply)
		}
		if req.Start && slices.ContainsFunc(records, func(j *job.Job) bool { return j.State.Active() }) {
			return r.Answer(&api.WaitReply{Known: true, State: job.Running})
		}
		if req.Steps && !stepsRun(snap.Job(req.Job)) {
			return r.Answer(&api.WaitReply{Known: true, State: job.Running})
		}
		if service.AllFinished(records) {
			r.Index = snap.Index()
			return r.Answer(outcome(records))
		}
		if n := records[0].Notice; req.Notices && n != nil && n.Number != seen {
			seen = n.Number
			if begun {
				if err := r.Answer(&api.WaitReply{Notice: n.Text}); err != nil {
					return err
				}
			}
		}
		begun = true
		select {
		case <-core.Changed(snap):
		case <-ctx.Done():
			return api.Errorf(api.ErrUnavailable, "waiting for job %d: %v", req.Job, ctx.Err())
		}
	}
}

// awaited are the records that decide whether a wait is over. It is asked after each entry of the log, so of
// an array, which may have a million, one that has not ended stands for all as long as there is one.
func awaited(snap *state.Snapshot, req *api.WaitRequest) []*job.Job {
	if use := snap.ArrayUse(req.Job); !req.Start && use.Waiting+use.Active > 0 {
		if own := snap.Job(req.Job); own != nil && !own.State.Ended() {
			return []*job.Job{own}
		}
		for j := range snap.Holding() {
			if j.Array.JobID == req.Job && !j.State.Ended() {
				return []*job.Job{j}
			}
		}
	}
	records, _ := service.ResolveWholeJob(snap, req.Job)
	return records
}

// stepsRun tells whether a step of a job runs, other than its script and its salloc's shell.
func stepsRun(j *job.Job) bool {
	return j != nil && slices.ContainsFunc(j.Steps, func(s job.Step) bool { return s.Active() && s.ID < job.InteractiveStep })
}

// outcome is the highest exit code of some records.
func outcome(records []*job.Job) *api.WaitReply {
	reply := &api.WaitReply{Known: true}
	for _, j := range records {
		addOutcome(reply, j)
	}
	return reply
}

func addOutcome(reply *api.WaitReply, j *job.Job) {
	code := j.End.ExitCode
	if code == 0 && (j.End.Signal != 0 || j.State != job.Completed) {
		code = 1 // killed, or never run
	}
	if code >= reply.Exit {
		reply.Exit = code
		reply.Signal = j.End.Signal
		reply.State = j.State
	}
}

// waitedInLedger is the outcome of a job that has left the memory.
func waitedInLedger(ctx context.Context, core service.Core, id job.ID) (*api.WaitReply, error) {
	reply := &api.WaitReply{}
	err := core.Ledger().Jobs(ctx, []job.ID{id}, func(j *job.Job) bool {
		reply.Known = true
		addOutcome(reply, j)
		return true
	})
	if err != nil {
		return nil, api.Errorf(api.ErrUnavailable, "looking up job %d in the ledger: %v", id, err)
	}
	return reply, nil
}
