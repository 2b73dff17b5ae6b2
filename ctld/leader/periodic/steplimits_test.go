package periodic

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"muster/conf/settings"
	"muster/ctld/leader/task"
	"muster/ctld/service"
	"muster/internal/bitset"
	"muster/internal/panics"
	"muster/job"
	"muster/partition"
	"muster/state"
	"muster/test/framework/handlertest"
	"muster/test/framework/statetest"
)

// A step expires at its own time limit and again after KillWait, unless the limit was raised. A
// step without a limit is governed by its job's.
func TestStepLimits_Expired(t *testing.T) {
	m := state.New()
	apply := func(c state.Command) state.Result {
		t.Helper()
		res := statetest.Apply(t, m, c)[0]
		if res.Code != state.OK {
			t.Fatalf("%T: %s", c, res.Text)
		}
		return res
	}
	apply(&state.Configure{Cluster: settings.Cluster{Name: "c", Partitions: []partition.Partition{{Name: "main", NodeList: "ALL"}},
		Nodes: []partition.Node{{Name: "n1", Declared: partition.Hardware{Sockets: 1, CoresPerSocket: 4, ThreadsPerCore: 1, CPUs: 4, MemoryMB: 1000}}}}})
	apply(&state.NodeRegister{Name: "n1", BootID: "b", Journal: "j"})
	id := statetest.SubmitPending(t, m, 1)[0]
	node := m.Snapshot().NodeByName("n1").ID
	apply(&state.Start{Job: id, Task: job.NoTask, Limit: 100, Alloc: job.Allocation{Partition: "main", BatchNode: node, CPUs: 1,
		Nodes: []job.Share{{Node: node, Name: "n1", CPUs: 1, Tasks: 1, Cores: bitset.Of(0)}}}})
	for _, limit := range []job.Minutes{2, 0, 3} {
		apply(&state.StepCreate{Job: id, Step: job.Step{Limit: limit, Overlap: true, Nodes: []job.NodeID{node}, Parts: []job.StepPart{{Tasks: 1}}}})
	}
	var limits stepLimits
	start := m.Snapshot().Now()
	expect := func(after time.Duration, want ...expiredStep) {
		t.Helper()
		got := limits.expired(m.Snapshot(), start.Add(after), 30*time.Second)
		if len(got) != len(want) {
			t.Fatalf("after %s: got expired steps %v, want %v", after, got, want)
		}
		for i := range want {
			if got[i] != want[i] {
				t.Errorf("after %s: got expired steps %v, want %v", after, got, want)
			}
		}
	}
	expect(119 * time.Second)
	expect(2*time.Minute, expiredStep{job: id, step: 0})
	apply(&state.StepCancel{Job: id, Step: 0, TimedOut: true})
	expect(2*time.Minute + 29*time.Second)
	expect(2*time.Minute+30*time.Second, expiredStep{job: id, step: 0, kill: true})
	apply(&state.StepEnd{Job: id, Step: 0, Signal: 15})
	apply(&state.SetStepLimit{Job: id, Step: 2, OldLimit: 3, Limit: 5})
	expect(4 * time.Minute)
	expect(5*time.Minute, expiredStep{job: id, step: 2})

	// Time that the job spent suspended, whether before or during a step, does not count toward
	// the step's limit.
	at := func(after time.Duration, c state.Command) {
		t.Helper()
		e := &state.Entry{Now: start.Add(after), Commands: []state.Envelope{state.NewEnvelope(c, state.Actor{}, state.RequestID{})}}
		if res, err := m.Apply(m.Snapshot().Index()+1, e); err != nil || res[0].Code != state.OK {
			t.Fatalf("%T: %v %v", c, res, err)
		}
	}
	targets := []state.Target{{Job: id}}
	at(5*time.Minute, &state.Suspend{Targets: targets})
	expect(20 * time.Minute)
	at(15*time.Minute, &state.Suspend{Targets: targets, Resume: true})
	at(15*time.Minute, &state.StepEnd{Job: id, Step: 2})
	at(15*time.Minute, &state.StepCreate{Job: id, Step: job.Step{Limit: 2, Overlap: true, Nodes: []job.NodeID{node}, Parts: []job.StepPart{{Tasks: 1}}}})
	at(16*time.Minute, &state.Suspend{Targets: targets})
	at(26*time.Minute, &state.Suspend{Targets: targets, Resume: true})
	expect(27*time.Minute - time.Second)
	expect(27*time.Minute, expiredStep{job: id, step: 3})
}

func TestStepLimits_StepsThatNeverEndCauseFewSignals(t *testing.T) {
	const count = maxSignalsPerTick + 10
	c := handlertest.New(t)
	id := c.Snapshot().NextJobID()
	c.MustApply(t, &state.Submit{Jobs: []state.NewJob{{Request: job.Request{Partitions: []string{"debug"}}}}})
	c.StartOn(t, id, "n1")
	nodes := []job.NodeID{c.Snapshot().NodeByName("n1").ID}
	for step := range job.StepID(count) {
		c.MustApply(t, &state.StepCreate{Job: id, Step: job.Step{Limit: 1, Overlap: true, Nodes: nodes, Parts: []job.StepPart{{Tasks: 1}}}})
		c.MustApply(t, &state.StepCancel{Job: id, Step: step, TimedOut: true})
	}
	var limits stepLimits
	kills := make([]int, count)
	start := c.Snapshot().Now().Add(time.Minute)
	for now := start; now < start.Add(5*time.Minute); now = now.Add(tickInterval) {
		expired := limits.expired(c.Snapshot(), now, 0)
		if len(expired) > maxSignalsPerTick {
			t.Fatalf("%d steps are signaled in one tick", len(expired))
		}
		for _, s := range expired {
			kills[s.step]++
		}
	}
	if least, most := slices.Min(kills), slices.Max(kills); least < 5 || most > 12 {
		t.Errorf("each step is killed %d to %d times in five minutes, want 5 to 12", least, most)
	}
}

func TestTerminateSteps_SignalsAttemptThatExpired(t *testing.T) {
	sent := make(chan service.Signal)
	r := &Runner{
		Env:    &task.Env{Guard: panics.NewGuard(slog.New(slog.DiscardHandler))},
		Signal: func(_ context.Context, s ...service.Signal) []error { sent <- s[0]; return nil },
	}
	r.terminateSteps(t.Context(), []expiredStep{{job: 7, attempt: 2, step: 3, kill: true}})
	if s := <-sent; s.Job != 7 || s.Attempt != 2 || *s.Step != 3 || s.Number != 9 {
		t.Errorf("got %+v, want SIGKILL for step 3 of attempt 2 of job 7", s)
	}
}
