package state

import (
	"slices"
	"testing"

	"muster/job"
)

// stepCmd returns a command that creates, ends or cancels a step of a random running job.
func (g *generator) stepCmd() Command {
	for j := range g.h.m.Snapshot().AllocatedJobs() {
		if !j.State.IsActive() || g.pick("this job", 2) == 0 {
			continue
		}
		step := job.StepID(g.pick("step", int(j.Attempt.StepSeq)+1))
		switch g.pick("of the step", 5) {
		case 0:
			return &StepCancel{Job: j.ID, Attempt: j.Attempt.Number, Step: step}
		case 1, 2:
			return &StepEnd{Job: j.ID, Attempt: j.Attempt.Number, Step: step, ExitCode: uint32(g.pick("code", 3)), At: g.h.now}
		}
		s := job.Step{Name: "s", Overlap: g.pick("overlap", 2) == 0}
		s.Nodes = []job.NodeID{j.Alloc.Nodes[0].Node}
		s.Parts = []job.StepPart{{CPUs: uint32(g.pick("CPUs", 2)), Tasks: 1}}
		return &StepCreate{Job: j.ID, Attempt: j.Attempt.Number, Step: s}
	}
	return &Tick{}
}

// checkSteps checks that the record lists each step exactly once, in order, and that a job that
// has ended and released its nodes has no running step.
func checkSteps(t tester, r *Snapshot, j *job.Job) {
	t.Helper()
	steps := r.WithSteps(j).Attempt.Steps
	ending := j.Alloc.HoldsNodes() // steps may still report their results
	for id := range job.StepID(j.Attempt.StepSeq) {
		if len(steps) == 0 || steps[0].ID != id {
			if id+1 == job.StepID(j.Attempt.StepSeq) || !belongsToOtherComponent(r, j, id) {
				t.Fatalf("job %d has had %d steps, its record lacks number %d", j.ID, j.Attempt.StepSeq, id)
			}
			continue
		}
		if steps[0].IsActive() && !j.State.IsActive() && !ending {
			t.Fatalf("job %d is %s, its step %d is %s", j.ID, j.State, id, steps[0].State)
		}
		steps = steps[1:]
	}
	if len(steps) > 0 {
		t.Fatalf("job %d has had %d steps, but its record also has step %d", j.ID, j.Attempt.StepSeq, steps[0].ID)
	}
}

// belongsToOtherComponent reports whether a step ID was assigned to another component of a
// heterogeneous job, or may have been assigned to one whose record of that attempt is gone.
// Components share one sequence of step IDs.
func belongsToOtherComponent(r *Snapshot, j *job.Job, step job.StepID) bool {
	lead := r.Job(j.Het.Leader)
	return j.Het.Leader != 0 && (lead == nil || slices.ContainsFunc(lead.Het.IDs, func(id job.ID) bool {
		o := r.Job(id)
		return o == nil || o.Attempt.Number != j.Attempt.Number || slices.ContainsFunc(r.WithSteps(o).Attempt.Steps, func(s job.Step) bool { return s.ID == step })
	}))
}

// BenchmarkStep shows that the cost of a step does not depend on the number of earlier steps.
func BenchmarkStep(b *testing.B) {
	for name, before := range map[string]int{"after 10": 10, "after 30000": 30_000} {
		b.Run(name, func(b *testing.B) {
			h := newHarness(b)
			id := jobWithSteps(h, before)
			for b.Loop() {
				if h.job(id).Attempt.StepSeq == MaxSteps {
					b.StopTimer()
					h.exit(id, 0)
					id = jobWithSteps(h, before)
					b.StartTimer()
				}
				runStep(h, id)
			}
		})
	}
}

// jobWithSteps returns a running job that has completed the given number of steps.
func jobWithSteps(h *harness, steps int) job.ID {
	id := h.submit(nil)
	h.start(id, "n1")
	for range steps {
		runStep(h, id)
	}
	return id
}

func runStep(h *harness, id job.ID) {
	s := h.must(&StepCreate{Job: id, Step: stepOn(h, "n1", 0)}).Step
	h.must(&StepEnd{Job: id, Step: s})
}
