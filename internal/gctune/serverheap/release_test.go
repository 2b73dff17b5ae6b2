package serverheap

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"muster/internal/gctune"
	"muster/test/framework/poll"

	"golang.org/x/sys/unix"
)

// releaseUntil runs ReleaseWhenIdle until done reports true.
func releaseUntil(t *testing.T, condition string, done func() bool) {
	t.Helper()
	t.Setenv("GOGC", "")
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { ReleaseWhenIdle(ctx, 10*time.Millisecond) })
	if !poll.Happens(30*time.Second, done) {
		t.Fatalf("timed out waiting until %s", condition)
	}
}

func TestReleaseWhenIdle_ReturnsFreeHeap(t *testing.T) {
	retained := func() uint64 {
		return readMetric("/memory/classes/total:bytes") - readMetric("/memory/classes/heap/released:bytes")
	}
	defer gctune.SetPercent(-1)() // only ReleaseWhenIdle may collect
	garbage := make([]byte, 64<<20)
	if retained() < uint64(len(garbage)) {
		t.Fatalf("the process retains only %d bytes", retained())
	}
	releaseUntil(t, "the heap is released", func() bool { return retained() < 32<<20 })
}

func TestReleaseWhenIdle_SkipsHeapWithoutNewGarbage(t *testing.T) {
	t.Setenv("GOGC", "")
	before := readMetric("/gc/cycles/forced:gc-cycles")
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		ReleaseWhenIdle(ctx, 10*time.Second)
	})
	if n := readMetric("/gc/cycles/forced:gc-cycles") - before; n > 1 {
		t.Errorf("an idle process collected %d times in a minute, want at most once", n)
	}
}

func TestPageOutMappedFiles(t *testing.T) {
	const size = 2 * mappedAllowance
	file, err := os.Create(filepath.Join(t.TempDir(), "db"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var fs unix.Statfs_t
	if err := unix.Fstatfs(int(file.Fd()), &fs); err != nil || fs.Type == unix.TMPFS_MAGIC {
		t.Skip("needs a temporary directory on a disk")
	}
	if _, err := file.Write(make([]byte, size)); err != nil {
		t.Fatal(err)
	}
	if err := file.Sync(); err != nil {
		t.Fatal(err)
	}
	data, err := unix.Mmap(int(file.Fd()), 0, size, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(data)
	if err := unix.Madvise(data, unix.MADV_POPULATE_READ); err != nil {
		t.Skipf("needs Linux 5.14: %v", err)
	}
	resident := func() uint64 {
		smaps, err := os.ReadFile("/proc/self/smaps")
		if err != nil {
			t.Fatal(err)
		}
		_, bytes := readOnlySharedMappings(string(smaps))
		return bytes
	}
	if got := resident(); got <= mappedAllowance {
		t.Fatalf("%d bytes are resident after reading %d", got, size)
	}
	pageOutMappedFiles()
	if got := resident(); got > mappedAllowance {
		t.Errorf("%d bytes are still resident", got)
	}
}
