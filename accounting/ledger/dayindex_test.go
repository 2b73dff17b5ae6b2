package ledger

import (
	"context"
	"os"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"muster/accounting"
	"muster/job"
)

// For any interval, JobsDuring returns each retained record of an overlapping job exactly once,
// whether or not it is rolled up or packed.
func TestJobsDuring_MatchesRecords(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	const begin, end = 1772323200, 1796083200 // March to December 2026
	rapid.Check(t, func(rt *rapid.T) {
		dir, err := os.MkdirTemp(t.TempDir(), "")
		if err != nil {
			rt.Fatal(err)
		}
		l, err := Open(dir)
		if err != nil {
			rt.Fatal(err)
		}
		defer l.Close()
		list := randomHistory(rt, begin, end)
		rolled := rapid.IntRange(0, len(list)).Draw(rt, "summed up")
		for i := range list {
			if err := l.Append(list[i].Number, list[i:i+1]); err != nil {
				rt.Fatal(err)
			}
			if i+1 == rolled {
				if _, err := l.RollUp(context.Background(), time.UTC); err != nil {
					rt.Fatal(err)
				}
			}
		}
		if rapid.Bool().Draw(rt, "packed") {
			if err := l.Pack(context.Background(), "2027-01"); err != nil {
				rt.Fatal(err)
			}
		}
		kept := accounting.Retention{}
		if rapid.Bool().Draw(rt, "some are deleted") {
			kept.Jobs = month(rapid.SampledFrom([]time.Month{4, 5, 11}).Draw(rt, "from this month on they are kept"))
			l.SetRetention(kept)
			if err := l.Purge(context.Background(), time.UTC); err != nil {
				rt.Fatal(err)
			}
		}
		moment := func(name string) job.Time {
			if rapid.Bool().Draw(rt, name+" is a start of a day") {
				return job.Time(rapid.Int64Range(begin/daySeconds, end/daySeconds).Draw(rt, name) * daySeconds * 1000)
			}
			r := rapid.SampledFrom(list).Draw(rt, name+" near").Record
			return max(1, r.End()+job.Time(rapid.Int64Range(-10_000_000, 10_000_000).Draw(rt, name)))
		}
		from := moment("from")
		to := max(from+1, moment("to"))
		users := rapid.SampledFrom([][]string{nil, {"ann"}, {"7"}, {"nobody"}}).Draw(rt, "users")
		wanted := func(j *job.Job) bool {
			known := len(users) == 0 || slices.Contains(users, j.Owner.User) || slices.Contains(users, "7")
			return known && j.Times.Earliest() < to && j.Times.End >= max(from, kept.Jobs)
		}
		var got, want []job.ID
		err = l.JobsDuring(context.Background(), from, to, users, func(_ uint64, j *job.Job) bool {
			if wanted(j) {
				got = append(got, j.ID)
			}
			return true
		})
		if err != nil {
			rt.Fatal(err)
		}
		for _, r := range list {
			if r.Job != nil && wanted(r.Job) {
				want = append(want, r.Job.ID)
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			rt.Fatalf("from %s to %s: jobs %v, want %v", from.Std(), to.Std(), got, want)
		}
	})
}

// A query for an old day must not scan the jobs that ended since.
func TestJobsDuring_UsesDayIndex(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	l := openLedger(t, t.TempDir())
	const jobs, day = 3000, job.Time(daySeconds * 1000)
	var list []NumberedRecord
	for n := uint64(1); n <= jobs; n++ { // three a day
		end := job.Time(1_700_006_400_000) + job.Time(n)*day/3
		list = append(list, NumberedRecord{n, accounting.Record{Job: &job.Job{ID: job.ID(n), State: job.Completed, Owner: &job.Owner{User: "ann"}, Request: &job.Request{},
			Times: job.Times{Submit: end - day, Eligible: end - day, Start: end - day/2, End: end}}}})
	}
	if err := l.Append(jobs, list); err != nil {
		t.Fatal(err)
	}
	if _, err := l.RollUp(context.Background(), time.UTC); err != nil {
		t.Fatal(err)
	}
	from := list[9].Job.Times.End
	read := 0
	if err := l.JobsDuring(context.Background(), from, from+day, nil, func(uint64, *job.Job) bool {
		read++
		return true
	}); err != nil {
		t.Fatal(err)
	}
	if read < 6 || read > 12 {
		t.Errorf("read %d of %d records for a day with six jobs", read, jobs)
	}
}

// Jobs are found by node name, both below and above maxScannedNames.
func TestJobsOnNodes(t *testing.T) {
	l := openLedger(t, t.TempDir())
	var list []NumberedRecord
	for n, nodes := range [][]string{{"n1"}, {"n2"}, {"n3", "n1"}, nil} {
		j := &job.Job{ID: job.ID(n + 1), State: job.Completed, Owner: &job.Owner{}, Request: &job.Request{}, Times: job.Times{Submit: december, Start: december, End: december + 1000}}
		if nodes != nil {
			j.Alloc = &job.Allocation{}
		}
		for _, name := range nodes {
			j.Alloc.Nodes = append(j.Alloc.Nodes, job.Share{Name: name})
		}
		list = append(list, NumberedRecord{uint64(n + 1), accounting.Record{Job: j}})
	}
	if err := l.Append(4, list); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		names []string
		want  []job.ID
	}{{[]string{"n1"}, []job.ID{1, 3}}, {[]string{"n2", "n3"}, []job.ID{2, 3}}, {[]string{"n9"}, nil}, {slices.Repeat([]string{"n9"}, maxScannedNames+1), []job.ID{1, 2, 3, 4}}} {
		var got []job.ID
		err := l.JobsOnNodes(t.Context(), c.names, december, december+9000, func(_ uint64, j *job.Job) bool {
			got = append(got, j.ID)
			return true
		})
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("on %v: %v (%v), want %v", c.names[:1], got, err, c.want)
		}
	}
}
