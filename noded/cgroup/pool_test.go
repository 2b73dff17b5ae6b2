package cgroup

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"
)

// newTestPool creates a pool with its own tree.
func newTestPool(t *testing.T) *Pool {
	t.Helper()
	tree := openTree(t)
	if tree.v2 == "" {
		t.Skip("needs a cgroup v2 hierarchy to reuse groups")
	}
	p := NewPool(tree)
	t.Cleanup(p.Close)
	return p
}

// acquire acquires a slot that is removed when the test ends, if it still exists.
func acquire(t *testing.T, p *Pool, l Limits) *Slot {
	t.Helper()
	s, err := p.Acquire(l)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if cgroups.PathExists(s.v2) {
			killGroup(t, s.Group)
			s.Group.Remove()
		}
	})
	return s
}

// release releases a slot the way noded does and returns its usage.
func release(t *testing.T, s *Slot) Stats {
	t.Helper()
	used := s.FinalStats()
	if err := s.Remove(); err != nil {
		t.Fatal(err)
	}
	return used
}

// spin uses 200 ms of CPU time in a slot.
func spin(t *testing.T, s *Slot) {
	t.Helper()
	m := join(t, s.Group, "spin")
	if m.readLine() != "spinning" || m.readLine() != "spun" || m.wait() != 0 {
		t.Fatal("spin workload did not run")
	}
}

func TestPool_ReusesGroups(t *testing.T) {
	p := newTestPool(t)
	first := acquire(t, p, Limits{MemoryMB: 64, PIDs: 20})
	spin(t, first)
	if used := release(t, first); used.UserUS+used.SystemUS < 50_000 {
		t.Errorf("the first job used %+v", used)
	}
	second := acquire(t, p, Limits{MemoryMB: 128, PIDs: 10})
	second.Share()() // shared briefly, as by a finished step
	if second.name != first.name {
		t.Fatalf("the second job has %s, want %s again", second.name, first.name)
	}
	if used := second.FinalStats(); used != (Stats{}) {
		t.Errorf("second job has usage %+v before it started", used)
	}
	third := acquire(t, p, Limits{MemoryMB: 128, PIDs: 10})
	if third.name == second.name {
		t.Error("two jobs have one group")
	}
	release(t, second)
	if fourth := acquire(t, p, Limits{MemoryMB: 128, PIDs: 10}); fourth.name != second.name {
		t.Error("group was not reused after sharing ended")
	}
}

// A reused group gets each job's memory limit, whether higher or lower.
func TestPool_UpdatesLimits(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector takes more memory than the limits of this test leave")
	}
	p := newTestPool(t)
	name := ""
	for i, c := range []struct {
		limit uint64
		use   int
		dies  bool
	}{{100, 60, false}, {40, 60, true}, {200, 120, false}, {100, 60, false}} {
		s := acquire(t, p, Limits{MemoryMB: c.limit})
		if i > 0 && s.name != name {
			t.Fatalf("job %d has another group", i)
		}
		name = s.name
		m := join(t, s.Group, "memory "+strconv.Itoa(c.use))
		if died := m.wait() == syscall.SIGKILL; died != c.dies {
			t.Errorf("job %d with %d of %d MB: died %v", i, c.use, c.limit, died)
		}
		if used := release(t, s); used.OOMKills > 0 != c.dies {
			t.Errorf("job %d: OOMKills = %d, want nonzero: %v", i, used.OOMKills, c.dies)
		}
	}
}

// Each case makes a group unfit for reuse.
func TestPool_DoesNotReuse(t *testing.T) {
	p := newTestPool(t)
	device := filepath.Join(t.TempDir(), "d")
	if err := unix.Mknod(device, unix.S_IFCHR|0o600, int(unix.Mkdev(unusedMajor, 1))); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		workload string
		with     Limits
		do       func(*Slot)
	}{
		{"is shared", Limits{MemoryMB: 64}, func(s *Slot) { s.Share() }},
		{"is shared by one of two", Limits{MemoryMB: 64}, func(s *Slot) {
			s.Share()
			end := s.Share()
			end()
			end()
		}},
		{"was killed", Limits{MemoryMB: 64}, func(s *Slot) { s.Kill(t.Context()) }},
		{"was frozen", Limits{MemoryMB: 64}, func(s *Slot) { s.Freeze(true) }},
		{"has device rules", Limits{MemoryMB: 64, DeniedDevices: []string{device}}, func(*Slot) {}},
		{"has groups below", Limits{MemoryMB: 64}, func(s *Slot) { os.Mkdir(filepath.Join(s.v2, "below"), 0o755) }},
		{"has memory left", Limits{MemoryMB: 64}, func(s *Slot) {
			name := "/dev/shm/" + s.name + "." + strconv.Itoa(os.Getpid())
			t.Cleanup(func() { os.Remove(name) })
			m := join(t, s.Group, "-", "/bin/sh", "-c", "read go; head -c 3000000 /dev/zero >"+name)
			m.wait()
			if st, err := os.Stat(name); err != nil || st.Size() != 3_000_000 {
				t.Fatal(err)
			}
		}},
		{"other limits", Limits{MemoryMB: 64, PIDs: 5}, func(*Slot) {}},
	} {
		s := acquire(t, p, c.with)
		c.do(s)
		release(t, s)
		next := acquire(t, p, Limits{MemoryMB: 64})
		if next.name == s.name {
			t.Errorf("%s: group was reused", c.workload)
		}
		next.retire()
		release(t, next)
	}
}

func TestSlot_RemoveBusy(t *testing.T) {
	p := newTestPool(t)
	s := acquire(t, p, Limits{MemoryMB: 64})
	m := join(t, s.Group, "sleep")
	if m.readLine() != "asleep" {
		t.Fatal("sleep workload did not start")
	}
	s.FinalStats()
	if err := s.Remove(); !errors.Is(err, ErrBusy) {
		t.Errorf("Remove with a process in the slot = %v, want ErrBusy", err)
	}
	killGroup(t, s.Group)
	m.wait()
	if err := s.Remove(); err != nil {
		t.Error(err)
	}
	// Usage after the last reading is unknown, so the group has no valid base for another job.
	if next := acquire(t, p, Limits{MemoryMB: 64}); next.name == s.name {
		t.Error("group was reused although its counters kept running")
	}
}

func TestPool_FindAndSweepAfterRestart(t *testing.T) {
	p := newTestPool(t)
	first := acquire(t, p, Limits{MemoryMB: 64})
	spin(t, first)
	release(t, first)
	mine := acquire(t, p, Limits{MemoryMB: 64})
	free := acquire(t, p, Limits{MemoryMB: 64})
	release(t, free)
	lost := acquire(t, p, Limits{PIDs: 9})
	m := join(t, lost.Group, "sleep")

	tree, err := Open("", p.tree.BaseDirs())
	if err != nil {
		t.Fatal(err)
	}
	later := NewPool(tree)
	found := later.Find(mine.ID())
	if found == nil || found.name != mine.name {
		t.Fatalf("%q: found %+v", mine.ID(), found)
	}
	if used := found.FinalStats(); used != (Stats{}) {
		t.Errorf("usage of the previous job was counted: %+v", used)
	}
	for _, id := range []string{"", "slot_999 0 0 0", "../x 0 0 0", "slot_/../../x 0 0 0", strings.Fields(mine.ID())[0]} {
		if s := later.Find(id); s != nil {
			t.Errorf("%q: found %s", id, s.name)
		}
	}
	if busy := later.Sweep([]string{mine.ID()}); len(busy) != 1 || busy[0] != lost.name {
		t.Errorf("busy %q, want %s", busy, lost.name)
	}
	if cgroups.PathExists(free.v2) || !cgroups.PathExists(mine.v2) {
		t.Errorf("after Sweep: free group exists = %v, job's group exists = %v", cgroups.PathExists(free.v2), cgroups.PathExists(mine.v2))
	}
	p.free = nil // the other pool has removed them
	fresh := acquire(t, later, Limits{MemoryMB: 64})
	if fresh.name == mine.name || fresh.name == lost.name {
		t.Errorf("new slot %s is already in use", fresh.name)
	}
	killGroup(t, lost.Group)
	m.wait()
}
