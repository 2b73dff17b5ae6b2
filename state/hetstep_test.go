package state

import (
	"testing"

	"muster/job"
)

// All components of a heterogeneous step get the same ID, regardless of the steps that each
// component ran before.
func TestHetStep_SharesOneID(t *testing.T) {
	h := newHarness(t)
	ids := h.submitHet(2)
	h.must(h.hetCmd("n1", ids...))
	begin := func(i int, number job.StepID, numbered bool) *StepCreate {
		s := stepOn(h, "n1", 0)
		s.ID = number
		return &StepCreate{Job: ids[i], Step: s, KeepID: numbered}
	}
	for want := range job.StepID(2) {
		if got := h.must(begin(1, 0, false)).Step; got != want {
			t.Fatalf("a step of component 1 alone is %d, want %d", got, want)
		}
	}
	both := h.must(begin(0, 0, false)).Step
	if both != 2 {
		t.Fatalf("the first step of component 0 is %d, want 2: component 1 had two", both)
	}
	if got := h.must(begin(1, both, true)).Step; got != both {
		t.Fatalf("its part in component 1 is %d, want %d", got, both)
	}
	h.mustFail(Invalid, begin(1, both, true)) // already exists
	h.mustFail(Invalid, begin(1, MaxSteps, true))
	if got := h.must(begin(0, 0, false)).Step; got != 3 {
		t.Fatalf("the next step is %d, want 3", got)
	}
	plain := h.submit(nil)
	h.start(plain, "n2")
	h.mustFail(Invalid, &StepCreate{Job: plain, Step: stepOn(h, "n2", 0), KeepID: true})
}

// A core belongs to one step at a time, unless the steps use --overlap.
func TestStep_HoldsCores(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	core := h.job(id).Alloc.Nodes[0].Cores
	s := stepOn(h, "n1", 0)
	s.Parts[0].Cores = core
	h.must(&StepCreate{Job: id, Step: s})
	h.mustFail(StepMustWait, &StepCreate{Job: id, Step: s})
	s.Overlap = true
	h.must(&StepCreate{Job: id, Step: s})
	h.must(&StepEnd{Job: id, Step: 0})
	s.Overlap = false
	h.must(&StepCreate{Job: id, Step: s})
}
