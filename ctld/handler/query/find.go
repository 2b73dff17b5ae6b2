package query

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/job"
)

const (
	maxFoundJobs = 10
	// maxSearchedRecords bounds the history that one search reads, because names have no index there.
	maxSearchedRecords = 50_000
	// latestJobRecords is how many records the search for the latest job reads at a time.
	latestJobRecords = 250
)

// findJobs finds the caller's jobs by name.
func findJobs(ctx context.Context, core service.Core, r *service.Request, q *api.FindJobsRequest) (*api.FoundJobs, error) {
	snap := core.Snapshot()
	r.Index = snap.Index()
	matches := jobMatches{}
	scan := service.HistoryScan{User: fmt.Sprint(r.Caller.UID), Limit: latestJobRecords}
	if q.Name != "" {
		scan.Limit = maxSearchedRecords
		scan.Hints = &accounting.Hints{Names: []string{q.Name}}
	}
	add := func(j *job.Job) {
		if matches.add(j, q) && q.Name == "" {
			scan.From = max(scan.From, j.Times.Submit) // a later job cannot have ended before this
		}
	}
	for j := range snap.JobsByUser(r.Caller.UID) {
		if r.OwnsJob(j) {
			add(j)
		}
	}
	reply := &api.FoundJobs{}
	for read := 0; !q.Unfinished && read < maxSearchedRecords; read += scan.Limit {
		next, err := core.Ledger().JobsBackward(ctx, scan, func(_ uint64, j *job.Job) {
			if r.OwnsJob(j) && !j.Imported && snap.Job(j.ID) == nil && !j.Period(0).Continues {
				add(j)
			}
		})
		if err != nil {
			return nil, err
		}
		reply.IsTruncated = next.Number != 0
		if !reply.IsTruncated {
			break
		}
		scan.After = next
	}
	found := slices.SortedFunc(maps.Values(matches), func(a, b api.FoundJob) int { return cmp.Compare(b.ID, a.ID) })
	if q.Name == "" {
		return &api.FoundJobs{Jobs: found[:min(len(found), 1)]}, nil
	}
	slices.SortStableFunc(found, func(a, b api.FoundJob) int { return activity(b.State) - activity(a.State) })
	reply.Jobs = found[:min(len(found), maxFoundJobs)]
	reply.IsTruncated = reply.IsTruncated || len(found) > maxFoundJobs
	return reply, nil
}

// jobMatches has one entry for each job, array or heterogeneous job.
type jobMatches map[job.ID]api.FoundJob

// add adds a record if q selects it, and reports whether it did.
func (m jobMatches) add(j *job.Job, q *api.FindJobsRequest) bool {
	found := api.FoundJob{ID: cmp.Or(j.Array.JobID, j.ID), Name: j.Request.Name, State: j.State, Submit: j.Times.Submit}
	if j.IsRequeuing() {
		found.State = job.Pending
	}
	isAutomatic := j.Request.IsReplica() || j.Request.Cron.Spec != ""
	switch {
	case q.Name == "" && isAutomatic, q.Name != "" && q.Name != found.Name, q.Unfinished && found.State.HasEnded():
		return false
	}
	key := cmp.Or(j.Het.Leader, found.ID)
	if other, ok := m[key]; ok {
		found.ID = min(found.ID, other.ID)
		if activity(other.State) > activity(found.State) || found.State == job.Completed {
			found.State = other.State
		}
	}
	m[key] = found
	return true
}

// activity is highest for a running job, and lowest for one that has ended.
func activity(s job.State) int {
	switch {
	case s == job.Running:
		return 2
	case !s.HasEnded():
		return 1
	}
	return 0
}
