package journal

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/api/pb"
)

// openAt opens a journal file or fails the test.
func openAt(t rapid.TB, name string) *logFile {
	j, err := openLog(name, "0123456789abcdef")
	if err != nil {
		t.Fatalf("open the journal: %v", err)
	}
	return j
}

// After a crash during a write, all earlier batches are present and the interrupted one is present
// entirely or not at all.
func TestJournalSurvivesCrashes(t *testing.T) {
	dir := t.TempDir()
	runs := 0
	rapid.Check(t, func(t *rapid.T) {
		runs++
		name := filepath.Join(dir, fmt.Sprint(runs))
		j := openAt(t, name)
		defer func() { j.close() }()
		if rapid.Bool().Draw(t, "small") {
			j.compactAt = 300 // force frequent compaction
		}
		model := map[uint64]string{}
		highest := uint64(0)
		for range rapid.IntRange(1, 12).Draw(t, "batches") {
			before := maps.Clone(model)
			size := j.size
			var batch []entry
			for range rapid.IntRange(1, 4).Draw(t, "entries") {
				if known := slices.Sorted(maps.Keys(model)); len(known) > 0 && rapid.Bool().Draw(t, "forget") {
					number := rapid.SampledFrom(known).Draw(t, "number")
					batch = append(batch, entry{number: number})
					delete(model, number)
					continue
				}
				highest++
				text := rapid.StringMatching(`[a-z]{1,60}`).Draw(t, "report")
				batch = append(batch, entry{highest, []byte(text)})
				model[highest] = text
			}
			if err := j.append(batch); err != nil {
				t.Fatal(err)
			}
			if !rapid.Bool().Draw(t, "restart") {
				continue
			}
			j.close()
			whole := !rapid.Bool().Draw(t, "crash") || j.size < size // a compaction is atomic
			if !whole {
				corruptTail(t, name, size)
				model = before
			}
			j = openAt(t, name)
			if got := texts(j); !maps.Equal(got, model) {
				t.Fatalf("after a restart %v, want %v", got, model)
			}
			if whole && j.next <= highest || len(j.id) != 16 {
				t.Fatalf("id %q, next number %d after %d", j.id, j.next, highest)
			}
			highest = j.next - 1
		}
	})
}

func texts(j *logFile) map[uint64]string {
	out := map[uint64]string{}
	for n, b := range j.live {
		out[n] = string(b)
	}
	return out
}

// corruptTail simulates a torn write after offset from, by truncating the file or changing a byte.
func corruptTail(t *rapid.T, name string, from int64) {
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	at := int(from)
	if at >= len(b) {
		t.Fatalf("nothing was written after byte %d", at)
	}
	if rapid.Bool().Draw(t, "cut") {
		b = b[:rapid.IntRange(at, len(b)-1).Draw(t, "left")]
	} else {
		i := rapid.IntRange(at, len(b)-1).Draw(t, "spoilt")
		b[i] ^= byte(rapid.IntRange(1, 255).Draw(t, "how"))
	}
	if err := os.WriteFile(name, b, 0o600); err != nil {
		t.Fatal(err)
	}
}

// Corruption of any byte before the last batch is detected.
func TestJournal_DetectsCorruption(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "journal")
	j := openAt(t, name)
	for n := range uint64(3) {
		if err := j.append([]entry{{n + 1, []byte("report")}}); err != nil {
			t.Fatal(err)
		}
	}
	last := j.size - 20
	j.close()
	good, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	for i := range int(last) {
		bad := slices.Clone(good)
		bad[i] ^= 0x40
		if err := os.WriteFile(name, bad, 0o600); err != nil {
			t.Fatal(err)
		}
		if j, err := openLog(name, "0123456789abcdef"); err == nil {
			t.Errorf("byte %d corrupted: journal was accepted with %v", i, texts(j))
			j.close()
		} else if !errors.Is(err, errCorrupt) {
			t.Errorf("byte %d corrupted: got %v, want errCorrupt", i, err)
		}
	}
}

func TestJournal_ExclusiveLock(t *testing.T) {
	name := filepath.Join(t.TempDir(), "journal")
	j := openAt(t, name)
	if _, err := openLog(name, "0123456789abcdef"); err == nil {
		t.Error("opened twice")
	}
	j.close()
	openAt(t, name).close()
}

func TestJournal_Compacts(t *testing.T) {
	name := filepath.Join(t.TempDir(), "journal")
	j := openAt(t, name)
	defer j.close()
	j.compactAt = 4000
	var longest int64
	for n := range uint64(500) {
		if err := j.append([]entry{{n + 1, make([]byte, 100)}, {number: n}}); err != nil {
			t.Fatal(err)
		}
		longest = max(longest, j.size)
		j.compactAt = min(j.compactAt, 4000)
	}
	if longest > 4000 || len(j.live) != 1 {
		t.Errorf("%d bytes with %d reports", longest, len(j.live))
	}
}

// breakJournal makes journal writes fail, like a full disk, until the returned function is called.
func breakJournal(t *testing.T, dir string, j *Journal) (restore func()) {
	t.Helper()
	j.log.file.Close()
	inTheWay := filepath.Join(dir, "journal.new")
	if err := os.Mkdir(inTheWay, 0o700); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := os.Remove(inTheWay); err != nil {
			t.Error(err)
		}
	}
}

func TestJournal_RetriesFailedWrites(t *testing.T) {
	dir := t.TempDir()
	j, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	states := make(chan error, 100)
	j.OnError = func(err error) { states <- err }
	restore := breakJournal(t, dir, j)
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		j.Run(ctx)
		close(ended)
	}()
	r := &pb.Report{Attempt: &pb.Attempt{Job: 7}, Detail: "x\xffy"} // invalid UTF-8
	j.AssignNumber(r)
	written := make(chan struct{})
	j.Put(r, func() { close(written) })
	if err := <-states; err == nil {
		t.Error("OnError got nil, want an error")
	}
	select {
	case <-written:
		t.Error("report was confirmed although the write failed")
	default:
	}
	restore()
	<-written
	for err := range states {
		if err == nil {
			break
		}
	}
	stop()
	<-ended
	if j, err = Open(dir); err != nil {
		t.Fatal(err)
	}
	defer j.log.close()
	if kept, err := j.Unacked(); err != nil || len(kept) != 1 || kept[0].Number != r.Number || kept[0].Attempt.Job != 7 {
		t.Errorf("kept %v (%v)", kept, err)
	}
}
