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
	"muster/conf"
	"muster/ctld/service"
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

// newReader returns what the explanation of j needs to know about the caller, whose time zone is given.
func newReader(snap *state.Snapshot, r *service.Request, j *job.Job, zone string) *why.Reader {
	reader := &why.Reader{JobID: displayID(j), Zone: zone, Signatures: snap.Cluster().FailureSignatures, MayReadOutput: MayQuoteOutput(snap, r, j)}
	if j.State == job.Failed {
		reader.PrivateDirs = conf.ScratchRulesOf(snap.Cluster(), snap.Version()).Private
	}
	if j.WasPreempted() {
		reader.Preemptor = RedactStored(snap, r, fmt.Sprint("job ", j.Preemption.By))
	}
	return reader
}

// fillTrouble describes what has gone wrong with an unfinished job, and with the other tasks if ref names its array.
func (v *Jobs) fillTrouble(ctx context.Context, r *service.Request, reply *api.WhyReply, ref *api.JobRef, u *why.Unfinished) error {
	j := u.Job
	attempts, err := v.Attempts(ctx, *ref, r.Visibility(v.snap, "jobs"))
	if err != nil {
		return err
	}
	reader := newReader(v.snap, r, j, reply.Zone)
	if !ref.HasTask && j.Array.JobID == ref.ID {
		reply.FailedTasks = why.DescribeFailures(LatestAttempts(attempts), reader.MayReadOutput)
	}
	if a := reply.Activity; a != nil && a.Activity == api.ActivityRunning && a.Unreachable == "" {
		if reader.Output, err = v.examineOutput(ctx, r, j); err != nil {
			return err
		}
	}
	u.Earlier = slices.DeleteFunc(attempts, func(old *job.Job) bool { return old.ID != j.ID || old.Attempt.Number >= j.Attempt.Number })
	reply.Trouble = why.Trouble(u, reader)
	return nil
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
	r := &service.Request{Caller: api.Caller{UID: e.UID, User: e.Owner, Authority: api.AuthorityUser}}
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
		r.Caller = api.Caller{UID: math.MaxUint32, Authority: api.AuthorityUser} // no user has this ID
	}
	reply := v.explainEnded(r, records, v.cluster.TimeZone, nil)
	return why.Format(reply) + "Times are in " + cmp.Or(reply.Zone, "UTC") + ".\n", nil
}

// explainEnded explains a job whose records, one for each task or component, have all ended. For final, see
// why.Reader.Output.
func (v *Jobs) explainEnded(r *service.Request, records []*job.Job, zone string, final *job.Finding) *api.WhyReply {
	j := why.Decisive(records)
	isArray := j.Array.JobID != 0 && len(records) > 1
	if isArray {
		j = cmp.Or(why.TypicalFailure(records, MayQuoteOutput(v.snap, r, j)), j)
	}
	reader := newReader(v.snap, r, j, zone)
	reader.Output, reader.IsExample = final, isArray
	reply := &api.WhyReply{
		Job: displayID(j), State: j.State, Zone: zone, Ended: why.Ended(j, reader),
		Staging: v.staging(j), Waits: nodeWaits(v.snap, j), Endpoint: Endpoint(v.snap, j), Snapshot: visibleSnapshot(r, v.snap, j),
		ShortShare: job.FindShortShare(append([]*job.Job{j}, records...)...),
	}
	if isArray {
		reply.Job = j.Array.JobID.String()
		reply.Ended = why.EndedArray(records, reply.Ended, reader.MayReadOutput, r.OwnsJob(j))
	}
	return reply
}
