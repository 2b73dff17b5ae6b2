package query

import (
	"context"
	"slices"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/bitset"
	"muster/job"
)

// errNoJob is Slurm's text for a job id that nobody knows.
func errNoJob() error { return api.Errorf(api.ErrNotFound, "Invalid job id specified") }

// jobs answers squeue and scontrol show job.
func jobs(ctx context.Context, core service.Core, r *service.Request) error {
	var q api.JobQuery
	if err := r.Decode(&q); err != nil {
		return err
	}
	snap := core.Snapshot()
	r.Index = snap.Index()
	v := newView(core, snap, q.Fields)
	s := &jobStream{ctx: ctx, r: r, fields: q.Fields, list: api.JobList{Now: core.Now(), Cluster: v.cluster.Name, Zone: v.cluster.TimeZone}}
	for _, name := range q.Nodes {
		if snap.NodeNamed(name) == nil {
			return api.Errorf(api.ErrNotFound, "%s%s", api.InvalidNode, name)
		}
	}
	f := newFilter(&q, sightOf(snap, r, "jobs"))
	if len(q.Jobs) > 0 {
		return v.named(s, f, &q)
	}
	for j := range v.candidates(&q) {
		if !f.inState(j) || !f.match(j) {
			continue
		}
		rec, err := s.next()
		if err != nil {
			return err
		}
		v.fill(rec, j)
	}
	return s.close()
}

// candidates are the jobs that a query without job ids may mean: it uses an index
// where one narrows.
func (v *view) candidates(q *api.JobQuery) func(func(*job.Job) bool) {
	if len(q.Names) == 1 {
		return v.snap.JobsNamed(q.Names[0])
	}
	return v.snap.Jobs()
}

// named answers a query by job ids. A single id that is unknown is an error, as
// in Slurm; unknown ones among several are left out.
func (v *view) named(s *jobStream, f *filter, q *api.JobQuery) error {
	seen := map[job.ID]*bitset.Set{}
	together := v.together(q.Jobs)
	for i := range q.Jobs {
		found := v.find(&q.Jobs[i])
		if len(found) == 1 && together[found[0].ID] != nil {
			rest := *v.snap.Job(found[0].ID)
			rest.Array.Waiting = together[rest.ID]
			found[0] = &rest
		}
		if len(found) == 0 && len(q.Jobs) == 1 && !v.emptyTask(&q.Jobs[i]) {
			return errNoJob()
		}
		for _, j := range found {
			if !f.inState(j) || !f.match(j) || again(seen, j) {
				continue
			}
			rec, err := s.next()
			if err != nil {
				return err
			}
			v.fill(rec, j)
		}
	}
	return s.close()
}

// together finds the waiting tasks of one array of which several are named by themselves:
// they are shown as one line.
func (v *view) together(refs []api.JobRef) map[job.ID]*bitset.Set {
	var of map[job.ID]*bitset.Set
	for i := range refs {
		if !refs[i].HasTask || refs[i].Task == job.NoTask || len(refs) == 1 {
			continue
		}
		if j := v.snap.ArrayTask(refs[i].ID, refs[i].Task); j != nil && j.IsArrayRest() {
			if of == nil {
				of = map[job.ID]*bitset.Set{}
			}
			if of[j.ID] == nil {
				of[j.ID] = &bitset.Set{}
			}
			of[j.ID].Add(int(refs[i].Task))
		}
	}
	for id, tasks := range of { // order does not matter
		if tasks.Len() < 2 {
			delete(of, id)
		}
	}
	return of
}

// emptyTask tells whether a reference names a task or a component that a job, which
// is known, does not have. Slurm takes that for a job without anything to show.
func (v *view) emptyTask(ref *api.JobRef) bool {
	return (ref.HasTask || ref.HasHet) && (v.isArray(ref.ID) || v.snap.Job(ref.ID) != nil)
}

// again tells whether a job was listed before, and remembers it. Parts of the
// rest of an array are apart from each other.
func again(seen map[job.ID]*bitset.Set, j *job.Job) bool {
	tasks := j.Array.Waiting
	if tasks == nil && j.Array.JobID != 0 {
		tasks = bitset.Of(int(j.Array.Task))
	} else if tasks == nil {
		tasks = bitset.Of(0)
	}
	old := seen[j.ID]
	if old.Overlaps(tasks) {
		return true
	}
	all := old.Clone()
	all.Union(tasks)
	seen[j.ID] = all
	return false
}

// find lists the jobs that a reference names, by ascending id. One task of an
// array that has not been started is shown alone.
func (v *view) find(ref *api.JobRef) []*job.Job {
	snap := v.snap
	if ref.SLUID != 0 {
		if j := v.sluids.Job(snap, ref.SLUID); j != nil {
			return []*job.Job{j}
		}
		return nil
	}
	if ref.HasTask {
		j := snap.ArrayTask(ref.ID, ref.Task)
		if j == nil || ref.Task == job.NoTask { // which finds the array's rest, and a set with it has 512 MiB
			return nil
		}
		return []*job.Job{oneTask(j, ref.Task)}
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
	for j := range snap.Array(ref.ID) {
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

// oneTask narrows the rest of an array to one of its tasks.
func oneTask(j *job.Job, task uint32) *job.Job {
	if !j.IsArrayRest() {
		return j
	}
	one := *j
	one.Array.Waiting = nil
	one.Array.Task = task
	return &one
}
