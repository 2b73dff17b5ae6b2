package periodic

import (
	"context"

	"muster/accounting"
	"muster/ctld/leader/task"
	"muster/job"
	"muster/state"
)

// enforceUsageLimits terminates running jobs whose association, account or QOS has exhausted a
// budget or another usage limit, such as GrpTRESMins. A suspended job is left until it runs again, when it can save.
func (r *Runner) enforceUsageLimits(ctx context.Context, snap *state.Snapshot) {
	list := jobsOverUsageLimits(snap, r.Env.Core.Now())
	for _, e := range list {
		r.Env.Log.Info("terminating job: usage limit reached", "job", e.Targets[0].Job, "reason", e.Detail)
	}
	for len(list) > 0 {
		n := min(len(list), maxBatch)
		batch := make([]state.Command, n)
		for i, e := range list[:n] {
			batch[i] = e
		}
		if r.Env.Propose(ctx, "terminate jobs over usage limits", batch...) == task.Uncommitted {
			return
		}
		list = list[n:]
	}
}

// jobsOverUsageLimits returns a termination command for each running job that has exhausted a
// usage limit.
func jobsOverUsageLimits(snap *state.Snapshot, now job.Time) []*state.Terminate {
	rules := snap.Rules()
	if !rules.Limits || rules.Safe {
		return nil
	}
	var list []*state.Terminate
	for j := range snap.AllocatedJobs() {
		if j.State != job.Running || j.Attempt.Cancel != nil || j.IsUnconfirmed() {
			continue
		}
		req := accounting.LimitRequest{
			Account:   j.Account,
			User:      j.Owner.User,
			Partition: j.Alloc.Partition,
			QOS:       j.QOS,
			Want:      accounting.AllocationInUse(j.Alloc),
			Wall:      runMinutes(j, now),
		}
		if violation := rules.CheckRunning(&req); violation.Refused() {
			end := timeoutCommand(j)
			end.Detail = violation.Detail
			if snap.Version() >= 2 {
				end.AtUsageLimit = true
				end.Reason = violation.Reason
			}
			list = append(list, end)
		}
	}
	return list
}

// runMinutes returns the whole minutes that a running job has run, excluding time spent suspended.
func runMinutes(j *job.Job, now job.Time) job.Minutes {
	span := now - j.Times.Start
	if j.Times.Suspend != 0 {
		span = now - j.Times.Suspend + j.Times.PreSuspend
	}
	return job.Minutes(max(0, span) / 60_000)
}
