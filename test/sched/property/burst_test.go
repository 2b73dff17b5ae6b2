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
				tc := newLargeCluster(t, gridRacks, "", fmt.Sprintf("order = %q\npreempt = \"partition_prio\"\npreempt_mode = %q\n"+
					"[[partition]]\nname = \"urgent\"\npriority_tier = 2", order, mode))
				for i := range perNode*gridRacks*rackNodes + 50 {
					tc.submitf("cpus-per-task=%d time=%d", nodeCPUs/perNode, 600+i%7)
				}
				tc.advanceMinute()
				var urgent []job.ID
				needed, victims := 0, 0
				for i := range burst {
					urgent = append(urgent, tc.submitf("partition=urgent time=5 cpus-per-task=%d", (1+i%perNode)*nodeCPUs/perNode))
					needed += 1 + i%perNode
				}
				tc.onPlan = func(p *sched.Plan) { victims += len(p.Preempt) }
				for i := range 12 {
					tc.Time += 2000
					tc.endVictims(8 * i)
					tc.runCycle(i%2 == 1)
				}
				tc.advanceMinute()
				for _, id := range urgent {
					if got := tc.Snapshot().Job(id).State; got != job.Running {
						t.Fatalf("urgent job %d is %v after %d victims", id, got, victims)
					}
				}
				for range 7 {
					tc.advanceMinute()
				}
				if victims != needed {
					t.Errorf("%d jobs were preempted, want %d", victims, needed)
				}
				for j := range tc.Snapshot().AllocatedJobs() {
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
func (tc *testCluster) endVictims(percent int) {
	for _, j := range slices.Collect(tc.Snapshot().AllocatedJobs()) {
		if j.Attempt.Cancel != nil && int(j.ID)*37%100 < percent {
			tc.commit(&state.AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: j.Alloc.Nodes[0].Name, Ended: true, Released: true, At: tc.Time})
		}
	}
}

// No job is preempted for a job that a limit will block once the jobs ahead of it have started.
func TestPreempt_BurstRespectsLimits(t *testing.T) {
	for _, mode := range []string{"CANCEL", "SUSPEND"} {
		tc := newLargeCluster(t, gridRacks, "", fmt.Sprintf("preempt = \"partition_prio\"\npreempt_mode = %q\n[[partition]]\nname = \"urgent\"\npriority_tier = 2", mode))
		tc.enforceLimit("user alice set grptres=gres/gpu=5")
		for range gridRacks * rackNodes {
			tc.submitf("cpus-per-task=%d time=600", nodeCPUs)
		}
		tc.advanceMinute()
		for range 40 {
			tc.submitf("partition=urgent time=5 gres=gpu:1 cpus-per-task=%d", nodeCPUs)
		}
		if victims, starts := tc.runPreemption(); victims != 5 || starts != 5 {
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
			tc := newLargeCluster(t, gridRacks, "", fmt.Sprintf("order = %q\npreempt = \"partition_prio\"\npreempt_mode = %q\n"+
				"[[partition]]\nname = \"urgent\"\npriority_tier = 2", order, mode))
			if c.limit != "" {
				tc.enforceLimit(c.limit)
			}
			for range 2*gridRacks*rackNodes + 20 {
				tc.submitf("cpus-per-task=%d time=600", nodeCPUs/2)
			}
			tc.advanceMinute()
			for tasks := range strings.FieldsSeq(c.arrays) {
				tc.submitf("partition=urgent time=5 gres=gpu:1 cpus-per-task=%d array=%s", nodeCPUs, tasks)
			}
			if victims, starts := tc.runPreemption(); victims != 2*c.want || starts != c.want {
				t.Errorf("%+v, %s, %s: got %d preemptions and %d starts, want %d and %d", c, order, mode, victims, starts, 2*c.want, c.want)
			}
		}
	}
}

// runPreemption runs scheduling cycles while the victims gradually end, and returns the number of
// jobs preempted and started.
func (tc *testCluster) runPreemption() (victims, starts int) {
	tc.onPlan = func(p *sched.Plan) {
		victims += len(p.Preempt)
		starts += len(p.Starts)
	}
	for i := range 12 {
		tc.Time += 2000
		tc.endVictims(8 * i)
		tc.runCycle(i%2 == 1)
	}
	tc.advanceMinute()
	// Tasks whose victims ended late start one cycle later, once the promises behind them have
	// moved.
	tc.Time += 2000
	tc.runCycle(false)
	return victims, starts
}
