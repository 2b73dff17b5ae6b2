package periodic

import (
	"context"

	"muster/accounting"
	"muster/job"
	"muster/state"
)

// endOverspent ends running jobs whose association, account or QOS has used all that it may
// (sacctmgr(1), GrpTRESMins and GrpWall). It is called when past use was brought up to date.
func (k *Runner) endOverspent(ctx context.Context, snap *state.Snapshot) {
	list := overspent(snap, k.Core.Now())
	for _, e := range list {
		k.Log.Info("job is ended: all that it may use is used", "job", e.Targets[0].Job, "why", e.Detail)
	}
	for len(list) > 0 {
		n := min(len(list), rankBatch)
		batch := make([]state.Command, n)
		for i, e := range list[:n] {
			batch[i] = e
		}
		if !k.Propose(ctx, "ends of jobs that may use no more", batch...) {
			return
		}
		list = list[n:]
	}
}

// overspent asks for the ends of jobs that may use no more.
func overspent(snap *state.Snapshot, now job.Time) []*state.End {
	rules := snap.Rules()
	if !rules.Limits || rules.Safe {
		return nil
	}
	var list []*state.End
	for j := range snap.Holding() {
		if j.State != job.Running || j.Cancel != nil {
			continue
		}
		k := accounting.LimitRequest{Account: j.Account, User: j.Owner.User, Partition: j.Alloc.Partition, QOS: j.QOS, Want: accounting.UseOf(j.Alloc), Wall: ran(j, now)}
		if no := rules.Overspent(&k); no.Is() {
			attempt := j.Attempt
			list = append(list, &state.End{Targets: []state.Target{{Job: j.ID}}, To: job.Timeout, Reason: job.ReasonTimeLimit, Detail: no.Detail, Attempt: &attempt})
		}
	}
	return list
}

// ran is for how many whole minutes a running job has run, without the time that it was suspended for.
func ran(j *job.Job, now job.Time) job.Minutes {
	span := now - j.Times.Start
	if j.Times.Suspend != 0 {
		span = now - j.Times.Suspend + j.Times.PreSusp
	}
	return job.Minutes(max(0, span) / 60_000)
}
