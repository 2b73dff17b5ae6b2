package property

import (
	"testing"

	"muster/job"
)

// One node of each leaf is free at first; a whole leaf after so many minutes.
func TestComponentsWaitForTheirSwitches(t *testing.T) {
	for busy, want := range map[string]struct {
		minutes job.Time
		near    bool
	}{"time=4": {4, true}, "time=60": {10, false}} {
		for seed := range 2 {
			s := newSearch(t, scenario{switches: true}, 4, seed).site
			s.watch = nil
			s.toTheLimit = true
			s.sbatch("nodelist=n1 ntasks=8 " + busy)
			s.sbatch("nodelist=n3 ntasks=7 time=60")
			s.submit(optionsIn("time=5 nodelist=n3"), optionsIn("time=5 nodes=2 exclusive switches=1@10"))
			s.plan(false)
			s.plannedIn(3, want.minutes)
			s.minute()
			if s.Snapshot().Job(4).State != job.Pending {
				t.Fatalf("%s: it starts at once", busy)
			}
			if nodes := s.runsAfter(4, int(want.minutes)).Alloc.Nodes; (nodes[0].Name+nodes[1].Name == "n1n2") != want.near {
				t.Errorf("%s: it runs on %s and %s", busy, nodes[0].Name, nodes[1].Name)
			}
		}
	}
}
