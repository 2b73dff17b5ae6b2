package heapfloor

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"time"
	"unsafe"
)

func TestGCPercent(t *testing.T) {
	const mb = 1 << 20
	for _, c := range []struct {
		live uint64
		want int
	}{{0, 1600}, {4 * mb, 1500}, {16 * mb, 300}, {32 * mb, 100}, {64 * mb, 100}, {1000 * mb, 100}} {
		if got := gcPercent(64*mb, c.live); got != c.want {
			t.Errorf("%d MB live: %d %%, want %d %%", c.live/mb, got, c.want)
		}
	}
}

// The floor is higher for as long as collections are frequent.
func TestFloor_HigherWhileBusy(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	f := &Floor{bytes: 10, busyBytes: 40}
	for i, c := range []struct {
		after time.Duration
		want  uint64
	}{{time.Hour, 10}, {3 * time.Second, 10}, {time.Second, 40}, {5 * time.Second, 40}, {9 * time.Second, 10}, {5 * time.Second, 10}} {
		now = now.Add(c.after)
		f.noteCollection(now)
		if got := f.current(); got != c.want {
			t.Errorf("collection %d, %s after the last: a floor of %d, want %d", i, c.after, got, c.want)
		}
	}
}

// Allocating 1 GB of garbage takes about 250 collections by default, and about 20 with a 64 MB
// floor.
func TestSet_ReducesCollections(t *testing.T) {
	if !inSubprocess(t) {
		return
	}
	debug.SetGCPercent(defaultGOGC)
	Set(64<<20, 64<<20)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	var keep []byte
	for range 1 << 14 {
		keep = make([]byte, 1<<16)
	}
	runtime.KeepAlive(keep)
	runtime.ReadMemStats(&after)
	if n := after.NumGC - before.NumGC; n > 60 {
		t.Errorf("%d collections", n)
	}
}

// No collection happens while the floor is raised, and they resume once it is lowered.
func TestRaise(t *testing.T) {
	if !inSubprocess(t) {
		return
	}
	debug.SetGCPercent(defaultGOGC)
	f := Set(16<<20, 16<<20)
	collections := func() uint32 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		var keep []byte
		for range 1 << 12 { // 256 MB in all
			keep = make([]byte, 1<<16)
		}
		runtime.KeepAlive(keep)
		runtime.ReadMemStats(&after)
		return after.NumGC - before.NumGC
	}
	runtime.GC()
	lower := f.Raise(1 << 30)
	if n := collections(); n != 0 {
		t.Errorf("%d collections while the floor was raised", n)
	}
	lower()
	if n := collections(); n < 5 {
		t.Errorf("%d collections after it was lowered", n)
	}
}

func TestUseHugePages(t *testing.T) {
	if _, err := os.Stat("/sys/kernel/mm/transparent_hugepage"); err != nil {
		t.Skip("needs a kernel with transparent huge pages")
	}
	if !inSubprocess(t) {
		return
	}
	UseHugePages(64 << 20)
	later := make([]byte, 32<<20)
	middle := uintptr(unsafe.Pointer(&later[len(later)/2]))
	mappings, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	inside := false
	for line := range strings.Lines(string(mappings)) {
		var from, to uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &from, &to); err == nil {
			inside = from <= middle && middle < to
		}
		if inside && strings.HasPrefix(line, "VmFlags:") && strings.Contains(line, " hg") {
			return
		}
	}
	t.Error("a later allocation is in a mapping without the huge page advice")
}

// inSubprocess reports whether the test runs in its own process. If not, it runs the test in one,
// because floors and advice last for the lifetime of a process.
func inSubprocess(t *testing.T) bool {
	if os.Getenv("HEAPFLOOR_ALONE") != "" {
		return true
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), "HEAPFLOOR_ALONE=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	return false
}
