package property

import (
	"testing"

	"muster/job"
)

// The scheduling cycle that starts the first or the second array task runs a minute late.
func TestArray_LateTasksStayAheadOfLowerPriority(t *testing.T) {
	for _, late := range []job.Time{5, 10} {
		for _, quick := range []bool{false, true} {
			withAndWithoutGrid(t, "", func(t *testing.T, s *testCluster) {
				const all = "nodes=2 exclusive time=5"
				begin := s.Time
				s.quickCycleFirst = quick
				s.Time -= 3 // cancel out the 1 ms that each submission takes
				s.enqueue(all)
				array := s.enqueue(all + " array=1-4")
				lower := s.enqueue(all)
				for s.runCycle(false); s.Snapshot().Job(lower).State == job.Pending; s.advanceMinute() {
					if s.Time == begin+(late-1)*60_000 {
						s.Time += 60_000
					}
				}
				if s.Snapshot().Job(array).State == job.Pending {
					t.Errorf("cycle late at minute %d, quick %t: the lower-priority job started before the last array task", late, quick)
				}
			})
		}
	}
}

func TestArray_QuickCycleKeepsAllTaskPromises(t *testing.T) {
	withAndWithoutGrid(t, "", func(t *testing.T, s *testCluster) {
		s.sbatch("nodes=2 time=5")
		s.sbatch("exclusive time=5 array=1-2")
		long := s.enqueue("time=60")
		s.runCycle(true)
		if s.Snapshot().Job(long).State != job.Pending {
			t.Error("a lower-priority job took the node promised to the second array task")
		}
	})
}
