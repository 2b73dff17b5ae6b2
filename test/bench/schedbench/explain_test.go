package schedbench

import (
	"regexp"
	"slices"
	"testing"

	"muster/job"
	"muster/sched"
	"muster/sched/explain"
	"muster/sched/feed"
	"muster/sched/limits"
	"muster/sched/predict"
	"muster/sched/probe"
	"muster/sched/sim"
	"muster/sched/view"
)

// TestExplanationsMatchPlan checks, for jobs throughout a mixed queue, that an explanation has the
// planned start and first reason of the real cycle, and that it starts earlier without its blockers. It may put
// Resources before Priority only if the job would start no earlier with the queue to itself.
func TestExplanationsMatchPlan(t *testing.T) {
	w, err := New(Size{Nodes: 200, Pending: 200, Shapes: 100, Reservations: 4, FillPercent: 97, IdlePercent: 3})
	if err != nil {
		t.Fatal(err)
	}
	budget := sched.Budget{Planned: 100}
	v := feed.New().Update(w.Snapshot())
	plan := sched.Schedule(v, w.Now(), budget)
	cache := &probe.Cache{} // earlier explanations must leave no trace in it
	badText := regexp.MustCompile(`\b1 (nodes|CPUs|GPUs)\b|\d{10}| -\d|%!`)
	isPending := func(id job.ID) bool {
		return slices.ContainsFunc(v.Pending, func(p view.PendingJob) bool { return p.Summary.ID == id })
	}
	for i := 0; i < len(plan.Diagnoses); i += 5 {
		d := plan.Diagnoses[i]
		x, ok := cache.Explain(v, w.Now(), budget, d.Job)
		if !ok {
			t.Fatalf("job %d has no explanation", d.Job)
		}
		want := d.Reasons[0].Reason
		if want == job.ReasonPriority && x.Reasons[0].Reason == job.ReasonResources && startWithout(v, w.Now(), budget, d.Job, isPending) >= d.Planned {
			want = job.ReasonResources
		}
		if x.Planned != d.Planned || !slices.Equal(x.Nodes, d.Nodes) || x.Reasons[0].Reason != want {
			t.Errorf("job %d: explained as %+v, but diagnosed as %+v", d.Job, x, d)
		}
		if d.Planned != 0 && x.Never {
			t.Errorf("job %d has a planned start, but can never start", d.Job)
		}
		isBlocker := func(id job.ID) bool {
			return slices.ContainsFunc(x.Blockers, func(b explain.Blocker) bool { return b.Job == id })
		}
		if d.Planned != 0 && len(x.Blockers) > 0 && x.MoreBlockers == 0 && startWithout(v, w.Now(), budget, d.Job, isBlocker) >= d.Planned {
			t.Errorf("job %d starts no earlier than %d without %+v", d.Job, d.Planned, x.Blockers)
		}
		for _, s := range x.Suggestions {
			if s.Start >= limits.FarFuture || d.Planned != 0 && s.Start >= d.Planned {
				t.Errorf("job %d is planned at %d, but got the suggestion %+v", d.Job, d.Planned, s)
			}
		}
		for _, r := range x.Reasons {
			if badText.MatchString(r.Detail) {
				t.Errorf("job %d: malformed reason %q", d.Job, r.Detail)
			}
		}
	}
}

// startWithout returns the start of a job once some others are gone.
func startWithout(v *view.View, now job.Time, budget sched.Budget, id job.ID, isGone func(job.ID) bool) job.Time {
	plan := sched.Schedule(v.Without(view.Removal{Jobs: func(other job.ID) bool { return other != id && isGone(other) }}), now, budget)
	for _, d := range plan.Diagnoses {
		if d.Job == id {
			return view.OrNever(d.Planned)
		}
	}
	return now
}

// BenchmarkExplain measures the view, explanation and likely wait that muster why needs, for a job at the
// head, in the middle and at the tail of the queue, without and with the caches of an earlier call.
func BenchmarkExplain(b *testing.B) {
	w, err := New(sizeFromEnv())
	if err != nil {
		b.Fatal(err)
	}
	queue := sched.Schedule(feed.New().Update(w.Snapshot()), w.Now(), sim.Budget()).Diagnoses
	for _, position := range []struct {
		name  string
		first int
		step  int
	}{{"head", 0, 1}, {"middle", len(queue) / 2, 1}, {"tail", len(queue) - 1, -1}} {
		var f *feed.Feed
		var cache *probe.Cache
		for _, mode := range []string{"cold", "warm"} {
			b.Run(position.name+"/"+mode, func(b *testing.B) {
				const jobs = 10
				start := cpuTime()
				for i := 0; b.Loop(); i++ {
					if mode == "cold" || f == nil {
						f = feed.New()
						cache = &probe.Cache{}
					}
					id := queue[position.first+position.step*(i%jobs)].Job
					v := f.Update(w.Snapshot())
					if x, _ := cache.Explain(v, w.Now(), sim.Budget(), id); !x.Never && x.Ahead <= predict.MaxAhead {
						predict.LikelyWait(cache, v, nil, w.Now(), id)
					}
				}
				b.ReportMetric(float64((cpuTime()-start).Milliseconds())/float64(b.N), "cpu-ms/op")
			})
		}
	}
}

// BenchmarkGuarantees measures the report behind muster quota and scontrol show job, without and with the view
// of an earlier call, and the explanation of a GPU job.
func BenchmarkGuarantees(b *testing.B) {
	size := sizeFromEnv()
	size.Guarantee = uint64(size.Nodes) / 25
	w, err := New(size)
	if err != nil {
		b.Fatal(err)
	}
	newFeed := func() *feed.Feed { return feed.NewExcluding(func(*job.Job) bool { return true }) }
	measure := func(name string, work func(i int)) {
		b.Run(name, func(b *testing.B) {
			start := cpuTime()
			for i := 0; b.Loop(); i++ {
				work(i)
			}
			b.ReportMetric(float64((cpuTime()-start).Milliseconds())/float64(b.N), "cpu-ms/op")
		})
	}
	warm := newFeed()
	report := probe.ReportGuarantees(warm.Update(w.Snapshot()), w.Now())
	b.Logf("%d nodes, %d running jobs, %d charged", size.Nodes, len(slices.Collect(w.Snapshot().AllocatedJobs())), len(report.Jobs))
	measure("report/cold", func(int) { probe.ReportGuarantees(newFeed().Update(w.Snapshot()), w.Now()) })
	measure("report/warm", func(int) { probe.ReportGuarantees(warm.Update(w.Snapshot()), w.Now()) })

	v := feed.New().Update(w.Snapshot())
	gpuJobs := slices.DeleteFunc(slices.Clone(v.Pending), func(p view.PendingJob) bool { return p.Info.MinUsage.Get("gres/gpu") == 0 })
	cache := &probe.Cache{}
	var cycles sched.Cache
	measure("cycle", func(int) { cycles.Schedule(v, w.Now(), sim.Budget()) })
	measure("explain", func(i int) { cache.Explain(v, w.Now(), sim.Budget(), gpuJobs[i%len(gpuJobs)].Summary.ID) })
}
