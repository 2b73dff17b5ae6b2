package readmodel

import (
	"cmp"
	"context"
	"math"
	"slices"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// ErrNoJob returns Slurm's error for an unknown job ID.
func ErrNoJob() error { return api.Reject(api.ErrNotFound, api.CodeNoSuchJob) }

// Find returns the jobs that ref names, by ascending ID. A pending array task is returned as a
// record of its own.
func (v *Jobs) Find(ref *api.JobRef) []*job.Job {
	snap := v.snap
	if ref.SLUID != 0 {
		if j := snap.JobBySLUID(ref.SLUID); j != nil {
			return []*job.Job{j}
		}
		return nil
	}
	if ref.HasTask {
		j := snap.ArrayTask(ref.ID, ref.Task)
		if j == nil || ref.Task == job.NoTask { // NoTask would match the pending remainder
			return nil
		}
		return []*job.Job{singleTask(j, ref.Task)}
	}
	var found []*job.Job
	if ref.HasHet {
		if lead := snap.Job(ref.ID); lead != nil && int(ref.Offset) < len(lead.Het.IDs) {
			if j := snap.Job(lead.Het.IDs[ref.Offset]); j != nil {
				found = append(found, j)
			}
		}
		return found
	}
	for j := range snap.ArrayJobs(ref.ID) {
		found = append(found, j)
	}
	if len(found) > 0 {
		slices.SortFunc(found, func(a, b *job.Job) int { return int(int64(a.ID) - int64(b.ID)) })
		return found
	}
	j := snap.Job(ref.ID)
	if j == nil {
		return nil
	}
	found = append(found, j)
	if j.Het.Leader == j.ID {
		found = found[:0]
		for _, id := range j.Het.IDs {
			if c := snap.Job(id); c != nil {
				found = append(found, c)
			}
		}
	}
	return found
}

// singleTask narrows an array's pending remainder to one task. Other records are returned
// unchanged.
func singleTask(j *job.Job, task uint32) *job.Job {
	if !j.IsArrayMeta() {
		return j
	}
	one := *j
	one.Array.Pending = nil
	one.Array.Task = task
	return &one
}

// Attempts returns one record for each attempt of each job that ref names and the caller may see, by job
// ID and attempt. It fails with api.ErrNotFound if there is none.
func (v *Jobs) Attempts(ctx context.Context, ref api.JobRef, visibility service.Visibility) ([]*job.Job, error) {
	records := v.Find(&ref)
	isOneLiveJob := len(records) == 1 && (ref.HasTask || records[0].Array.JobID != ref.ID)
	if !isOneLiveJob || records[0].Attempt.Number > 0 {
		lookup := ref
		if isOneLiveJob {
			lookup = api.JobRef{ID: records[0].ID} // the ID of an array would read all of its tasks
		}
		f := NewFilter(&api.JobQuery{Jobs: []api.JobRef{ref}}, visibility)
		err := LedgerRecords(ctx, v.core.Ledger(), v.snap, []api.JobRef{lookup}, func(j *job.Job) bool {
			if f.IsReferenced(j, true) || isCancelledTask(j, ref) {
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
		return nil, ErrNoJob()
	}
	// The sort is stable, so the snapshot's record of an attempt is kept rather than the ledger's.
	compare := func(a, b *job.Job) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Attempt.Number, b.Attempt.Number))
	}
	slices.SortStableFunc(records, func(a, b *job.Job) int { return cmp.Or(compare(a, b), cmp.Compare(sizeEnd(b), sizeEnd(a))) })
	return slices.CompactFunc(records, func(a, b *job.Job) bool { return compare(a, b) == 0 }), nil
}

// sizeEnd orders the records of one attempt. The last is RESIZING too if an elastic job has restarted at another size.
func sizeEnd(j *job.Job) job.Time {
	if j.Period(0).Status == job.StatusResized {
		return j.Times.End
	}
	return math.MaxInt64
}

// isCancelledTask reports whether ref names one of several array tasks that ended together without
// having started, and so share the record j.
func isCancelledTask(j *job.Job, ref api.JobRef) bool {
	return ref.HasTask && j.Array.JobID == ref.ID && j.IsArrayMeta() && j.Array.Pending.Has(int(ref.Task))
}

// LedgerRecords calls visit for the accounting.RecentRecords of the referenced jobs, arrays and
// heterogeneous jobs. The other components of a heterogeneous job are found through its leader,
// which may be in the snapshot or in the ledger.
func LedgerRecords(ctx context.Context, ledger service.Ledger, snap *state.Snapshot, refs []api.JobRef, visit func(*job.Job) bool) error {
	var ids, others []job.ID
	seen := map[job.ID]bool{}
	appendNew := func(list []job.ID, more ...job.ID) []job.ID {
		for _, id := range more {
			if !seen[id] {
				seen[id] = true
				list = append(list, id)
			}
		}
		return list
	}
	var sluids []uint64
	for i := range refs {
		if refs[i].SLUID != 0 {
			sluids = append(sluids, refs[i].SLUID)
			continue
		}
		ids = appendNew(ids, refs[i].ID)
		if j := snap.Job(refs[i].ID); j != nil {
			ids = appendNew(ids, j.Het.IDs...)
		}
	}
	if len(sluids) > 0 {
		found, err := ledger.JobIDs(ctx, sluids)
		if err != nil {
			return err
		}
		ids = appendNew(ids, found...)
	}
	if len(ids) == 0 {
		return nil
	}
	more := true
	err := ledger.Jobs(ctx, accounting.Lookup{IDs: ids, Latest: accounting.RecentRecords}, func(j *job.Job) bool {
		others = appendNew(others, j.Het.IDs...)
		more = visit(j)
		return more
	})
	if err != nil || !more || len(others) == 0 {
		return err
	}
	return ledger.Jobs(ctx, accounting.Lookup{IDs: others, Latest: accounting.RecentRecords}, visit)
}
