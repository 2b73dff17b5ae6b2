package service

import (
	"context"

	"muster/accounting"
	"muster/job"
)

// JobEnd tells how a job or an array task has ended.
type JobEnd struct {
	Task     uint32
	State    job.State
	ExitCode uint32
	Signal   uint8
}

// EndOf returns the end of j's attempt.
func EndOf(j *job.Job) JobEnd {
	return JobEnd{j.Array.Task, j.State, j.Attempt.Result.ExitCode, j.Attempt.Result.Signal}
}

// RecordedEnds returns the end of the last attempt of a visible job, or of each task of an array. If an imported job and
// one of this cluster share the ID, it means the latter.
func RecordedEnds(ctx context.Context, ledger Ledger, vis Visibility, id job.ID) (map[job.ID]JobEnd, error) {
	local, imported := map[job.ID]JobEnd{}, map[job.ID]JobEnd{}
	hasLocal := false
	err := ledger.Jobs(ctx, accounting.Lookup{IDs: []job.ID{id}, Latest: accounting.RecentRecords}, func(j *job.Job) bool {
		hasLocal = hasLocal || !j.Imported
		switch {
		case !vis.CanSeeJob(j):
		case j.Imported:
			imported[j.ID] = EndOf(j)
		default:
			local[j.ID] = EndOf(j)
		}
		return true
	})
	if hasLocal {
		return local, err
	}
	return imported, err
}
