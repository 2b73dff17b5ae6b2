package query

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// acctJobs answers sacct: finished attempts from the ledger, then jobs that
// wait or run from the root. The root is taken first, so that a job that ends
// meanwhile is in one of the two; one that is in both is shown once, as ended.
func acctJobs(ctx context.Context, core service.Core, r *service.Request) error {
	var q api.AcctQuery
	if err := r.Decode(&q); err != nil {
		return err
	}
	snap := core.Snapshot()
	r.Index = snap.Index()
	a := &acct{
		v: newView(core, snap, q.Filter.Fields), q: &q, now: core.Now(),
		f: newFilter(&q.Filter, sightOf(snap, r, "jobs")),
	}
	a.f.all = q.Duplicates
	if err := a.collect(ctx, core.Ledger()); err != nil {
		return err
	}
	s := &jobStream{ctx: ctx, r: r, fields: q.Filter.Fields, list: api.JobList{Now: a.now, Cluster: a.v.cluster.Name, Zone: a.v.cluster.TimeZone}}
	err := a.each(ctx, core.Ledger(), func(j *job.Job) error {
		rec, err := s.next()
		if err == nil {
			a.v.fill(rec, j)
		}
		return err
	})
	if err != nil {
		return err
	}
	return s.close()
}

// acct gathers the jobs of one answer.
type acct struct {
	v     *view
	q     *api.AcctQuery
	f     *filter
	now   job.Time
	found []hit
	whole int            // how many of them have their job
	last  map[job.ID]int // where the latest attempt of a job is in found
}

// collect gathers finished and present jobs, in order.
func (a *acct) collect(ctx context.Context, ledger service.Ledger) error {
	a.last = map[job.ID]int{}
	users := a.q.Filter.Users
	if a.q.Filter.NotUser {
		users = nil
	}
	take := func(n uint64, j *job.Job) bool {
		a.add(n, j)
		return ctx.Err() == nil
	}
	var err error
	switch nodes := a.q.Filter.Nodes; {
	case len(a.q.Filter.Jobs) > 0:
		err = recordsOf(ctx, ledger, a.v.snap, a.q.Filter.Jobs, func(j *job.Job) bool { return take(0, j) })
	case len(users) == 0 && len(nodes) > 0:
		err = ledger.On(ctx, nodes, a.q.From, a.q.To, take)
	default:
		err = ledger.During(ctx, a.q.From, a.q.To, users, take)
	}
	if err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if len(a.q.Filter.Jobs) > 0 {
		for i := range a.q.Filter.Jobs {
			for _, j := range a.v.find(&a.q.Filter.Jobs[i]) {
				a.present(j)
			}
		}
	} else {
		for j := range a.v.candidates(&a.q.Filter) {
			a.present(j)
		}
	}
	slices.SortStableFunc(a.found, hit.compare)
	return nil
}

// recordsOf gives the finished records of jobs, and of arrays and heterogeneous jobs, that are named by
// their ids. Of a heterogeneous job the first component, in the root or in the ledger, knows the others.
func recordsOf(ctx context.Context, ledger service.Ledger, snap *state.Snapshot, refs []api.JobRef, take func(*job.Job) bool) error {
	var ids, others []job.ID
	for i := range refs {
		ids = append(ids, refs[i].ID)
		if j := snap.Job(refs[i].ID); j != nil {
			ids = append(ids, j.Het.IDs...)
		}
	}
	more := true
	err := ledger.Jobs(ctx, ids, func(j *job.Job) bool {
		for _, id := range j.Het.IDs {
			if !slices.Contains(ids, id) && !slices.Contains(others, id) {
				others = append(others, id)
			}
		}
		more = take(j)
		return more
	})
	if err != nil || !more || len(others) == 0 {
		return err
	}
	return ledger.Jobs(ctx, others, take)
}

// present adds a job of the root unless its end is in the ledger already.
func (a *acct) present(j *job.Job) {
	if i, ok := a.last[j.ID]; ok && !a.found[i].imported && !a.found[i].resizing && a.found[i].attempt >= j.Attempt && j.State != job.Pending {
		return
	}
	a.add(0, j)
}

// add takes a job into the answer if it belongs there. Of several attempts of a
// job only the latest stays, unless duplicates are asked for; of a job of this cluster
// and one that was imported with the same id, the first.
func (a *acct) add(number uint64, j *job.Job) {
	j = presentSize(j)
	if !a.referred(j) || !a.f.match(j) || !a.matches(j) || !a.inWindow(j) {
		return
	}
	h := hitOf(number, j)
	if number == 0 || a.whole < mostWhole {
		h.job = j
		a.whole++
	}
	if i, ok := a.last[j.ID]; ok && !a.q.Duplicates {
		if old := &a.found[i]; old.imported && !h.imported || old.imported == h.imported && h.attempt >= old.attempt {
			*old = h
		}
		return
	}
	a.last[j.ID] = len(a.found)
	a.found = append(a.found, h)
}

// presentSize is a job as accounting has it after it gave nodes back: submitted and started
// then, as in Slurm. What it was before is a record of its own.
func presentSize(j *job.Job) *job.Job {
	if j.Times.Resized == 0 {
		return j
	}
	out := *j
	t := &out.Times
	t.Submit = t.Resized
	t.Eligible = t.Resized
	t.Start = t.Resized
	return &out
}

// referred tells whether a job is one of those named, if any are.
func (a *acct) referred(j *job.Job) bool {
	refs := a.q.Filter.Jobs
	if len(refs) == 0 {
		return true
	}
	for i := range refs {
		ref := &refs[i]
		switch {
		case ref.HasTask:
			if j.Array.JobID == ref.ID && j.Array.Waiting == nil && j.Array.Task == ref.Task {
				return true
			}
		case ref.HasHet:
			if j.Het.Leader == ref.ID && j.Het.Offset == ref.Offset {
				return true
			}
		case j.ID == ref.ID || j.Array.JobID == ref.ID || j.Het.Leader == ref.ID:
			return true
		}
	}
	return false
}

// matches checks what only sacct can narrow by.
func (a *acct) matches(j *job.Job) bool {
	q := a.q
	if len(q.Groups) > 0 && !slices.Contains(q.Groups, j.Owner.Group) {
		return false
	}
	if len(q.WCKeys) > 0 && !slices.Contains(q.WCKeys, strings.TrimPrefix(j.Request.WCKey, "*")) {
		return false
	}
	var nodes, cpus uint32
	if j.Alloc != nil {
		nodes = uint32(len(j.Alloc.Nodes))
		cpus = j.Alloc.CPUs
	}
	return nodes >= q.MinNodes && (q.MaxNodes == 0 || nodes <= q.MaxNodes) &&
		cpus >= q.MinCPUs && (q.MaxCPUs == 0 || cpus <= q.MaxCPUs)
}

// inWindow tells whether the job was there between From and To; with states, that
// it was in one of them then (sacct(1), --state): waiting from its eligible
// time to its start, running from start to end, ended at its end.
func (a *acct) inWindow(j *job.Job) bool {
	t := &j.Times
	from, to := a.q.From, a.q.To
	end := t.End
	if !j.State.Ended() {
		end = 0
	}
	if !a.q.ByState {
		begin := t.Eligible
		if (begin == 0 || to == 0 && begin > a.now.Add(time.Second)) && len(a.q.Filter.Jobs) == 0 {
			return false // as in Slurm: only an id finds a job that never could start, or cannot yet
		}
		return overlap(cmp.Or(begin, t.Submit), end, from, to)
	}
	states := a.q.Filter.States
	wants := func(s job.State) bool { return states>>s&1 != 0 }
	switch {
	case j.State.Ended() && wants(j.State) && overlap(t.End, t.End, from, to):
		return true
	case j.Flags&a.q.Filter.Flags != 0 && overlap(t.End, t.End, from, to):
		return true
	case wants(job.Pending) && t.Eligible != 0 && overlap(t.Eligible, t.Start, from, to) && (j.State == job.Pending || from != 0):
		return true
	case wants(job.Running) && t.Start != 0 && j.State != job.Pending && overlap(t.Start, end, from, to) && (j.State == job.Running || from != 0):
		return true
	}
	return wants(job.Suspended) && j.State == job.Suspended
}

// overlap tells whether [begin, end] meets [from, to); 0 is open for end, from
// and to.
func overlap(begin, end, from, to job.Time) bool {
	return (from == 0 || end == 0 || end >= from) && (to == 0 || begin < to)
}
