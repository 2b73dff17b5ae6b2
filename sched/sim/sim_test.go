package sim

import (
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"muster/conf/settings"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/sched/cyclelog"
	"muster/sched/sim/trace"
	"muster/state"
)

// traceJob returns a trace job. Times are in seconds.
func traceJob(submit, run, limit int64, procs int) trace.Job {
	return trace.Job{Submit: submit, Run: run, Limit: limit, Procs: procs, Held: procs, User: "u"}
}

func run(t interface {
	Helper()
	Fatal(...any)
}, c settings.Cluster, jobs []trace.Job, o Options) *Result {
	t.Helper()
	s := Setup{Cluster: c, Budget: Budget()}
	s.Tasks, _ = Tasks(&trace.Workload{Jobs: jobs}, &c, o)
	r, err := Run(&s)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// starts returns each task's start, in seconds after the first submission.
func starts(r *Result) []int64 {
	out := make([]int64, len(r.Spans))
	for i := range r.Spans {
		out[r.Spans[i].Task] = int64(r.Spans[i].Start-r.FirstSubmit()) / 1000
	}
	return out
}

func TestRun(t *testing.T) {
	for _, c := range []struct {
		name string
		jobs []trace.Job
		o    Options
		want []int64
	}{
		{"in order", []trace.Job{traceJob(0, 60, 60, 4), traceJob(1, 60, 60, 4), traceJob(2, 60, 60, 4)}, Options{}, []int64{0, 60, 120}},
		{"backfilled", []trace.Job{traceJob(0, 600, 600, 3), traceJob(1, 60, 60, 4), traceJob(2, 300, 300, 1)}, Options{}, []int64{0, 600, 2}},
		{"limit too long to backfill", []trace.Job{traceJob(0, 600, 600, 3), traceJob(1, 60, 60, 4), traceJob(2, 300, 900, 1)}, Options{}, []int64{0, 600, 660}},
		{"backfilled when clairvoyant", []trace.Job{traceJob(0, 600, 600, 3), traceJob(1, 60, 60, 4), traceJob(2, 300, 900, 1)}, Options{Clairvoyant: true}, []int64{0, 600, 2}},
		{"time limit ends a job", []trace.Job{traceJob(0, 500, 60, 4), traceJob(1, 60, 60, 4)}, Options{}, []int64{0, 60}},
		{"no limit", []trace.Job{traceJob(0, 90, -1, 4), traceJob(1, 60, 60, 4)}, Options{}, []int64{0, 90}},
		{"not backfilled without a limit", []trace.Job{traceJob(0, 600, 600, 3), traceJob(1, 60, 60, 4), traceJob(2, 300, -1, 1)}, Options{}, []int64{0, 600, 660}},
		{"no limit but clairvoyant", []trace.Job{traceJob(0, 600, 600, 3), traceJob(1, 60, 60, 4), traceJob(2, 300, -1, 1)}, Options{Clairvoyant: true}, []int64{0, 600, 2}},
	} {
		r := run(t, Machine(4), c.jobs, c.o)
		if got := starts(r); !slices.Equal(got, c.want) {
			t.Errorf("%s: starts %v, want %v", c.name, got, c.want)
		}
		if r.Unstarted != 0 || r.Refused != 0 {
			t.Errorf("%s: %d never started, %d starts refused", c.name, r.Unstarted, r.Refused)
		}
	}
}

// For random workloads, CPUs are never overcommitted, every job runs once for its run time, and a
// second run is identical.
func TestRun_Invariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cpus := rapid.IntRange(1, 6).Draw(t, "cpus")
		c := Machine(cpus)
		c.Policy.Order = rapid.SampledFrom([]string{"", partition.OrderBalanced}).Draw(t, "order")
		endEarly := rapid.Bool().Draw(t, "jobs end early")
		var jobs []trace.Job
		at := int64(0)
		for range rapid.IntRange(1, 25).Draw(t, "jobs") {
			at += rapid.Int64Range(0, 200).Draw(t, "gap")
			run := rapid.Int64Range(1, 900).Draw(t, "run")
			limit := run + rapid.Int64Range(0, 900).Draw(t, "over")
			if !endEarly {
				limit = (run + 59) / 60 * 60
				run = limit
			}
			jobs = append(jobs, traceJob(at, run, limit, rapid.IntRange(1, cpus).Draw(t, "procs")))
		}
		r := run(t, c, jobs, Options{})
		// A promise yields only to a job that overtakes it, or to a job ahead that can start early.
		mayPostpone := c.Policy.Order == partition.OrderBalanced || endEarly
		if len(r.Spans) != len(jobs) || r.Unstarted+r.Refused != 0 || !mayPostpone && r.Delays != 0 {
			t.Fatalf("%d of %d jobs ran, %d never started, %d refused, %d promises broken", len(r.Spans), len(jobs), r.Unstarted, r.Refused, r.Delays)
		}
		for i := range r.Spans {
			s := &r.Spans[i]
			held := uint64(0)
			for k := range r.Spans {
				if o := &r.Spans[k]; o.Start <= s.Start && s.Start < o.End {
					held += uint64(o.CPUs)
				}
			}
			if held > r.CPUs || s.Start < s.Submit || s.End-s.Start != job.Time(jobs[s.Task].Run)*1000 {
				t.Fatalf("job %d: %+v, %d CPUs held of %d", s.Job, s, held, r.CPUs)
			}
		}
		if again := run(t, c, jobs, Options{}); again.Hash != r.Hash || !slices.Equal(starts(again), starts(r)) {
			t.Fatal("a second run gave a different result")
		}
	})
}

// gpuCluster returns two nodes with two GPUs each.
func gpuCluster() settings.Cluster {
	c := settings.Cluster{Name: "gpus", Partitions: []partition.Partition{{Name: "main", NodeList: "ALL", Default: true}},
		Policy: partition.Policy{AllocCores: true}}
	for _, name := range []string{"n1", "n2"} {
		n := partition.Node{Name: name, Declared: partition.Hardware{Sockets: 1, CoresPerSocket: 4, ThreadsPerCore: 1, CPUs: 4, MemoryMB: 100}}
		for i := range 2 {
			n.GRES.Devices = append(n.GRES.Devices, gres.Device{Name: "gpu", Type: "a100", Index: i})
		}
		c.Nodes = append(c.Nodes, n)
	}
	return c
}

func TestRunCountsGPUs(t *testing.T) {
	j := traceJob(0, 600, 600, 1)
	j.Request = &job.Request{Size: job.Size{Tasks: 1, CPUsPerTask: 1}, GRES: job.GRESRequest{PerNode: gres.Spec{{Name: "gpu", Count: 2}}}}
	r := run(t, gpuCluster(), []trace.Job{j, j, j}, Options{})
	if r.GPUs != 4 || len(r.Spans) != 3 || r.Spans[0].GPUs != 2 {
		t.Fatalf("%+v", r)
	}
	// Four GPUs are allocated for 600 s, then two for 600 s.
	if got := r.GPUUtilization(); got != 0.75 {
		t.Errorf("allocated %g, want 0.75", got)
	}
}

func TestRun_MultifactorPriority(t *testing.T) {
	c := Machine(1)
	c.Policy.Priority = partition.Priority{Multifactor: true, Age: 1000, MaxAge: 3600, CalcPeriod: 60}
	r := run(t, c, []trace.Job{traceJob(0, 100, 120, 1), traceJob(1, 100, 120, 1), traceJob(2, 100, 120, 1)}, Options{})
	if got := starts(r); !slices.Equal(got, []int64{0, 100, 200}) {
		t.Errorf("starts %v", got)
	}
}

func TestRun_UnstartableJob(t *testing.T) {
	r, err := Run(&Setup{Cluster: Machine(1), Tasks: []Task{{At: epoch, New: []state.NewJob{{Request: job.Request{Partitions: []string{"other"}}}}}}})
	if err != nil || r.Unstarted != 1 {
		t.Errorf("job in an unknown partition: %+v, %v", r, err)
	}
}

func TestTasks(t *testing.T) {
	c := Machine(8)
	list, left := Tasks(&trace.Workload{Jobs: []trace.Job{traceJob(50, 61, 61, 2), traceJob(20, 10, 90, 2), traceJob(30, 0, 90, 2), traceJob(30, 5, 5, 9), traceJob(60, 5, 5, 1)}}, &c, Options{})
	if left != 2 || len(list) != 3 {
		t.Fatalf("%d tasks, %d left out", len(list), left)
	}
	if list[0].At != epoch || list[1].At != epoch+30_000 || list[0].Run != 10_000 {
		t.Errorf("%+v", list)
	}
	if got := list[1].New[0].Request.Timing.Limit; got != 2 {
		t.Errorf("a limit of 61 s is %d minutes, want 2", got)
	}
	Shuffle(list, 5)
	if list[2].At != epoch+40_000 || list[0].At != epoch {
		t.Errorf("shuffled: the first comes at %d, the last at %d", list[0].At, list[2].At)
	}
	list, _ = Tasks(&trace.Workload{Jobs: []trace.Job{traceJob(1, 1, 1, 1), traceJob(2, 1, 1, 1), traceJob(3, 1, 1, 1)}}, &c, Options{From: 1, Count: 1})
	if len(list) != 1 || list[0].At != epoch+1000 {
		t.Errorf("From 1, Count 1: %+v", list)
	}
}

func TestMachine(t *testing.T) {
	c := Machine(93_312)
	cpus := 0
	for i := range c.Nodes {
		cpus += int(c.Nodes[i].Size().CPUs)
	}
	if cpus != 93_312 {
		t.Errorf("%d CPUs", cpus)
	}
}

// Replaying the recorded cycles of a run must produce the same plans.
func TestRecordedCyclesReplay(t *testing.T) {
	log, err := cyclelog.Open(t.TempDir(), 100)
	if err != nil {
		t.Fatal(err)
	}
	c := Machine(4)
	c.Policy.Order = partition.OrderBalanced
	s := Setup{Cluster: c, Budget: Budget(), Record: log}
	s.Tasks, _ = Tasks(&trace.Workload{Jobs: []trace.Job{traceJob(0, 600, 700, 3), traceJob(1, 60, 90, 4), traceJob(2, 300, 400, 1), traceJob(9, 3, 60, 2)}}, &c, Options{})
	r, err := Run(&s)
	if err != nil {
		t.Fatal(err)
	}
	files, err := cyclelog.Files(log.Dir())
	if err != nil || len(files) != r.Cycles {
		t.Fatalf("%d cycles, %d records, %v", r.Cycles, len(files), err)
	}
	starts := 0
	for _, f := range files {
		again, err := cyclelog.Replay(f)
		if err != nil || !again.Same {
			t.Fatalf("%+v, %v", again, err)
		}
		starts += again.Starts
	}
	if starts != 4 {
		t.Errorf("%d starts were replayed, want 4", starts)
	}
}

// On larger clusters a cycle reuses state from the previous one, in the feed and the cache. A
// replay has neither and must still match.
func TestCyclesOnManyNodesReplay(t *testing.T) {
	for _, nodes := range []int{70, 200} {
		for _, order := range []string{partition.OrderSlurm, partition.OrderBalanced} {
			log, err := cyclelog.Open(t.TempDir(), 1000)
			if err != nil {
				t.Fatal(err)
			}
			c := Machine(4)
			rng := rand.New(rand.NewSource(1))
			c.Policy.Order = order
			for n := c.Nodes[0]; len(c.Nodes) < nodes; {
				n.Name = fmt.Sprint("n", len(c.Nodes)+1)
				c.Nodes = append(c.Nodes, n)
			}
			var jobs []trace.Job
			for i := range int64(25) {
				jobs = append(jobs, traceJob(50*i, 1+rng.Int63n(900), 60+rng.Int63n(1800), 1+rng.Intn(4*nodes)>>rng.Intn(5)))
			}
			s := Setup{Cluster: c, Budget: Budget(), Record: log}
			s.Tasks, _ = Tasks(&trace.Workload{Jobs: jobs}, &c, Options{})
			recorded, err := Run(&s)
			if err != nil {
				t.Fatal(err)
			}
			if unrecorded := run(t, c, jobs, Options{}); unrecorded.Hash != recorded.Hash || unrecorded.Refused+unrecorded.Unstarted > 0 {
				t.Errorf("%d nodes, %s: %+v without recording, %+v with", nodes, order, unrecorded.Summary(), recorded.Summary())
			}
			files, err := cyclelog.Files(log.Dir())
			if err != nil || len(files) != recorded.Cycles {
				t.Fatalf("%d cycles, %d records, %v", recorded.Cycles, len(files), err)
			}
			for _, f := range files {
				if again, err := cyclelog.Replay(f); err != nil || !again.Same {
					t.Fatalf("%d nodes, %s: %+v, %v", nodes, order, again, err)
				}
			}
		}
	}
}

// A dependency must still resolve long after its target ended, even though finished jobs are
// purged.
func TestRun_KeepsDependencyTargets(t *testing.T) {
	var jobs []trace.Job
	for i := range int64(2*purgeBatch + 2) {
		j := traceJob(10*i, 5, 60, 1)
		j.ID = i + 1
		jobs = append(jobs, j)
	}
	last := &jobs[len(jobs)-1]
	last.Deps = []job.Dependency{{Kind: job.DependAfterOK, On: 1, Task: job.NoTask}}
	if r := run(t, Machine(1), jobs, Options{}); r.Unstarted != 0 || len(r.Spans) != len(jobs) {
		t.Errorf("%d never ran, %d of %d ended", r.Unstarted, len(r.Spans), len(jobs))
	}
	if r := run(t, Machine(1), jobs, Options{From: 5}); r.Unstarted != 0 {
		t.Error("a dependency on a job outside the simulated range blocks a job")
	}
}

func TestRun_RequeuesAfterGraceTime(t *testing.T) {
	for checkpoints, want := range map[bool][]int64{false: {40, 90, 190}, true: {40, 90, 150}} {
		c := Machine(4)
		high := c.Partitions[0]
		high.Name = "high"
		high.Default = false
		high.PriorityTier = 5
		c.Partitions[0].GraceTime = 30
		c.Partitions = append(c.Partitions, high)
		c.Policy.Preempt = partition.Preemption{Type: partition.PreemptByTier, Mode: partition.PreemptRequeue}
		s := Setup{Cluster: c, Budget: Budget(), Checkpoints: checkpoints}
		s.Tasks, _ = Tasks(&trace.Workload{Jobs: []trace.Job{traceJob(0, 100, 120, 4), traceJob(10, 50, 60, 3)}}, &c, Options{})
		s.Tasks[1].New[0].Request.Partitions = []string{"high"}
		r, err := Run(&s)
		if err != nil {
			t.Fatal(err)
		}
		var ends []int64
		for _, span := range r.Spans {
			ends = append(ends, int64(span.End-r.FirstSubmit())/1000)
		}
		if !slices.Equal(ends, want) {
			t.Errorf("checkpoints %t: attempts end after %v s, want %v", checkpoints, ends, want)
		}
	}
}

// A job suspended by preemption resumes when the preempting job ends, and gets its full run time.
func TestRun_ResumesSuspendedJobs(t *testing.T) {
	c := Machine(4)
	high := c.Partitions[0]
	high.Name = "high"
	high.Default = false
	high.PriorityTier = 5
	c.Partitions = append(c.Partitions, high)
	c.Policy.Preempt = partition.Preemption{Type: partition.PreemptByTier, Mode: partition.PreemptSuspend}
	s := Setup{Cluster: c, Budget: Budget()}
	s.Tasks, _ = Tasks(&trace.Workload{Jobs: []trace.Job{traceJob(0, 100, 120, 4), traceJob(10, 50, 60, 3)}}, &c, Options{})
	s.Tasks[1].New[0].Request.Partitions = []string{"high"}
	r, err := Run(&s)
	if err != nil {
		t.Fatal(err)
	}
	if len(r.Spans) != 2 || r.Refused != 0 {
		t.Fatalf("%+v", r)
	}
	for i, want := range []int64{60, 150} { // in order of end time
		if got := int64(r.Spans[i].End-r.FirstSubmit()) / 1000; got != want || r.Spans[i].State != job.Completed {
			t.Errorf("%+v ends after %d s, want %d", r.Spans[i], got, want)
		}
	}
	if sum := r.Summary(); sum.Area != 100*4+50*3 || sum.MaxSlowdown != 1.5 {
		t.Errorf("%d CPU seconds and slowdown %g; suspended time must not count as run time", sum.Area, sum.MaxSlowdown)
	}
}

// A job that is suspended and resumed at the same instant has two end events, but must end only
// once.
func TestRun_DuplicateEndEvent(t *testing.T) {
	c := Machine(4)
	s := Setup{Cluster: c, Budget: Budget()}
	s.Tasks, _ = Tasks(&trace.Workload{Jobs: []trace.Job{traceJob(0, 100, 120, 4)}}, &c, Options{})
	p, err := newSimulation(&s)
	if err != nil {
		t.Fatal(err)
	}
	for p.advance() {
		if err := p.step(); err != nil {
			t.Fatal(err)
		}
		if len(p.result.Spans) == 0 && len(p.ends) == 1 {
			p.ends.Push(p.ends[0])
		}
	}
	if r := p.finish(); len(r.Spans) != 1 || r.Unstarted != 0 {
		t.Errorf("%d attempts, %d jobs that never ran; want 1 and none", len(r.Spans), r.Unstarted)
	}
}

func TestRun_RefusesNodesWithoutDeclaredHardware(t *testing.T) {
	c := gpuCluster()
	c.Nodes[1] = partition.Node{Name: "n2", Omitted: partition.AllNodeKeys}
	if _, err := Run(&Setup{Cluster: c, Budget: Budget()}); err == nil || !strings.Contains(err.Error(), "node n2") {
		t.Errorf("got %v, want an error about n2", err)
	}
}
