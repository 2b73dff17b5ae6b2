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
)

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Packed segments read like plain ones and are unpacked only when a query needs them.
func TestPackedMonths(t *testing.T) {
	dir := t.TempDir()
	l := openLedger(t, dir)
	fill(t, l, 1, 1000, 70)
	sums := l.Checksums()
	all := readNumbers(t, l, 0, 0)
	if err := l.Pack(context.Background(), "2027-06"); err != nil {
		t.Fatal(err)
	}
	november := filepath.Join(dir, "2026-11")
	december := filepath.Join(dir, "2026-12")
	if exists(november+segmentSuffix) || !exists(november+packedSuffix) || !exists(december+segmentSuffix) || exists(december+packedSuffix) {
		t.Fatal("want November packed and December, the last segment, left plain")
	}
	check := func(l *Ledger) {
		t.Helper()
		unpacked := filepath.Join(dir, unpackedDir, "2026-11"+segmentSuffix)
		if got := readNumbers(t, l, testRecord(200).Job.Times.End, 0); len(got) != 801 || exists(unpacked) {
			t.Errorf("%d records from the 200th on, want 801; November was unpacked for them: %t", len(got), exists(unpacked))
		}
		if got := readNumbers(t, l, 0, 0, 1900); !slices.Equal(got, []int{900, 901, 902}) || exists(unpacked) {
			t.Errorf("records 900 to 902 by the id of their array: %v; November was unpacked for it: %t", got, exists(unpacked))
		}
		if got := readNumbers(t, l, 0, 0, 1007); !slices.Equal(got, []int{7}) || !exists(unpacked) {
			t.Errorf("record 7 by its id: %v; unpacked: %t", got, exists(unpacked))
		}
		if got := readNumbers(t, l, 0, 0); !slices.Equal(got, all) {
			t.Errorf("%d records, want %d", len(got), len(all))
		}
		if got := l.Checksums(); !slices.Equal(got, sums) {
			t.Errorf("sums %v, want %v", got, sums)
		}
		if err := l.Verify(context.Background()); err != nil {
			t.Error(err)
		}
		for _, stays := range []bool{true, false} { // read since the previous call, then not
			if err := l.EvictUnpacked(); err != nil || exists(unpacked) != stays {
				t.Errorf("EvictUnpacked: err %v, unpacked copy exists: %t, want %t", err, exists(unpacked), stays)
			}
		}
	}
	check(l)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = openLedger(t, dir)
	check(l)
	fill(t, l, 1001, 1010, 10)
	if l.Last() != 1010 {
		t.Errorf("last record %d, want 1010", l.Last())
	}
}

// A query for another month must not wait for a segment that is being unpacked.
func TestUnpack_DoesNotBlockOtherMonths(t *testing.T) {
	l := openLedger(t, t.TempDir())
	fill(t, l, 1, 300, 70)
	if err := l.Pack(context.Background(), "2027-06"); err != nil {
		t.Fatal(err)
	}
	l.segments[0].dbMu.Lock() // simulate an unpack in progress
	defer l.segments[0].dbMu.Unlock()
	got := make(chan []int, 1)
	go func() { got <- readNumbers(t, l, 0, 0, 1200) }()
	select {
	case list := <-got:
		if !slices.Equal(list, []int{200}) {
			t.Errorf("records %v, want 200", list)
		}
	case <-time.After(20 * time.Second):
		t.Error("query blocked while another month is being unpacked")
	}
}

// Packing and evicting a segment must not disturb concurrent readers.
func TestPack_ConcurrentReaders(t *testing.T) {
	l := openLedger(t, t.TempDir())
	fill(t, l, 1, 300, 70)
	var readers sync.WaitGroup
	for range 4 {
		readers.Go(func() {
			for range 10 {
				if got := readNumbers(t, l, 0, 0); len(got) != 300 {
					t.Errorf("%d records, want 300", len(got))
				}
			}
		})
	}
	if err := l.Pack(context.Background(), "2027-06"); err != nil {
		t.Error(err)
	}
	for range 20 {
		if err := l.EvictUnpacked(); err != nil {
			t.Error(err)
		}
	}
	readers.Wait()
}

// Covers cancellation and a crash during packing, and a corrupt packed file.
func TestPack_InterruptedOrCorrupt(t *testing.T) {
	dir := t.TempDir()
	l := openLedger(t, dir)
	fill(t, l, 1, 300, 70)
	plain := filepath.Join(dir, "2026-11"+segmentSuffix)
	packed := filepath.Join(dir, "2026-11"+packedSuffix)
	if err := l.segments[0].view(func(tx *transaction) error { return tx.bolt.CopyFile(filepath.Join(dir, "copy"), 0o600) }); err != nil {
		t.Fatal(err)
	}
	stopped, cancel := context.WithCancel(context.Background())
	cancel()
	if err := l.Pack(stopped, "2027-06"); !errors.Is(err, context.Canceled) || !exists(plain) || exists(packed) || exists(filepath.Join(dir, tmpPackFile)) {
		t.Errorf("canceled Pack: got %v, want context.Canceled and unchanged files", err)
	}
	if err := errors.Join(l.Pack(context.Background(), "2027-06"), l.Close(), os.Rename(filepath.Join(dir, "copy"), plain)); err != nil {
		t.Fatal(err)
	}
	l = openLedger(t, dir)
	if got := readNumbers(t, l, 0, 0); len(got) != 300 || exists(packed) {
		t.Errorf("got %d records, want 300 from the plain file; packed file exists: %t", len(got), exists(packed))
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
	if err := openLedger(t, dir).Verify(context.Background()); err == nil || !strings.Contains(err.Error(), "2026-11") {
		t.Errorf("a damaged packed file: %v, want an error that names its month", err)
	}
}
