package ledger

import (
	"slices"
	"testing"

	"muster/job"
)

// scanBackward follows a scan to its end, and returns the record numbers of each part.
func scanBackward(t *testing.T, l *Ledger, scan BackwardScan) (parts [][]int) {
	t.Helper()
	for {
		var part []int
		next, err := l.JobsBackward(t.Context(), scan, func(n uint64, _ *job.Job) { part = append(part, int(n)) })
		if err != nil {
			t.Fatal(err)
		}
		parts = append(parts, part)
		if next == (Position{}) {
			return parts
		}
		scan.After = next
	}
}

func TestJobsBackward(t *testing.T) {
	l := openLedger(t, t.TempDir())
	fill(t, l, 1, 75, 10) // December begins with record 60; record n belongs to UID n%7
	end := func(n int) job.Time { return testRecord(n).Job.Times.End }
	for _, tt := range []struct {
		name string
		scan BackwardScan
		want [][]int
	}{
		{"time range across months", BackwardScan{From: end(58), To: end(62), Limit: 100}, [][]int{{61, 60, 59, 58}}},
		{"limit at the end of a month", BackwardScan{From: end(57), To: end(62), Limit: 2}, [][]int{{61, 60}, {59, 58}, {57}}},
		{"limit equals the number of records", BackwardScan{From: end(74), Limit: 2}, [][]int{{75, 74}}},
		{"user", BackwardScan{User: "6", Limit: 6}, [][]int{{69, 62, 55, 48, 41, 34}, {27, 20, 13, 6}}},
		{"unknown user", BackwardScan{User: "nobody", Limit: 6}, [][]int{nil}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := scanBackward(t, l, tt.scan); !slices.EqualFunc(got, tt.want, slices.Equal) {
				t.Errorf("got records %v, want %v", got, tt.want)
			}
		})
	}
}

// A mass cancellation ends more jobs in one millisecond than fit in a chunk or a scan.
func TestJobsBackward_EqualEnds(t *testing.T) {
	l := openLedger(t, t.TempDir())
	records := testRecords(1, 3*readChunk)
	var want []int
	for _, r := range slices.Backward(records) {
		r.Job.Times = records[0].Job.Times
		want = append(want, int(r.Number))
	}
	if err := l.Append(uint64(len(records)), records); err != nil {
		t.Fatal(err)
	}
	if got := slices.Concat(scanBackward(t, l, BackwardScan{Limit: readChunk + 10})...); !slices.Equal(got, want) {
		t.Errorf("got records %v, want %v", got, want)
	}
}

func BenchmarkJobsBackward_10000Records(b *testing.B) {
	l := openLedger(b, b.TempDir())
	records := testRecords(1, 20_000)
	for i, r := range records {
		r.Job.Times.End = records[0].Job.Times.End + job.Time(i)
	}
	if err := l.Append(uint64(len(records)), records); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if _, err := l.JobsBackward(b.Context(), BackwardScan{Limit: 10_000}, func(uint64, *job.Job) {}); err != nil {
			b.Fatal(err)
		}
	}
}

func TestJobsBackward_Arrays(t *testing.T) {
	l := openLedger(t, t.TempDir())
	const array = 9000
	records := testRecords(1, 3*readChunk)
	var tasks []int
	for _, r := range slices.Backward(records[2:]) {
		r.Job.Array.JobID = array
		tasks = append(tasks, int(r.Number))
	}
	records[0].Job.Array.JobID = 0
	records[1].Job.Array.JobID = 0
	if err := l.Append(uint64(len(records)), records); err != nil {
		t.Fatal(err)
	}
	if got := scanBackward(t, l, BackwardScan{Limit: 3, MoreTasks: len(records)}); len(got) != 1 || len(got[0]) != len(records) {
		t.Errorf("an array and two jobs took %d parts with a limit of 3, want 1", len(got))
	}
	if got := scanBackward(t, l, BackwardScan{Limit: 3, MoreTasks: 10}); len(got[0]) != 13 {
		t.Errorf("the first part has %d records, want 13", len(got[0]))
	}
	if got := slices.Concat(scanBackward(t, l, BackwardScan{Array: array, Limit: readChunk + 10})...); !slices.Equal(got, tasks) {
		t.Errorf("got the array's records %v, want %v", got, tasks)
	}
}
