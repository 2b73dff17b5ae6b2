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
	"muster/sched/view"
	"muster/state"
)

// sizeFromEnv returns the full size scaled to SCHEDBENCH percent (default 1).
func sizeFromEnv() Size {
	percent, err := strconv.Atoi(os.Getenv("SCHEDBENCH"))
	if err != nil || percent < 1 {
		percent = 1
	}
	s := FullSize()
	s.Nodes = s.Nodes * percent / 100
	s.Pending = s.Pending * percent / 100
	s.Shapes = s.Shapes * percent / 100
	return s
}

// cpuTime returns the user and system CPU time that this process has used.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// measure runs f and logs its CPU time, wall time and memory use.
func measure(t *testing.T, label string, f func()) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	c := cpuTime()
	w := time.Now()
	f()
	c, wall := cpuTime()-c, time.Since(w)
	runtime.ReadMemStats(&after)
	t.Logf("%-28s %8.1f ms CPU %8.1f ms wall, %d MB allocated, %d MB heap", label, c.Seconds()*1000, wall.Seconds()*1000,
		(after.TotalAlloc-before.TotalAlloc)>>20, after.HeapSys>>20)
}

// TestCycles times a cold scheduling cycle that plans every job (skipped with -short), a cold
// cycle with the controller's budget, and warm cycles after 100 completions and 100 submissions.
// It also checks that the state machine accepts each plan. SCHEDBENCH=100 selects the full size of
// 10,000 nodes and 100,000 pending jobs.
func TestCycles(t *testing.T) { runCycles(t, sizeFromEnv()) }

// TestPreemptingCycles is TestCycles with a quarter of the queue able to preempt a fifth of the
// running jobs.
func TestPreemptingCycles(t *testing.T) {
	s := sizeFromEnv()
	s.Preempt = true
	runCycles(t, s)
}

// TestReclaimingCycles is TestCycles with a guarantee for every account, so that some jobs reclaim.
func TestReclaimingCycles(t *testing.T) {
	s := sizeFromEnv()
	s.Guarantee = uint64(s.Nodes) / 25
	runCycles(t, s)
}

// TestEnforcedBlocks is TestCycles with each job confined to one block or group of blocks.
func TestEnforcedBlocks(t *testing.T) {
	s := sizeFromEnv()
	s.BlockSizes = []uint32{nodesPerBlock, 4 * nodesPerBlock, 16 * nodesPerBlock}
	runCycles(t, s)
}

func runCycles(t *testing.T, s Size) {
	w, err := New(s)
	if err != nil {
		t.Fatal(err)
	}
	f := feed.New()
	cache := &sched.Cache{}
	var v *view.View
	var plan *sched.Plan
	measure(t, "cold view", func() { v = f.Update(w.Snapshot()) })
	if !testing.Short() {
		measure(t, "cold plan for all", func() { plan = sched.Schedule(v, w.Now(), sched.Budget{Planned: 1 << 30}) })
		summarizePlan(t, w.Snapshot(), plan)
	}
	measure(t, "cold plan of a controller", func() { plan = cache.Schedule(v, w.Now(), sim.Budget()) })
	summarizePlan(t, w.Snapshot(), plan)
	for range 3 {
		commitPlan(t, w, plan)
		w.FinishJobs(100)
		w.Submit(100)
		measure(t, "view after 100 + 100", func() { v = f.Update(w.Snapshot()) })
		v.Promises = plan.Promises
		measure(t, "quick plan after 100 + 100", func() {
			b := sim.Budget()
			b.Quick = true
			t.Logf("%d quick starts", len(cache.Schedule(v, w.Now(), b).Starts))
		})
		measure(t, "plan after 100 + 100", func() { plan = cache.Schedule(v, w.Now(), sim.Budget()) })
		summarizePlan(t, w.Snapshot(), plan)
	}
}

// TestWarmPlansMatchColdPlans checks that the state cached between cycles by the feed and the
// scheduler changes no plan, with enough nodes to span several bitset words.
func TestWarmPlansMatchColdPlans(t *testing.T) {
	s := FullSize()
	s.Nodes = 200
	s.Pending = 300
	s.Shapes = 60
	w, err := New(s)
	if err != nil {
		t.Fatal(err)
	}
	f := feed.New()
	cache := &sched.Cache{}
	b := sched.Budget{Planned: 10}
	for cycle := range 30 {
		warm := cache.Schedule(f.Update(w.Snapshot()), w.Now(), b)
		cold := sched.Schedule(feed.New().Update(w.Snapshot()), w.Now(), b)
		if hashPlan(warm) != hashPlan(cold) {
			t.Fatalf("cycle %d: warm and cold plans differ", cycle)
		}
		commitPlan(t, w, warm)
		w.FinishJobs(10)
		w.Submit(5)
	}
}

// BenchmarkCold measures an uncached cycle that computes a planned start for every job.
func BenchmarkCold(b *testing.B) {
	w, err := New(sizeFromEnv())
	if err != nil {
		b.Fatal(err)
	}
	v := feed.New().Update(w.Snapshot())
	b.ReportAllocs()
	for b.Loop() {
		sched.Schedule(v, w.Now(), sched.Budget{Planned: 1 << 30})
	}
}

// BenchmarkWarm measures the view update and cycle that a controller runs after 100 completions
// and 100 submissions, carrying over the previous plan's promises as TestCycles does.
func BenchmarkWarm(b *testing.B) { benchmarkWarm(b, func(*World) {}) }

func benchmarkWarm(b *testing.B, prepare func(*World)) {
	w, err := New(sizeFromEnv())
	if err != nil {
		b.Fatal(err)
	}
	prepare(w)
	f := feed.New()
	cache := &sched.Cache{}
	plan := cache.Schedule(f.Update(w.Snapshot()), w.Now(), sim.Budget())
	delays := 0
	b.ReportAllocs()
	for b.Loop() {
		b.StopTimer()
		commitPlan(b, w, plan)
		w.FinishJobs(100)
		w.Submit(100)
		b.StartTimer()
		v := f.Update(w.Snapshot())
		v.Promises = plan.Promises
		plan = cache.Schedule(v, w.Now(), sim.Budget())
		delays += len(plan.Delays)
	}
	b.ReportMetric(float64(delays)/float64(b.N), "delays/op")
}

// BenchmarkQuick is BenchmarkWarm for the quick cycle, which a controller runs immediately and
// which only starts jobs.
func BenchmarkQuick(b *testing.B) {
	w, err := New(sizeFromEnv())
	if err != nil {
		b.Fatal(err)
	}
	f := feed.New()
	cache := &sched.Cache{}
	quick := sim.Budget()
	plan := cache.Schedule(f.Update(w.Snapshot()), w.Now(), sim.Budget())
	quick.Quick = true
	var longest time.Duration
	early, all := 0, 0
	for b.Loop() {
		b.StopTimer()
		commitPlan(b, w, plan)
		w.FinishJobs(100)
		w.Submit(100)
		b.StartTimer()
		start := time.Now()
		v := f.Update(w.Snapshot())
		v.Promises = plan.Promises
		early += len(cache.Schedule(v, w.Now(), quick).Starts)
		longest = max(longest, time.Since(start))
		b.StopTimer()
		plan = cache.Schedule(v, w.Now(), sim.Budget())
		all += len(plan.Starts)
		b.StartTimer()
	}
	b.ReportMetric(longest.Seconds()*1000, "longest-ms")
	b.ReportMetric(100*float64(early)/float64(max(1, all)), "%-of-starts")
}

func commitPlan(t testing.TB, w *World, plan *sched.Plan) {
	t.Helper()
	w.Preempt(plan.Preempt)
	for _, s := range plan.Starts {
		if err := w.Start(s.Job, s.Task, s.Alloc, s.Limit); err != nil {
			t.Fatal(err)
		}
	}
}

// hashPlan hashes a plan's decisions and diagnoses, so that plans can be compared across commits.
func hashPlan(p *sched.Plan) uint64 {
	h := fnv.New64a()
	fmt.Fprint(h, p.Preempt, p.Diagnoses, p.Promises, p.Delays) // cannot fail
	for i := range p.Starts {
		s := &p.Starts[i]
		fmt.Fprint(h, s.Job, s.Task, s.Limit)
		for k := range s.Alloc.Nodes {
			x := &s.Alloc.Nodes[k]
			fmt.Fprint(h, x.Name, x.Cores, x.MemoryMB, len(x.GRES))
		}
	}
	return h.Sum64()
}

func summarizePlan(t *testing.T, snap *state.Snapshot, p *sched.Plan) {
	planned, unexplained := 0, 0
	byReason := map[job.Reason]int{}
	for i := range p.Diagnoses {
		d := &p.Diagnoses[i]
		if d.Planned != 0 {
			planned++
		}
		if len(d.Reasons) == 0 {
			unexplained++
			continue
		}
		byReason[d.Reasons[0].Reason]++
	}
	t.Logf("%d starts, %d preemptions, %d diagnoses, %d with a planned start, %d steps; reasons %v; plan %x", len(p.Starts), len(p.Preempt), len(p.Diagnoses), planned, p.Steps, byReason, hashPlan(p))
	if unexplained > 0 {
		t.Errorf("%d diagnoses have no pending reason", unexplained)
	}
	if snap.JobCount() == 0 {
		t.Error("snapshot has no jobs")
	}
}
