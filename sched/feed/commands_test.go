package feed

import (
	"reflect"
	"testing"

	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/partition/placement"
	"muster/sched"
	"muster/sched/cycle"
	"muster/sched/view"
	"muster/state"
	"muster/test/framework/statetest"
)

func newPromise(id job.ID, start job.Time) view.Promise {
	return view.Promise{Job: id, Task: job.NoTask, Start: start, Partition: "main", Fingerprint: 9,
		Nodes: []view.PromisedNode{{Node: 1, NodeShare: placement.NodeShare{Tasks: 1, CPUs: 2, Resources: placement.Resources{Cores: 1, MemoryMB: 5}}}}}
}

func TestPromises_OnlyChanges(t *testing.T) {
	m := state.New()
	ids := statetest.SubmitPending(t, m, 4)
	stays := ids[0]
	moves := ids[1]
	goes := ids[2]
	starts := ids[3]
	first := &sched.Plan{Promises: []view.Promise{newPromise(stays, 10), newPromise(moves, 10), newPromise(goes, 10), newPromise(starts, 10)}}
	c := Promises(first, m.Snapshot())
	if len(c.Set) != 4 || len(c.Drop) != 0 {
		t.Fatalf("the first promises: %+v", c)
	}
	statetest.Apply(t, m, c)
	if c := Promises(first, m.Snapshot()); c != nil {
		t.Fatalf("got command %+v for unchanged promises, want nil", c)
	}
	next := &sched.Plan{Promises: []view.Promise{newPromise(stays, 10), newPromise(moves, 20)}, Starts: []sched.Start{{Job: starts}},
		Delays: []cycle.Delay{{Job: moves, From: 10, To: 20, Cause: "node n1 is not available"}}}
	c = Promises(next, m.Snapshot())
	want := &state.UpdatePromises{Drop: []job.ID{goes}, Delayed: []state.PromiseDelay{{Job: moves, Cause: "node n1 is not available"}}}
	want.Set = []state.PromisedStart{toState(&next.Promises[1])}
	if !reflect.DeepEqual(c, want) {
		t.Errorf("got %+v, want %+v", c, want)
	}
}

// The components of a heterogeneous job form one command even if other starts lie between them.
func TestCommands_HetJobStartsAtomically(t *testing.T) {
	m := state.New()
	submit := func(n int) []job.ID {
		jobs := make([]state.NewJob, n)
		for i := range jobs {
			jobs[i].Request.Partitions = []string{"main"}
		}
		res, err := m.Apply(m.Snapshot().Index()+1, &state.Entry{Now: 1, Commands: []state.Envelope{
			state.NewEnvelope(&state.Submit{Jobs: jobs}, state.Actor{}, state.RequestID{})}})
		if err != nil || res[0].Code != state.OK {
			t.Fatalf("submit: %v %+v", err, res)
		}
		return res[0].Jobs
	}
	het := submit(2)
	plain := submit(1)
	plan := &sched.Plan{Starts: []sched.Start{{Job: het[0]}, {Job: plain[0]}, {Job: het[1], Limit: 7}}}
	list := Commands(plan, m.Snapshot())
	if len(list) != 2 {
		t.Fatalf("%d commands, want 2: %+v", len(list), list)
	}
	all, ok := list[0].(*state.StartHet)
	if !ok || len(all.Components) != 2 || all.Components[0].Job != het[0] || all.Components[1].Job != het[1] || all.Components[1].Limit != 7 {
		t.Errorf("first command: %+v, want components %v", list[0], het)
	}
	if one, ok := list[1].(*state.Start); !ok || one.Job != plain[0] {
		t.Errorf("second command: %+v, want the start of %d", list[1], plain[0])
	}
}

// The leader refuses a command that holds a field of a later version, so no job would start.
func TestCommands_RecordShortSharesOnlyFromVersion2(t *testing.T) {
	c := statetest.NewCluster(t, 1, nil)
	id := c.Submit(job.Request{})[0]
	shares := []job.Share{{Node: 1, CPUs: 1, WholeCPUs: 4, MemoryMB: 1, WholeMemoryMB: 4}}
	plan := &sched.Plan{
		Starts:   []sched.Start{{Job: id, Alloc: job.Allocation{Nodes: shares}}},
		Reshapes: []job.Reshape{{Job: id, Op: job.Grow, Join: shares}},
	}
	for _, v := range []version.Cluster{1, 2} {
		c.MustApply(&state.RaiseVersion{To: v})
		list := Commands(plan, c.Snapshot())
		if len(list) != 2 {
			t.Fatalf("%d commands, want 2: %+v", len(list), list)
		}
		for _, command := range list {
			if need := wire.NeedOf(command); max(1, need.Version) != v {
				t.Errorf("in version %d, %T needs %+v", v, command, need)
			}
		}
	}
}
