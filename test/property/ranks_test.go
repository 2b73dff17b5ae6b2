package property

import (
	"testing"

	"muster/job"
)

func TestALargeJobThatCannotPreemptStopsNoSmallOne(t *testing.T) {
	onBothSearches(t, `preempt = "partition_prio"`+urgent, func(t *testing.T, s *site) {
		s.sbatch("nodes=2 cpus-per-task=4 time=60 partition=urgent")
		s.sbatch("nodes=2 cpus-per-task=4 time=60")
		s.sbatch("cpus-per-task=8 time=5 partition=urgent")
		s.runsAfter(s.sbatch("cpus-per-task=2 time=10 partition=urgent").ID, 1)
	})
}

func TestAJobComesBeforeThoseThatItMayPreempt(t *testing.T) {
	s := newPair(t, `preempt = "qos"`)
	for _, line := range []string{"add qos high preempt=normal", "add qos other"} {
		if _, err := s.Sacctmgr(t, 0, line); err != nil {
			t.Fatal(err)
		}
	}
	for _, qos := range []string{"other", "normal", "high", "high"} {
		s.enqueue("exclusive time=5 qos=" + qos)
	}
	s.plan(false)
	s.runsAfter(1, 0)
	s.runsAfter(3, 0)
}

func TestNoJobGoesOnUnderAHigherOneThatIsSuspended(t *testing.T) {
	const top = "\n[[partition]]\nname = \"top\"\npriority_tier = 99\n"
	onBothSearches(t, "preempt = \"partition_prio\"\npreempt_mode = \"SUSPEND\""+urgent+top, func(t *testing.T, s *site) {
		low := s.sbatch("nodelist=n1 cpus-per-task=8 time=600").ID
		middle := s.runsAfter(s.sbatch("nodes=2 cpus-per-task=8 time=60 partition=urgent").ID, 1).ID
		s.runsAfter(s.sbatch("nodelist=n2 cpus-per-task=8 time=5 partition=top").ID, 1)
		s.runsAfter(middle, 6)
		if s.Snapshot().Job(low).State != job.Suspended {
			t.Error("the lowest job is not suspended")
		}
	})
}

// A suspended job keeps its GPUs, for as much longer as it stands still.
func TestNobodyIsSuspendedWhoseGPUsAJobAheadWaitsFor(t *testing.T) {
	onBothSearches(t, "preempt = \"partition_prio\"\npreempt_mode = \"SUSPEND\""+urgent, func(t *testing.T, s *site) {
		s.sbatch("nodes=2 cpus-per-task=8 gres=gpu:4 time=10")
		id := s.sbatch("gres=gpu:4 time=60 partition=urgent").ID
		s.sbatch("cpus-per-task=4 time=5 array=1-100%1 partition=urgent")
		s.runsAfter(id, 11)
	})
}
