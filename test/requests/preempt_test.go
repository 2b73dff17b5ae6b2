package requests

import (
	"testing"

	"muster/job"
)

// How much an exclusive job takes is known only once it has nodes.
func TestNobodyIsPreemptedForAJobThatALimitWouldHold(t *testing.T) {
	for limit, stays := range map[string]bool{"cpu=4": true, "gres/gpu=2": true, "cpu=16": false} {
		for components := 1; components <= 2; components++ {
			s := newPair(t, `preempt = "partition_prio"`+urgent)
			s.EnforceAccounts(t)
			victim := s.sbatch("time=50 nodes=2 ntasks=16").ID
			if _, err := s.Manage(t, 0, "modify qos normal set maxtres="+limit); err != nil {
				t.Fatal(err)
			}
			o := options{"time": 5, "partition=urgent": 0, "exclusive": 0, "gres=gpu:": 1}
			s.submit([]options{o, o}[:components]...)
			s.plan(false)
			if state := s.Root().Job(victim).State; (state == job.Running) != stays {
				t.Errorf("limit %s, %d components: the running job is %v", limit, components, state)
			}
		}
	}
}
