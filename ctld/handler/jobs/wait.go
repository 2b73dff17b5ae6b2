package jobs

import (
	"context"
	"maps"
	"slices"
	"time"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// complete handles job.complete, which ends an interactive allocation.
func complete(ctx context.Context, core service.Core, r *service.Request, req *api.CompleteRequest) (*api.ChangeReply, error) {
	j := r.VisibleJob(core.Snapshot(), req.Job)
	switch {
	case j == nil:
		return nil, api.Reject(api.ErrNotFound, api.CodeNoSuchJob)
	case !r.OwnsJob(j) && r.Caller.UID != 0:
		return nil, api.Reject(api.ErrDenied, api.CodeDenied)
	}
	_, outageEnd := core.Snapshot().LastOutage()
	if r.FirstSent(core) < outageEnd && core.Now() < outageEnd.Add(state.StepEndWait) && j.HasActiveSteps() {
		return nil, api.Errorf(api.ErrUnavailable, "job %d is waiting for its steps to report after an outage; retry", j.ID)
	}
	cmd := &state.CompleteAllocation{Job: req.Job, Attempt: j.Attempt.Number, ExitCode: req.ExitCode, Signal: req.Signal, FirstSent: r.FirstSent(core)}
	result, err := r.Propose(ctx, core, r.NewIdempotentEnvelope(cmd))
	if err == nil {
		err = service.ResultError(result)
	}
	if err != nil {
		return nil, err
	}
	return &api.ChangeReply{}, nil
}

// waitReady handles job.ready. It blocks until the job is no longer pending and its nodes have
// booted, or the job is gone.
func waitReady(ctx context.Context, core service.Core, r *service.Request, req *api.ReadyRequest) (*api.ReadyReply, error) {
	vis := r.Visibility(core.Snapshot(), "jobs")
	for {
		snap := core.Snapshot()
		j := vis.Job(snap, req.Job)
		if j == nil || !isStarting(j) {
			reply := &api.ReadyReply{Known: j != nil}
			if j != nil {
				reply.State = j.State
				reply.Detail = j.Detail
				reply.ShortShare = job.FindShortShare(snap.Components(j)...)
			}
			r.Index = snap.Index()
			return reply, nil
		}
		if err := service.Await(ctx, core.Changed(snap), 0); err != nil {
			return nil, api.Errorf(api.ErrUnavailable, "waiting for job %d: %v", req.Job, err)
		}
	}
}

// isStarting reports whether a job will start but cannot run steps yet. An allocation is requeued
// if a node fails its preflight check.
func isStarting(j *job.Job) bool {
	isRejected := j.IsRequeuing() && j.WasRejected()
	isCheckingSnapshot := j.Attempt.Phase == job.PhaseStagingIn && !j.Request.Staging.HasInput()
	return j.State == job.Pending || isRejected || j.IsBooting() || isCheckingSnapshot
}

// waitJob handles job.wait. It blocks until all records of the job have finished or, if the
// request says so, until one starts or no step is running.
func waitJob(ctx context.Context, core service.Core, r *service.Request, req *api.WaitRequest, send func(*api.WaitReply) error) error {
	if req.Failures != nil {
		return waitForNodeFailure(ctx, core, r, req, send)
	}
	seen := req.SeenNotice
	watching := false
	var seenFault uint32
	vis := r.Visibility(core.Snapshot(), "jobs")
	for {
		snap := core.Snapshot()
		records := recordsToWatch(snap, req)
		if len(records) == 0 || !vis.CanSeeJobs(records) {
			reply, err := outcomeFromLedger(ctx, core, vis, req.Job)
			if err != nil {
				return err
			}
			return send(reply)
		}
		if req.Start && slices.ContainsFunc(records, func(j *job.Job) bool { return j.State.IsActive() }) {
			return send(&api.WaitReply{Known: true, State: job.Running})
		}
		if req.Steps && !hasRunningSteps(snap.Job(req.Job)) {
			return send(&api.WaitReply{Known: true, State: job.Running})
		}
		if req.Notices {
			for _, f := range records[0].FaultsAfter(seenFault) {
				seenFault = f.Number
				if !watching {
					continue // sent before the client reconnected
				}
				if err := send(&api.WaitReply{Notice: f.Message()}); err != nil {
					return err
				}
			}
		}
		if service.AllFinished(records) {
			r.Index = snap.Index()
			return send(combinedOutcome(records))
		}
		if n := records[0].Notice; req.Notices && n != nil && n.Number > seen {
			seen = n.Number
			if err := send(&api.WaitReply{Notice: n.Text, NoticeNumber: n.Number}); err != nil {
				return err
			}
		}
		watching = true
		if err := service.Await(ctx, core.Changed(snap), 0); err != nil {
			return api.Errorf(api.ErrUnavailable, "waiting for job %d: %v", req.Job, err)
		}
	}
}

// failureCheckInterval is the minimum time between two checks of a step for failed nodes. Every
// running step may be waiting, so a check after each log entry would cost too much.
const failureCheckInterval = 250 * time.Millisecond

// waitForNodeFailure blocks until more nodes of a step have failed than the caller knows of. It
// also waits if the step is unknown, because this controller may lag behind the leader.
func waitForNodeFailure(ctx context.Context, core service.Core, r *service.Request, req *api.WaitRequest, send func(*api.WaitReply) error) error {
	watch := req.Failures
	for {
		snap := core.Snapshot()
		j := r.VisibleJob(snap, req.Job)
		if watch.AsksIfEnding {
			return send(&api.WaitReply{Known: j != nil, IsStepEnding: j != nil && isStepEnding(snap, j, watch)})
		}
		if failed := snap.FailedStepNodes(j, watch.Attempt, watch.Step); uint32(len(failed)) > watch.Known {
			return send(&api.WaitReply{Known: true, State: j.State, FailedNodes: failed})
		}
		if err := service.Await(ctx, core.Changed(snap), failureCheckInterval); err != nil {
			return api.Errorf(api.ErrUnavailable, "watching step %d.%d: %v", req.Job, watch.Step, err)
		}
	}
}

// isStepEnding reports whether the watched step of j has ended, was canceled or has reached its time limit.
func isStepEnding(snap *state.Snapshot, j *job.Job, watch *api.FailureWatch) bool {
	step := snap.FindStep(j, watch.Step)
	return j.Attempt.Number == watch.Attempt && step != nil && (step.State.HasEnded() || step.UserCancelled || step.TimedOut)
}

// recordsToWatch returns the records that decide whether a wait is over. It runs after every log
// entry and an array may have a million tasks, so while any task is unfinished it returns just
// that one.
func recordsToWatch(snap *state.Snapshot, req *api.WaitRequest) []*job.Job {
	if use := snap.ArrayCounts(req.Job); !req.Start && use.Pending+use.Active > 0 {
		if own := snap.Job(req.Job); own != nil && !own.HasOutcome() {
			return []*job.Job{own}
		}
		for j := range snap.AllocatedJobs() {
			if j.Array.JobID == req.Job && !j.HasOutcome() {
				return []*job.Job{j}
			}
		}
	}
	records, _ := service.ResolveWholeJob(snap, req.Job)
	return records
}

// hasRunningSteps reports whether the job has a running or pending step other than the batch
// script or salloc's shell.
func hasRunningSteps(j *job.Job) bool {
	return j != nil && slices.ContainsFunc(j.Attempt.Steps, func(s job.Step) bool { return !s.State.HasEnded() && s.ID < job.InteractiveStep })
}

// combinedOutcome returns the result of the record with the highest exit code.
func combinedOutcome(records []*job.Job) *api.WaitReply {
	reply := &api.WaitReply{Known: true}
	for _, j := range records {
		addOutcome(reply, service.EndOf(j))
	}
	return reply
}

func addOutcome(reply *api.WaitReply, end service.JobEnd) {
	code := end.ExitCode
	if code == 0 && (end.Signal != 0 || end.State != job.Completed) {
		code = 1 // killed or never started
	}
	if code >= reply.Exit {
		reply.Exit = code
		reply.Signal = end.Signal
		reply.State = end.State
	}
}

// outcomeFromLedger returns the result of a job that has been purged from memory.
func outcomeFromLedger(ctx context.Context, core service.Core, vis service.Visibility, id job.ID) (*api.WaitReply, error) {
	ends, err := service.RecordedEnds(ctx, core.Ledger(), vis, id)
	reply := &api.WaitReply{Known: len(ends) > 0}
	for _, id := range slices.Sorted(maps.Keys(ends)) {
		addOutcome(reply, ends[id])
	}
	if err != nil {
		return nil, api.Errorf(api.ErrUnavailable, "look up job %d in the ledger: %v", id, err)
	}
	return reply, nil
}
