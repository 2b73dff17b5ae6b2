package queue

import (
	"fmt"
	"testing"

	"muster/accounting"
	"muster/job"
	"muster/partition"
	"muster/sched/limits"
	"muster/sched/view"
)

// noUsage is a view.Usage of a cluster in which no job has run.
type noUsage struct{}

func (noUsage) Usage(_, _, _, _ string) *accounting.Usage  { return &accounting.Usage{} }
func (noUsage) InUse(accounting.UsageKey) accounting.InUse { return accounting.InUse{} }

// newLookaheadView returns a view in which each user has an account of their own and has submitted
// the given number of jobs, one user after the other.
func newLookaheadView(tb testing.TB, users, jobsPerUser int) (*view.View, []Entry) {
	tb.Helper()
	const weight = 10000
	v := &view.View{
		Policy: &partition.Policy{Priority: partition.Priority{Multifactor: true, FairShare: weight, Lookahead: 3600}},
		Usage:  noUsage{},
	}
	request := &job.Request{}
	class := view.NewClass(request)
	var changes []accounting.Change
	var entries []Entry
	for u := range users {
		name := fmt.Sprintf("u%04d", u)
		changes = append(changes,
			accounting.Change{Account: &accounting.Account{Name: name}},
			accounting.Change{User: &accounting.User{Name: name}},
			accounting.Change{Assoc: &accounting.Association{Account: name, Parent: accounting.RootAccount, Shares: 1}},
			accounting.Change{Assoc: &accounting.Association{Account: name, User: name, Shares: 1}})
		subject := &limits.Subject{Number: u + 1, Account: name, User: name}
		for range jobsPerUser {
			j := &job.Job{ID: job.ID(len(entries) + 1), Account: name, Owner: &job.Owner{User: name}, Request: request, Priority: weight, FairSharePoints: weight}
			info := view.NewJobInfo(j, subject)
			entries = append(entries, Entry{Index: int32(len(entries)), Partition: -1})
			v.Pending = append(v.Pending, view.NewPendingJob(j, class, &info))
		}
	}
	registry, err := accounting.NewRegistry().With(changes)
	if err != nil {
		tb.Fatal(err)
	}
	v.Registry = registry
	return v, entries
}

func TestReranker(t *testing.T) {
	for _, tc := range []struct {
		name    string
		billing map[job.ID]uint64 // of the jobs that start
		prepare func(*view.View, []Entry)
		want    string // job IDs; 1 to 3 belong to one user and 4 to 6 to another
	}{
		{name: "no starts", want: "[1 2 3 4 5 6]"},
		{name: "equal jobs", billing: map[job.ID]uint64{1: 1, 2: 1, 3: 1, 4: 1, 5: 1, 6: 1}, want: "[1 4 2 5 3 6]"},
		{name: "one large job", billing: map[job.ID]uint64{1: 2, 4: 1, 5: 1}, want: "[1 4 5 2 3 6]"},
		{name: "explicit priority", billing: map[job.ID]uint64{1: 1}, want: "[1 2 4 5 6 3]",
			prepare: func(v *view.View, _ []Entry) { v.Pending[1].Summary.FixedPriority = true }},
		{name: "guaranteed jobs", billing: map[job.ID]uint64{1: 1}, want: "[1 2 4 5 6 3]",
			prepare: func(_ *view.View, entries []Entry) {
				entries[0].Guaranteed = true
				entries[1].Guaranteed = true
			}},
		{name: "higher tier", billing: map[job.ID]uint64{1: 1}, want: "[1 2 4 5 6 3]",
			prepare: func(v *view.View, entries []Entry) {
				v.Partitions = []view.Partition{{Partition: &partition.Partition{PriorityTier: 2}}}
				entries[0].Partition = 0
				entries[1].Partition = 0
			}},
		{name: "advance reservation", billing: map[job.ID]uint64{1: 1}, want: "[1 2 4 5 6 3]",
			prepare: func(_ *view.View, entries []Entry) {
				entries[0].inReservation = true
				entries[1].inReservation = true
			}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			v, entries := newLookaheadView(t, 2, 3)
			if tc.prepare != nil {
				tc.prepare(v, entries)
			}
			r := NewReranker(v, entries)
			var order []job.ID
			for e := r.First(); e != nil; e = r.First() {
				id := v.Pending[e.Index].Summary.ID
				order = append(order, id)
				r.Charge(e, "", tc.billing[id])
				r.RemoveFirst()
			}
			if got := fmt.Sprint(order); got != tc.want {
				t.Errorf("order = %s, want %s", got, tc.want)
			}
		})
	}
}

// BenchmarkReranker measures what a lookahead adds to a cycle with 100,000 jobs of 1,000 users.
func BenchmarkReranker(b *testing.B) {
	v, entries := newLookaheadView(b, 1000, 100)
	for _, starts := range []int{0, 1000} {
		b.Run(fmt.Sprintf("starts=%d", starts), func(b *testing.B) {
			for b.Loop() {
				r := NewReranker(v, entries)
				for n := 0; r.First() != nil; n++ {
					if n < starts {
						r.Charge(r.First(), "", 1)
					}
					r.RemoveFirst()
				}
			}
		})
	}
}
