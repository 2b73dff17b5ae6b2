package fit

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/internal/schedtest"
	"muster/sched/profile"
	"muster/sched/view"
)

// columnStarts returns the times at which the grid's columns begin, by letting a scan of an idle
// node try them all.
func columnStarts() []job.Time {
	f := newTestFinder(schedtest.NewView(1, 1), true)
	var starts []job.Time
	f.profile.EarliestFit(queryOf(f, &job.Request{}).demand(), profile.Window{}, func(start job.Time, _ profile.Mask) bool {
		starts = append(starts, start)
		return false
	})
	return slices.Compact(starts)
}

// timesEvery returns count times that begin with schedtest.Now.
func timesEvery(step job.Time, count int) []job.Time {
	times := make([]job.Time, count)
	for i := range times {
		times[i] = schedtest.Now + job.Time(i)*step
	}
	return times
}

// reserveEarliest checks that Earliest finds the first of the given times at which a job fits, or
// nothing if it fits at none of them, and reserves the slot. It reports whether there was one.
func reserveEarliest(t rapid.TB, f *Finder, q *Query, times []job.Time) bool {
	t.Helper()
	want := view.Never
	if i := slices.IndexFunc(times, func(start job.Time) bool { return fitsAt(f, q, start) }); i >= 0 {
		want = times[i]
	}
	s, ok := f.Earliest(q, profile.Window{})
	if !ok {
		s.Start = view.Never
	}
	if s.Start != want {
		t.Fatalf("earliest start = %d, want %d; request: %+v", s.Start, want, q.request())
	}
	if ok {
		if !f.IsFree(q, &s) {
			t.Fatalf("slot %+v is not free; request: %+v", s, q.request())
		}
		f.Reserve(&s)
	}
	return ok
}

// Gap summaries, totals and the bounds from earlier jobs rule out no column in which a job fits.
func TestEarliest_FindsFirstColumn(t *testing.T) {
	columns := columnStarts()
	rapid.Check(t, func(t *rapid.T) {
		f := drawFinder(t, true)
		for _, q := range drawQueries(t, f) {
			if q.filter != nil && !q.LacksRequiredNodes() {
				reserveEarliest(t, f, q, columns)
			}
		}
	})
}

// One block spans two mask words.
func TestEarliest_FindsFirstColumnInBlocks(t *testing.T) {
	columns := columnStarts()
	for seed := range uint64(20) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			v := schedtest.NewView(72, 4)
			schedtest.SetBlocks(v, 6, 6, 24)
			occupyCores(v, rng, 200, 90)
			f := newTestFinder(v, true)
			for range 25 {
				nodes := 2 + rng.Uint32N(1+rng.Uint32N(32))
				r := &job.Request{Size: job.Size{MinNodes: nodes, MaxNodes: nodes, TasksPerNode: 1, CPUsPerTask: 3}}
				r.Timing.Limit = job.Minutes(1 + rng.IntN(40))
				switch rng.IntN(4) {
				case 0:
					r.Size = job.Size{Tasks: nodes, CPUsPerTask: 3}
				case 1:
					r.Size.MinNodes = 12
					r.Size.MaxNodes = 12
					r.Placement.Segment = 4
				}
				if !reserveEarliest(t, f, queryOf(f, r), columns) {
					t.Fatalf("request %+v never fits", r)
				}
			}
		})
	}
}

// The cluster spans three mask words, has many identical nodes and has a recurring reservation.
func TestEarliest_FindsFirstColumnOnManyNodes(t *testing.T) {
	columns := columnStarts()
	for seed := range uint64(6) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			v := schedtest.NewView(140, 8)
			reservation := &partition.Reservation{Name: "r", Start: schedtest.Now + 50*view.Minute, End: schedtest.Now + 70*view.Minute, Period: 100 * view.Minute}
			for id := range job.NodeID(40) {
				reservation.Nodes = append(reservation.Nodes, 50+id)
			}
			v.Reservations = []*partition.Reservation{reservation}
			for first := 0; first < len(v.Nodes); first += 5 {
				r := placement.Resources{Cores: 1 + rng.IntN(8), MemoryMB: 800, Devices: []int64{0}}
				until := schedtest.Now + job.Time(1+rng.IntN(45))*view.Minute
				for node := first; node < first+5; node++ {
					schedtest.Occupy(v, node, r, until)
				}
			}

			f := newTestFinder(v, true)
			for range 40 {
				r := &job.Request{Size: job.Size{Tasks: 1 + rng.Uint32N(1+rng.Uint32N(700))}}
				r.Timing.Limit = job.Minutes(1 + rng.IntN(40))
				switch rng.IntN(6) {
				case 0:
					r.Size.Tasks = 0
					r.GRES.PerJob = gres.Spec{{Name: "gpu", Count: 1 + rng.Uint64N(400)}}
				case 1:
					r.Licenses = "foo:3"
				case 2:
					r.Placement.Sharing = job.Exclusive
				case 3:
					r.Memory = job.Memory{Per: job.MemoryPerCPU, MB: 700}
				}
				if !reserveEarliest(t, f, queryOf(f, r), columns) {
					t.Fatalf("request %+v never fits", r)
				}
			}
		})
	}
}

// occupyCores fills the first cores of a cluster with one job each, which ends after a random
// number of minutes.
func occupyCores(v *view.View, rng *rand.Rand, cores, maxMinutes int) {
	for i := range cores {
		until := schedtest.Now + job.Time(1+rng.IntN(maxMinutes))*view.Minute
		schedtest.Occupy(v, i/v.Nodes[0].Host.Cores, placement.Resources{Cores: 1, MemoryMB: 10, Devices: []int64{0}}, until)
	}
}

// Without the grid, the search finds the first minute behind hundreds of running jobs, backfill
// reservations and a recurring advance reservation.
func TestEarliest_FindsFirstMinuteAmongManyEnds(t *testing.T) {
	const (
		nodes = 4
		cores = 64
	)
	minutes := timesEvery(view.Minute, 10_000)
	for seed := range uint64(20) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			v := schedtest.NewView(nodes, cores)
			v.Policy.DefMemory.MB = 10
			v.Reservations = []*partition.Reservation{{Name: "r", Start: minutes[510], End: minutes[540], Period: 200 * view.Minute, Nodes: []job.NodeID{2}}}
			occupyCores(v, rng, nodes*cores, 500)
			f := newTestFinder(v, false)
			for range 20 {
				r := &job.Request{Size: job.Size{Tasks: 1 + rng.Uint32N(nodes*cores)}}
				r.Timing.Limit = job.Minutes(1 + rng.IntN(100))
				if !reserveEarliest(t, f, queryOf(f, r), minutes) {
					t.Fatalf("request %+v never fits", r)
				}
			}
		})
	}
}

// All times in the drawn cluster are multiples of 15 seconds, and all its jobs end within a day.
func TestEarliest_FindsFirstTimeWithoutGrid(t *testing.T) {
	times := timesEvery(15*view.Second, 4*24*60)
	rapid.Check(t, func(t *rapid.T) {
		f := drawFinder(t, false)
		for _, q := range drawQueries(t, f) {
			if f.Infeasible(q) == nil {
				reserveEarliest(t, f, q, times)
			}
		}
	})
}

// The failures of earlier jobs rule out only jobs that do not fit.
func TestNow_MatchesTimelines(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := drawFinder(t, true)
		for _, q := range drawQueries(t, f) {
			want := fitsAt(f, q, f.now)
			if rapid.Bool().Draw(t, "held") {
				if lacks := f.Lacks(q); (lacks == nil) != want {
					t.Fatalf("Lacks = %v, but fits = %t; request: %+v", lacks, want, q.request())
				}
				continue
			}
			s, got := f.Now(q)
			if got != want {
				t.Fatalf("Now = %t, want %t; request: %+v", got, want, q.request())
			}
			if got {
				f.Reserve(&s)
			}
		}
	})
}

// A search for the full time limit says nothing about an immediate start with --time-min.
func TestNow_ShortensLimitAfterEarliest(t *testing.T) {
	v := schedtest.NewView(1, 8)
	v.Reservations = []*partition.Reservation{{Name: "r", Start: schedtest.Now + 10*view.Minute, End: schedtest.Now + 40*view.Minute, Nodes: []job.NodeID{1}}}
	f := newTestFinder(v, false)
	q := queryOf(f, &job.Request{Timing: job.Timing{Limit: 60, MinLimit: 5}})
	f.Earliest(q, profile.Window{})
	if s, ok := f.Now(q); !ok || s.Limit != 10 {
		t.Errorf("Now = %+v, %t; want a slot of 10 minutes", s, ok)
	}
}

// A search that skips some time proves nothing about that time, for its own class or a larger one.
func TestEarliest_LateWindowDoesNotBoundOtherSearches(t *testing.T) {
	for _, useGrid := range []bool{false, true} {
		f := newTestFinder(schedtest.NewView(1, 8), useGrid)
		short := queryOf(f, &job.Request{Timing: job.Timing{Limit: 5}})
		long := queryOf(f, &job.Request{Timing: job.Timing{Limit: 10}})
		from := f.now + 30*view.Minute
		if s, ok := f.Earliest(short, profile.Window{From: from}); !ok || s.Start < from {
			t.Errorf("grid %t: Earliest from %d = %+v, %t", useGrid, from, s, ok)
		}
		for _, q := range []*Query{short, long} {
			if s, _ := f.Earliest(q, profile.Window{}); s.Start != f.now {
				t.Errorf("grid %t: a job of %d minutes starts at %d, want now", useGrid, q.Limit, s.Start)
			}
		}
	}
}
