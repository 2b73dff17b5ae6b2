package store

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"muster/job"
	"muster/state"
)

// testBlob returns the n-th of a series of distinct blobs.
func testBlob(n, size int) (job.Hash, []byte) {
	data := bytes.Repeat(fmt.Appendf(nil, "%d,", n), size/2)[:size]
	return hashBlob(data), data
}

func openTestBlobs(t *testing.T, dir string) *blobStore {
	t.Helper()
	b, err := openBlobs(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.close() })
	b.keepBytes = 0
	return b
}

// uncached clears the cache, so that get reads from the file.
func uncached(b *blobStore) *blobStore {
	b.cache = blobCache{}
	return b
}

func putAll(t *testing.T, b *blobStore, from, to, size int) {
	t.Helper()
	for n := from; n < to; n++ {
		h, data := testBlob(n, size)
		if err := b.put(state.Blob{Hash: h, Data: data}); err != nil {
			t.Fatal(err)
		}
	}
}

func wantAll(t *testing.T, b *blobStore, from, to, size int) {
	t.Helper()
	for n := from; n < to; n++ {
		h, data := testBlob(n, size)
		if got, err := b.get(h); err != nil || !bytes.Equal(got, data) {
			t.Errorf("blob %d: %v", n, err)
		}
	}
}

func TestBlobStore_RoundTrip(t *testing.T) {
	dir := t.TempDir()
	b := openTestBlobs(t, dir)
	putAll(t, b, 0, 50, 3000)
	putAll(t, b, 0, 50, 3000) // duplicates are not written again
	if want := int64(50 * (3000 + headerBytes)); b.last.size != want {
		t.Errorf("the pack has %d bytes, want %d", b.last.size, want)
	}
	wantAll(t, uncached(b), 0, 50, 3000)
	h, _ := testBlob(99, 3000)
	if _, err := b.get(h); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a blob that was never put: %v, want fs.ErrNotExist", err)
	}
	if err := errors.Join(b.flush(), b.close()); err != nil {
		t.Fatal(err)
	}
	b = openTestBlobs(t, dir)
	wantAll(t, b, 0, 50, 3000)
	putAll(t, b, 50, 60, 100)
	wantAll(t, uncached(b), 50, 60, 100)
}

func TestBlobStore_AfterCrash(t *testing.T) {
	const size = 1000
	for _, c := range []struct {
		name  string
		spoil func(t *testing.T, f *os.File, size int64)
		whole int // blobs that survive
	}{
		{"cut off in the last blob", func(t *testing.T, f *os.File, size int64) { truncate(t, f, size-10) }, 9},
		{"cut off in the last header", func(t *testing.T, f *os.File, end int64) { truncate(t, f, end-size-10) }, 9},
		{"a hole in the middle", func(t *testing.T, f *os.File, end int64) { zero(t, f, end/2, 2*size) }, 5},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			b := openTestBlobs(t, dir)
			putAll(t, b, 0, 10, size)
			c.spoil(t, b.last.file, b.last.size)
			b.close()
			b = openTestBlobs(t, dir)
			wantAll(t, b, 0, c.whole-1, size)
			if h, _ := testBlob(9, size); b.has(h) {
				if _, err := b.get(h); err == nil {
					t.Error("the last blob survived: the test proves nothing")
				}
			}
			// Replaying the Raft log restores them all.
			putAll(t, b, 0, 10, size)
			wantAll(t, uncached(b), 0, 10, size)
			b.close()
			wantAll(t, openTestBlobs(t, dir), 0, 10, size)
		})
	}
}

// Blobs stored as part of a Raft entry survive a restart and a crash, and are extracted when their
// pack is compacted.
func TestBlobStore_StoresWholeEntries(t *testing.T) {
	const count, size = 40, 3000
	dir := t.TempDir()
	b := openTestBlobs(t, dir)
	e := &state.Entry{}
	for n := range count {
		h, data := testBlob(n, size)
		e.Blobs = append(e.Blobs, state.Blob{Hash: h, Data: data})
	}
	entry := new(entryEncoder).encode(e)
	put := func() {
		t.Helper()
		if err := b.putEntry(entry, e.Blobs); err != nil {
			t.Fatal(err)
		}
	}
	put()
	if want := int64(entryHeaderBytes + count*hashBytes + len(entry)); b.last.size != want || want >= count*size {
		t.Errorf("the pack has %d bytes, want %d", b.last.size, want)
	}
	wantAll(t, b, 0, count, size)
	b.close()
	b = openTestBlobs(t, dir)
	wantAll(t, b, 0, count, size)
	zero(t, b.last.file, b.last.size-int64(len(entry)), len(entry)/2)
	b.close()
	b = openTestBlobs(t, dir)
	if h, _ := testBlob(0, size); !b.has(h) {
		t.Error("the entry's header is gone: the test proves nothing")
	} else if _, err := b.get(h); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a blob of a damaged entry: %v, want fs.ErrNotExist", err)
	}
	put() // as Raft log replay would
	wantAll(t, uncached(b), 0, count, size)
	if err := b.compactPack(b.last); err != nil {
		t.Fatal(err)
	}
	wantAll(t, uncached(b), 0, count, size)
}

func truncate(t *testing.T, f *os.File, size int64) {
	t.Helper()
	if err := f.Truncate(size); err != nil {
		t.Fatal(err)
	}
}

func zero(t *testing.T, f *os.File, at int64, n int) {
	t.Helper()
	if _, err := f.WriteAt(make([]byte, n), at); err != nil {
		t.Fatal(err)
	}
}

func TestSweep_ReclaimsSpace(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	const big = packBytes / 8
	dir := t.TempDir()
	b := openTestBlobs(t, dir)
	putAll(t, b, 0, 20, big) // three packs
	if len(b.packs) != 3 {
		t.Fatalf("%d packs, want 3", len(b.packs))
	}
	kept := map[job.Hash]bool{}
	for n := 6; n < 20; n++ {
		h, _ := testBlob(n, big)
		kept[h] = true
	}
	refs := func(h job.Hash) int {
		if kept[h] {
			return 1
		}
		return 0
	}
	for i, want := range []int{0, 0, 6} { // recently written; first seen unreferenced; deleted
		if n, err := b.sweep(appliedAt(uint64(i)*gcGraceEntries), refs); err != nil || n != want {
			t.Fatalf("sweep %d removed %d (%v), want %d", i+1, n, err, want)
		}
	}
	if _, err := os.Stat(packPath(dir, 1)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the first pack, almost empty, is still there: %v", err)
	}
	wantAll(t, uncached(b), 6, 20, big)
	h, data := testBlob(0, big)
	if b.has(h) {
		t.Error("an unreferenced blob was not removed")
	}
	if err := b.put(state.Blob{Hash: h, Data: data}); err != nil {
		t.Fatal(err)
	}
	if n, _ := b.sweep(appliedAt(3*gcGraceEntries), refs); n != 0 {
		t.Error("a blob was removed right after it was written")
	}
	b.close()
	wantAll(t, openTestBlobs(t, dir), 6, 20, big)
}

// The last job that references a script is purged, and the next entry, built before that was
// applied, submits a job with the same script but omits it. A replica that receives this entry
// hours later must still have the script.
func TestSweep_HonorsGracePeriod(t *testing.T) {
	b := openTestBlobs(t, t.TempDir())
	putAll(t, b, 0, 1, 100)
	const purged = 1000 // Raft index at which the last reference is dropped
	noRefs := func(job.Hash) int { return 0 }
	for range 10 {
		if n, err := b.sweep(appliedAt(purged), noRefs); err != nil || n != 0 {
			t.Fatalf("%d removed (%v) before the next entry", n, err)
		}
	}
	wantAll(t, uncached(b), 0, 1, 100)
	if n, err := b.sweep(appliedAt(purged+gcGraceEntries), noRefs); err != nil || n != 1 {
		t.Errorf("%d removed (%v) after the grace period, want 1", n, err)
	}
}

// Blobs written during a sweep are never lost, not even those that it was about to delete.
func TestSweep_ConcurrentWriters(t *testing.T) {
	const count = 8 * scanBatch
	b := openTestBlobs(t, t.TempDir())
	noRefs := func(job.Hash) int { return 0 }
	between := false
	for try := 0; !between && try < 200; try++ {
		putAll(t, b, 0, count, 20)
		for i := range uint64(2) { // recently written; then seen unreferenced
			if _, err := b.sweep(appliedAt(i*gcGraceEntries), noRefs); err != nil {
				t.Fatal(err)
			}
		}
		var once sync.Once
		var first atomic.Bool
		done := make(chan error, 1)
		_, err := b.sweep(appliedAt(2*gcGraceEntries), func(job.Hash) int {
			once.Do(func() {
				go func() {
					var errs []error
					for n := range count {
						h, data := testBlob(n, 20)
						errs = append(errs, b.put(state.Blob{Hash: h, Data: data}))
						first.Store(true)
					}
					done <- errors.Join(errs...)
				}()
			})
			between = between || first.Load()
			return 0
		})
		if err := errors.Join(err, <-done); err != nil {
			t.Fatal(err)
		}
		wantAll(t, uncached(b), 0, count, 20)
	}
	if !between {
		t.Error("no blob was written during the sweep")
	}
}

// appliedAt returns an applied-index function with a fixed value.
func appliedAt(index uint64) func() uint64 { return func() uint64 { return index } }

// Blobs that are tiny, or deleted before they are evicted, must not grow the cache without bound.
func TestBlobCache_BoundsEntries(t *testing.T) {
	var c blobCache
	const limit = cacheBytes / cacheEntryBytes
	for i := range 2 * limit {
		h := job.Hash{byte(i), byte(i >> 8), byte(i >> 16)}
		c.add(h, []byte("x"))
		if i%2 == 0 {
			c.drop(h)
		}
	}
	if len(c.order) > limit || len(c.data) == 0 {
		t.Errorf("the cache has %d entries and %d blobs, want at most %d and some", len(c.order), len(c.data), limit)
	}
}

// Finished jobs can be submitted again, as long as their scripts are among the latest.
func TestSweep_KeepsLatestUnreferencedBlobs(t *testing.T) {
	dir := t.TempDir()
	b := openTestBlobs(t, dir)
	putAll(t, b, 0, 5, 100)
	for _, kept := range []int{3, 2} {
		b.keepBytes = int64(kept) * minKeptBlobBytes
		for i := range uint64(5) {
			if _, err := b.sweep(appliedAt(i*gcGraceEntries), func(job.Hash) int { return 0 }); err != nil {
				t.Fatal(err)
			}
		}
		wantAll(t, uncached(b), 5-kept, 5, 100)
		if len(b.index) != kept {
			t.Errorf("%d blobs are left, want %d", len(b.index), kept)
		}
		b.close()
		b = openTestBlobs(t, dir)
	}
}

func TestSweep_ErasesExpiredEnvironments(t *testing.T) {
	dir := t.TempDir()
	b := openTestBlobs(t, dir)
	b.keepBytes = keptBlobBytes
	script, inUse, ended := []byte("#!/bin/sh\n"), []byte("A=in use\x00"), []byte("A=secret\x00")
	for _, data := range [][]byte{script, inUse, ended} {
		if err := b.put(state.Blob{Hash: hashBlob(data), Data: data}); err != nil {
			t.Fatal(err)
		}
	}
	refs := map[job.Hash]int{hashBlob(inUse): 1}
	for hour, want := range []int{0, 0, 0, 0, 1} { // written; unreferenced; first seen; an hour old; expired
		b.expireEnvironments(time.Unix(int64(hour)*3600, 0), 2*time.Hour)
		if n, err := b.sweep(appliedAt(uint64(hour)*gcGraceEntries), func(h job.Hash) int { return refs[h] }); err != nil || n != want {
			t.Fatalf("hour %d: removed %d (%v), want %d", hour, n, err, want)
		}
	}
	b.close()
	b = openTestBlobs(t, dir) // it finds whatever is still on disk
	if !b.has(hashBlob(script)) || !b.has(hashBlob(inUse)) || b.has(hashBlob(ended)) {
		t.Errorf("%d blobs are on disk, want the script and the environment in use", len(b.index))
	}
}
