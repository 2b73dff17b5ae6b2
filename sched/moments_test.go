package sched

import (
	"math/rand/v2"
	"testing"

	"muster/job"
	"muster/partition"
)

// Behind hundreds of running jobs, planned ones and a reservation the search finds the start that trying each minute does.
func TestTheEarliestStartAmongManyEnds(t *testing.T) {
	const nodes, cores = 4, 64
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 0))
		w := newWorld(nodes, cores)
		w.Policy.DefMemory.MB = 10
		for range nodes * cores {
			w.submit(ask(1, job.Minutes(1+r.IntN(500))))
		}
		w.apply(w.plan())
		w.Reservations = []*partition.Reservation{{Name: "r", Start: w.now + 510*minute, End: w.now + 540*minute, Period: 200 * minute,
			Nodes: []job.NodeID{2}, Users: []string{"root"}}}
		for range 20 {
			w.submit(ask(uint32(1+r.IntN(nodes*cores)), job.Minutes(1+r.IntN(100))))
		}
		c := newCycle(&w.View, w.now, Budget{})
		for _, x := range w.Pending {
			try, want := c.trialOf(x.Class, 0, nil), second(w.now)
			for want < w.now+10_000*minute && !fits(c, try, want) {
				want += minute
			}
			s, ok := c.soonest(try)
			if !ok || s.start != want {
				t.Fatalf("seed %d, job %d: planned (%t) in %d minutes, want %d", seed, x.Job.ID, ok, (s.start-w.now)/minute, (want-w.now)/minute)
			}
			c.take(&s, -1)
		}
	}
}
