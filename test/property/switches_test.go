package property

import (
	"testing"

	"muster/job"
)

// At first one node on each leaf switch is free; a whole leaf becomes free when the job on n1
// ends.
func TestSwitches_HetJobComponentsWait(t *testing.T) {
	for busy, want := range map[string]struct {
		minutes job.Time
		near    bool
	}{"time=4": {4, true}, "time=60": {10, false}} {
		for seed := range 2 {
			s := newSimulation(t, scenario{switches: true}, 4, seed).testCluster
			s.onPlan = nil
			s.runToLimit = true
			s.sbatch("nodelist=n1 ntasks=8 " + busy)
			s.sbatch("nodelist=n3 ntasks=7 time=60")
			s.submit(splitOptions("time=5 nodelist=n3"), splitOptions("time=5 nodes=2 exclusive switches=1@10"))
			s.runCycle(false)
			s.checkPlannedIn(3, want.minutes)
			s.advanceMinute()
			if s.Snapshot().Job(4).State != job.Pending {
				t.Fatalf("%s: job started immediately, want it to wait for a switch", busy)
			}
			if nodes := s.requireRunningAfter(4, int(want.minutes)).Alloc.Nodes; (nodes[0].Name+nodes[1].Name == "n1n2") != want.near {
				t.Errorf("%s: job runs on unexpected nodes %s and %s", busy, nodes[0].Name, nodes[1].Name)
			}
		}
	}
}
