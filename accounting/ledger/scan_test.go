package ledger

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"math/rand/v2"

	"muster/accounting"
	"muster/job"
)

// For any interval, Scan returns each retained record of an overlapping job exactly once,
// whether or not it is rolled up.
func TestScan_MatchesRecords(t *testing.T) {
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
				return job.Time(rapid.Int64Range(begin/86400, end/86400).Draw(rt, name) * 86400 * 1000)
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
		err = l.Scan(context.Background(), accounting.Scan{From: from, To: to, Users: users}, l.Last(), func(j *job.Job) bool {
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

// Each run of a cron entry has the entry's first submit time.
func TestCostOfACronEntryDoesNotGrowWithItsAge(t *testing.T) {
	l := openLedger(t, t.TempDir())
	const runs, hour = 8760, 3600_000
	var list []NumberedRecord
	for n := range job.Time(runs) {
		at := december + n*hour
		j := &job.Job{ID: 7, State: job.Completed, Owner: &job.Owner{}, Request: &job.Request{}, Attempt: job.Attempt{Number: uint32(n)}}
		j.Times = job.Times{Submit: december, Requeued: at, End: at + hour}
		list = append(list, NumberedRecord{uint64(n + 1), accounting.Record{Job: j}})
	}
	if err := l.Append(runs, list); err != nil {
		t.Fatal(err)
	}
	var got []uint32
	collect := func(j *job.Job) bool {
		got = append(got, j.Attempt.Number)
		return true
	}
	read := 0
	scan := accounting.Scan{From: december + 100*hour, To: december + 124*hour, LatestOnly: true}
	scan.Match = func(*job.Job) bool {
		read++
		return true
	}
	if err := l.Scan(t.Context(), scan, runs, collect); err != nil || !slices.Equal(got, []uint32{123}) || read > 60 {
		t.Errorf("an old day: got runs %v and error %v after reading %d records", got, err, read)
	}
	got = nil
	if err := l.Jobs(t.Context(), accounting.Lookup{IDs: []job.ID{7}, Latest: 2}, collect); err != nil || !slices.Equal(got, []uint32{runs - 2, runs - 1}) {
		t.Errorf("the latest runs: got %v and error %v", got, err)
	}
}

// Scan.Merge selects, sorts and omits records in memory, without an index.
func TestScan_AgreesWithMerge(t *testing.T) {
	const span = 400 * 86400_000
	random := rand.New(rand.NewPCG(1, 2))
	var jobs []*job.Job
	for range 3000 {
		j := &job.Job{ID: job.ID(1 + random.IntN(1500)), State: job.Completed, Imported: random.IntN(5) == 0, Owner: &job.Owner{}, Request: &job.Request{}}
		j.Flags = []job.Flag{0, 0, job.Resizing}[random.IntN(3)]
		j.Times.Submit = december + job.Time(random.Int64N(span))
		j.Times.End = j.Times.Submit + job.Time(random.Int64N(span>>random.IntN(20)))
		jobs = append(jobs, j)
	}
	slices.SortFunc(jobs, func(a, b *job.Job) int { return cmp.Compare(a.Times.End, b.Times.End) })
	var list []NumberedRecord
	for i, j := range jobs {
		j.SLUID = uint64(i + 1)
		list = append(list, NumberedRecord{j.SLUID, accounting.Record{Job: j}})
	}
	l := openLedger(t, t.TempDir())
	if err := l.Append(uint64(len(list)), list); err != nil {
		t.Fatal(err)
	}
	collect := func(into *[]uint64) func(*job.Job) bool {
		return func(j *job.Job) bool {
			*into = append(*into, j.SLUID)
			return true
		}
	}
	for i := range 40 {
		from := december + job.Time(random.Int64N(span/2))
		scan := accounting.Scan{From: from, To: from + span>>(i/4), LatestOnly: i%2 == 0, Match: func(j *job.Job) bool { return j.SLUID%3 > 0 }}
		through := len(jobs) - random.IntN(500)
		var got, want []uint64
		err := errors.Join(l.Scan(t.Context(), scan, uint64(through), collect(&got)), scan.Merge(slices.Clone(jobs[:through]), nil, collect(&want)))
		if err != nil || len(want) == 0 || !slices.Equal(got, want) {
			t.Fatalf("scan %d: got records %v and error %v, want %v", i, got, err, want)
		}
	}
}

func TestScan_ReaderDoesNotHoldUpTheWriter(t *testing.T) {
	l := openLedger(t, t.TempDir())
	fill(t, l, 1, 1000, 1000)
	read := 0
	err := l.Scan(t.Context(), accounting.Scan{}, l.Last(), func(*job.Job) bool {
		if read++; read == 500 {
			fill(t, l, 1001, 10_000, 9000) // bbolt maps the grown file only once all transactions have ended
		}
		return true
	})
	if err != nil || read != 1000 {
		t.Errorf("read %d records with error %v, want the 1000 that existed at first", read, err)
	}
}

func TestScan_PausesAlsoWhileNothingMatches(t *testing.T) {
	l := openLedger(t, t.TempDir())
	fill(t, l, 1, 3*maxBatchRecords, maxBatchRecords)
	pauses := func(scan accounting.Scan) (n int) {
		l.OnPause = func(context.Context) { n++ }
		scan.Hints.Names = []string{"none"}
		if got := decodedBy(t, l, scan); got != nil {
			t.Errorf("decoded %d records, want none", len(got))
		}
		return n
	}
	if all, none := pauses(accounting.Scan{}), pauses(accounting.Scan{To: 1000}); all < none+2 {
		t.Errorf("a scan of all records paused %d times, and one of none %d times", all, none)
	}
}
