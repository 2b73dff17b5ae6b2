package query

import (
	"context"
	"slices"
	"testing"
	"time"

	"muster/accounting"
	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// Jobs are sorted by submit second. Within a second, non-array jobs come first, then array tasks
// by index, then the array's pending remainder.
func TestSacct_Order(t *testing.T) {
	one := func(submit job.Time, id, array job.ID, task, attempt uint32) *job.Job {
		return &job.Job{ID: id, Attempt: job.Attempt{Number: attempt}, Array: job.Array{JobID: array, Task: task}, Times: job.Times{Submit: submit, Eligible: submit},
			Owner: &job.Owner{}, Request: &job.Request{}}
	}
	want := []*job.Job{
		one(1000, 20, 0, job.NoTask, 0), one(5900, 9, 0, job.NoTask, 0), one(5100, 9, 0, job.NoTask, 1),
		one(5500, 13, 12, 1, 0), one(5500, 14, 12, 2, 0), one(5500, 12, 12, job.NoTask, 0), one(6000, 8, 0, job.NoTask, 0),
	}
	got := selectRecords(t, &api.AcctQuery{Duplicates: true}, []*job.Job{want[4], want[6], want[1], want[3], want[5], want[0], want[2]})
	for i := range want {
		if got[i] != want[i] {
			t.Errorf("%d: job %d attempt %d, want job %d attempt %d", i, got[i].ID, got[i].Attempt.Number, want[i].ID, want[i].Attempt.Number)
		}
	}
}

// An imported job does not hide a local job with the same ID.
func TestSacct_PrefersLocalJobs(t *testing.T) {
	own, imported := endedJob(5), endedJob(5)
	imported.Imported = true
	imported.Attempt.Number = 2
	for _, list := range [][]*job.Job{{own, imported}, {imported, own}} {
		if got := selectRecords(t, &api.AcctQuery{Filter: api.JobQuery{Jobs: []api.JobRef{{ID: 5}}}}, list); !slices.Equal(got, []*job.Job{own}) {
			t.Errorf("by ID: found %+v", got)
		}
		if got := selectRecords(t, &api.AcctQuery{}, list); len(got) != 2 {
			t.Errorf("by time: found %+v, want both", got)
		}
	}
}

func TestSacct_ListsAllTasksOfALargeArray(t *testing.T) {
	var tasks []*job.Job
	for i := range uint32(maxNamedRecords + 10) {
		tasks = append(tasks, endedJob(job.ID(5+i)))
		tasks[i].Array = job.Array{JobID: 5, Task: i}
	}
	q := &api.AcctQuery{Filter: api.JobQuery{Jobs: []api.JobRef{{ID: 5}}}}
	if got := selectRecords(t, q, append([]*job.Job{endedJob(4)}, tasks...)); !slices.Equal(got, tasks) {
		t.Errorf("got %d records, want the %d tasks in order", len(got), len(tasks))
	}
}

func endedJob(id job.ID) *job.Job {
	return &job.Job{ID: id, State: job.Completed, Request: &job.Request{}, Owner: &job.Owner{}, Times: job.Times{Submit: 1000, Eligible: 1000, End: 2000}}
}

// selectRecords returns what a query selects of a ledger.
func selectRecords(t *testing.T, q *api.AcctQuery, ledger []*job.Job) (selected []*job.Job) {
	t.Helper()
	core := newCore(t)
	a := &sacctQuery{
		ledger: &fakeLedger{jobs: ledger}, snap: core.Snapshot(), view: readmodel.NewJobs(core, core.Snapshot(), 0), now: core.Now(),
		q: q, filter: readmodel.NewFilter(&q.Filter, service.Visibility{}),
	}
	err := a.each(t.Context(), func(j *job.Job) bool {
		selected = append(selected, j)
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return selected
}

// The components of a purged heterogeneous job are found by the leader's ID or by their offset.
func TestSacct_PurgedHetJob(t *testing.T) {
	part := func(id job.ID, ids ...job.ID) *job.Job {
		return &job.Job{ID: id, State: job.Completed, Het: job.Het{Leader: 5, Offset: uint32(id - 5), IDs: ids}, Request: &job.Request{}, Owner: &job.Owner{}, Times: job.Times{Submit: 1, Eligible: 1, End: 2}}
	}
	past := []*job.Job{part(6), part(5, 5, 6), endedJob(7)}
	for _, c := range []struct {
		ref  api.JobRef
		want []job.ID
	}{{api.JobRef{ID: 5}, []job.ID{5, 6}}, {api.JobRef{ID: 5, HasHet: true, Offset: 1}, []job.ID{6}}, {api.JobRef{ID: 6}, []job.ID{6}}} {
		var got []job.ID
		for _, j := range selectRecords(t, &api.AcctQuery{Filter: api.JobQuery{Jobs: []api.JobRef{c.ref}}}, past) {
			got = append(got, j.ID)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: %v, want %v", c.ref, got, c.want)
		}
	}
}

// fakeLedger is a ledger with a fixed set of records.
type fakeLedger struct {
	service.Ledger
	jobs []*job.Job
}

// Scan implements service.Ledger.
func (l *fakeLedger) Scan(_ context.Context, _ *state.Snapshot, scan accounting.Scan, f func(*job.Job) bool) error {
	return scan.Merge(slices.Clone(l.jobs), nil, f)
}

// Jobs implements service.Ledger.
func (l *fakeLedger) Jobs(_ context.Context, lookup accounting.Lookup, f func(*job.Job) bool) error {
	for _, j := range l.jobs {
		if slices.Contains(lookup.IDs, j.ID) || slices.Contains(lookup.IDs, j.Array.JobID) {
			f(j)
		}
	}
	return nil
}

// A job that is named many times is listed once, even if the references differ in unused fields.
func TestSacct_IgnoresRepeatedJobs(t *testing.T) {
	c := newCore(t)
	id := c.submit(t, nil)
	q := api.AcctQuery{Duplicates: true}
	for i := range uint32(100) {
		q.Filter.Jobs = append(q.Filter.Jobs, api.JobRef{ID: id, Task: i / 2})
	}
	var list api.JobList
	if err := c.call(t, 0, api.MethodAccounting, &q, &list); err != nil || len(list.Jobs) != 1 {
		t.Errorf("got %d records and error %v, want 1 record", len(list.Jobs), err)
	}
}

// With linear searches, these matches would take 5e10 comparisons.
func TestFilter_LongListsAreCheap(t *testing.T) {
	j := &job.Job{ID: 1, Account: "b", Request: &job.Request{Partitions: []string{"b"}}, Owner: &job.Owner{}}
	names := append(slices.Repeat([]string{"a"}, 100_000), "b")
	refs := append(slices.Repeat([]api.JobRef{{ID: 2}}, 100_000), api.JobRef{ID: 1})
	f := readmodel.NewFilter(&api.JobQuery{Accounts: names, Partitions: names, Jobs: refs}, service.Visibility{})
	deadline := time.Now().Add(10 * time.Second)
	for i := range 170_000 {
		if !f.Match(j) || !f.IsReferenced(j, false) {
			t.Fatal("the job does not match")
		}
		if time.Now().After(deadline) {
			t.Fatalf("only %d jobs were matched in 10 s", i)
		}
	}
}

// The edges of the time window are those of Slurm, which compares whole seconds.
func TestSacct_TimeWindow(t *testing.T) {
	completed := &job.Job{State: job.Completed, Times: job.Times{Submit: 100_500, Eligible: 100_500, Start: 110_500, End: 120_500}}
	canceled := &job.Job{State: job.Cancelled, Times: job.Times{Submit: 100_500, Eligible: 100_500, End: 120_500}}
	resized := &job.Job{State: job.Completed, Flags: job.Resizing, Times: completed.Times}
	for i, x := range []struct {
		job      *job.Job
		state    job.State
		from, to job.Time // seconds; 0 is the default with --jobs
		want     bool
	}{
		{completed, job.Pending, 0, 0, true},
		{completed, job.Pending, 0, 100, false},
		{completed, job.Pending, 0, 101, true},
		{completed, job.Pending, 109, 110, true},
		{completed, job.Pending, 110, 111, false},
		{completed, job.Running, 0, 0, true},
		{completed, job.Running, 0, 110, false},
		{completed, job.Running, 119, 120, true},
		{completed, job.Running, 120, 121, false},
		{completed, job.Completed, 0, 119, false},
		{completed, job.Completed, 0, 120, true},
		{completed, job.Completed, 121, 130, false},
		{completed, job.Suspended, 0, 0, false},
		{canceled, job.Pending, 119, 130, true},
		{canceled, job.Pending, 120, 130, false},
		{canceled, job.Running, 0, 0, false},
		{resized, job.Completed, 0, 0, false},
	} {
		q := &api.AcctQuery{From: x.from * 1000, To: x.to * 1000, ByState: true, Filter: api.JobQuery{States: 1 << x.state}}
		if got := (&sacctQuery{q: q, now: 200_000}).inWindow(x.job.Period(0), 0); got != x.want {
			t.Errorf("case %d: %s in [%d, %d): got %v, want %v", i, x.state, x.from, x.to, got, x.want)
		}
	}
}

func TestSacct_FindsARequeuingJobByTheNameUnderWhichItRan(t *testing.T) {
	c := newCore(t)
	id := c.submit(t, func(n *state.NewJob) { n.Request.Requeue = true })
	c.start(t, id, job.NoTask, "n1")
	c.mustApply(t, &state.Requeue{Targets: []state.Target{{Job: id}}})
	renamed := *c.Snapshot().Job(id).Request
	renamed.Name = "renamed"
	c.mustApply(t, &state.Update{Target: state.Target{Job: id}, Request: &renamed})

	q := &api.AcctQuery{Filter: api.JobQuery{Names: []string{"job"}}}
	a := &sacctQuery{snap: c.Snapshot(), q: q, filter: readmodel.NewFilter(&q.Filter, service.Visibility{})}
	live, err := a.liveJobs(t.Context())
	if err != nil || len(live) != 1 || live[0].Request.Name != "job" {
		t.Errorf("liveJobs = %v, %v; want the job under its old name", live, err)
	}
}
