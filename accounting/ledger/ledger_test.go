package ledger

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"

	"muster/accounting"
	"muster/job"
)

// december is one minute before the start of December 2026.
var december = job.NewTime(time.Date(2026, 11, 30, 23, 59, 0, 0, time.UTC))

// testRecord returns the n-th record. Jobs end one second apart, and every three form an array.
func testRecord(n int) NumberedRecord {
	return NumberedRecord{uint64(n), accounting.Record{Job: &job.Job{
		ID:      job.ID(1000 + n),
		Array:   job.Array{JobID: job.ID(1000 + n/3*3), Task: uint32(n % 3)},
		State:   job.Completed,
		Request: &job.Request{Name: fmt.Sprint("job ", n)},
		Times:   job.Times{Submit: december + job.Time(n)*1000, End: december + job.Time(n)*1000},
		Owner:   &job.Owner{UID: uint32(n % 7), User: fmt.Sprint("user", n%7)},
	}}}
}

func testRecords(from, to int) []NumberedRecord {
	var out []NumberedRecord
	for n := from; n <= to; n++ {
		out = append(out, testRecord(n))
	}
	return out
}

func openLedger(t testing.TB, dir string) *Ledger {
	t.Helper()
	l, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func fill(t testing.TB, l *Ledger, from, to, batch int) {
	t.Helper()
	for ; from <= to; from += batch {
		end := min(from+batch-1, to)
		if err := l.Append(uint64(end), testRecords(from, end)); err != nil {
			t.Fatal(err)
		}
	}
}

// readJobs looks up ids or, without any, scans.
func readJobs(l *Ledger, scan accounting.Scan, ids []job.ID, f func(*job.Job) bool) error {
	if len(ids) > 0 {
		return l.Jobs(context.Background(), accounting.Lookup{IDs: ids}, f)
	}
	return l.Scan(context.Background(), scan, l.Last(), f)
}

// readNumbers queries jobs and returns their record numbers, derived from their IDs.
func readNumbers(t testing.TB, l *Ledger, from, to job.Time, ids ...job.ID) []int {
	t.Helper()
	var got []int
	err := readJobs(l, accounting.Scan{From: from, To: to}, ids, func(j *job.Job) bool {
		n := int(j.ID) - 1000
		if want := testRecord(n).Job; !reflect.DeepEqual(j, want) {
			t.Fatalf("record %d: got %+v, want %+v", n, j, want)
		}
		got = append(got, n)
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func TestReadBack(t *testing.T) {
	dir := t.TempDir()
	l := openLedger(t, dir)
	fill(t, l, 1, 1000, 70)
	check := func(l *Ledger) {
		t.Helper()
		if got := readNumbers(t, l, 0, 0); len(got) != 1000 || got[0] != 1 || got[999] != 1000 {
			t.Errorf("all: %d records", len(got))
		}
		// The month changes after record 59.
		if got := readNumbers(t, l, december+58_000, december+62_000); !reflect.DeepEqual(got, []int{58, 59, 60, 61}) {
			t.Errorf("across the month boundary: got %v", got)
		}
		if got := readNumbers(t, l, december+999_000, 0); !reflect.DeepEqual(got, []int{999, 1000}) {
			t.Errorf("from: %v", got)
		}
		if got := readNumbers(t, l, 0, december+2000); !reflect.DeepEqual(got, []int{1}) {
			t.Errorf("to: %v", got)
		}
		if got := readNumbers(t, l, 0, 0, 1500, 1007, 9999); !reflect.DeepEqual(got, []int{7, 500}) {
			t.Errorf("by id: %v", got)
		}
		if got := readNumbers(t, l, 0, 0, 1060); !reflect.DeepEqual(got, []int{60, 61, 62}) {
			t.Errorf("by array: %v", got)
		}
		if err := l.Verify(context.Background()); err != nil {
			t.Error(err)
		}
	}
	check(l)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = openLedger(t, dir)
	if l.Last() != 1000 {
		t.Errorf("Last is %d after reopening", l.Last())
	}
	check(l)
	if sums := l.Checksums(); len(sums) != 2 || sums[0].Month != "2026-11" || sums[0].Last != 59 || sums[1].First != 60 || sums[1].Last != 1000 {
		t.Errorf("segments: %+v", sums)
	}
}

func TestJobs_OrderOfLateRecords(t *testing.T) {
	l := openLedger(t, t.TempDir())
	late := []NumberedRecord{testRecord(100), testRecord(5), testRecord(101), testRecord(3)}
	for i := range late {
		late[i].Number = uint64(i + 1)
	}
	if err := l.Append(4, late); err != nil {
		t.Fatal(err)
	}
	if got := readNumbers(t, l, 0, 0); !reflect.DeepEqual(got, []int{3, 5, 100, 101}) {
		t.Errorf("by end: %v", got)
	}
	if got := readNumbers(t, l, 0, 0, 1003, 1005, 1100); !reflect.DeepEqual(got, []int{100, 5, 3}) {
		// 1003 is also the ID of the array that contains records 3 and 5.
		t.Errorf("by id, in the order of recording: %v", got)
	}
}

func TestJobs_OneRecordPerAttempt(t *testing.T) {
	l := openLedger(t, t.TempDir())
	again := testRecord(1)
	again.Number = 2
	if err := l.Append(2, []NumberedRecord{testRecord(1), again}); err != nil {
		t.Fatal(err)
	}
	if got := readNumbers(t, l, 0, 0, 1001); !reflect.DeepEqual(got, []int{1, 1}) {
		t.Errorf("got %v", got)
	}
}

func TestAppend_DuplicatesAndGaps(t *testing.T) {
	l := openLedger(t, t.TempDir())
	fill(t, l, 1, 100, 100)
	if err := l.Append(120, testRecords(50, 120)); err != nil {
		t.Fatal(err)
	}
	if err := l.Append(90, testRecords(80, 90)); err != nil {
		t.Errorf("repeated batch: %v", err)
	}
	for _, c := range []struct {
		through uint64
		batch   []NumberedRecord
	}{
		{130, testRecords(122, 130)},
		{130, testRecords(121, 129)},
		{130, nil},
		{122, []NumberedRecord{testRecord(121), testRecord(121)}},
	} {
		if err := l.Append(c.through, c.batch); !errors.Is(err, ErrGap) {
			t.Errorf("through %d: got %v, want ErrGap", c.through, err)
		}
	}
	if err := l.Append(121, testRecords(121, 122)); err == nil {
		t.Error("Append accepted a record beyond the declared last number")
	}
	if got := readNumbers(t, l, 0, 0); len(got) != 120 || l.Last() != 120 {
		t.Errorf("%d records, last %d; want 120", len(got), l.Last())
	}
}

// Segment contents must not depend on how records were batched.
func TestChecksums_IndependentOfBatching(t *testing.T) {
	a := openLedger(t, t.TempDir())
	b := openLedger(t, t.TempDir())
	fill(t, a, 1, 300, 7)
	fill(t, b, 1, 300, 120)
	if !reflect.DeepEqual(a.Checksums(), b.Checksums()) {
		t.Errorf("%x\n%x", a.Checksums(), b.Checksums())
	}
	fill(t, b, 301, 301, 1)
	if reflect.DeepEqual(a.Checksums(), b.Checksums()) {
		t.Error("checksums are still equal after an extra record")
	}
}

// A ledger filled from another's encoded records has the same checksums.
func TestReadEncoded_CopyIsIdentical(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	const n = 2*maxBatchRecords + 10 // crosses a month boundary and batch boundaries
	a := openLedger(t, t.TempDir())
	b := openLedger(t, t.TempDir())
	fill(t, a, 1, n, 5000)
	fill(t, b, 1, 7, 7)
	copied := func(through uint64) {
		t.Helper()
		err := a.ReadEncoded(context.Background(), b.Last()+1, through, func(first uint64, encoded [][]byte) error {
			var list []NumberedRecord
			for i, r := range encoded {
				rec, err := Decode(r)
				if err != nil {
					return err
				}
				list = append(list, NumberedRecord{first + uint64(i), rec})
			}
			return b.Append(first+uint64(len(list))-1, list)
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	copied(100)
	if b.Last() != 100 {
		t.Errorf("copied through %d, want 100", b.Last())
	}
	copied(n + 5) // beyond the last record
	if !reflect.DeepEqual(a.Checksums(), b.Checksums()) {
		t.Errorf("%x\n%x", a.Checksums(), b.Checksums())
	}
	if err := b.Verify(context.Background()); err != nil {
		t.Error(err)
	}
	stop := errors.New("enough")
	if err := a.ReadEncoded(context.Background(), 1, n, func(uint64, [][]byte) error { return stop }); !errors.Is(err, stop) {
		t.Errorf("got %v, want the callback's error", err)
	}
}

func TestJobs_StopsEarly(t *testing.T) {
	l := openLedger(t, t.TempDir())
	fill(t, l, 1, 600, 600)
	seen := 0
	if err := l.Scan(context.Background(), accounting.Scan{}, l.Last(), func(*job.Job) bool {
		seen++
		return seen < 10
	}); err != nil || seen != 10 {
		t.Errorf("%d records, %v", seen, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	seen = 0
	err := l.Scan(ctx, accounting.Scan{}, l.Last(), func(*job.Job) bool {
		seen++
		cancel()
		return true
	})
	if !errors.Is(err, context.Canceled) || seen > readChunk+59 {
		t.Errorf("got %d records after cancellation, err %v", seen, err)
	}
}

func TestVerify_DetectsCorruption(t *testing.T) {
	for name, change := range map[string]func(tx *bolt.Tx) error{
		"changed": func(tx *bolt.Tx) error {
			return tx.Bucket([]byte(bucketRecord)).Put(uint64Key(7), []byte("x"))
		},
		"missing": func(tx *bolt.Tx) error {
			return tx.Bucket([]byte(bucketRecord)).Delete(uint64Key(20))
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := openLedger(t, t.TempDir())
			fill(t, l, 1, 20, 20)
			if err := l.segments[0].db.bolt.Update(change); err != nil {
				t.Fatal(err)
			}
			if err := l.Verify(context.Background()); err == nil || !strings.Contains(err.Error(), "2026-11") {
				t.Errorf("got %v", err)
			}
			if err := l.Scan(context.Background(), accounting.Scan{}, l.Last(), func(*job.Job) bool { return true }); err == nil {
				t.Error("Jobs succeeded on a damaged segment")
			}
		})
	}
}

func TestOpen_RejectsInvalidFiles(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "2026-01"+segmentSuffix), []byte("not a database"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := openLedger(t, dir).Err(); err == nil || !strings.Contains(err.Error(), "2026-01") {
		t.Errorf("a damaged file: %v", err)
	}
	dir = t.TempDir()
	l := openLedger(t, dir)
	fill(t, l, 1, 1, 1)
	if err := l.segments[0].db.update(func(tx *transaction) error {
		putMeta(tx, &segmentMeta{Version: segmentVersion + 1})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	l.Close()
	if _, err := Open(dir); err == nil || !strings.Contains(err.Error(), "unsupported segment version") {
		t.Errorf("a later version: %v", err)
	}
}

func TestHundredThousandRecords(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	const n = 100_000
	l := openLedger(t, t.TempDir())
	fill(t, l, 1, n, 5000)
	if got := readNumbers(t, l, december+90_000_000, december+90_003_000); !reflect.DeepEqual(got, []int{90000, 90001, 90002}) {
		t.Errorf("got %v", got)
	}
	count := 0
	for range 2 {
		count = 0
		if err := l.Scan(context.Background(), accounting.Scan{}, l.Last(), func(*job.Job) bool {
			count++
			return true
		}); err != nil {
			t.Fatal(err)
		}
	}
	if count != n || l.Last() != n {
		t.Errorf("%d records, last %d", count, l.Last())
	}
	if err := l.Verify(context.Background()); err != nil {
		t.Error(err)
	}
}

// Killing the writer loses no acknowledged record and duplicates none.
func TestCrash(t *testing.T) {
	if dir := os.Getenv("LEDGER_CRASH_DIR"); dir != "" {
		crashWriter(t, dir)
		return
	}
	dir := t.TempDir()
	for round := 1; round <= 5; round++ {
		cmd := exec.Command(os.Args[0], "-test.run=^TestCrash$")
		cmd.Env = append(os.Environ(), "LEDGER_CRASH_DIR="+dir)
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		reported := 0
		for range 10 * round {
			if _, err := fmt.Fscanf(out, "%d\n", &reported); err != nil {
				t.Fatalf("round %d: no output from the writer after record %d: %v", round, reported, err)
			}
		}
		if err := cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		rest, _ := io.ReadAll(out)
		fmt.Sscan(lastLine(string(rest)), &reported)
		cmd.Wait()
		l := openLedger(t, dir)
		if l.Last() < uint64(reported) {
			t.Fatalf("round %d: %d records acknowledged, only %d on disk", round, reported, l.Last())
		}
		if got := readNumbers(t, l, 0, 0); len(got) != int(l.Last()) {
			t.Fatalf("round %d: %d records, last number %d", round, len(got), l.Last())
		}
		if err := l.Verify(context.Background()); err != nil {
			t.Fatal(err)
		}
		l.Close()
	}
}

// lastLine returns the last complete line of text.
func lastLine(text string) string {
	lines := strings.Split(text, "\n")
	return lines[max(0, len(lines)-2)]
}

// crashWriter appends forever and prints the last record number after each batch. Its batches
// overlap, as they do after a crash.
func crashWriter(t *testing.T, dir string) {
	l := openLedger(t, dir)
	for {
		last := int(l.Last())
		if err := l.Append(uint64(last+11), testRecords(max(1, last-3), last+11)); err != nil {
			t.Fatal(err)
		}
		fmt.Println(l.Last())
	}
}

func BenchmarkAppend(b *testing.B) {
	l := openLedger(b, b.TempDir())
	const batch = 100
	for n := 1; b.Loop(); n += batch {
		if err := l.Append(uint64(n+batch-1), testRecords(n, n+batch-1)); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*batch), "µs/record")
}

// Warm changes nothing and works on an empty ledger too.
func TestWarm(t *testing.T) {
	l := openLedger(t, t.TempDir())
	if err := l.Warm(t.Context()); err != nil {
		t.Error(err)
	}
	fill(t, l, 1, 500, 60)
	before := l.Checksums()
	if err := l.Warm(t.Context()); err != nil || !slices.Equal(l.Checksums(), before) {
		t.Errorf("%v: %v, want %v", err, l.Checksums(), before)
	}
}
