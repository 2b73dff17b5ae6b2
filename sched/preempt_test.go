package sched

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/accounting"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/sched/view"
)

// byQOS makes jobs of QOS high preempt those of low.
func byQOS(w *world, mode partition.PreemptMode) {
	w.Policy.Preempt = partition.Preemption{Type: partition.PreemptByQOS, Mode: mode}
	w.Registry = &accounting.Registry{QOS: []*accounting.QOS{{Name: "high", Priority: 10, Preempt: []string{"low"}}, {Name: "low"}, {Name: "mid", Priority: 5}}}
}

// of is a job of a QOS with so many tasks on one node.
func of(qos string, tasks uint32) func(*job.Job) {
	return func(j *job.Job) {
		ask(tasks, 60)(j)
		j.QOS = qos
		j.Request.Size.MinNodes, j.Request.Size.MaxNodes = 1, 1
		j.Request.Requeue = true
	}
}

func victims(p *Plan) []job.ID {
	var out []job.ID
	for _, v := range p.Preempt {
		out = append(out, v.Victim)
	}
	slices.Sort(out)
	return out
}

// The cheapest set of victims is taken, none that is not needed, and the job starts
// when they are gone.
func TestDisplacesTheCheapest(t *testing.T) {
	w := newWorld(2, 8)
	byQOS(w, partition.PreemptRequeue)
	old := w.submit(of("low", 8))
	w.apply(w.plan())
	w.now += 10 * minute // it has more to lose
	small, young := w.submit(of("low", 2)), w.submit(of("low", 4))
	mid := w.submit(of("mid", 2))
	w.apply(w.plan())
	w.now += minute
	high := w.submit(of("high", 4))
	p := w.plan()
	if got := victims(p); !slices.Equal(got, []job.ID{young}) {
		t.Fatalf("victims %v, want job %d; not %d, %d and %d", got, young, old, small, mid)
	}
	if v := p.Preempt[0]; v.For != high || !v.Requeue || v.Grace != 0 {
		t.Errorf("preemption %+v", v)
	}
	if v := p.verdict(high); v.Planned != view.CeilSecond(w.now+view.Overrun) || !slices.Equal(v.Nodes, []job.NodeID{2}) {
		t.Errorf("planned %+v, want on n2 as soon as job %d is gone", v, young)
	}
	w.end(young)
	wantStarts(t, w.plan(), high)
}

func TestWhoIsDisplaced(t *testing.T) {
	for _, c := range []struct {
		name string
		set  func(*world, *job.Job) // of the victim
		want bool
	}{
		{"a lower QOS", func(*world, *job.Job) {}, true},
		{"one that is not in the list", func(_ *world, j *job.Job) { j.QOS = "mid" }, false},
		{"one of its own QOS", func(w *world, j *job.Job) { j.QOS = "high" }, false},
		{"one of its own QOS, of lower priority, where that says so", func(w *world, j *job.Job) {
			j.QOS, j.Priority, w.Registry.QOS[0].Within = "high", 1, true
		}, true},
		{"one of its own QOS, of as high a priority", func(w *world, j *job.Job) {
			j.QOS, j.Priority, w.Registry.QOS[0].Within = "high", 9, true
		}, false},
		{"a lower QOS, of higher priority, where that counts", func(w *world, j *job.Job) { j.Priority, w.Registry.QOS[0].ByPriority = 10, true }, false},
		{"a lower QOS, of lower priority, where that counts", func(w *world, j *job.Job) { j.Priority, w.Registry.QOS[0].ByPriority = 8, true }, true},
		{"one of its own QOS, of lower priority, where the cluster says so", func(w *world, j *job.Job) {
			j.QOS, j.Priority, w.Policy.Preempt.Within = "high", 1, true
		}, true},
		{"one of its own QOS, of as high a priority, where the cluster says so", func(w *world, j *job.Job) {
			j.QOS, j.Priority, w.Policy.Preempt.Within = "high", 9, true
		}, false},
		{"a lower QOS, of higher priority, where that counts in the cluster", func(w *world, j *job.Job) { j.Priority, w.Policy.Preempt.ByPriority = 10, true }, false},
		{"of a QOS that is never displaced", func(w *world, _ *job.Job) { w.Registry.QOS[1].PreemptMode = partition.PreemptOff }, false},
		{"where the cluster displaces nobody", func(w *world, _ *job.Job) { w.Policy.Preempt.Type = "" }, false},
		{"within its exempt time", func(w *world, _ *job.Job) { w.Policy.Preempt.ExemptTime = 120 }, false},
		{"after its exempt time", func(w *world, _ *job.Job) { w.Policy.Preempt.ExemptTime = 60 }, true},
		{"within that of its QOS", func(w *world, _ *job.Job) { w.Registry.QOS[1].PreemptExemptTime = accounting.AtMost(120) }, false},
		{"that ends already", func(_ *world, j *job.Job) { j.Cancel = &job.Cancel{} }, false},
		{"a component whose first one has ended", func(_ *world, j *job.Job) { j.Het.Leader = 77 }, false},
		{"a lower tier", func(w *world, j *job.Job) {
			w.Policy.Preempt.Type = partition.PreemptByTier
			w.Partitions[0].PriorityTier = 0
			j.Request.Partitions = []string{"debug"}
		}, true},
		{"a lower tier, of higher priority, where that counts", func(w *world, j *job.Job) {
			w.Policy.Preempt.Type, w.Policy.Preempt.ByPriority = partition.PreemptByTier, true
			w.Partitions[0].PriorityTier, j.Priority = 0, 10
			j.Request.Partitions = []string{"debug"}
		}, false},
		{"a lower tier, of as high a priority, where that counts", func(w *world, j *job.Job) {
			w.Policy.Preempt.Type, w.Policy.Preempt.ByPriority = partition.PreemptByTier, true
			w.Partitions[0].PriorityTier, j.Priority = 0, 9
			j.Request.Partitions = []string{"debug"}
		}, true},
		{"the same tier", func(w *world, j *job.Job) {
			w.Policy.Preempt.Type = partition.PreemptByTier
		}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(1, 8)
			w.Partitions = append(w.Partitions, view.Partition{Partition: &partition.Partition{Name: "top", PriorityTier: 1, Nodes: []job.NodeID{1}}, Nodes: []int{0}})
			byQOS(w, partition.PreemptCancel)
			id := w.submit(func(j *job.Job) { of("low", 8)(j) })
			victim := w.Pending[0].Job
			w.apply(w.plan())
			w.now += minute
			c.set(w, victim)
			w.expire() // holds the victim anew
			w.submit(func(j *job.Job) {
				of("high", 8)(j)
				j.Priority, j.Request.Partitions = 9, []string{"top"}
			})
			p := w.plan()
			if got := slices.Equal(victims(p), []job.ID{id}); got != c.want {
				t.Errorf("displaced %v: %v, want %v", victims(p), got, c.want)
			}
		})
	}
}

// Grace time puts off the start; while a job waits for it, nobody else is
// preempted for it.
func TestGraceTime(t *testing.T) {
	w := newWorld(2, 8)
	byQOS(w, partition.PreemptRequeue)
	w.Registry.QOS[1].GraceTime = 90
	a, b := w.submit(of("low", 8)), w.submit(of("low", 8))
	w.apply(w.plan())
	w.now += minute
	high := w.submit(of("high", 8))
	p := w.plan()
	ends := view.CeilSecond(w.now + 90_000 + view.Overrun)
	if len(p.Preempt) != 1 || p.Preempt[0].Grace != 90 || p.verdict(high).Planned != ends {
		t.Fatalf("preempted %+v of %d and %d, planned %d, want %d", p.Preempt, a, b, p.verdict(high).Planned, ends)
	}
	w.cancel(p.Preempt[0].Victim, w.now+90_000)
	w.now += 30_000
	if p = w.plan(); len(p.Preempt) > 0 {
		t.Fatalf("displaces %+v too, while job %d is about to end", p.Preempt, a)
	}
}

// loss is what a set of running jobs loses, by CPU milliseconds and a minute for each CPU:
// that of QOS mid counts first.
func (w *world) loss(set []job.ID) (out [2]uint64) {
	for _, id := range set {
		j, class := w.jobOf(id), 1
		if j.QOS == "mid" {
			class = 0
		}
		out[class] += uint64(j.Alloc.CPUs) * uint64(w.now-j.Times.Start+minute)
	}
	return out
}

// without is the world with some running jobs gone.
func (w *world) without(set []job.ID) *world {
	spared := *w
	spared.runs = slices.Clone(w.runs)
	for _, id := range set {
		spared.end(id)
	}
	return &spared
}

// In random worlds all sets of jobs are tried that might make room: the one that is
// preempted is the cheapest of those without which the other starts, and it is preempted if
// there is one.
func TestDisplacesTheCheapestOfAllSets(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorld(rapid.IntRange(1, 3).Draw(rt, "hosts"), 8)
		byQOS(w, partition.PreemptRequeue)
		w.Registry.QOS[0].Preempt = []string{"low", "mid"}
		for range rapid.IntRange(1, 7).Draw(rt, "running") {
			w.submit(of(rapid.SampledFrom([]string{"low", "low", "mid", "other"}).Draw(rt, "qos"), rapid.Uint32Range(1, 8).Draw(rt, "tasks")))
			w.apply(w.plan())
			w.now += minute * job.Time(rapid.IntRange(0, 3).Draw(rt, "minutes"))
		}
		w.Pending = nil
		var rivals []job.ID
		for i := range w.runs {
			if w.runs[i].of.QOS != "other" {
				rivals = append(rivals, w.runs[i].Job)
			}
		}
		high := w.submit(func(j *job.Job) {
			of("high", rapid.Uint32Range(1, 12).Draw(rt, "want"))(j)
			if rapid.Bool().Draw(rt, "several nodes") {
				j.Request.Size.MinNodes, j.Request.Size.MaxNodes = 0, 0
			}
		})
		got := victims(w.plan())
		var best []job.ID
		found := false
		for bits := range 1 << len(rivals) {
			var set []job.ID
			for i, id := range rivals {
				if bits>>i&1 == 1 {
					set = append(set, id)
				}
			}
			a, b := w.loss(set), w.loss(best)
			if found && slices.Compare(a[:], b[:]) >= 0 || !slices.Contains(started(w.without(set).plan()), high) {
				continue
			}
			best, found = set, true
		}
		a, b := w.loss(got), w.loss(best)
		if a != b || len(got) > 0 && !slices.Contains(started(w.without(got).plan()), high) {
			rt.Fatalf("jobs %v are displaced and lose %v; the cheapest are %v with %v", got, a, best, b)
		}
	})
}

// Who is suspended gives cores alone: nobody is for a job that needs the memory or the
// devices, or lets the node boot.
func TestSuspendingFreesCoresAlone(t *testing.T) {
	for _, c := range []struct {
		name string
		want func(*job.Request)
		ok   bool
	}{
		{"cores", func(*job.Request) {}, true},
		{"memory", func(r *job.Request) { r.Memory = job.Memory{Per: job.MemoryPerNode, MB: 2500} }, false},
		{"devices", func(r *job.Request) { r.GRES.PerNode = gres.Spec{{Name: "gpu", Count: 2}} }, false},
		{"a node that is to boot", func(r *job.Request) { r.Reboot = true }, false},
	} {
		w := newWorld(1, 8)
		byQOS(w, partition.PreemptSuspend)
		low := w.submit(func(j *job.Job) {
			of("low", 8)(j)
			j.Request.Memory = job.Memory{Per: job.MemoryPerNode, MB: 2000}
			j.Request.GRES.PerNode = gres.Spec{{Name: "gpu", Count: 3}}
		})
		w.apply(w.plan())
		w.now += minute
		w.submit(func(j *job.Job) {
			of("high", 2)(j)
			c.want(j.Request)
		})
		p := w.plan()
		if got := slices.Equal(victims(p), []job.ID{low}); got != c.ok || got && !p.Preempt[0].Suspend {
			t.Errorf("for %s: %+v", c.name, p.Preempt)
		}
	}
}

// Many cheap jobs whose going would not help do not hide a dear one whose going does.
func TestDisplacesWhereItHelps(t *testing.T) {
	const hosts = 300
	w := newWorld(hosts, 8)
	byQOS(w, partition.PreemptRequeue)
	on := func(node int, qos string, tasks uint32) job.ID {
		return w.submit(func(j *job.Job) {
			of(qos, tasks)(j)
			j.Request.Placement.Nodes = []string{w.Nodes[node].Host.Node.Name}
		})
	}
	for i := range hosts - 1 {
		on(i, "mid", 7)
		on(i, "low", 1)
	}
	dear := on(hosts-1, "low", 8)
	w.apply(w.plan())
	w.now += minute
	if len(w.Pending) > 0 {
		t.Fatalf("%d jobs wait, want that all run", len(w.Pending))
	}
	w.submit(of("high", 8))
	if got := victims(w.plan()); !slices.Equal(got, []job.ID{dear}) {
		t.Errorf("displaced %v, want job %d", got, dear)
	}
}

// Who was suspended for others goes on when they are gone, unless somebody has suspended
// him, too.
func TestSuspendedJobsGoOn(t *testing.T) {
	for _, halted := range []bool{false, true} {
		w := newWorld(1, 8)
		id := w.submit(func(j *job.Job) { j.Request.Size.Tasks = 8 })
		w.apply(w.plan())
		of := w.runs[0].of
		of.State, of.Alloc.AdminSuspended = job.Suspended, halted
		of.Alloc.Nodes[0].PreemptSuspended = true
		w.Nodes[0].Allocs[0].PreemptSuspended, w.PreemptSuspended = true, 1
		if p := w.plan(); slices.Equal(p.Resume, []job.ID{id}) == halted {
			t.Errorf("suspended by somebody: %t; jobs %v go on", halted, p.Resume)
		}
	}
}

func TestAJobPreemptsThousands(t *testing.T) {
	const nodes, cores = 140, 16
	for _, mode := range []partition.PreemptMode{partition.PreemptRequeue, partition.PreemptSuspend} {
		w := newWorld(nodes, cores)
		byQOS(w, mode)
		for range nodes * cores {
			w.submit(of("low", 1))
		}
		w.apply(w.plan())
		const tasks = (nodes - 1) * cores
		w.submit(func(j *job.Job) { ask(tasks, 60)(j); j.QOS = "high" })
		if n := len(w.plan().Preempt); n != tasks {
			t.Errorf("%v: %d victims, want %d", mode, n, tasks)
		}
	}
}
