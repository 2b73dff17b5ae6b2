package ledger

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/accounting"
	"muster/job"
)

// sampleSize is the number of records in the sample ledger: 59 in November, the rest in December.
const sampleSize = 300

// newSample returns a ledger whose jobs have usage and whose first job is corrected.
func newSample(t *testing.T) *Ledger {
	l := openLedger(t, t.TempDir())
	records := testRecords(1, sampleSize-1)
	for _, r := range records {
		r.Job.Times.Start = r.Job.Times.End - 30_000
		r.Job.Times.Eligible = r.Job.Times.Start
		r.Job.Alloc = &job.Allocation{Partition: "main", CPUs: 2}
	}
	comment := "corrected"
	fix := &accounting.Correction{At: december + sampleSize*1000, Attempts: []accounting.Attempt{accounting.AttemptOf(records[0].Job)}}
	fix.Comment = &comment
	records = append(records, NumberedRecord{sampleSize, accounting.Record{Correction: fix}})
	for part := range slices.Chunk(records, 40) {
		if err := l.Append(part[len(part)-1].Number, part); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := l.RollUp(t.Context(), time.UTC); err != nil {
		t.Fatal(err)
	}
	return l
}

// queryAll runs one query for each index and returns the answers as text.
func queryAll(l *Ledger) (string, error) {
	ctx := context.Background()
	var out strings.Builder
	show := func(j *job.Job) bool {
		fmt.Fprintln(&out, j.ID, j.Request.Name, j.Request.Comment, j.Owner.User, j.Times.End)
		return true
	}
	err := errors.Join(
		l.Scan(ctx, accounting.Scan{}, l.Last(), show),
		l.Scan(ctx, accounting.Scan{Users: []string{"user3", "5"}}, l.Last(), show),
		l.Jobs(ctx, accounting.Lookup{IDs: []job.ID{1001, 1030, 1150, 1298, 5000}}, show),
		l.Scan(ctx, accounting.Scan{From: december, To: december + 50_000}, l.Last(), func(j *job.Job) bool {
			return j.Times.Start >= december+50_000 || show(j) // it may visit later jobs too
		}),
	)
	u, _, usageErr := l.Usage(ctx, time.UTC, december.Unix()-3600, december.Unix()+3600)
	if usageErr == nil {
		var lines []string
		for key, totals := range u.Totals {
			lines = append(lines, fmt.Sprintln(key, *totals))
		}
		slices.Sort(lines)
		fmt.Fprint(&out, lines)
	}
	return out.String(), errors.Join(err, usageErr)
}

// copyFrom returns a fill function that reads from a peer's ledger.
func copyFrom(peer *Ledger) func(*Ledger, uint64) error {
	return func(dst *Ledger, through uint64) error {
		var list []NumberedRecord
		err := peer.forEachRecord(context.Background(), dst.Last()+1, through, func(n uint64, r *accounting.Record) {
			list = append(list, NumberedRecord{n, *r})
		})
		return errors.Join(err, dst.Append(through, list))
	}
}

// repairWith repairs a ledger the way a controller does.
func repairWith(l *Ledger, fill func(*Ledger, uint64) error) error {
	if err := l.Repair(fill); err != nil && !errors.Is(err, ErrIncomplete) {
		return err
	}
	return errors.Join(fill(l, sampleSize), l.Repair(fill))
}

// cloneFiles copies a ledger's files to a new directory.
func cloneFiles(t *testing.T, l *Ledger) string {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(l.dir)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// editFile changes a file in place.
func editFile(path string, edit func([]byte)) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	edit(b)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return errors.Join(err, f.Close())
}

func TestDamageIsReportedAndRepaired(t *testing.T) {
	peer := newSample(t)
	want, err := queryAll(peer)
	if err != nil || !strings.Contains(want, "corrected") || !strings.Contains(want, "main") {
		t.Fatal(want, err)
	}
	damages := map[string]func(path string) error{
		"letter": func(path string) error {
			return editFile(path, func(b []byte) { copy(b, bytes.ReplaceAll(b, []byte("user3"), []byte("usex3"))) })
		},
		"zeroed pages": func(path string) error { return editFile(path, func(b []byte) { clear(b[4*4096:]) }) },
		"zeroed file":  func(path string) error { return editFile(path, func(b []byte) { clear(b) }) },
		"truncated":    func(path string) error { return os.Truncate(path, 12<<10) },
		"empty":        func(path string) error { return os.Truncate(path, 0) },
		"deleted":      os.Remove,
	}
	for name, damage := range damages {
		for _, file := range []string{"2026-11.ledger", "2026-12.ledger", rollupFile} {
			for _, when := range []string{"closed", "open"} {
				if name == "deleted" && file == rollupFile && when == "closed" {
					continue // the same as a new ledger
				}
				t.Run(name+"/"+file+"/"+when, func(t *testing.T) {
					t.Parallel()
					dir := cloneFiles(t, peer)
					var l *Ledger
					if when == "open" {
						l = openLedger(t, dir)
					}
					if err := damage(filepath.Join(dir, file)); err != nil {
						t.Fatal(err)
					}
					if l == nil {
						l = openLedger(t, dir)
					}
					if _, err := queryAll(l); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), file) {
						t.Fatalf("query: got %v, want an error that names the file", err)
					}
					if err := repairWith(l, copyFrom(peer)); err != nil {
						t.Fatal(err)
					}
					if got, err := queryAll(l); err != nil || got != want {
						t.Errorf("wrong answers after the repair (error: %v)", err)
					}
					if !slices.Equal(l.Checksums(), peer.Checksums()) {
						t.Error("the repaired segments differ from the peer's")
					}
				})
			}
		}
	}
}

// checkAndQuery is queryAll after the part of the scrub that checks pages.
func checkAndQuery(l *Ledger) (string, error) {
	err := l.rollups.Load().checkPages()
	for _, s := range l.segments {
		err = errors.Join(err, s.checkPages(newPacer(context.Background())))
	}
	if err != nil {
		return "", err
	}
	return queryAll(l)
}

// Whichever byte changes under an open ledger, queries after the scrub succeed with the right result or
// fail with ErrIncomplete.
func TestChangedByteIsNotServedAfterTheScrub(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	peer := newSample(t)
	want, _ := queryAll(peer)
	rng := rand.New(rand.NewPCG(1, 2))
	detected := 0
	for range 100 {
		l := openLedger(t, cloneFiles(t, peer))
		file := []string{"2026-11.ledger", "2026-12.ledger", rollupFile}[rng.IntN(3)]
		var at int
		err := editFile(filepath.Join(l.dir, file), func(b []byte) {
			for at = rng.IntN(len(b)); b[at] == 0; at = rng.IntN(len(b)) {
			}
			if rng.IntN(2) == 0 {
				at = at/4096*4096 + rng.IntN(48) // a page header or one of the first elements
			}
			b[at] ^= 1 << rng.IntN(8)
		})
		if err != nil {
			t.Fatal(err)
		}
		got, err := checkAndQuery(l)
		if err == nil && got != want || err != nil && !errors.Is(err, ErrIncomplete) {
			t.Fatalf("byte %d of %s: wrong answers (error: %v):\n%s\nwant:\n%s", at, file, err, got, want)
		}
		if err != nil {
			detected++
		}
		l.Close()
	}
	if detected < 10 {
		t.Errorf("only %d changes hit data that queries read", detected)
	}
}

// pointerOffsets returns the positions of the child pointers and the bucket roots in a bbolt file,
// including those on freed pages.
func pointerOffsets(file []byte) (offsets []int) {
	const headerSize, elementSize, branch, leaf = 16, 16, 1, 2
	number := func(at int) int { return int(binary.NativeEndian.Uint32(file[at:])) }
	for page := 0; page < len(file); page += os.Getpagesize() {
		if number(page) != page/os.Getpagesize() {
			continue
		}
		kind := binary.NativeEndian.Uint16(file[page+8:])
		for i := range int(binary.NativeEndian.Uint16(file[page+10:])) {
			at := page + headerSize + i*elementSize
			if kind == branch {
				offsets = append(offsets, at+8)
			} else if kind == leaf && number(at) == 1 { // a bucket, whose value starts with its root
				offsets = append(offsets, at+number(at+4)+number(at+8))
			}
		}
	}
	return offsets
}

// A changed pointer may lead to an older copy of its page, whose checksums are valid, or to the
// page that holds it.
func TestChangedPointerIsNotServedAfterTheScrub(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	peer := newSample(t)
	want, _ := queryAll(peer)
	for _, file := range []string{"2026-11.ledger", "2026-12.ledger", rollupFile} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			dir := cloneFiles(t, peer)
			l := openLedger(t, dir)
			original, err := os.ReadFile(filepath.Join(dir, file))
			if err != nil {
				t.Fatal(err)
			}
			detected := 0
			for _, at := range pointerOffsets(original) {
				targets := []byte{byte(at / os.Getpagesize())}
				for bit := range 6 {
					targets = append(targets, original[at]^1<<bit)
				}
				for _, target := range targets {
					setByte(t, filepath.Join(dir, file), at, target)
					got, err := checkAndQuery(l)
					if err == nil && got != want || err != nil && !errors.Is(err, ErrIncomplete) {
						t.Fatalf("pointer at %d changed to page %d: wrong answers (error: %v)", at, target, err)
					}
					setByte(t, filepath.Join(dir, file), at, original[at])
					if err != nil {
						detected++
						l.Close()
						l = openLedger(t, dir)
					}
				}
			}
			if detected == 0 {
				t.Error("no change hit a pointer that queries follow")
			}
		})
	}
}

func setByte(t *testing.T, path string, at int, value byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteAt([]byte{value}, int64(at))
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// The scrub must not pass a table that was replaced by an earlier state of itself.
func TestVerifyFindsOlderCopyOfTable(t *testing.T) {
	l := newSample(t)
	db := l.segments[1].db
	var oldRoot byte
	err := db.update(func(tx *transaction) error {
		oldRoot = byte(tx.table(bucketJob).bucket.Root())
		tx.table(bucketJob).put([]byte("new"), nil)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	err = editFile(db.file.Name(), func(b []byte) {
		for _, at := range pointerOffsets(b) {
			if bytes.HasSuffix(b[:at], []byte(bucketJob)) {
				b[at] = oldRoot
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Verify(t.Context()); !errors.Is(err, ErrIncomplete) {
		t.Errorf("got %v, want ErrIncomplete", err)
	}
}

// An entry that disappears from an index, as when a page's element count is damaged, must not
// shorten a result.
func TestMissingIndexEntry(t *testing.T) {
	l := newSample(t)
	err := l.segments[1].db.update(func(tx *transaction) error {
		return tx.bolt.Bucket([]byte(bucketJob)).Delete(append(append(idKey(1100), secondsKey(testRecord(100).Job.Times.Submit.Unix())...), uint64Key(100)...))
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Jobs(t.Context(), accounting.Lookup{IDs: []job.ID{1100}}, func(*job.Job) bool { return true }); !errors.Is(err, ErrIncomplete) {
		t.Errorf("got %v, want ErrIncomplete", err)
	}
}

func TestSalvage(t *testing.T) {
	peer := newSample(t)
	for file, name := range map[string]string{"2026-11.ledger": "job 33", "2026-12.ledger": "job 222"} {
		dir := cloneFiles(t, peer)
		err := editFile(filepath.Join(dir, file), func(b []byte) {
			copy(b, bytes.ReplaceAll(b, []byte(name), bytes.ToUpper([]byte(name))))
			clear(b[:2*4096])
		})
		if err != nil {
			t.Fatal(err)
		}
		l := openLedger(t, dir)
		var lost uint64
		salvage := func(acceptLoss bool) func(*Ledger, uint64) error {
			return func(dst *Ledger, through uint64) error {
				n, err := l.Salvage(t.Context(), dst, through, acceptLoss)
				lost += n
				return err
			}
		}
		repairWith(l, salvage(false))
		if l.Missing() == 0 && l.Last() == sampleSize || lost != 0 {
			t.Fatalf("%s: a damaged record was replaced without consent", file)
		}
		if err := repairWith(l, salvage(true)); err != nil || lost != 1 {
			t.Fatalf("%s: %d records lost, want 1 (error: %v)", file, lost, err)
		}
		got, err := queryAll(l)
		if err != nil || strings.Contains(strings.ToLower(got), name+" ") || !strings.Contains(got, "job 34 ") || !strings.Contains(got, "job 223 ") {
			t.Errorf("%s: wrong answers after salvaging (error: %v)", file, err)
		}
	}
}
