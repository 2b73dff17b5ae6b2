package state

import (
	"testing"

	"muster/job"
)

func TestStepWait_ListsAnSrunUntilItStartsOrLeaves(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	wait := func(pid uint32) *StepWait { return &StepWait{Job: id, Step: job.WaitingStep{Host: "n1", PID: pid}} }
	for pid := range uint32(job.MaxWaitingSteps) {
		h.must(wait(pid))
		h.must(wait(pid))
	}
	h.mustFail(Invalid, wait(1000))
	step := stepOn(h, "n1", 0)
	step.Host, step.PID = "n1", 3
	h.must(&StepCreate{Job: id, Step: step})
	h.must(&StepWait{Job: id, Step: wait(4).Step, IsOver: true})
	j := h.job(id)
	wantEqual(t, "waiting steps", len(j.Attempt.WaitingSteps), job.MaxWaitingSteps-2)
	wantEqual(t, "indexes", j.WaitingStepIndex("n1", 3)+j.WaitingStepIndex("n1", 4), -2)

	// The node kills srun at the time limit, and the leader may see that first.
	h.now = j.Times.LimitEnd
	h.mustFail(Stale, &StepWait{Job: id, Step: wait(5).Step, IsOver: true})
}
