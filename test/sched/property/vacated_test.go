package property

import (
	"strings"
	"testing"

	"muster/job"
	"muster/state"
)

// A small job is promised a gap before the head of the queue. Nodes become free early, but that
// promise keeps the head from taking them. Then the small job moves to a third node.
func TestBackfill_VacatedNodesGoToHigherQOS(t *testing.T) {
	const conf = "[priority]\nqos_tier = true\n[[node]]\nnames = \"n3\"\ncpus = 8\nmemory = 8000\n"
	const high = " qos=high exclusive exclude=n3"
	for name, first := range map[string]string{
		"plain":      "nodes=2 time=20",
		"array":      "nodes=2 time=20 array=1-3",
		"throttled":  "nodes=2 time=20 array=1-3%1",
		"partitions": "nodes=2 time=20 array=1-3 partition=main,short",
		"components": "time=20 : time=20",
		"shortened":  "nodes=2 time=500 time-min=20",
	} {
		t.Run(name, func(t *testing.T) {
			withAndWithoutGrid(t, conf, func(t *testing.T, tc *testCluster) {
				if _, err := tc.Sacctmgr(t, 0, "add qos high priority=10"); err != nil {
					t.Fatal(err)
				}
				tc.reserveAt(tc.Time+200*60_000, "r", "Nodes=ALL Duration=60")
				running := []*job.Job{tc.sbatch("exclusive nodelist=n1 time=10"), tc.sbatch("exclusive nodelist=n2 time=30"), tc.sbatch("exclusive nodelist=n3 time=60")}
				tc.submitf("%s", strings.ReplaceAll(first, " :", high+" :")+high)
				tc.submitf("qos=high exclusive time=15")
				lower := tc.submitf("exclude=n3 time=5")
				tc.runCycle(false)
				for _, j := range running {
					tc.endNow(j)
				}
				tc.runCycle(false)
				if tc.Snapshot().Job(lower).State != job.Pending {
					t.Error("the job of the lower QOS has started")
				}
				if p := tc.preview(); len(p.Starts) > 0 || len(p.Delays) > 0 && p.Delays[0].Job != lower {
					t.Errorf("the next plan starts %v and delays %v", p.Starts, p.Delays)
				}
			})
		})
	}
}

// endNow ends a single-node job.
func (tc *testCluster) endNow(j *job.Job) {
	tc.commit(&state.AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: j.Alloc.Nodes[0].Name, Ended: true, Released: true, At: tc.Time})
}
