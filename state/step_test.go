package state

import (
	"testing"

	"muster/internal/bitset"
	"muster/job"
)

// stepOn is a step with one part.
func stepOn(w *world, node string, cpus uint32, gpus ...int) job.Step {
	p := job.StepPart{CPUs: cpus, Tasks: 1}
	if len(gpus) > 0 {
		p.Devices = []job.DeviceShare{{Name: "gpu", Count: uint64(len(gpus)), Index: bitset.Of(gpus...)}}
	}
	return job.Step{Name: "s", Tasks: 1, CPUs: cpus, Nodes: []job.NodeID{w.m.Snapshot().NodeNamed(node).ID}, Parts: []job.StepPart{p}}
}

// A step that somebody ends alone says who did.
func TestWhoCancelledAStep(t *testing.T) {
	w := newWorld(t)
	id := w.submit(nil)
	w.start(id, "n1")
	step := w.must(&StepCreate{Job: id, Step: stepOn(w, "n1", 0)}).Step
	w.by.UID = 77
	w.must(&StepCancel{Job: id, Step: step})
	w.must(&StepEnd{Job: id, Step: step, Signal: 9})
	if s := w.m.Snapshot().WithSteps(w.job(id)).Steps[0]; s.State != job.Cancelled || !s.ByUser || s.By != 77 {
		t.Errorf("step: %+v", s)
	}
	w.refuse(AlreadyDone, &StepCancel{Job: id, Step: step})
}

// A step whose time is over is recorded as that, however its tasks ended, and its limit can be
// another while it runs.
func TestAStepOutOfTime(t *testing.T) {
	w := newWorld(t)
	id := w.submit(nil)
	w.start(id, "n1")
	for range 2 {
		s := stepOn(w, "n1", 0)
		s.Limit = 5
		w.must(&StepCreate{Job: id, Step: s})
	}
	w.must(&StepLimit{Job: id, Step: 1, Was: 5, Limit: 7})
	w.refuse(Conflict, &StepLimit{Job: id, Step: 1, Was: 5, Limit: 8})
	if s := w.job(id).Steps; s[0].Limit != 5 || s[1].Limit != 7 {
		t.Errorf("limits are %d and %d, want 5 and 7", s[0].Limit, s[1].Limit)
	}
	w.must(&StepCancel{Job: id, Step: 0, Late: true})
	w.must(&StepEnd{Job: id, Step: 0, ExitCode: 1})
	if s := w.m.Snapshot().WithSteps(w.job(id)).Steps[0]; s.State != job.Timeout || s.ByUser {
		t.Errorf("step: %+v", s)
	}
	w.refuse(AlreadyDone, &StepLimit{Job: id, Step: 0, Was: 5, Limit: 7})
}

// A step stands still with its job; what the job had stood before it is not the step's.
func TestHowLongAStepWasSuspended(t *testing.T) {
	w := newWorld(t)
	id := w.submit(nil)
	w.start(id, "n1")
	suspend := func(resume bool) { w.must(&Suspend{Targets: []Target{{Job: id}}, Resume: resume}) }
	suspend(false)
	w.wait(10_000)
	suspend(true)
	for range 3 {
		w.must(&StepCreate{Job: id, Step: stepOn(w, "n1", 0)})
	}
	suspend(false)
	w.wait(20_000)
	w.must(&StepEnd{Job: id, Step: 0, Signal: 9, At: w.now + 1000}) // each command comes a second after the one before
	suspend(true)
	w.must(&StepEnd{Job: id, Step: 1, At: w.now + 1000})
	w.exit(id, 0) // ends the last step, too
	for i, want := range []job.Time{21_000, 22_000, 22_000} {
		if s := w.job(id).Steps[i]; s.Suspended != want {
			t.Errorf("step %d was suspended for %d ms, want %d", i, s.Suspended, want)
		}
	}
}

func TestStepsShareTheJobsResources(t *testing.T) {
	w := newWorld(t)
	id := w.submit(nil)
	w.refuse(WrongState, &StepCreate{Job: id, Step: stepOn(w, "n1", 1)})
	w.start(id, "n1")
	w.refuse(Invalid, &StepCreate{Job: id, Step: stepOn(w, "n2", 1)})
	if got := w.must(&StepCreate{Job: id, Step: stepOn(w, "n1", 1)}).Step; got != 0 {
		t.Fatalf("the first step is %d, want 0", got)
	}
	w.refuse(StepWaits, &StepCreate{Job: id, Step: stepOn(w, "n1", 1)})
	w.refuse(StepWaits, &StepCreate{Job: id, Step: stepOn(w, "n1", 0, 0)}) // the job has no such device
	over := stepOn(w, "n1", 1)
	over.Overlap = true
	if got := w.must(&StepCreate{Job: id, Step: over}).Step; got != 1 {
		t.Fatalf("the step with --overlap is %d, want 1", got)
	}
	w.must(&StepEnd{Job: id, Step: 0, ExitCode: 3})
	w.refuse(Stale, &StepEnd{Job: id, Step: 0, ExitCode: 9})
	if got := w.must(&StepCreate{Job: id, Step: stepOn(w, "n1", 1)}).Step; got != 2 {
		t.Fatalf("the next step is %d, want 2", got)
	}
	w.exit(id, 0)
	j := w.job(id)
	want := []job.State{job.Failed, job.Cancelled, job.Cancelled}
	for i, s := range j.Steps {
		if s.State != want[i] || s.End == 0 {
			t.Errorf("step %d is %s and ended at %d, want %s with an end", s.ID, s.State, s.End, want[i])
		}
	}
	if j.State != job.Completed || j.End.ExitCode != 0 || j.End.Derived != 3 || j.End.DerivedSig != 0 {
		t.Errorf("the job is %s with %+v, want COMPLETED, 0 and derived 3:0", j.State, j.End)
	}
	w.refuse(WrongState, &StepCreate{Job: id, Step: stepOn(w, "n1", 1)})
}

// TestWaitingStepIsNoAnswer: the same request is tried again and is not answered
// from memory with its refusal.
func TestWaitingStepIsNoAnswer(t *testing.T) {
	w := newWorld(t)
	id := w.submit(nil)
	w.start(id, "n1")
	w.must(&StepCreate{Job: id, Step: stepOn(w, "n1", 1)})
	again := NewEnvelope(&StepCreate{Job: id, Step: stepOn(w, "n1", 1)}, Actor{UID: 1000}, RequestID{7})
	if r := w.apply(again)[0]; r.Code != StepWaits {
		t.Fatalf("code %d, want that it waits", r.Code)
	}
	w.must(&StepEnd{Job: id, Step: 0})
	for range 2 { // the second try finds the answer of the first
		if r := w.apply(again)[0]; r.Code != OK || r.Step != 1 {
			t.Fatalf("code %d and step %d, want step 1", r.Code, r.Step)
		}
	}
	if n := len(w.m.Snapshot().WithSteps(w.job(id)).Steps); n != 2 {
		t.Errorf("%d steps, want 2: a request was done twice", n)
	}
}

func TestComplete(t *testing.T) {
	w := newWorld(t)
	interactive := func(n *NewJob) {
		n.Request.Interactive = true
		n.Request.Requeue = false
	}
	batch := w.submit(nil)
	w.start(batch, "n2")
	w.refuse(WrongState, &Complete{Job: batch})
	waiting := w.submit(interactive)
	w.must(&Complete{Job: waiting, Signal: 9})
	w.is(waiting, job.Cancelled, job.ReasonNone)
	for _, c := range []struct {
		code   uint32
		state  job.State
		reason job.Reason
	}{{0, job.Completed, job.ReasonNone}, {9, job.Failed, job.ReasonNonZeroExitCode}} {
		id := w.submit(interactive)
		w.start(id, "n1")
		w.must(&StepCreate{Job: id, Step: stepOn(w, "n1", 1)})
		w.must(&Complete{Job: id, ExitCode: c.code})
		w.is(id, c.state, c.reason)
		if j := w.job(id); j.Flags&job.Completing == 0 || j.End.ExitCode != c.code || !j.Steps[0].Active() {
			t.Errorf("job %d: %+v, want completing with code %d and its step running", id, j.End, c.code)
		}
		w.refuse(AlreadyDone, &Complete{Job: id})
		w.must(&Report{Job: id, Node: "n1", Released: true, At: w.now})
		if j := w.job(id); j.Flags&job.Completing != 0 || j.State != c.state {
			t.Errorf("job %d is %s after its node let it go", id, job.Word(j.State, j.Flags, false))
		}
	}
}

// TestStepsOutliveTheScript: a step that runs when the script ends says how it ended while the nodes
// are still the job's; what has not said so then was ended with the job.
func TestStepsOutliveTheScript(t *testing.T) {
	w := newWorld(t)
	id := w.submit(nil)
	w.start(id, "n1")
	for range 2 {
		w.must(&StepCreate{Job: id, Step: stepOn(w, "n1", 0)})
	}
	w.must(&Report{Job: id, Node: "n1", Ended: true, At: w.now})
	w.must(&StepEnd{Job: id, Step: 0, ExitCode: 3, Usage: job.Usage{UserUS: 5}, At: w.now + 1000})
	w.must(&Report{Job: id, Node: "n1", Released: true, At: w.now})
	j := w.job(id)
	if s := j.Steps[0]; s.State != job.Failed || s.ExitCode != 3 || s.Usage.UserUS != 5 || s.End <= j.Times.End {
		t.Errorf("the step that said how it ended is %+v", s)
	}
	if s := j.Steps[1]; s.State != job.Cancelled || s.Signal != signalTerm {
		t.Errorf("the step that did not is %+v", s)
	}
	if j.End.Derived != 0 || j.End.DerivedSig != 0 {
		t.Errorf("derived exit code %d:%d, want none: the job had ended", j.End.Derived, j.End.DerivedSig)
	}
}

// TestSignalledStep: a step that a signal ended is cancelled, and the signal counts
// for its job unless the job itself was being ended.
func TestSignalledStep(t *testing.T) {
	for _, sig := range []uint8{9, 11, 15} {
		w := newWorld(t)
		id := w.submit(nil)
		w.start(id, "n1")
		w.must(&StepCreate{Job: id, Step: stepOn(w, "n1", 1)})
		w.must(&StepEnd{Job: id, Step: 0, Signal: sig})
		w.exit(id, 0)
		if j := w.job(id); j.Steps[0].State != job.Cancelled || j.End.DerivedSig != sig {
			t.Errorf("signal %d: the step is %s, the job's derived signal %d", sig, j.Steps[0].State, j.End.DerivedSig)
		}
	}
}

// No two steps on a node hold the same port.
func TestPortsAreHeldOnce(t *testing.T) {
	w := newWorld(t)
	id := w.submit(nil)
	w.start(id, "n1", "n2")
	reserve := func(node string, first uint16) *StepCreate {
		c := &StepCreate{Job: id, Step: stepOn(w, node, 0)}
		c.Step.Ports = job.Ports{First: first, Count: 2}
		return c
	}
	a := reserve("n1", 2000)
	b := reserve("n1", 2001)
	w.must(a)
	w.must(reserve("n2", 2000))
	w.refuse(StepWaits, b)
	w.must(&StepEnd{Job: a.Job})
	w.must(b)
}
