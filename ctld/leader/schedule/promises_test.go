package schedule

import (
	"testing"
	"time"

	"muster/job"
	"muster/partition/placement"
	"muster/sched"
	"muster/sched/preempt"
	"muster/sched/view"
	"muster/state"
	"muster/test/framework/statetest"
)

func newPromise(id job.ID, start job.Time) view.Promise {
	return view.Promise{Job: id, Task: job.NoTask, Start: start, Partition: "main", Fingerprint: 9,
		Nodes: []view.PromisedNode{{Node: 1, NodeShare: placement.NodeShare{Tasks: 1, CPUs: 2, Resources: placement.Resources{Cores: 1, MemoryMB: 5}}}}}
}

func TestPromiseThrottle(t *testing.T) {
	m := state.New()
	id := statetest.SubmitPending(t, m, 1)[0]
	p := &promiseThrottle{}
	now := time.UnixMilli(1_800_000_000_000)
	list, wait := p.commands(&sched.Plan{Promises: []view.Promise{newPromise(id, 10)}}, m.Snapshot(), now)
	if len(list) != 1 || wait != 0 {
		t.Fatalf("first change: got %v and wait %s, want an immediate commit", list, wait)
	}
	statetest.Apply(t, m, list...)
	next := &sched.Plan{Promises: []view.Promise{newPromise(id, 9)}}
	list, wait = p.commands(next, m.Snapshot(), now.Add(promiseCommitInterval/2))
	if len(list) != 0 || wait != promiseCommitInterval/2 {
		t.Errorf("within the interval: got %v and wait %s, want the change held back", list, wait)
	}
	list, wait = p.commands(next, m.Snapshot(), now.Add(promiseCommitInterval))
	if len(list) != 1 || wait != 0 {
		t.Errorf("after the interval: got %v and wait %s, want a commit", list, wait)
	}
	next.Preempt = []preempt.Preemption{{For: id}}
	list, _ = p.commands(next, m.Snapshot(), now.Add(promiseCommitInterval))
	if len(list) != 1 {
		t.Error("the promises of a preempting plan were held back")
	}
}
