package ledger

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"muster/accounting"
	nodehealth "muster/health"
	"muster/job"
)

// Audit records interleaved with jobs survive a month boundary and a restart and can be queried by
// time. Job queries and rollups ignore them.
func TestAudits(t *testing.T) {
	dir := t.TempDir()
	l := openLedger(t, dir)
	var list []NumberedRecord
	for i := 1; i <= 120; i++ {
		r := testRecord(i)
		r.Job.Times.Submit = r.Job.Times.End // or RollUp would index the job under every day since 1970
		if i%10 == 0 {
			r = NumberedRecord{uint64(i), accounting.Record{Audit: &accounting.Audit{At: december + job.Time(i-60)*1000, User: "admin", Request: fmt.Sprint(i)}}}
		}
		r.Number = uint64(i)
		list = append(list, r)
	}
	for part := range slices.Chunk(list, 7) {
		if err := l.Append(part[len(part)-1].Number, part); err != nil {
			t.Fatal(err)
		}
	}
	requests := func(l *Ledger, from, to job.Time) []string {
		var out []string
		err := l.Audits(context.Background(), from, to, func(n uint64, a *accounting.Audit) bool {
			if fmt.Sprint(n) != a.Request {
				t.Errorf("record %d: got %+v", n, a)
			}
			out = append(out, a.Request)
			return len(out) < 12
		})
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	check := func(l *Ledger) {
		t.Helper()
		if got := requests(l, 0, 0); len(got) != 12 || got[0] != "10" || got[11] != "120" {
			t.Errorf("all: %v", got)
		}
		if got := requests(l, december-10_000, december+10_000); !slices.Equal(got, []string{"50", "60"}) {
			t.Errorf("across the month boundary: got %v", got)
		}
		jobs := 0
		if err := l.Scan(context.Background(), accounting.Scan{}, l.Last(), func(*job.Job) bool {
			jobs++
			return true
		}); err != nil || jobs != 108 {
			t.Errorf("%d jobs, %v", jobs, err)
		}
		if err := l.Verify(context.Background()); err != nil {
			t.Error(err)
		}
		if more, err := l.RollUp(context.Background(), time.UTC); err != nil || more {
			t.Errorf("RollUp: more %v, err %v", more, err)
		}
	}
	check(l)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	check(openLedger(t, dir))
}

func TestTransitions(t *testing.T) {
	l := openLedger(t, t.TempDir())
	list := []NumberedRecord{
		{1, accounting.Record{Health: &nodehealth.Transition{Kind: nodehealth.Raised, At: december - 1000}}},
		{2, accounting.Record{Audit: &accounting.Audit{At: december}}},
		{3, accounting.Record{Health: &nodehealth.Transition{Kind: nodehealth.Cleared, At: december + 1000}}},
	}
	if err := l.Append(3, list); err != nil {
		t.Fatal(err)
	}
	for from, want := range map[job.Time][]uint64{0: {1, 3}, december: {3}} {
		var got []uint64
		err := l.Transitions(t.Context(), from, 0, func(number uint64, _ *accounting.Record) bool {
			got = append(got, number)
			return true
		})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("from %d: got %v, %v; want %v", from, got, err, want)
		}
	}
	if kept := (accounting.Retention{Events: december}).Reduce(&list[0].Record); kept.Health != nil {
		t.Error("retention kept an old transition")
	}
}
