package query

import (
	"context"
	"slices"
	"testing"
	"time"

	"muster/api"
	"muster/ctld/readmodel"
	"muster/ctld/service"
	"muster/job"
)

// Jobs are sorted by submit second. Within a second, non-array jobs come first, then array tasks
// by index, then the array's pending remainder.
func TestSacct_Order(t *testing.T) {
	one := func(submit job.Time, id, array job.ID, task, attempt uint32) *job.Job {
		return &job.Job{ID: id, Attempt: job.Attempt{Number: attempt}, Array: job.Array{JobID: array, Task: task}, Times: job.Times{Submit: submit}}
	}
	want := []*job.Job{
		one(1000, 20, 0, job.NoTask, 0), one(5900, 9, 0, job.NoTask, 0), one(5100, 9, 0, job.NoTask, 1),
		one(5500, 13, 12, 1, 0), one(5500, 14, 12, 2, 0), one(5500, 12, 12, job.NoTask, 0), one(6000, 8, 0, job.NoTask, 0),
	}
	got := []*job.Job{want[4], want[6], want[1], want[3], want[5], want[0], want[2]}
	slices.SortStableFunc(got, func(x, y *job.Job) int { return newHit(0, x).compare(newHit(0, y)) })
	for i := range want {
		if got[i] != want[i] {
			t.Errorf("%d: job %d attempt %d, want job %d attempt %d", i, got[i].ID, got[i].Attempt.Number, want[i].ID, want[i].Attempt.Number)
		}
	}
}

func TestSacct_RequeueFollowsRestartInPlace(t *testing.T) {
	hits := []hit{{id: 7, attempt: 2, submit: 28}, {id: 7, attempt: 0, submit: 28}, {id: 7, attempt: 1, submit: 40}}
	sortHits(hits)
	for i, h := range hits {
		if int(h.attempt) != i {
			t.Errorf("record %d is attempt %d", i, h.attempt)
		}
	}
}

// An imported job does not hide a local job with the same ID.
func TestSacct_PrefersLocalJobs(t *testing.T) {
	byID := &api.AcctQuery{Filter: api.JobQuery{Jobs: []api.JobRef{{ID: 5}}}} // other listings show both
	past := &job.Job{ID: 5, Imported: true, State: job.Completed, Attempt: job.Attempt{Number: 2}, Request: &job.Request{}, Owner: &job.Owner{}, Times: job.Times{Submit: 1, Eligible: 1, End: 2}}
	own := &job.Job{ID: 5, State: job.Running, Request: &job.Request{}, Owner: &job.Owner{}, Times: job.Times{Submit: 3, Eligible: 3, Start: 4}}
	ended := *own
	ended.State = job.Failed
	ended.Times.End = 5
	for _, list := range [][]*job.Job{{past, &ended}, {&ended, past}} {
		a := &sacctQuery{q: byID, filter: readmodel.NewFilter(&api.JobQuery{}, service.Visibility{}), last: map[jobKey]int{}}
		for _, j := range list {
			a.add(0, j)
		}
		if len(a.found) != 1 || a.found[0].job != &ended {
			t.Errorf("found %+v", a.found)
		}
	}
	a := &sacctQuery{q: byID, filter: readmodel.NewFilter(&api.JobQuery{}, service.Visibility{}), last: map[jobKey]int{}}
	a.add(0, past)
	a.addLive(own)
	if len(a.found) != 1 || a.found[0].job != own {
		t.Errorf("with a running local job: found %+v", a.found)
	}
}

// Records that were not kept in memory are reread and sent in order.
func TestSacct_RereadsLargeResults(t *testing.T) {
	past := map[uint64]*job.Job{}
	a := &sacctQuery{q: &api.AcctQuery{}, filter: readmodel.NewFilter(&api.JobQuery{}, service.Visibility{}), last: map[jobKey]int{}, full: maxFullRecords - 3}
	for n := range uint64(10) {
		j := &job.Job{ID: job.ID(n + 1), State: job.Completed, Request: &job.Request{}, Owner: &job.Owner{}, Times: job.Times{Submit: 1, Eligible: 1, End: 2}}
		past[n+1] = j
		a.add(n+1, j)
	}
	delete(past, 9) // expired from the ledger
	var got []job.ID
	err := a.each(t.Context(), &fakeLedger{jobs: past}, func(j *job.Job) error {
		got = append(got, j.ID)
		return nil
	})
	if want := []job.ID{1, 2, 3, 4, 5, 6, 7, 8, 10}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%v (%v), want %v", got, err, want)
	}
	if a.found[2].job == nil || a.found[3].job != nil {
		t.Error("want exactly the first three records kept in full")
	}
}

// The components of a purged heterogeneous job are found by the leader's ID or by their offset.
func TestSacct_PurgedHetJob(t *testing.T) {
	part := func(id job.ID, ids ...job.ID) *job.Job {
		return &job.Job{ID: id, State: job.Completed, Het: job.Het{Leader: 5, Offset: uint32(id - 5), IDs: ids}, Request: &job.Request{}, Owner: &job.Owner{}, Times: job.Times{Submit: 1, Eligible: 1, End: 2}}
	}
	past := &fakeLedger{jobs: map[uint64]*job.Job{1: part(6), 2: part(5, 5, 6), 3: {ID: 7, State: job.Completed, Request: &job.Request{}, Owner: &job.Owner{}}}}
	for _, c := range []struct {
		ref  api.JobRef
		want []job.ID
	}{{api.JobRef{ID: 5}, []job.ID{5, 6}}, {api.JobRef{ID: 5, HasHet: true, Offset: 1}, []job.ID{6}}, {api.JobRef{ID: 6}, []job.ID{6}}} {
		core := newCore(t)
		v := readmodel.NewJobs(core, core.Snapshot(), 0)
		q := &api.AcctQuery{Filter: api.JobQuery{Jobs: []api.JobRef{c.ref}}}
		a := &sacctQuery{snap: core.Snapshot(), view: v, q: q, filter: readmodel.NewFilter(&q.Filter, service.Visibility{})}
		if err := a.collect(t.Context(), past); err != nil {
			t.Fatal(err)
		}
		var got []job.ID
		for i := range a.found {
			got = append(got, a.found[i].job.ID)
		}
		slices.Sort(got)
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: %v, want %v", c.ref, got, c.want)
		}
	}
}

// fakeLedger is a ledger with a fixed set of records.
type fakeLedger struct {
	service.Ledger
	jobs map[uint64]*job.Job
}

// JobsByNumber implements service.Ledger.
func (l *fakeLedger) JobsByNumber(_ context.Context, numbers []uint64, f func(uint64, *job.Job) bool) error {
	for _, n := range numbers {
		if j := l.jobs[n]; j != nil {
			f(n, j)
		}
	}
	return nil
}

// Jobs implements service.Ledger.
func (l *fakeLedger) Jobs(_ context.Context, ids []job.ID, f func(*job.Job) bool) error {
	for _, j := range l.jobs {
		if slices.Contains(ids, j.ID) {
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
		if got := (&sacctQuery{q: q, now: 200_000}).inWindow(x.job); got != x.want {
			t.Errorf("case %d: %s in [%d, %d): got %v, want %v", i, x.state, x.from, x.to, got, x.want)
		}
	}
}

func TestSacct_PrefersFinalRecordToResize(t *testing.T) {
	final := &job.Job{ID: 5, State: job.Failed, Request: &job.Request{}, Owner: &job.Owner{}, Times: job.Times{Submit: 1, Eligible: 1, End: 2}}
	resize := new(*final)
	resize.Flags = job.Resizing
	for _, list := range [][]*job.Job{{final, resize}, {resize, final}} {
		a := &sacctQuery{q: &api.AcctQuery{}, filter: readmodel.NewFilter(&api.JobQuery{}, service.Visibility{}), last: map[jobKey]int{}}
		for _, j := range list {
			a.add(0, j)
		}
		if len(a.found) != 1 || a.found[0].job != final {
			t.Errorf("found %+v", a.found)
		}
	}
}
