package schedule

import (
	"testing"
	"time"

	"muster/job"
	"muster/partition/placement"
	"muster/sched"
	"muster/state"
	"muster/test/statetest"
)

func promiseOf(id job.ID, start job.Time) sched.Promise {
	return sched.Promise{Job: id, Task: job.NoTask, Start: start, Partition: "main", Shape: 9,
		Nodes: []sched.PromisedNode{{Node: 1, NodeShare: placement.NodeShare{Tasks: 1, CPUs: 2, Resources: placement.Resources{Cores: 1, MemoryMB: 5}}}}}
}

func TestPromisesAreCommittedAtARateNotMoreOften(t *testing.T) {
	m := state.New()
	id := statetest.Waiting(t, m, 1)[0]
	p := &promiser{}
	now := time.UnixMilli(1_800_000_000_000)
	list, wait := p.commands(&sched.Plan{Promises: []sched.Promise{promiseOf(id, 10)}}, m.Snapshot(), now)
	if len(list) != 1 || wait != 0 {
		t.Fatalf("the first at once: %v, wait %s", list, wait)
	}
	statetest.Apply(t, m, list...)
	next := &sched.Plan{Promises: []sched.Promise{promiseOf(id, 9)}}
	list, wait = p.commands(next, m.Snapshot(), now.Add(promisesEvery/2))
	if len(list) != 0 || wait != promisesEvery/2 {
		t.Errorf("too early: %v, wait %s", list, wait)
	}
	list, wait = p.commands(next, m.Snapshot(), now.Add(promisesEvery))
	if len(list) != 1 || wait != 0 {
		t.Errorf("in time: %v, wait %s", list, wait)
	}
	next.Preempt = []sched.Preemption{{For: id}}
	list, _ = p.commands(next, m.Snapshot(), now.Add(promisesEvery))
	if len(list) != 1 {
		t.Error("the promise of a job that preempts has to wait")
	}
}
