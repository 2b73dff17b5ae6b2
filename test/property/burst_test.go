package property

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/job"
	"muster/sched"
	"muster/state"
)

// A burst of urgent jobs arrives at a full cluster that has a queue. However many cycles run while
// the victims terminate, each urgent job preempts exactly as many jobs as it needs and then
// starts. Suspended victims resume afterwards.
func TestPreempt_BurstPreemptsOnlyWhatItNeeds(t *testing.T) {
	const burst, perNode = 40, 4
	for _, order := range []string{"slurm", "balanced"} {
		for _, mode := range []string{"REQUEUE", "CANCEL", "SUSPEND"} {
			t.Run(order+" "+mode, func(t *testing.T) {
				s := newLargeCluster(t, gridRacks, "", fmt.Sprintf("order = %q\npreempt = \"partition_prio\"\npreempt_mode = %q\n"+
					"[[partition]]\nname = \"urgent\"\npriority_tier = 2", order, mode))
				for i := range perNode*gridRacks*rackNodes + 50 {
					s.submitf("cpus-per-task=%d time=%d", nodeCPUs/perNode, 600+i%7)
				}
				s.advanceMinute()
				var urgent []job.ID
				needed, victims := 0, 0
				for i := range burst {
					urgent = append(urgent, s.submitf("partition=urgent time=5 cpus-per-task=%d", (1+i%perNode)*nodeCPUs/perNode))
					needed += 1 + i%perNode
				}
				s.onPlan = func(p *sched.Plan) { victims += len(p.Preempt) }
				for i := range 12 {
					s.Time += 2000
					s.endVictims(8 * i)
					s.runCycle(i%2 == 1)
				}
				s.advanceMinute()
				for _, id := range urgent {
					if got := s.Snapshot().Job(id).State; got != job.Running {
						t.Fatalf("urgent job %d is %v after %d victims", id, got, victims)
					}
				}
				for range 7 {
					s.advanceMinute()
				}
				if victims != needed {
					t.Errorf("%d jobs were preempted, want %d", victims, needed)
				}
				for j := range s.Snapshot().AllocatedJobs() {
					if j.State != job.Running {
						t.Fatalf("job %d is still %v", j.ID, j.State)
					}
				}
			})
		}
	}
}

// endVictims ends roughly the given percentage of the preempted jobs, which must be single-node
// jobs.
func (s *testCluster) endVictims(percent int) {
	for _, j := range slices.Collect(s.Snapshot().AllocatedJobs()) {
		if j.Cancel != nil && int(j.ID)*37%100 < percent {
			s.commit(&state.AttemptReport{Job: j.ID, Attempt: j.Attempt, Node: j.Alloc.Nodes[0].Name, Ended: true, Released: true, At: s.Time})
		}
	}
}

// No job is preempted for a job that a limit will block once the jobs ahead of it have started.
func TestPreempt_BurstRespectsLimits(t *testing.T) {
	for _, mode := range []string{"CANCEL", "SUSPEND"} {
		s := newLargeCluster(t, gridRacks, "", fmt.Sprintf("preempt = \"partition_prio\"\npreempt_mode = %q\n[[partition]]\nname = \"urgent\"\npriority_tier = 2", mode))
		s.enforceLimit("user alice set grptres=gres/gpu=5")
		for range gridRacks * rackNodes {
			s.submitf("cpus-per-task=%d time=600", nodeCPUs)
		}
		s.advanceMinute()
		for range 40 {
			s.submitf("partition=urgent time=5 gres=gpu:1 cpus-per-task=%d", nodeCPUs)
		}
		if victims, starts := s.runPreemption(); victims != 5 || starts != 5 {
			t.Errorf("%s: %d jobs were preempted and %d have started, want 5 of each", mode, victims, starts)
		}
	}
}

func TestPreempt_ArrayPreemptsForAllStartableTasks(t *testing.T) {
	for _, c := range []struct {
		arrays, limit string
		want          int
	}{{"1-30", "", 30}, {"1-30%7", "", 7}, {"1-30", "user alice set grptres=gres/gpu=5", 5}, {"1-3 1-9 1-2 1-6", "", 20}} {
		for i, mode := range []string{"CANCEL", "SUSPEND", "CANCEL", "SUSPEND"} {
			order := []string{"slurm", "balanced"}[i/2]
			s := newLargeCluster(t, gridRacks, "", fmt.Sprintf("order = %q\npreempt = \"partition_prio\"\npreempt_mode = %q\n"+
				"[[partition]]\nname = \"urgent\"\npriority_tier = 2", order, mode))
			if c.limit != "" {
				s.enforceLimit(c.limit)
			}
			for range 2*gridRacks*rackNodes + 20 {
				s.submitf("cpus-per-task=%d time=600", nodeCPUs/2)
			}
			s.advanceMinute()
			for tasks := range strings.FieldsSeq(c.arrays) {
				s.submitf("partition=urgent time=5 gres=gpu:1 cpus-per-task=%d array=%s", nodeCPUs, tasks)
			}
			if victims, starts := s.runPreemption(); victims != 2*c.want || starts != c.want {
				t.Errorf("%+v, %s, %s: got %d preemptions and %d starts, want %d and %d", c, order, mode, victims, starts, 2*c.want, c.want)
			}
		}
	}
}

// runPreemption runs scheduling cycles while the victims gradually end, and returns the number of
// jobs preempted and started.
func (s *testCluster) runPreemption() (victims, starts int) {
	s.onPlan = func(p *sched.Plan) {
		victims += len(p.Preempt)
		starts += len(p.Starts)
	}
	for i := range 12 {
		s.Time += 2000
		s.endVictims(8 * i)
		s.runCycle(i%2 == 1)
	}
	s.advanceMinute()
	// Tasks whose victims ended late start one cycle later, once the promises behind them have
	// moved.
	s.Time += 2000
	s.runCycle(false)
	return victims, starts
}
