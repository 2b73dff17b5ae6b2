package forecast

import (
	"context"

	"muster/job"
	"muster/sched/explain"
	"muster/sched/predict"
	"muster/sched/probe"
	"muster/sched/view"
)

// maxRecordsPerUser bounds the search for a user's last run times, which skips jobs that never
// started or were interrupted.
const maxRecordsPerUser = 16

// likelyWait predicts the wait of an explained job from past run times. It is unknown if there is
// no prediction or the job history is unavailable.
func (f *Forecaster) likelyWait(ctx context.Context, cache *probe.Cache, v *view.View, now job.Time, id job.ID, x *explain.Explanation) job.WaitRange {
	// The prediction knows of a reclaim only once that is planned.
	willReclaim := x.Claim != nil && x.Claim.Cover != job.Borrowing && x.Planned == 0
	if x.Never || x.Ahead > predict.MaxAhead || willReclaim {
		return job.WaitRange{}
	}
	history, err := f.readHistory(ctx, v)
	if err != nil {
		return job.WaitRange{} // the ledger reports its own damage, and the explanation is useful without a prediction
	}
	wait := predict.LikelyWait(cache, v, history, now, id)
	if least := x.Alone - now; wait.IsKnown() && least > wait.Min { // no early end of another job shortens that
		wait = job.WaitRange{Min: least, Max: max(wait.Max, least)}
	}
	return wait
}

// readHistory reads the last run times of the users who have running or pending jobs in v.
func (f *Forecaster) readHistory(ctx context.Context, v *view.View) (predict.History, error) {
	users := map[uint32]bool{}
	for i := range v.Nodes {
		for k := range v.Nodes[i].Allocs {
			users[v.Nodes[i].Allocs[k].Record.Owner.UID] = true
		}
	}
	for i := range v.Pending {
		users[v.Pending[i].Job.Owner.UID] = true
	}
	history := predict.History{}
	for uid := range users {
		records := 0
		err := f.state.RecentJobs(ctx, uid, func(j *job.Job) bool {
			if runTime, ok := predict.RunTime(j); ok {
				history.Add(uid, runTime)
			}
			records++
			return len(history[uid]) < predict.Depth && records < maxRecordsPerUser
		})
		if err != nil {
			return nil, err
		}
	}
	return history, nil
}
