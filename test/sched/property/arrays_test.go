package property

import (
	"testing"

	"muster/job"
)

// The scheduling cycle that starts the first or the second array task runs a minute late.
func TestArray_LateTasksStayAheadOfLowerPriority(t *testing.T) {
	for _, late := range []job.Time{5, 10} {
		for _, quick := range []bool{false, true} {
			withAndWithoutGrid(t, "", func(t *testing.T, tc *testCluster) {
				const all = "nodes=2 exclusive time=5"
				begin := tc.Time
				tc.quickCycleFirst = quick
				tc.Time -= 3 // cancel out the 1 ms that each submission takes
				tc.enqueue(all)
				array := tc.enqueue(all + " array=1-4")
				lower := tc.enqueue(all)
				for tc.runCycle(false); tc.Snapshot().Job(lower).State == job.Pending; tc.advanceMinute() {
					if tc.Time == begin+(late-1)*60_000 {
						tc.Time += 60_000
					}
				}
				if tc.Snapshot().Job(array).State == job.Pending {
					t.Errorf("cycle late at minute %d, quick %t: the lower-priority job started before the last array task", late, quick)
				}
			})
		}
	}
}

func TestArray_QuickCycleKeepsAllTaskPromises(t *testing.T) {
	withAndWithoutGrid(t, "", func(t *testing.T, tc *testCluster) {
		tc.sbatch("nodes=2 time=5")
		tc.sbatch("exclusive time=5 array=1-2")
		long := tc.enqueue("time=60")
		tc.runCycle(true)
		if tc.Snapshot().Job(long).State != job.Pending {
			t.Error("a lower-priority job took the node promised to the second array task")
		}
	})
}
