package sched

import (
	"math/rand"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/limits"
)

// anyGrid is a world whose plans are made on the grid, however small it is: some
// jobs run, others wait.
func anyGrid(t *rapid.T) *world {
	w := anyWorld(t)
	for range rapid.IntRange(1, 10).Draw(t, "running") {
		w.submit(anyJob(t))
	}
	w.apply(w.plan())
	w.Pending = nil
	for range rapid.IntRange(1, 14).Draw(t, "waiting") {
		w.submit(anyJob(t))
	}
	return w
}

// Each job that is placed on the grid gets the first column in which looking at
// every node would have placed it: outlines, totals and proofs rule nothing out that
// fits.
func TestAScanMissesNothing(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := anyGrid(rt)
		c := newCycle(&w.View, w.now, Budget{GridNodes: 1, Planned: 1000})
		for i := range w.Pending {
			j, cl := w.Pending[i].Job, w.Pending[i].Class
			part := rapid.IntRange(0, 1).Draw(rt, "partition")
			tr := c.trialOf(cl, part, nil)
			if tr.rows == nil || len(tr.absent) > 0 {
				continue
			}
			s, ok := c.soonest(tr)
			for _, at := range c.grid.start {
				if ok && at >= s.start {
					break
				}
				if fits(c, tr, at) {
					rt.Fatalf("job %d of %+v fits at %d, the grid says %d %v", j.ID, j.Request.Size, at, s.start, ok)
				}
			}
			if ok {
				c.take(&s, -1)
			}
		}
		gridIsTrue(rt, c)
	})
}

// The same where block sizes are enforced, with a block that lies across two words of nodes.
func TestAScanMissesNoBlock(t *testing.T) {
	for seed := range int64(20) {
		dice, w := rand.New(rand.NewSource(seed)), newWorld(72, 4)
		inBlocks(w, 6, true)
		w.Topologies[0].Sizes = []uint32{6, 24}
		for range 200 {
			w.submit(ask(1, job.Minutes(1+dice.Intn(90))))
		}
		w.apply(w.plan())
		c := newCycle(&w.View, w.now, Budget{GridNodes: 1, Planned: 1000})
		for range 25 {
			r, nodes := &job.Request{}, uint32(2+dice.Intn(1+dice.Intn(32)))
			r.Timing.Limit = job.Minutes(1 + dice.Intn(40))
			r.Size = job.Size{MinNodes: nodes, MaxNodes: nodes, TasksPerNode: 1, CPUsPerTask: 3}
			switch dice.Intn(4) {
			case 0:
				r.Size = job.Size{Tasks: nodes, CPUsPerTask: 3}
			case 1:
				r.Size.MinNodes, r.Size.MaxNodes, r.Placement.Segment = 12, 12, 4
			}
			tr := c.trialOf(NewClass(r), 0, nil)
			s, ok := c.soonest(tr)
			first := slices.IndexFunc(c.grid.start, func(at job.Time) bool { return fits(c, tr, at) })
			if !ok || first < 0 || s.start != c.grid.start[first] {
				t.Fatalf("seed %d: %+v first fits in column %d, the grid says %d %v", seed, r.Size, first, c.grid.from(s.start), ok)
			}
			c.take(&s, -1)
		}
	}
}

// The same over several words of nodes, many of them twins, for jobs that ask for tasks or GPUs in all, for licences or
// for whole nodes, beside a reservation that recurs.
func TestAScanMissesNothingOnManyNodes(t *testing.T) {
	for seed := range int64(6) {
		dice, w := rand.New(rand.NewSource(seed)), newWorld(140, 8)
		w.Reservations = []*partition.Reservation{{Name: "r", Start: w.now + 50*minute, End: w.now + 70*minute, Period: 100 * minute, Users: []string{"root"}}}
		for id := range job.NodeID(40) {
			w.Reservations[0].Nodes = append(w.Reservations[0].Nodes, id+50)
		}
		for range 30 {
			w.submit(ask(uint32(1+dice.Intn(80)), job.Minutes(1+dice.Intn(45))))
		}
		w.apply(w.plan())
		c := newCycle(&w.View, w.now, Budget{GridNodes: 1, Planned: 1000})
		for range 40 {
			r := &job.Request{Size: job.Size{Tasks: uint32(1 + dice.Intn(1+dice.Intn(700)))}}
			r.Timing.Limit = job.Minutes(1 + dice.Intn(40))
			switch dice.Intn(6) {
			case 0:
				r.Size.Tasks, r.GRES.PerJob = 0, gres.Spec{{Name: "gpu", Count: uint64(1 + dice.Intn(400))}}
			case 1:
				r.Licenses = "foo:3"
			case 2:
				r.Placement.Sharing = job.Exclusive
			case 3:
				r.Memory = job.Memory{Per: job.MemoryPerCPU, MB: 700}
			}
			tr := c.trialOf(NewClass(r), 0, nil)
			s, ok := c.soonest(tr)
			first := slices.IndexFunc(c.grid.start, func(at job.Time) bool { return fits(c, tr, at) })
			if !ok || first < 0 || s.start != c.grid.start[first] {
				t.Fatalf("seed %d: %+v first fits in column %d, the scan says %d %v", seed, r, first, c.grid.from(s.start), ok)
			}
			c.take(&s, -1)
		}
	}
}

// fits looks at every node.
func fits(c *cycle, t *trial, at job.Time) bool {
	rows := t.rows
	t.rows = nil
	defer func() { t.rows = rows }()
	_, ok := c.at(t, at, t.limit, false)
	return ok
}

// gridIsTrue compares the sets, and the outlines of both pictures, with what the lines give.
func gridIsTrue(t *rapid.T, c *cycle) {
	kept := c.grid
	c.nowRoom, c.asideRoom = nowSets{}, nowSets{}
	fresh := newGrid(c.now)
	fresh.scale = kept.scale
	if fresh.drawAllNow(c.finder); !slices.Equal(kept.now.sets, fresh.now.sets) {
		t.Fatal("the grid that was kept is not the one that its lines give")
	}
	outlinesAreTrue(t, c)
	if c.kept != nil {
		c.carefully(func() (spot, bool) { outlinesAreTrue(t, c); return spot{}, true })
	}
}

func outlinesAreTrue(t *rapid.T, c *cycle) {
	o := c.outlinesNow()
	for _, x := range []struct {
		*outline
		of resource
	}{{&o.cores, coresIn}, {&o.gpus, c.gpusIn}} {
		c.drawOutline(x.outline, 0, members(0, len(c.lines)), x.of)
		for node := range c.lines {
			for level, want := range c.outlooksOf(node, x.of) {
				if got := x.words[0][level][node]; got != want {
					t.Fatalf("node %d, level %d: %+v was kept, its line gives %+v", node, level, got, want)
				}
			}
		}
	}
}

// While promises are kept, given up and bettered, outlines are those of their pictures,
// and the sets are of the free one.
func TestTheGridFollowsPromises(t *testing.T) {
	kept := 0
	rapid.Check(t, func(rt *rapid.T) {
		w := anyGrid(rt)
		b := Budget{GridNodes: 1, Planned: 8}
		w.keep(w.Plan(w.now, b))
		w.now += job.Time(rapid.IntRange(0, 3).Draw(rt, "later")) * 30_000
		w.expire()
		if rapid.Bool().Draw(rt, "ahead") {
			w.ahead(anyJob(rt))
		}
		for i := range w.Pending {
			w.Pending[i].know(&limits.Subject{})
		}
		c := newCycle(&w.View, w.now, b)
		order := c.order()
		c.pinAll(order)
		if c.promises != nil {
			c.promises.bettered = rapid.SampledFrom([]int{0, alwaysBettered}).Draw(rt, "bettered")
		}
		gridIsTrue(rt, c)
		for i := range order {
			c.look(&order[i])
			gridIsTrue(rt, c)
		}
		kept += len(c.given)
	})
	if kept == 0 {
		t.Error("no promise was kept")
	}
}

// What is taken and given back leaves no trace.
func TestTakingBackRestoresTheGrid(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := anyGrid(rt)
		c := newCycle(&w.View, w.now, Budget{GridNodes: 1})
		s := spot{start: second(w.now + job.Time(rapid.IntRange(0, 5000).Draw(rt, "start"))*minute/2), placed: make([]placement.Assignment, 1)}
		s.end = s.start + job.Time(rapid.IntRange(1, 5000).Draw(rt, "length"))*minute
		s.placed[0].Candidate = rapid.IntRange(0, len(w.Nodes)-1).Draw(rt, "node")
		s.placed[0].Resources = placement.Resources{Cores: 1, MemoryMB: 500, Devices: []int64{1}}
		gridIsTrue(rt, c)
		now := slices.Clone(c.grid.now.sets)
		c.take(&s, -1)
		gridIsTrue(rt, c)
		c.take(&s, 1)
		if gridIsTrue(rt, c); !slices.Equal(now, c.grid.now.sets) {
			rt.Fatal("the grid is another than before")
		}
	})
}

// The column that a moment falls in is worked out, not looked up.
func TestColumnsAreFoundByTheirWidths(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		now := job.Time(rapid.Int64Range(0, 4e12).Draw(t, "now"))
		g := newGrid(now)
		moments := slices.Clone(g.start)
		for range 20 {
			moments = append(moments, now+job.Time(rapid.Int64Range(-1e6, 8e9).Draw(t, "later")))
		}
		for _, at := range append(moments, never) {
			if want, _ := slices.BinarySearch(g.start, at); g.from(at) != want {
				t.Fatalf("now %d: %d is in column %d, not %d", now, at, g.from(at), want)
			}
		}
	})
}
