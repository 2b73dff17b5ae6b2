package schedbench

import (
	"fmt"
	"hash/fnv"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"testing"
	"time"

	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/sched/sim"
	"muster/state"
)

// sizeOf is a hundredth of the full size, or the part of it in per cent that
// SCHEDBENCH says.
func sizeOf() Size {
	part, err := strconv.Atoi(os.Getenv("SCHEDBENCH"))
	if err != nil || part < 1 {
		part = 1
	}
	s := Full()
	s.Nodes = s.Nodes * part / 100
	s.Pending = s.Pending * part / 100
	s.Shapes = s.Shapes * part / 100
	return s
}

// cpu is what this process has used, in time on processors.
func cpu() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// timed runs f and reports what it took.
func timed(t *testing.T, what string, f func()) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	c := cpu()
	w := time.Now()
	f()
	c, wall := cpu()-c, time.Since(w)
	runtime.ReadMemStats(&after)
	t.Logf("%-28s %8.1f ms CPU %8.1f ms wall, %d MB allocated, %d MB heap", what, c.Seconds()*1000, wall.Seconds()*1000,
		(after.TotalAlloc-before.TotalAlloc)>>20, after.HeapSys>>20)
}

// TestCycles measures a cold cycle that plans for all jobs, one as a controller makes
// it, and those after 100 ends and 100 submits, and checks that state takes what is
// planned. docs/internals/benchmarks.md has the figures of SCHEDBENCH=100. Short, it leaves the
// first out.
func TestCycles(t *testing.T) { cycles(t, sizeOf()) }

// TestPreemptingCycles is the same where a quarter of the queue preempts a fifth of what runs.
func TestPreemptingCycles(t *testing.T) {
	s := sizeOf()
	s.Preempt = true
	cycles(t, s)
}

// TestEnforcedBlocks is the same where a job waits for room in one block, or in a group of them.
func TestEnforcedBlocks(t *testing.T) {
	s := sizeOf()
	s.BlockSizes = []uint32{blockNodes, 4 * blockNodes, 16 * blockNodes}
	cycles(t, s)
}

func cycles(t *testing.T, s Size) {
	w, err := New(s)
	if err != nil {
		t.Fatal(err)
	}
	f := feed.New()
	m := &sched.Cache{}
	var view *sched.View
	var plan *sched.Plan
	timed(t, "cold view", func() { view = f.Update(w.Snapshot()) })
	if !testing.Short() {
		timed(t, "cold plan for all", func() { plan = view.Plan(w.Now(), sched.Budget{Planned: 1 << 30}) })
		summary(t, w.Snapshot(), plan)
	}
	timed(t, "cold plan of a controller", func() { plan = m.Plan(view, w.Now(), sim.Budget()) })
	summary(t, w.Snapshot(), plan)
	for range 3 {
		commit(t, w, plan)
		w.End(100)
		w.Submit(100)
		timed(t, "view after 100 + 100", func() { view = f.Update(w.Snapshot()) })
		view.Promises = plan.Promises
		timed(t, "quick plan after 100 + 100", func() {
			b := sim.Budget()
			b.Quick = true
			t.Logf("%d quick starts", len(m.Plan(view, w.Now(), b).Starts))
		})
		timed(t, "plan after 100 + 100", func() { plan = m.Plan(view, w.Now(), sim.Budget()) })
		summary(t, w.Snapshot(), plan)
	}
}

// What feed and memory keep from cycle to cycle changes no plan, also on several words of nodes.
func TestWarmPlansAreColdOnes(t *testing.T) {
	s := Full()
	s.Nodes = 200
	s.Pending = 300
	s.Shapes = 60
	w, err := New(s)
	if err != nil {
		t.Fatal(err)
	}
	f := feed.New()
	m := &sched.Cache{}
	b := sched.Budget{Planned: 10}
	for cycle := range 30 {
		warm := m.Plan(f.Update(w.Snapshot()), w.Now(), b)
		cold := feed.New().Update(w.Snapshot()).Plan(w.Now(), b)
		if hashOf(warm) != hashOf(cold) {
			t.Fatalf("the plans of cycle %d differ", cycle)
		}
		commit(t, w, warm)
		w.End(10)
		w.Submit(5)
	}
}

// BenchmarkCold is a plan of the first view that gives all jobs a planned start.
func BenchmarkCold(b *testing.B) {
	w, err := New(sizeOf())
	if err != nil {
		b.Fatal(err)
	}
	view := feed.New().Update(w.Snapshot())
	b.ReportAllocs()
	for b.Loop() {
		view.Plan(w.Now(), sched.Budget{Planned: 1 << 30})
	}
}

// BenchmarkWarm is the view and the plan of a controller after 100 ends and 100
// submits, with the promises of the plan before, as in TestCycles.
func BenchmarkWarm(b *testing.B) { warm(b, func(*World) {}) }

func warm(b *testing.B, prepare func(*World)) {
	w, err := New(sizeOf())
	if err != nil {
		b.Fatal(err)
	}
	prepare(w)
	f := feed.New()
	m := &sched.Cache{}
	plan := m.Plan(f.Update(w.Snapshot()), w.Now(), sim.Budget())
	delays := 0
	b.ReportAllocs()
	for b.Loop() {
		b.StopTimer()
		commit(b, w, plan)
		w.End(100)
		w.Submit(100)
		b.StartTimer()
		view := f.Update(w.Snapshot())
		view.Promises = plan.Promises
		plan = m.Plan(view, w.Now(), sim.Budget())
		delays += len(plan.Delays)
	}
	b.ReportMetric(float64(delays)/float64(b.N), "delays/op")
}

// BenchmarkQuick is BenchmarkWarm for the plan that a controller makes at once, which only starts jobs.
func BenchmarkQuick(b *testing.B) {
	w, err := New(sizeOf())
	if err != nil {
		b.Fatal(err)
	}
	f := feed.New()
	m := &sched.Cache{}
	quick := sim.Budget()
	plan := m.Plan(f.Update(w.Snapshot()), w.Now(), sim.Budget())
	quick.Quick = true
	var longest time.Duration
	early, all := 0, 0
	for b.Loop() {
		b.StopTimer()
		commit(b, w, plan)
		w.End(100)
		w.Submit(100)
		b.StartTimer()
		start := time.Now()
		view := f.Update(w.Snapshot())
		view.Promises = plan.Promises
		early += len(m.Plan(view, w.Now(), quick).Starts)
		longest = max(longest, time.Since(start))
		b.StopTimer()
		plan = m.Plan(view, w.Now(), sim.Budget())
		all += len(plan.Starts)
		b.StartTimer()
	}
	b.ReportMetric(longest.Seconds()*1000, "longest-ms")
	b.ReportMetric(100*float64(early)/float64(max(1, all)), "%-of-starts")
}

func commit(t testing.TB, w *World, plan *sched.Plan) {
	t.Helper()
	w.Displace(plan.Preempt)
	for _, s := range plan.Starts {
		if err := w.Start(s.Job, s.Task, s.Alloc, s.Limit); err != nil {
			t.Fatal(err)
		}
	}
}

// hashOf stands for all that a plan decides and says, so that those of two commits can be compared.
func hashOf(p *sched.Plan) uint64 {
	h := fnv.New64a()
	fmt.Fprint(h, p.Preempt, p.Diagnoses, p.Promises, p.Delays) // cannot fail
	for i := range p.Starts {
		s := &p.Starts[i]
		fmt.Fprint(h, s.Job, s.Task, s.Limit)
		for k := range s.Alloc.Nodes {
			x := &s.Alloc.Nodes[k]
			fmt.Fprint(h, x.Name, x.Cores, x.MemoryMB, len(x.Gres))
		}
	}
	return h.Sum64()
}

func summary(t *testing.T, snap *state.Snapshot, p *sched.Plan) {
	planned, none := 0, 0
	by := map[job.Reason]int{}
	for i := range p.Diagnoses {
		v := &p.Diagnoses[i]
		if v.Planned != 0 {
			planned++
		}
		if len(v.Reasons) == 0 {
			none++
			continue
		}
		by[v.Reasons[0].Reason]++
	}
	t.Logf("%d starts, %d displaced, %d verdicts, %d with a planned start, %d steps; reasons %v; plan %x", len(p.Starts), len(p.Preempt), len(p.Diagnoses), planned, p.Steps, by, hashOf(p))
	if none > 0 {
		t.Errorf("%d verdicts without a reason", none)
	}
	if snap.JobCount() == 0 {
		t.Error("the world is empty")
	}
}
