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

// A burst of urgent jobs comes to a full cluster with a queue. However often it is planned for while the victims
// end, each urgent job has as many of them as it needs, and starts; those that were suspended go on afterwards.
func TestABurstPreemptsWhatItNeeds(t *testing.T) {
	const burst, perNode = 40, 4
	for _, order := range []string{"slurm", "balanced"} {
		for _, mode := range []string{"REQUEUE", "CANCEL", "SUSPEND"} {
			t.Run(order+" "+mode, func(t *testing.T) {
				s := newLarge(t, fewRacks, "", fmt.Sprintf("order = %q\npreempt = \"partition_prio\"\npreempt_mode = %q\n"+
					"[[partition]]\nname = \"urgent\"\npriority_tier = 2", order, mode))
				for i := range perNode*fewRacks*rackNodes + 50 {
					s.add("cpus-per-task=%d time=%d", nodeCPUs/perNode, 600+i%7)
				}
				s.minute()
				var urgent []job.ID
				needed, victims := 0, 0
				for i := range burst {
					urgent = append(urgent, s.add("partition=urgent time=5 cpus-per-task=%d", (1+i%perNode)*nodeCPUs/perNode))
					needed += 1 + i%perNode
				}
				s.watch = func(p *sched.Plan) { victims += len(p.Preempt) }
				for i := range 12 {
					s.Time += 2000
					s.endVictims(8 * i)
					s.plan(i%2 == 1)
				}
				s.minute()
				for _, id := range urgent {
					if got := s.Snapshot().Job(id).State; got != job.Running {
						t.Fatalf("urgent job %d is %v after %d victims", id, got, victims)
					}
				}
				for range 7 {
					s.minute()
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

// endVictims lets about so many per cent of the preempted jobs end, which have one node each.
func (s *site) endVictims(percent int) {
	for _, j := range slices.Collect(s.Snapshot().AllocatedJobs()) {
		if j.Cancel != nil && int(j.ID)*37%100 < percent {
			s.commit(&state.AttemptReport{Job: j.ID, Attempt: j.Attempt, Node: j.Alloc.Nodes[0].Name, Ended: true, Released: true, At: s.Time})
		}
	}
}

// Nobody is preempted for jobs that a limit will hold once those ahead of them have started.
func TestABurstPreemptsWithinItsLimits(t *testing.T) {
	for _, mode := range []string{"CANCEL", "SUSPEND"} {
		s := newLarge(t, fewRacks, "", fmt.Sprintf("preempt = \"partition_prio\"\npreempt_mode = %q\n[[partition]]\nname = \"urgent\"\npriority_tier = 2", mode))
		s.limitBy("user alice set grptres=gres/gpu=5")
		for range fewRacks * rackNodes {
			s.add("cpus-per-task=%d time=600", nodeCPUs)
		}
		s.minute()
		for range 40 {
			s.add("partition=urgent time=5 gres=gpu:1 cpus-per-task=%d", nodeCPUs)
		}
		if victims, starts := s.playPreemption(); victims != 5 || starts != 5 {
			t.Errorf("%s: %d jobs were preempted and %d have started, want 5 of each", mode, victims, starts)
		}
	}
}

func TestAnArrayPreemptsForAllTasksThatMayStart(t *testing.T) {
	for _, c := range []struct {
		arrays, limit string
		want          int
	}{{"1-30", "", 30}, {"1-30%7", "", 7}, {"1-30", "user alice set grptres=gres/gpu=5", 5}, {"1-3 1-9 1-2 1-6", "", 20}} {
		for i, mode := range []string{"CANCEL", "SUSPEND", "CANCEL", "SUSPEND"} {
			order := []string{"slurm", "balanced"}[i/2]
			s := newLarge(t, fewRacks, "", fmt.Sprintf("order = %q\npreempt = \"partition_prio\"\npreempt_mode = %q\n"+
				"[[partition]]\nname = \"urgent\"\npriority_tier = 2", order, mode))
			if c.limit != "" {
				s.limitBy(c.limit)
			}
			for range 2*fewRacks*rackNodes + 20 {
				s.add("cpus-per-task=%d time=600", nodeCPUs/2)
			}
			s.minute()
			for tasks := range strings.FieldsSeq(c.arrays) {
				s.add("partition=urgent time=5 gres=gpu:1 cpus-per-task=%d array=%s", nodeCPUs, tasks)
			}
			if victims, starts := s.playPreemption(); victims != 2*c.want || starts != c.want {
				t.Errorf("%+v, %s, %s: %d jobs were preempted and %d have started", c, order, mode, victims, starts)
			}
		}
	}
}

// playPreemption plans again and again while victims end, and counts these and the starts.
func (s *site) playPreemption() (victims, starts int) {
	s.watch = func(p *sched.Plan) {
		victims = victims + len(p.Preempt)
		starts = starts + len(p.Starts)
	}
	for i := range 12 {
		s.Time += 2000
		s.endVictims(8 * i)
		s.plan(i%2 == 1)
	}
	s.minute()
	s.Time += 2000 // tasks whose victims were late start a plan later, when the promises behind them have moved
	s.plan(false)
	return victims, starts
}
