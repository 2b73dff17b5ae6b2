package property

import (
	"testing"

	"muster/job"
)

// The plan that starts the first task, or the second, is made a minute late.
func TestLateTasksStayAheadOfLowerJobs(t *testing.T) {
	for _, late := range []job.Time{5, 10} {
		for _, quick := range []bool{false, true} {
			onBothSearches(t, "", func(t *testing.T, s *site) {
				const all = "nodes=2 exclusive time=5"
				begin := s.Time
				s.quickFirst = quick
				s.Time -= 3 // the submits take no time
				s.enqueue(all)
				array := s.enqueue(all + " array=1-4")
				lower := s.enqueue(all)
				for s.plan(false); s.Snapshot().Job(lower).State == job.Pending; s.minute() {
					if s.Time == begin+(late-1)*60_000 {
						s.Time += 60_000
					}
				}
				if s.Snapshot().Job(array).State == job.Pending {
					t.Errorf("late in minute %d, quick %t: the lower job starts before the last task", late, quick)
				}
			})
		}
	}
}

func TestAQuickPlanKeepsTheRoomOfAllTasks(t *testing.T) {
	onBothSearches(t, "", func(t *testing.T, s *site) {
		s.sbatch("nodes=2 time=5")
		s.sbatch("exclusive time=5 array=1-2")
		long := s.enqueue("time=60")
		s.plan(true)
		if s.Snapshot().Job(long).State != job.Pending {
			t.Error("a lower job has the node of the second task")
		}
	})
}
