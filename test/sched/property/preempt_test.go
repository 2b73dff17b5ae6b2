package property

import (
	"testing"

	"muster/job"
)

// The resources that an exclusive job counts against a limit are known only once its nodes are
// chosen.
func TestPreempt_NotForJobBlockedByLimit(t *testing.T) {
	for limit, stays := range map[string]bool{"cpu=4": true, "gres/gpu=2": true, "cpu=16": false} {
		for components := 1; components <= 2; components++ {
			tc := newTwoNodeCluster(t, `preempt = "partition_prio"`+urgentPartition)
			tc.EnforceAccounts(t)
			victim := tc.sbatch("time=50 nodes=2 ntasks=16").ID
			if _, err := tc.Sacctmgr(t, 0, "modify qos normal set maxtres="+limit); err != nil {
				t.Fatal(err)
			}
			o := options{"time": 5, "partition=urgent": 0, "exclusive": 0, "gres=gpu:": 1}
			tc.submit([]options{o, o}[:components]...)
			tc.runCycle(false)
			if state := tc.Snapshot().Job(victim).State; (state == job.Running) != stays {
				t.Errorf("limit %s, %d components: the running job is %v", limit, components, state)
			}
		}
	}
}

func TestPreempt_PartitionQOSExemptTimeTakesPrecedence(t *testing.T) {
	for jobQOS, stays := range map[string]bool{"preemptexempttime=0": true, "preemptexempttime=0 flags=OverPartQOS": false, "flags=OverPartQOS": true} {
		tc := newTwoNodeCluster(t, `preempt = "partition_prio"`+urgentPartition+"\n[[partition]]\nname = \"safe\"\nqos = \"safe\"")
		tc.EnforceAccounts(t)
		for _, line := range []string{"add qos safe preemptexempttime=10", "modify qos normal set " + jobQOS} {
			if _, err := tc.Sacctmgr(t, 0, line); err != nil {
				t.Fatal(err)
			}
		}
		victim := tc.sbatch("time=50 nodes=2 ntasks=16 partition=safe").ID
		tc.sbatch("time=5 partition=urgent")
		if state := tc.Snapshot().Job(victim).State; (state == job.Running) != stays {
			t.Errorf("%s: the running job is %v", jobQOS, state)
		}
	}
}
