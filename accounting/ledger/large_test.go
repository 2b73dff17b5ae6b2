package ledger

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"muster/accounting"
	"muster/job"
)

// Parameters of the two-year ledger used by the benchmarks below. MUSTER_JOBS sets the number of
// jobs (default 100,000), and MUSTER_LARGE_LEDGER a directory in which to keep the ledger between
// runs.
const (
	largeUsers    = 1000
	largeAccounts = 100
	largeFrom     = 1735689600 // 2025-01-01
	largeSeconds  = 2 * 365 * 86400
)

func largeJob(n, of int) NumberedRecord {
	end := job.Time(largeFrom+int64(n)*largeSeconds/int64(of)) * 1000
	user := n * 7919 % largeUsers
	ran := job.Time(60+n%7200) * 1000
	j := &job.Job{
		ID: job.ID(n), SLUID: uint64(n), State: job.Completed, Account: fmt.Sprint("account", user%largeAccounts), QOS: "normal",
		Array:   job.Array{Task: job.NoTask},
		Owner:   &job.Owner{UID: uint32(10_000 + user), GID: 100, User: fmt.Sprint("user", user), Group: "users"},
		Request: &job.Request{Name: "simulation", Partitions: []string{"main"}, SubmitLine: "sbatch -n4 run.sh", Batch: job.Batch{WorkDir: "/home/user/project/run"}},
		Times:   job.Times{Submit: end - 2*ran, Eligible: end - 2*ran, Start: end - ran, End: end, Limit: 240},
		Alloc: &job.Allocation{Partition: "main", CPUs: 4, MemoryMB: 8000, Billing: 4,
			Nodes: []job.Share{{Node: job.NodeID(1 + n%500), Name: fmt.Sprint("n", 1+n%500), CPUs: 4, MemoryMB: 8000}}},
	}
	j.Attempt.Result.Usage = job.Usage{UserUS: uint64(ran) * 3000, MaxRSSKB: 4 << 20}
	return NumberedRecord{Number: uint64(n), Record: accounting.Record{Job: j}}
}

// largeLedger builds the ledger, resuming where a previous run stopped.
func largeLedger(b *testing.B) (*Ledger, int) {
	b.Helper()
	jobs := 100_000
	if text := os.Getenv("MUSTER_JOBS"); text != "" {
		var err error
		if jobs, err = strconv.Atoi(text); err != nil {
			b.Fatal(err)
		}
	}
	dir := os.Getenv("MUSTER_LARGE_LEDGER")
	if dir == "" {
		dir = filepath.Join(b.TempDir(), "ledger")
	}
	l := openLedger(b, dir)
	begun := time.Now()
	first := int(l.Last()) + 1
	for n := first; n <= jobs; {
		var list []NumberedRecord
		for ; n <= jobs && len(list) < 20_000; n++ {
			list = append(list, largeJob(n, jobs))
		}
		if err := l.Append(uint64(n-1), list); err != nil {
			b.Fatal(err)
		}
	}
	b.Logf("%d jobs written in %s", max(0, jobs-first+1), time.Since(begun).Round(time.Second))
	return l, int(l.Last())
}

// BenchmarkLargeLedger queries one user's last day, and a single job.
func BenchmarkLargeLedger(b *testing.B) {
	l, jobs := largeLedger(b)
	var last job.Time
	if err := l.forEachRecord(context.Background(), l.Last(), l.Last(), func(_ uint64, r *accounting.Record) { last = r.End() }); err != nil {
		b.Fatal(err)
	}
	count := func(b *testing.B, from job.Time, ids []job.ID, users []string) {
		found := 0
		for b.Loop() {
			found = 0
			if err := readJobs(l, accounting.Scan{From: from, Users: users}, ids, func(*job.Job) bool {
				found++
				return true
			}); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric(float64(found), "jobs")
	}
	b.Run("user's day", func(b *testing.B) { count(b, last-86400*1000, nil, []string{"user7"}) })
	b.Run("one job", func(b *testing.B) { count(b, 0, []job.ID{job.ID(jobs / 3)}, nil) })
}

// BenchmarkLargeUsage computes the usage of one month.
func BenchmarkLargeUsage(b *testing.B) {
	l, _ := largeLedger(b)
	for more := true; more; {
		var err error
		if more, err = l.RollUp(context.Background(), time.UTC); err != nil {
			b.Fatal(err)
		}
	}
	keys := 0
	for b.Loop() {
		u, _, err := l.Usage(context.Background(), time.UTC, largeFrom, largeFrom+31*86400)
		if err != nil {
			b.Fatal(err)
		}
		keys = len(u.Keys())
	}
	b.ReportMetric(float64(keys), "keys")
}

// BenchmarkLargeMonth reads every job of a month, as "sreport job sizes" does when filtered by
// node.
func BenchmarkLargeMonth(b *testing.B) {
	l, _ := largeLedger(b)
	found := 0
	for b.Loop() {
		found = 0
		err := l.Scan(context.Background(), accounting.Scan{From: largeFrom * 1000, To: (largeFrom + 31*86400) * 1000}, l.Last(), func(*job.Job) bool {
			found++
			return true
		})
		if err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(found), "ns/job")
}
