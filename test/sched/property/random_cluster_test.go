package property

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"muster/sched"
	"muster/sched/cyclelog"
)

// forEachRandomRun calls f with count simulations (ten times as many with MUSTER_FULL) and the
// number of jobs to submit. Each has a random scenario, number of nodes and queue length, and
// nodes of random sizes if the scenario allows that.
func forEachRandomRun(t *testing.T, count int, f func(s *simulation, jobs int)) {
	if os.Getenv("MUSTER_FULL") != "" {
		count *= 10
	}
	all := scenarios()
	names := slices.Sorted(maps.Keys(all))
	for seed := range count {
		r := rand.New(rand.NewPCG(uint64(seed), 30))
		name := names[r.IntN(len(names))]
		nodes := 4 + 2*r.IntN(4)
		jobs := 12 * (1 + r.IntN(3))
		c := all[name]
		c.uneven = !c.dependsOnNodeSize()
		t.Run(fmt.Sprint(seed, "-", name), func(t *testing.T) {
			s := newSimulation(t, c, nodes, seed)
			s.trace = testing.Verbose()
			f(s, jobs)
		})
	}
}

// dependsOnNodeSize reports whether the scenario counts on 8 cores and 4 GPUs in each node.
func (c *scenario) dependsOnNodeSize() bool {
	return c.gres != "" || strings.Contains(fmt.Sprint(c.options), enforceBinding) || strings.Contains(fmt.Sprint(c.reservations), "CORES")
}

// On random clusters, backfill delays no job ahead, resources that become free go to the first job
// that can use them, nothing is allocated twice and no job starves. See runOracles.
func TestRandomClusters_SatisfyOracles(t *testing.T) {
	forEachRandomRun(t, 40, (*simulation).run)
}

// A cycle that was planned with a warm cache is reproduced exactly from its record, which holds
// only the serialized state.
func TestRandomClusters_ReplayIsExact(t *testing.T) {
	const interval = 7 // odd, so that quick and full cycles alternate
	forEachRandomRun(t, 6, func(s *simulation, jobs int) {
		log, err := cyclelog.Open(s.t.TempDir(), 1)
		if err != nil {
			s.t.Fatal(err)
		}
		cycles := 0
		s.onPlan = func(p *sched.Plan) {
			s.runOracles(p)
			cycles++
			if cycles%interval == 0 {
				s.checkReplay(log, p)
			}
		}
		s.run(jobs)
	})
}

// checkReplay records p in a log that keeps one cycle, and replays it.
func (s *simulation) checkReplay(log *cyclelog.Log, p *sched.Plan) {
	v := s.feed.Update(s.Snapshot())
	if p.Shortlist != nil { // the recorded cycle has only its own diagnoses
		v = v.Only(p.Shortlist)
		p = s.cache.Schedule(v, s.Time, s.budget)
	}
	if err := log.AddView(s.Snapshot(), v, s.Time, s.budget, p); err != nil {
		s.t.Fatal(err)
	}
	files, err := cyclelog.Files(log.Dir())
	if err != nil {
		s.t.Fatal(err)
	}
	result, err := cyclelog.Replay(files[0])
	if err != nil {
		s.t.Fatal(err)
	}
	if !result.Same {
		s.t.Fatalf("replay: the cycle at %ds differs: %s", s.seconds(s.Time), result.Difference)
	}
}
