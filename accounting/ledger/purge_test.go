package ledger

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"muster/accounting"
	"muster/job"
)

func month(m time.Month) job.Time { return job.NewTime(time.Date(2026, m, 1, 0, 0, 0, 0, time.UTC)) }

// Purged jobs disappear from queries but remain in the rollups, even in rebuilt ones and on a
// replica that copied the purged records. All replicas end up with identical segments, regardless
// of when each one purged.
func TestPurge(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	const begin, end = 1772323200, 1796083200 // March to December 2026
	for seed := range 6 {
		list := rapid.Custom(func(t *rapid.T) []NumberedRecord { return randomHistory(t, begin, end) }).Example(seed)
		list = append(list, NumberedRecord{uint64(len(list) + 1), accounting.Record{Audit: &accounting.Audit{At: month(12) + 40*86_400_000}}}) // starts the last segment
		for i := range list {
			if j := list[i].Job; j != nil {
				j.Attempt.Steps = []job.Step{{ID: 0, Usage: job.Usage{UserUS: 5_000_000, MaxRSSKB: 9000}}}
			}
		}
		want := accounting.Retention{Jobs: month(11), Steps: month(12), Events: month(5)}
		if seed%3 == 0 {
			want.Usage = month(4)
		}
		ledgers := []*Ledger{openLedger(t, t.TempDir()), openLedger(t, t.TempDir()), openLedger(t, t.TempDir())}
		purge := func(l *Ledger, k accounting.Retention) {
			t.Helper()
			l.SetRetention(k)
			if err := l.Purge(t.Context(), berlin); err != nil {
				t.Fatal(err)
			}
		}
		for _, l := range ledgers[:2] {
			if err := l.Append(uint64(len(list)), list); err != nil {
				t.Fatal(err)
			}
		}
		for more := true; more; {
			if more, err = ledgers[0].RollUp(t.Context(), berlin); err != nil {
				t.Fatal(err)
			}
		}
		purge(ledgers[0], want)
		purge(ledgers[1], accounting.Retention{Jobs: month(4), Events: month(4)})
		purge(ledgers[1], want)
		joining := func(first uint64, records [][]byte) error {
			var part []NumberedRecord
			for i, b := range records {
				r, err := Decode(b)
				if err != nil {
					return err
				}
				part = append(part, NumberedRecord{first + uint64(i), r})
			}
			return ledgers[2].Append(first+uint64(len(part))-1, part)
		}
		if err := ledgers[0].ReadEncoded(t.Context(), 1, uint64(len(list)), joining); err != nil {
			t.Fatal(err)
		}
		purge(ledgers[2], want)
		for i, l := range ledgers {
			if got := l.Checksums(); !slices.Equal(got, ledgers[0].Checksums()) {
				t.Errorf("seed %d, ledger %d: %x, want %x", seed, i, got, ledgers[0].Checksums())
			}
			if err := l.Verify(context.Background()); err != nil {
				t.Error(err)
			}
			checkRetained(t, l, list, want)
			for more := true; more; {
				if more, err = l.RollUp(t.Context(), berlin); err != nil {
					t.Fatal(err)
				}
			}
			checkUsage(t, l, list, berlin, max(begin, want.UsageStart(berlin)), end)
		}
	}
}

// checkRetained verifies that queries return exactly the retained jobs and steps.
func checkRetained(t *testing.T, l *Ledger, list []NumberedRecord, k accounting.Retention) {
	t.Helper()
	var want, got, byID []job.ID
	ids := []job.ID{}
	for _, r := range list {
		if r.Job != nil {
			ids = append(ids, r.Job.ID)
			if r.Job.Times.End >= k.Jobs {
				want = append(want, r.Job.ID)
			}
		}
	}
	see := func(out *[]job.ID) func(j *job.Job) bool {
		return func(j *job.Job) bool {
			*out = append(*out, j.ID)
			if (len(j.Attempt.Steps) > 0) != (j.Times.End >= k.Steps) {
				t.Errorf("job %d that ended at %d has %d steps", j.ID, j.Times.End, len(j.Attempt.Steps))
			}
			return true
		}
	}
	if err := l.Scan(t.Context(), accounting.Scan{}, l.Last(), see(&got)); err != nil {
		t.Fatal(err)
	}
	if err := l.Jobs(t.Context(), accounting.Lookup{IDs: ids}, see(&byID)); err != nil {
		t.Fatal(err)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) || !slices.Equal(byID, want) {
		t.Errorf("jobs %v, by id %v; want %v", got, byID, want)
	}
}

// Purge rewrites neither an already purged segment nor the last one.
func TestPurge_SkipsUnaffectedSegments(t *testing.T) {
	dir := t.TempDir()
	l := openLedger(t, dir)
	fill(t, l, 1, 300, 300) // November and December
	l.SetRetention(accounting.Retention{Jobs: december + 86_400_000})
	for range 2 {
		if err := l.Purge(context.Background(), time.UTC); err != nil {
			t.Fatal(err)
		}
		purged := filepath.Join(dir, "2026-11"+segmentSuffix)
		if err := os.Chtimes(purged, time.Unix(1, 0), time.Unix(1, 0)); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Purge(context.Background(), time.UTC); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(filepath.Join(dir, "2026-11"+segmentSuffix)); err != nil || info.ModTime().Unix() != 1 {
		t.Errorf("November was rewritten: %v %v", info.ModTime(), err)
	}
	if got := readNumbers(t, l, 0, 0); len(got) != 0 {
		t.Errorf("got jobs %v, which are past retention", got)
	}
}

// Node events are reported while they are retained, even if the usage of that period is not.
func TestEventsOutliveUsage(t *testing.T) {
	l := openLedger(t, t.TempDir())
	e := &accounting.Event{Kind: accounting.NodeDown, Name: "n1", From: month(5), To: month(6), TRES: accounting.TRESList{{Name: "cpu", Count: 8}}}
	if err := l.Append(1, []NumberedRecord{{1, accounting.Record{Event: e}}}); err != nil {
		t.Fatal(err)
	}
	l.SetRetention(accounting.Retention{Usage: month(11)})
	for _, summed := range []bool{false, true} {
		u, _, err := l.Usage(t.Context(), time.UTC, month(4).Unix(), month(12).Unix())
		if err != nil {
			t.Fatal(err)
		}
		if len(u.Events) != 1 || u.Utilization("cpu").Reported != 0 {
			t.Errorf("rolled up: %t; got events %v and expired usage %+v", summed, u.Events, u.Utilization("cpu"))
		}
		if _, err := l.RollUp(t.Context(), time.UTC); err != nil {
			t.Fatal(err)
		}
	}
}
