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
			tc := newSimulation(t, scenario{switches: true}, 4, seed).testCluster
			tc.onPlan = nil
			tc.runToLimit = true
			tc.sbatch("nodelist=n1 ntasks=8 " + busy)
			tc.sbatch("nodelist=n3 ntasks=7 time=60")
			tc.submit(splitOptions("time=5 nodelist=n3"), splitOptions("time=5 nodes=2 exclusive switches=1@10"))
			tc.runCycle(false)
			tc.checkPlannedIn(3, want.minutes)
			tc.advanceMinute()
			if tc.Snapshot().Job(4).State != job.Pending {
				t.Fatalf("%s: job started immediately, want it to wait for a switch", busy)
			}
			if nodes := tc.requireRunningAfter(4, int(want.minutes)).Alloc.Nodes; (nodes[0].Name+nodes[1].Name == "n1n2") != want.near {
				t.Errorf("%s: job runs on unexpected nodes %s and %s", busy, nodes[0].Name, nodes[1].Name)
			}
		}
	}
}
