package query

import (
	"context"

	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/taskset"
	"muster/job"
	"muster/state"
)

// listJobs serves squeue and scontrol show job.
func listJobs(ctx context.Context, core service.Core, r *service.Request, q *api.JobQuery, _ func(*api.JobList) error) error {
	snap := core.Snapshot()
	r.Index = snap.Index()
	s := newJobStream(ctx, r, readmodel.NewJobs(core, snap, q.Fields).For(r), snap, core.Now())
	for _, name := range q.Nodes {
		if snap.NodeByName(name) == nil {
			return &api.Error{Kind: api.ErrNotFound, Errno: api.CodeNodeName, Text: "Invalid node name " + name}
		}
	}
	f := readmodel.NewFilter(q, r.Visibility(snap, "jobs").WithJobsOn(snap.NodeByName(r.Caller.RootOf)))
	if len(q.Jobs) > 0 {
		return sendByID(snap, s, f, q)
	}
	for j := range f.CandidatesInState(snap) {
		if !f.InState(j) || !f.Match(j) {
			continue
		}
		if err := s.add(j); err != nil {
			return err
		}
	}
	return s.close()
}

// sendByID serves a query for specific job IDs. As in Slurm, a single unknown ID is an error,
// while unknown IDs among several are skipped.
func sendByID(snap *state.Snapshot, s *jobStream, f *readmodel.Filter, q *api.JobQuery) error {
	seen := map[job.ID]*taskset.Set{}
	grouped := groupPendingTasks(snap, q.Jobs)
	resolved := map[api.JobRef]bool{}
	for i := range q.Jobs {
		if err := s.ctx.Err(); err != nil {
			return err
		}
		ref := readmodel.CanonicalRef(q.Jobs[i])
		if resolved[ref] {
			continue
		}
		resolved[ref] = true
		found := s.view.Find(&ref)
		if len(found) == 1 && grouped[found[0].ID] != nil {
			rest := *snap.Job(found[0].ID)
			rest.Array.Pending = grouped[rest.ID]
			found[0] = &rest
		}
		if len(found) == 0 && len(q.Jobs) == 1 && !isMissingPart(snap, s.view, &q.Jobs[i]) {
			return readmodel.ErrNoJob()
		}
		for _, j := range found {
			if !f.InState(j) || !f.Match(j) || markListed(seen, j) {
				continue
			}
			if err := s.add(j); err != nil {
				return err
			}
		}
	}
	return s.close()
}

// groupPendingTasks finds arrays of which several pending tasks are named individually, so that
// they can be shown on one line. It maps the ID of the array's pending record to those tasks.
func groupPendingTasks(snap *state.Snapshot, refs []api.JobRef) map[job.ID]*taskset.Set {
	named := map[job.ID][]int{}
	for i := range refs {
		if !refs[i].HasTask || refs[i].Task == job.NoTask || len(refs) == 1 {
			continue
		}
		if j := snap.ArrayTask(refs[i].ID, refs[i].Task); j != nil && j.IsArrayMeta() {
			named[j.ID] = append(named[j.ID], int(refs[i].Task))
		}
	}
	grouped := map[job.ID]*taskset.Set{}
	for id, list := range named { // order does not matter: each entry is tested on its own
		if tasks := taskset.Of(list...); tasks.Len() > 1 {
			grouped[id] = tasks
		}
	}
	return grouped
}

// isMissingPart reports whether ref names a task or component of a job that exists. If that part
// is not found, Slurm shows nothing instead of reporting an error.
func isMissingPart(snap *state.Snapshot, v *readmodel.Jobs, ref *api.JobRef) bool {
	namesPart := ref.HasTask || ref.HasHet
	return namesPart && (v.IsArray(ref.ID) || snap.Job(ref.ID) != nil)
}

// markListed records that j is being listed and reports whether it already was. Disjoint task sets
// of an array's pending remainder count as different jobs.
func markListed(seen map[job.ID]*taskset.Set, j *job.Job) bool {
	tasks := j.Tasks()
	if tasks == nil {
		tasks = taskset.Of(0)
	}
	old := seen[j.ID]
	if old.Overlaps(tasks) {
		return true
	}
	seen[j.ID] = taskset.Union(old, tasks)
	return false
}
