package ledger

import (
	"context"
	"fmt"
	"testing"
	"time"

	"muster/accounting"
	"muster/job"
)

// A correction is visible immediately and permanently, and moves the job's usage to its new
// workload key in the rollups, also after they are rebuilt.
func TestCorrections(t *testing.T) {
	dir := t.TempDir()
	l := openLedger(t, dir)
	jobs := make([]NumberedRecord, 3)
	for i := range jobs {
		n := uint64(i + 1)
		jobs[i] = NumberedRecord{n, accounting.Record{Job: &job.Job{
			ID: job.ID(n), SLUID: 100 + n, State: job.Completed, Account: "a", QOS: "normal", Owner: &job.Owner{UID: 7, User: "ann"},
			Request: &job.Request{WCKey: "old", Comment: "first"}, Times: job.Times{Eligible: december, Start: december, End: december + 3_600_000},
			Alloc: &job.Allocation{Partition: "main", CPUs: 2},
		}}}
	}
	fix := func(n uint64, now accounting.CorrectedFields, of ...int) NumberedRecord {
		c := &accounting.Correction{At: december + 9_000_000, CorrectedFields: now}
		for _, i := range of {
			c.Attempts = append(c.Attempts, accounting.AttemptOf(jobs[i].Job))
		}
		return NumberedRecord{n, accounting.Record{Correction: c}}
	}
	text := func(s string) *string { return &s }
	roll := func() {
		t.Helper()
		for more := true; more; {
			var err error
			if more, err = l.RollUp(context.Background(), time.UTC); err != nil {
				t.Fatal(err)
			}
		}
	}
	check := func(when, records, keys string) {
		t.Helper()
		got := ""
		err := l.Jobs(context.Background(), accounting.Lookup{IDs: []job.ID{1, 2, 3}}, func(j *job.Job) bool {
			got += fmt.Sprint(j.Request.Comment, "/", j.Request.WCKey, "/", j.Attempt.Result.DerivedExitCode, " ")
			return true
		})
		if err != nil || got != records {
			t.Errorf("%s: read %q, %v; want %q", when, got, err, records)
		}
		if keys == "" {
			return
		}
		roll()
		got = ""
		held := uint64(0)
		u, _, err := l.Usage(context.Background(), time.UTC, int64(december/1000), int64(december/1000)+7200)
		if err != nil {
			t.Fatal(err)
		}
		for _, k := range u.Keys() {
			cpu, _ := u.Totals[k].Allocated.Get("cpu")
			got += fmt.Sprint(k.WCKey, "=", cpu, " ")
			held += cpu
		}
		if p := u.Utilization("cpu"); p.Allocated != held {
			t.Errorf("%s: cluster has %d CPU-seconds allocated, jobs have %d", when, p.Allocated, held)
		}
		if got != keys {
			t.Errorf("%s: got rollups %q, want %q", when, got, keys)
		}
	}
	put := func(list ...NumberedRecord) {
		t.Helper()
		if err := l.Append(list[len(list)-1].Number, list); err != nil {
			t.Fatal(err)
		}
	}
	put(jobs...)
	check("as written", "first/old/0 first/old/0 first/old/0 ", "old=21600 ")
	code := uint32(49)
	put(fix(4, accounting.CorrectedFields{Comment: text("second"), Exit: &code}, 0, 1))
	check("before rollup", "second/old/49 second/old/49 first/old/0 ", "")
	put(fix(5, accounting.CorrectedFields{WCKey: text("new")}, 1), fix(6, accounting.CorrectedFields{Comment: text("")}, 1))
	check("corrected twice", "second/old/49 /new/49 first/old/0 ", "new=7200 old=14400 ")
	put(fix(7, accounting.CorrectedFields{WCKey: text("third")}, 0, 1, 2))
	check("all moved", "second/third/49 /third/49 first/third/0 ", "third=21600 ")
	put(fix(8, accounting.CorrectedFields{TRES: accounting.TRESList{{Name: "cpu", Count: 5}}}, 0), fix(9, accounting.CorrectedFields{TRES: accounting.TRESList{{Name: "energy", Count: 7}}}, 0))
	check("TRES corrected", "second/third/49 /third/49 first/third/0 ", "third=14400 third=18000 ")
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = openLedger(t, dir)
	check("reopened", "second/third/49 /third/49 first/third/0 ", "third=14400 third=18000 ")
	if _, err := l.RollUp(context.Background(), time.FixedZone("elsewhere", 3600)); err != nil {
		t.Fatal(err)
	}
	check("rollups rebuilt", "second/third/49 /third/49 first/third/0 ", "third=14400 third=18000 ")
	if err := l.Verify(context.Background()); err != nil {
		t.Error(err)
	}
}
