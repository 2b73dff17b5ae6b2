package property

import (
	"testing"

	"muster/job"
)

func TestPreempt_BlockedLargeJobDoesNotBlockSmallJob(t *testing.T) {
	withAndWithoutGrid(t, `preempt = "partition_prio"`+urgentPartition, func(t *testing.T, tc *testCluster) {
		tc.sbatch("nodes=2 cpus-per-task=4 time=60 partition=urgent")
		tc.sbatch("nodes=2 cpus-per-task=4 time=60")
		tc.sbatch("cpus-per-task=8 time=5 partition=urgent")
		tc.requireRunningAfter(tc.sbatch("cpus-per-task=2 time=10 partition=urgent").ID, 1)
	})
}

func TestPreempt_PreemptorIsQueuedBeforePreemptees(t *testing.T) {
	tc := newTwoNodeCluster(t, `preempt = "qos"`)
	for _, line := range []string{"add qos high preempt=normal", "add qos other"} {
		if _, err := tc.Sacctmgr(t, 0, line); err != nil {
			t.Fatal(err)
		}
	}
	for _, qos := range []string{"other", "normal", "high", "high"} {
		tc.enqueue("exclusive time=5 qos=" + qos)
	}
	tc.runCycle(false)
	tc.requireRunningAfter(1, 0)
	tc.requireRunningAfter(3, 0)
}

func TestPreempt_NoResumeUnderHigherSuspendedJob(t *testing.T) {
	const top = "\n[[partition]]\nname = \"top\"\npriority_tier = 99\n"
	withAndWithoutGrid(t, "preempt = \"partition_prio\"\npreempt_mode = \"SUSPEND\""+urgentPartition+top, func(t *testing.T, tc *testCluster) {
		low := tc.sbatch("nodelist=n1 cpus-per-task=8 time=600").ID
		middle := tc.requireRunningAfter(tc.sbatch("nodes=2 cpus-per-task=8 time=60 partition=urgent").ID, 1).ID
		tc.requireRunningAfter(tc.sbatch("nodelist=n2 cpus-per-task=8 time=5 partition=top").ID, 1)
		tc.requireRunningAfter(middle, 6)
		if tc.Snapshot().Job(low).State != job.Suspended {
			t.Error("the lowest job is not suspended")
		}
	})
}

// A suspended job keeps its GPUs, so suspending it delays their release.
func TestPreempt_NoSuspendIfJobAheadNeedsVictimGPUs(t *testing.T) {
	withAndWithoutGrid(t, "preempt = \"partition_prio\"\npreempt_mode = \"SUSPEND\""+urgentPartition, func(t *testing.T, tc *testCluster) {
		tc.sbatch("nodes=2 cpus-per-task=8 gres=gpu:4 time=10")
		id := tc.sbatch("gres=gpu:4 time=60 partition=urgent").ID
		tc.sbatch("cpus-per-task=4 time=5 array=1-100%1 partition=urgent")
		tc.requireRunningAfter(id, 11)
	})
}
