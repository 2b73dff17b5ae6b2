package ledger

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"
)

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Records of a packed month are read like the others; it is unpacked only for who needs it.
func TestPackedMonths(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	fill(t, l, 1, 1000, 70)
	sums := l.Sums()
	all := read(t, l, 0, 0)
	if err := l.Pack(context.Background(), "2027-06"); err != nil {
		t.Fatal(err)
	}
	november := filepath.Join(dir, "2026-11")
	december := filepath.Join(dir, "2026-12")
	if exists(november+suffix) || !exists(november+packedSuffix) || !exists(december+suffix) || exists(december+packedSuffix) {
		t.Fatal("want November packed and December, to which records are added, as it was")
	}
	check := func(l *Ledger) {
		t.Helper()
		unpacked := filepath.Join(dir, unpackedDir, "2026-11"+suffix)
		if got := read(t, l, record(200).Job.Times.End, 0); len(got) != 801 || exists(unpacked) {
			t.Errorf("%d records from the 200th on, want 801; November was unpacked for them: %t", len(got), exists(unpacked))
		}
		if got := read(t, l, 0, 0, 1900); !slices.Equal(got, []int{900, 901, 902}) || exists(unpacked) {
			t.Errorf("records 900 to 902 by the id of their array: %v; November was unpacked for it: %t", got, exists(unpacked))
		}
		if got := read(t, l, 0, 0, 1007); !slices.Equal(got, []int{7}) || !exists(unpacked) {
			t.Errorf("record 7 by its id: %v; unpacked: %t", got, exists(unpacked))
		}
		if got := read(t, l, 0, 0); !slices.Equal(got, all) {
			t.Errorf("%d records, want %d", len(got), len(all))
		}
		if got := l.Sums(); !slices.Equal(got, sums) {
			t.Errorf("sums %v, want %v", got, sums)
		}
		if err := l.Check(); err != nil {
			t.Error(err)
		}
		for _, stays := range []bool{true, false} { // it was read since the last call, then not
			if err := l.PutAway(); err != nil || exists(unpacked) != stays {
				t.Errorf("put away: %v; it is there: %t, want %t", err, exists(unpacked), stays)
			}
		}
	}
	check(l)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = open(t, dir)
	check(l)
	fill(t, l, 1001, 1010, 10)
	if l.Last() != 1010 {
		t.Errorf("last record %d, want 1010", l.Last())
	}
}

// Who asks for a job of another month does not wait for one that is being unpacked.
func TestUnpackingHoldsUpNobodyElse(t *testing.T) {
	l := open(t, t.TempDir())
	fill(t, l, 1, 300, 70)
	if err := l.Pack(context.Background(), "2027-06"); err != nil {
		t.Fatal(err)
	}
	l.segments[0].gate.Lock() // as while it is unpacked
	defer l.segments[0].gate.Unlock()
	got := make(chan []int, 1)
	go func() { got <- read(t, l, 0, 0, 1200) }()
	select {
	case list := <-got:
		if !slices.Equal(list, []int{200}) {
			t.Errorf("records %v, want 200", list)
		}
	case <-time.After(20 * time.Second):
		t.Error("no answer while another month is unpacked")
	}
}

// Readers notice nothing of a month that is packed and put away under them.
func TestPackingUnderReaders(t *testing.T) {
	l := open(t, t.TempDir())
	fill(t, l, 1, 300, 70)
	var readers sync.WaitGroup
	for range 4 {
		readers.Go(func() {
			for range 10 {
				if got := read(t, l, 0, 0); len(got) != 300 {
					t.Errorf("%d records, want 300", len(got))
				}
			}
		})
	}
	if err := l.Pack(context.Background(), "2027-06"); err != nil {
		t.Error(err)
	}
	for range 20 {
		if err := l.PutAway(); err != nil {
			t.Error(err)
		}
	}
	readers.Wait()
}

// What a crash leaves while a month is packed, and a packed file that is damaged.
func TestPackedFilesThatAreNotWhole(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	fill(t, l, 1, 300, 70)
	plain := filepath.Join(dir, "2026-11"+suffix)
	packed := filepath.Join(dir, "2026-11"+packedSuffix)
	if err := l.segments[0].view(func(tx *bolt.Tx) error { return tx.CopyFile(filepath.Join(dir, "copy"), 0o600) }); err != nil {
		t.Fatal(err)
	}
	stopped, cancel := context.WithCancel(context.Background())
	cancel()
	if err := l.Pack(stopped, "2027-06"); !errors.Is(err, context.Canceled) || !exists(plain) || exists(packed) || exists(filepath.Join(dir, unfinishedPack)) {
		t.Errorf("packing that is broken off: %v, want it to leave all as it was", err)
	}
	if err := errors.Join(l.Pack(context.Background(), "2027-06"), l.Close(), os.Rename(filepath.Join(dir, "copy"), plain)); err != nil {
		t.Fatal(err)
	}
	l = open(t, dir)
	if got := read(t, l, 0, 0); len(got) != 300 || exists(packed) {
		t.Errorf("%d records, want 300 out of the plain file; the packed one is there: %t", len(got), exists(packed))
	}
	if err := errors.Join(l.Pack(context.Background(), "2027-06"), l.Close()); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(packed)
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)/2] ^= 1
	if err := os.WriteFile(packed, b, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := open(t, dir).Check(); err == nil || !strings.Contains(err.Error(), "2026-11") {
		t.Errorf("a damaged packed file: %v, want an error that names its month", err)
	}
}
