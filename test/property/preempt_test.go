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
			s := newTwoNodeCluster(t, `preempt = "partition_prio"`+urgentPartition)
			s.EnforceAccounts(t)
			victim := s.sbatch("time=50 nodes=2 ntasks=16").ID
			if _, err := s.Sacctmgr(t, 0, "modify qos normal set maxtres="+limit); err != nil {
				t.Fatal(err)
			}
			o := options{"time": 5, "partition=urgent": 0, "exclusive": 0, "gres=gpu:": 1}
			s.submit([]options{o, o}[:components]...)
			s.runCycle(false)
			if state := s.Snapshot().Job(victim).State; (state == job.Running) != stays {
				t.Errorf("limit %s, %d components: the running job is %v", limit, components, state)
			}
		}
	}
}

func TestPreempt_PartitionQOSExemptTimeTakesPrecedence(t *testing.T) {
	for jobQOS, stays := range map[string]bool{"preemptexempttime=0": true, "preemptexempttime=0 flags=OverPartQOS": false, "flags=OverPartQOS": true} {
		s := newTwoNodeCluster(t, `preempt = "partition_prio"`+urgentPartition+"\n[[partition]]\nname = \"safe\"\nqos = \"safe\"")
		s.EnforceAccounts(t)
		for _, line := range []string{"add qos safe preemptexempttime=10", "modify qos normal set " + jobQOS} {
			if _, err := s.Sacctmgr(t, 0, line); err != nil {
				t.Fatal(err)
			}
		}
		victim := s.sbatch("time=50 nodes=2 ntasks=16 partition=safe").ID
		s.sbatch("time=5 partition=urgent")
		if state := s.Snapshot().Job(victim).State; (state == job.Running) != stays {
			t.Errorf("%s: the running job is %v", jobQOS, state)
		}
	}
}
