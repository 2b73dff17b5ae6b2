package state

import (
	"testing"

	"muster/internal/bitset"
	"muster/job"
)

// stepOn returns a step that runs on a single node.
func stepOn(h *harness, node string, cpus uint32, gpus ...int) job.Step {
	p := job.StepPart{CPUs: cpus, Tasks: 1}
	if len(gpus) > 0 {
		p.GRES = []job.GRESShare{{Name: "gpu", Count: uint64(len(gpus)), Index: bitset.Of(gpus...)}}
	}
	return job.Step{Name: "s", Tasks: 1, CPUs: cpus, Nodes: []job.NodeID{h.m.Snapshot().NodeByName(node).ID}, Parts: []job.StepPart{p}}
}

// Cancelling a single step records who cancelled it.
func TestStepCancel_RecordsUser(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	step := h.must(&StepCreate{Job: id, Step: stepOn(h, "n1", 0)}).Step
	h.actor.UID = 77
	h.must(&StepCancel{Job: id, Step: step})
	h.must(&StepEnd{Job: id, Step: step, Signal: 9})
	if s := h.m.Snapshot().WithSteps(h.job(id)).Attempt.Steps[0]; s.State != job.Cancelled || !s.UserCancelled || s.CancelledBy != 77 {
		t.Errorf("step: %+v", s)
	}
	h.mustFail(AlreadyDone, &StepCancel{Job: id, Step: step})
}

// A step that reaches its time limit is recorded as TIMEOUT regardless of its exit code. The limit
// can be changed while the step runs.
func TestStep_TimeLimit(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	for range 2 {
		s := stepOn(h, "n1", 0)
		s.Limit = 5
		h.must(&StepCreate{Job: id, Step: s})
	}
	h.must(&SetStepLimit{Job: id, Step: 1, OldLimit: 5, Limit: 7})
	h.mustFail(Conflict, &SetStepLimit{Job: id, Step: 1, OldLimit: 5, Limit: 8})
	if s := h.job(id).Attempt.Steps; s[0].Limit != 5 || s[1].Limit != 7 {
		t.Errorf("limits are %d and %d, want 5 and 7", s[0].Limit, s[1].Limit)
	}
	h.must(&StepCancel{Job: id, Step: 0, TimedOut: true})
	h.must(&StepEnd{Job: id, Step: 0, ExitCode: 1})
	if s := h.m.Snapshot().WithSteps(h.job(id)).Attempt.Steps[0]; s.State != job.Timeout || s.UserCancelled {
		t.Errorf("step: %+v", s)
	}
	h.mustFail(AlreadyDone, &SetStepLimit{Job: id, Step: 0, OldLimit: 5, Limit: 7})
}

// A step is suspended along with its job. Suspensions before the step started do not count.
func TestStep_SuspendedTime(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	suspend := func(resume bool) { h.must(&Suspend{Targets: []Target{{Job: id}}, Resume: resume}) }
	suspend(false)
	h.wait(10_000)
	suspend(true)
	for range 3 {
		h.must(&StepCreate{Job: id, Step: stepOn(h, "n1", 0)})
	}
	suspend(false)
	h.wait(20_000)
	h.must(&StepEnd{Job: id, Step: 0, Signal: 9, At: h.now + 1000}) // each command is applied one second after the previous one
	suspend(true)
	h.must(&StepEnd{Job: id, Step: 1, At: h.now + 1000})
	h.exit(id, 0) // also ends the last step
	for i, want := range []job.Time{21_000, 22_000, 22_000} {
		if s := h.job(id).Attempt.Steps[i]; s.Suspended != want {
			t.Errorf("step %d was suspended for %d ms, want %d", i, s.Suspended, want)
		}
	}
}

func TestStep_SharesJobResources(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.mustFail(WrongState, &StepCreate{Job: id, Step: stepOn(h, "n1", 1)})
	h.start(id, "n1")
	h.mustFail(Invalid, &StepCreate{Job: id, Step: stepOn(h, "n2", 1)})
	if got := h.must(&StepCreate{Job: id, Step: stepOn(h, "n1", 1)}).Step; got != 0 {
		t.Fatalf("the first step is %d, want 0", got)
	}
	h.mustFail(StepMustWait, &StepCreate{Job: id, Step: stepOn(h, "n1", 1)})
	h.mustFail(StepMustWait, &StepCreate{Job: id, Step: stepOn(h, "n1", 0, 0)}) // the job was not allocated that GPU
	over := stepOn(h, "n1", 1)
	over.Overlap = true
	if got := h.must(&StepCreate{Job: id, Step: over}).Step; got != 1 {
		t.Fatalf("the step with --overlap is %d, want 1", got)
	}
	h.must(&StepEnd{Job: id, Step: 0, ExitCode: 3})
	h.mustFail(Stale, &StepEnd{Job: id, Step: 0, ExitCode: 9})
	if got := h.must(&StepCreate{Job: id, Step: stepOn(h, "n1", 1)}).Step; got != 2 {
		t.Fatalf("the next step is %d, want 2", got)
	}
	h.exit(id, 0)
	j := h.job(id)
	want := []job.State{job.Failed, job.Cancelled, job.Cancelled}
	for i, s := range j.Attempt.Steps {
		if s.State != want[i] || s.End == 0 {
			t.Errorf("step %d is %s and ended at %d, want %s with an end", s.ID, s.State, s.End, want[i])
		}
	}
	if j.State != job.Completed || j.Attempt.Result.ExitCode != 0 || j.Attempt.Result.DerivedExitCode != 3 || j.Attempt.Result.DerivedSignal != 0 {
		t.Errorf("the job is %s with %+v, want COMPLETED, 0 and derived 3:0", j.State, j.Attempt.Result)
	}
	h.mustFail(WrongState, &StepCreate{Job: id, Step: stepOn(h, "n1", 1)})
}

// A StepMustWait result is not stored, so a retry of the same request is evaluated again.
func TestStepCreate_MustWaitIsNotStored(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	h.must(&StepCreate{Job: id, Step: stepOn(h, "n1", 1)})
	again := NewEnvelope(&StepCreate{Job: id, Step: stepOn(h, "n1", 1)}, Actor{UID: 1000}, RequestID{7})
	if r := h.apply(again)[0]; r.Code != StepMustWait {
		t.Fatalf("code = %d, want StepMustWait", r.Code)
	}
	h.must(&StepEnd{Job: id, Step: 0})
	for range 2 { // the second retry gets the stored result of the first
		if r := h.apply(again)[0]; r.Code != OK || r.Step != 1 {
			t.Fatalf("code %d and step %d, want step 1", r.Code, r.Step)
		}
	}
	if n := len(h.m.Snapshot().WithSteps(h.job(id)).Attempt.Steps); n != 2 {
		t.Errorf("got %d steps, want 2: a request was applied twice", n)
	}
}

func TestCompleteAllocation(t *testing.T) {
	h := newHarness(t)
	interactive := func(n *NewJob) {
		n.Request.Interactive = true
		n.Request.Requeue = false
	}
	batch := h.submit(nil)
	h.start(batch, "n2")
	h.mustFail(WrongState, &CompleteAllocation{Job: batch})
	pending := h.submit(interactive)
	h.must(&CompleteAllocation{Job: pending, Signal: 9})
	h.wantState(pending, job.Cancelled, job.ReasonNone)
	for _, c := range []struct {
		code   uint32
		state  job.State
		reason job.Reason
	}{{0, job.Completed, job.ReasonNone}, {9, job.Failed, job.ReasonNonZeroExitCode}} {
		id := h.submit(interactive)
		h.start(id, "n1")
		h.must(&StepCreate{Job: id, Step: stepOn(h, "n1", 1)})
		h.must(&CompleteAllocation{Job: id, ExitCode: c.code})
		h.wantState(id, c.state, c.reason)
		if j := h.job(id); j.Flags&job.Completing == 0 || j.Attempt.Result.ExitCode != c.code || !j.Attempt.Steps[0].IsActive() {
			t.Errorf("job %d: %+v, want completing with code %d and its step running", id, j.Attempt.Result, c.code)
		}
		h.mustFail(AlreadyDone, &CompleteAllocation{Job: id})
		h.must(&AttemptReport{Job: id, Node: "n1", Released: true, At: h.now})
		if j := h.job(id); j.Flags&job.Completing != 0 || j.State != c.state {
			t.Errorf("job %d is %s after its node was released", id, job.StateName(j.State, j.Flags, false))
		}
	}
}

// The node kills the tasks at the time limit. srun's reports of that may overtake the node's.
func TestAllocation_TimesOutWhicheverReportComesFirst(t *testing.T) {
	const limit = 10 * 60_000
	tests := []struct {
		name     string
		ran      job.Time
		code     uint32
		isSilent bool
		want     job.State
	}{
		{"fails in time", limit - 3000, 143, false, job.Failed},
		{"is killed", limit, 143, false, job.Timeout},
		{"learns late of a success", limit, 0, false, job.Completed},
		{"is killed by a node that has not registered again", limit, 143, true, job.Timeout},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			h := newHarness(t)
			id := h.submit(func(n *NewJob) { n.Request.Interactive = true })
			h.start(id, "n1")
			end := h.job(id).Times.Start + tt.ran
			h.must(&StepCreate{Job: id, Step: stepOn(h, "n1", 1)})
			if tt.isSilent {
				h.must(&NodeUnresponsive{Nodes: h.ids("n1")})
			}
			h.now = end // each command takes a second
			h.must(&StepEnd{Job: id, ExitCode: tt.code, At: end})
			h.must(&CompleteAllocation{Job: id, ExitCode: tt.code})
			if got := h.job(id).State; got != tt.want {
				t.Errorf("job is %s, want %s", got, tt.want)
			}
		})
	}
}

func TestAllocation_DoesNotTimeOutWhileItsNodesBoot(t *testing.T) {
	h := newHarness(t)
	id := h.submit(func(n *NewJob) { n.Request.Interactive = true })
	h.start(id, "n1")
	j := *h.job(id)
	for _, j.Attempt.Phase = range []job.Phase{job.PhaseRunning, job.PhaseBooting} {
		if got := h.m.Snapshot().isOverdue(&j, j.Times.LimitEnd); got == j.IsBooting() {
			t.Errorf("Booting=%t: overdue is %t", j.IsBooting(), got)
		}
	}
}

// A step that is still running when the script exits can report its result until the nodes are
// released. After that it is closed as cancelled.
func TestStep_OutlivesScript(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	for range 2 {
		h.must(&StepCreate{Job: id, Step: stepOn(h, "n1", 0)})
	}
	h.must(&AttemptReport{Job: id, Node: "n1", Ended: true, At: h.now})
	h.must(&StepEnd{Job: id, Step: 0, ExitCode: 3, Usage: job.Usage{UserUS: 5}, At: h.now + 1000})
	h.must(&AttemptReport{Job: id, Node: "n1", Released: true, At: h.now})
	j := h.job(id)
	if s := j.Attempt.Steps[0]; s.State != job.Failed || s.ExitCode != 3 || s.Usage.UserUS != 5 || s.End <= j.Times.End {
		t.Errorf("step that reported its result = %+v", s)
	}
	if s := j.Attempt.Steps[1]; s.State != job.Cancelled || s.Signal != signalTerm {
		t.Errorf("step that did not report = %+v", s)
	}
	if j.Attempt.Result.DerivedExitCode != 0 || j.Attempt.Result.DerivedSignal != 0 {
		t.Errorf("derived exit code %d:%d, want none: the job had ended", j.Attempt.Result.DerivedExitCode, j.Attempt.Result.DerivedSignal)
	}
}

// A step killed by a signal is CANCELLED, and the signal becomes the job's derived signal unless
// the job itself was being terminated.
func TestStep_KilledBySignal(t *testing.T) {
	for _, sig := range []uint8{9, 11, 15} {
		h := newHarness(t)
		id := h.submit(nil)
		h.start(id, "n1")
		h.must(&StepCreate{Job: id, Step: stepOn(h, "n1", 1)})
		h.must(&StepEnd{Job: id, Step: 0, Signal: sig})
		h.exit(id, 0)
		if j := h.job(id); j.Attempt.Steps[0].State != job.Cancelled || j.Attempt.Result.DerivedSignal != sig {
			t.Errorf("signal %d: the step is %s, the job's derived signal %d", sig, j.Attempt.Steps[0].State, j.Attempt.Result.DerivedSignal)
		}
	}
}

// Two steps on the same node cannot reserve the same port.
func TestStep_PortsAreExclusive(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1", "n2")
	reserve := func(node string, first uint16) *StepCreate {
		c := &StepCreate{Job: id, Step: stepOn(h, node, 0)}
		c.Step.Ports = job.Ports{First: first, Count: 2}
		return c
	}
	a := reserve("n1", 2000)
	b := reserve("n1", 2001)
	h.must(a)
	h.must(reserve("n2", 2000))
	h.mustFail(StepMustWait, b)
	h.must(&StepEnd{Job: a.Job})
	h.must(b)
}

// A queued step gets its ID at once and keeps it when it starts. It can start only once, and not
// after it has been cancelled.
func TestStepCreate_Queue(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	first := h.must(&StepCreate{Job: id, Queue: true}).Step
	second := h.must(&StepCreate{Job: id, Queue: true}).Step
	if later := h.must(&StepCreate{Job: id, Step: stepOn(h, "n1", 0)}).Step; first != 0 || second != 1 || later != 2 {
		t.Fatalf("step IDs are %d, %d and %d", first, second, later)
	}
	dequeue := func(step job.StepID, cpus uint32) *StepCreate {
		c := &StepCreate{Job: id, Step: stepOn(h, "n1", cpus), Dequeue: true}
		c.Step.ID = step
		return c
	}
	h.mustFail(StepMustWait, dequeue(first, 1000))
	h.must(dequeue(first, 0))
	h.mustFail(WrongState, dequeue(first, 0))
	h.must(&StepCancel{Job: id, Step: second})
	h.mustFail(WrongState, dequeue(second, 0))
	steps := h.m.Snapshot().WithSteps(h.job(id)).Attempt.Steps
	if len(steps) != 3 || steps[0].State != job.Running || steps[1].State != job.Cancelled || steps[1].Start != steps[1].End {
		t.Errorf("steps: %+v", steps)
	}
}

func TestStep_OutOfMemoryOutranksExitCodes(t *testing.T) {
	h := newHarness(t)
	id := h.startForIncidents(func(q *job.Request) { q.Interactive = true }, "n1")
	for _, signal := range []uint8{0, job.OOMSignal, 0} {
		step := h.must(&StepCreate{Job: id, Step: stepOn(h, "n1", 1)}).Step
		h.must(&StepEnd{Job: id, Step: step, ExitCode: 5, Signal: signal, At: h.now})
	}
	h.must(&CompleteAllocation{Job: id, Signal: job.OOMSignal})
	h.must(&AttemptReport{Job: id, Node: "n1", Released: true})
	h.wantState(id, job.OutOfMemory, job.ReasonOutOfMemory)
	wantEqual(t, "derived exit code", h.job(id).Attempt.Result.DerivedExitCode, 0)
	wantEqual(t, "derived signal", h.job(id).Attempt.Result.DerivedSignal, job.OOMSignal)
}

func TestStep_WaitsForGPUsAndMemory(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.startOnGPU(id, "n1")
	create := func(memoryMB uint64, gpus ...int) *StepCreate {
		step := stepOn(h, "n1", 0, gpus...)
		step.Parts[0].MemoryMB = memoryMB
		return &StepCreate{Job: id, Step: step}
	}
	h.must(create(60, 0))
	h.mustFail(StepMustWait, create(40, 0))
	h.mustFail(StepMustWait, create(41))
	h.must(create(40))
}

func TestStep_InteractiveStepRunsOnce(t *testing.T) {
	h := newHarness(t)
	id := h.startForIncidents(func(q *job.Request) { q.Interactive = true }, "n1")
	create := &StepCreate{Job: id, Step: stepOn(h, "n1", 0), KeepID: true}
	create.Step.ID = job.InteractiveStep
	h.must(create)
	h.must(&StepCreate{Job: id, Step: stepOn(h, "n1", 1)})
	h.must(&StepEnd{Job: id, Step: job.InteractiveStep, At: h.now})
	h.mustFail(Invalid, create)
}
