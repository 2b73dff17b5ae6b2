package readmodel

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"muster/api"
	"muster/api/why"
	"muster/ctld/handler/service"
	"muster/job"
	"muster/state"
)

// latestRecords returns the latest record of each job that ref names, from the snapshot or else from the ledger.
func (v *Jobs) latestRecords(ctx context.Context, ref *api.JobRef, vis service.Visibility) ([]*job.Job, error) {
	found := v.Find(ref)
	if !vis.CanSeeJobs(found) {
		return nil, ErrNoJob()
	}
	if slices.ContainsFunc(found, func(j *job.Job) bool { return !j.IsTerminal() }) {
		return found, nil
	}
	// Some tasks of an array may have been purged already.
	attempts, err := v.Attempts(ctx, *ref, vis)
	return LatestAttempts(attempts), err
}

// LatestAttempts returns the last of each job's records, which are sorted by job ID and attempt.
func LatestAttempts(records []*job.Job) []*job.Job {
	var latest []*job.Job
	for i, j := range records {
		if i == len(records)-1 || records[i+1].ID != j.ID {
			latest = append(latest, j)
		}
	}
	return latest
}

// unfinishedRecord chooses among the tasks of an array or the components of a heterogeneous job, preferring a pending
// one. It returns nil if all have ended.
func unfinishedRecord(found []*job.Job) *job.Job {
	for _, j := range slices.Backward(found) {
		if j.State == job.Pending {
			return j
		}
	}
	if i := slices.IndexFunc(found, func(j *job.Job) bool { return !j.HasOutcome() }); i >= 0 {
		return found[i]
	}
	return nil
}

// explainEnd explains an attempt that has ended. Only the owner and root see its output, because a controller cannot
// tell who else may read the file.
func explainEnd(snap *state.Snapshot, r *service.Request, j *job.Job) *why.Summary {
	reader := &why.Reader{
		JobID: displayID(j), Zone: snap.Cluster().TimeZone, Signatures: snap.Cluster().FailureSignatures,
		MayReadOutput: r.AccessTo(snap, j.Owner.UID) == service.EnvironmentAccess,
	}
	if j.WasPreempted() {
		reader.Preemptor = RedactStored(snap, r, fmt.Sprint("job ", j.Preemption.By))
	}
	return why.Ended(j, reader)
}

// failedTasks describes the failures so far of the unfinished array that ref names, if it names one.
func (v *Jobs) failedTasks(ctx context.Context, ref *api.JobRef, j *job.Job, vis service.Visibility) ([]string, error) {
	if ref.HasTask || j.Array.JobID != ref.ID {
		return nil, nil
	}
	attempts, err := v.Attempts(ctx, *ref, vis)
	return why.DescribeFailures(LatestAttempts(attempts)), err
}

// lateStepWait is how long after a job's end its steps may take to report how they ended.
const lateStepWait = 10 * time.Second

// ExplainToOwner returns the text of muster why for the attempt or array that a mail announces as ended. It first waits
// briefly for the job's cleanup. It fails with api.ErrNotFound if the job's history is not kept.
func ExplainToOwner(ctx context.Context, core service.Core, e *job.MailEvent) (string, error) {
	for snap := core.Snapshot(); ; snap = core.Snapshot() {
		j := snap.Job(e.Job)
		if j == nil || j.Attempt.Number != e.Attempt || j.Flags&job.Completing == 0 {
			break
		}
		left := j.Times.End.Add(lateStepWait).Sub(core.Now())
		if left <= 0 {
			break
		}
		select {
		case <-core.Changed(snap):
		case <-time.After(left):
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
	r := &service.Request{Caller: api.Caller{UID: e.UID, User: e.Owner, Unprivileged: true}}
	snap := core.Snapshot()
	v := NewJobs(core, snap, 0)
	ref := api.JobRef{ID: e.Job}
	if e.Array != 0 && !e.Summary {
		ref = api.JobRef{ID: e.Array, Task: e.Task, HasTask: true}
	}
	records, err := v.Attempts(ctx, ref, r.Visibility(snap, "jobs"))
	if err != nil {
		return "", err
	}
	if !e.Summary {
		records = slices.DeleteFunc(records, func(j *job.Job) bool { return j.Attempt.Number > e.Attempt })
	}
	records = slices.DeleteFunc(LatestAttempts(records), func(j *job.Job) bool { return !j.HasOutcome() })
	if len(records) == 0 {
		return "", ErrNoJob()
	}
	if e.IsRedirected {
		r.Caller = api.Caller{UID: math.MaxUint32, Unprivileged: true} // no user has this ID
	}
	return why.Format(v.explainEnded(r, records)), nil
}

// explainEnded explains a job whose records, one for each task or component, have all ended.
func (v *Jobs) explainEnded(r *service.Request, records []*job.Job) *api.WhyReply {
	j := why.Decisive(records)
	isArray := j.Array.JobID != 0 && len(records) > 1
	if isArray {
		j = cmp.Or(why.TypicalFailure(records), j)
	}
	reply := &api.WhyReply{
		Job: displayID(j), State: j.State, Zone: v.cluster.TimeZone, Ended: explainEnd(v.snap, r, j),
		Staging: v.staging(j), Waits: nodeWaits(v.snap, j), Endpoint: Endpoint(v.snap, j),
	}
	if isArray {
		reply.Job = j.Array.JobID.String()
		reply.Ended = why.EndedArray(records, reply.Ended, r.Caller.UID == j.Owner.UID)
	}
	return reply
}
