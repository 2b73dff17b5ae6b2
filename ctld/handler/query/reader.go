package query

import (
	"cmp"
	"context"
	"slices"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// JobReader finds the records of a single job reference for one caller. It is not safe for concurrent use.
type JobReader struct {
	view    *jobView
	request *service.Request
}

// NewJobReader returns a JobReader for the jobs of snap and of the ledger.
func NewJobReader(core service.Core, r *service.Request, snap *state.Snapshot) *JobReader {
	view := newJobView(core, snap, api.JobAll)
	view.endedSteps = true
	return &JobReader{view: view, request: r}
}

// Attempts returns one record for each attempt of each job that ref names and the caller may see, by job
// ID and attempt. It fails with api.ErrNotFound if there is none.
func (jr *JobReader) Attempts(ctx context.Context, ref api.JobRef) ([]*job.Job, error) {
	snap := jr.view.snap
	visibility := jr.request.Visibility(snap, "jobs")
	records := jr.view.find(&ref)
	isOneLiveJob := len(records) == 1 && (ref.HasTask || records[0].Array.JobID != ref.ID)
	if !isOneLiveJob || records[0].Attempt > 0 {
		lookup := ref
		if isOneLiveJob {
			lookup = api.JobRef{ID: records[0].ID} // the ID of an array would read all of its tasks
		}
		f := newFilter(&api.JobQuery{Jobs: []api.JobRef{ref}}, visibility)
		err := ledgerRecords(ctx, jr.view.core.Ledger(), snap, []api.JobRef{lookup}, func(j *job.Job) bool {
			if j.Flags&job.Resizing == 0 && (f.isReferenced(j, true) || isCancelledTask(j, ref)) {
				records = append(records, j)
			}
			return ctx.Err() == nil
		})
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
	}
	records = slices.DeleteFunc(records, func(j *job.Job) bool { return !visibility.CanSeeJob(j) })
	if len(records) == 0 {
		return nil, errNoJob()
	}
	// The sort is stable, so the snapshot's record of an attempt is kept rather than the ledger's.
	compare := func(a, b *job.Job) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Attempt, b.Attempt)) }
	slices.SortStableFunc(records, compare)
	return slices.CompactFunc(records, func(a, b *job.Job) bool { return compare(a, b) == 0 }), nil
}

// isCancelledTask reports whether ref names one of several array tasks that ended together without
// having started, and so share the record j.
func isCancelledTask(j *job.Job, ref api.JobRef) bool {
	return ref.HasTask && j.Array.JobID == ref.ID && j.IsArrayMeta() && j.Array.Pending.Has(int(ref.Task))
}

// Record returns all fields of a job, including the steps that have ended.
func (jr *JobReader) Record(j *job.Job) *api.JobRecord {
	var record api.JobRecord
	jr.view.fill(&record, j)
	return &record
}

// Redact removes the jobs and reservations that are hidden from the caller from a text of the scheduler.
func (jr *JobReader) Redact(text string) string { return redactDetail(jr.view.snap, jr.request, text) }
