package readmodel

import (
	"context"
	"fmt"
	"slices"

	"muster/api"
	"muster/api/why"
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

// recordToExplain chooses among the tasks of an array or the components of a heterogeneous job.
func recordToExplain(found []*job.Job) *job.Job {
	for _, j := range slices.Backward(found) {
		if j.State == job.Pending {
			return j
		}
	}
	if i := slices.IndexFunc(found, func(j *job.Job) bool { return !j.HasOutcome() }); i >= 0 {
		return found[i]
	}
	return why.Decisive(found)
}

// explainEnd explains an attempt that has ended. Only the owner and root see its output, because a controller cannot
// tell who else may read the file.
func explainEnd(snap *state.Snapshot, r *service.Request, j *job.Job) *why.Summary {
	reader := &why.Reader{
		JobID: displayID(j), Zone: snap.Cluster().TimeZone, Signatures: snap.Cluster().FailureSignatures,
		MayReadOutput: r.Caller.UID == j.Owner.UID || r.Caller.UID == 0 && !r.Caller.Unprivileged,
	}
	if j.WasPreempted() {
		reader.Preemptor = RedactStored(snap, r, fmt.Sprint("job ", j.Preemption.By))
	}
	return why.Ended(j, reader)
}
