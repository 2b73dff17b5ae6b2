package ctld

import (
	"context"
	"fmt"
	"testing"

	"muster/api"
	"muster/api/identity"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// exclusive submits a job that wants a node for itself.
func (cs *controllers) exclusive(n byte, through string) job.ID {
	cs.t.Helper()
	r, body := submission(n)
	body.Jobs[0].Request.Place.Sharing = job.Exclusive
	body.Jobs[0].Request.Timing.Limit = 60
	chunks, end := call(cs.t, cs.client(identity.Login, "login", through), alice, r, body)
	if end.Err != nil {
		cs.t.Fatalf("submit: %+v", end.Err)
	}
	var reply api.SubmitReply
	if err := wire.Decode(chunks[0], &reply); err != nil {
		cs.t.Fatal(err)
	}
	return reply.Jobs[0]
}

// The promises that are in force when the leader changes are those that the next
// one shows and keeps, also where it would have planned otherwise.
func TestAChangeOfLeaderKeepsPlannedStarts(t *testing.T) {
	cs := newControllers(t, 3)
	cs.start(cs.names...)
	leader, followers := cs.leader()
	nodes := []*node{cs.join("n1", followers[0].cfg.Name), cs.join("n2", followers[0].cfg.Name)}
	for _, n := range nodes {
		n.takesConfig(cs)
	}
	for i := range byte(2) {
		id := cs.exclusive(i, leader.cfg.Name)
		cs.wait("a node is busy", func() bool { return nodes[0].find(launched(id)) || nodes[1].find(launched(id)) })
	}
	a := cs.exclusive(2, leader.cfg.Name)
	b := cs.exclusive(3, leader.cfg.Name)
	cs.wait("both waiting jobs have a promise", func() bool { return len(leader.Snapshot().Promises()) == 2 })
	// The other way round than any planner would do it by itself.
	pa := *leader.Snapshot().PromiseOf(a)
	pb := *leader.Snapshot().PromiseOf(b)
	pa.Nodes, pb.Nodes = pb.Nodes, pa.Nodes
	pa.Start, pb.Start = max(pa.Start, pb.Start), max(pa.Start, pb.Start)
	swap := leader.internalEnvelope(&state.Promise{Set: []state.Planned{pa, pb}})
	if _, _, err := leader.Propose(context.Background(), swap); err != nil {
		t.Fatal(err)
	}
	show := func(r *running) string {
		va, _ := r.Verdict(a)
		vb, _ := r.Verdict(b)
		return fmt.Sprint(va.Planned, va.Nodes, vb.Planned, vb.Nodes)
	}
	cs.wait("the swapped promises are shown", func() bool {
		v, _ := leader.Verdict(a)
		return len(v.Nodes) == 1 && v.Nodes[0] == pa.Nodes[0].Node
	})
	var before string
	cs.wait("promised is what is shown", func() bool {
		before = show(leader)
		r := leader.Snapshot()
		return before == fmt.Sprint(r.PromiseOf(a).Start, []job.NodeID{r.PromiseOf(a).Nodes[0].Node}, r.PromiseOf(b).Start, []job.NodeID{r.PromiseOf(b).Nodes[0].Node})
	})
	cs.stop(leader.cfg.Name)
	leader, _ = cs.leader()
	cs.wait("the next leader has planned", func() bool {
		_, ok := leader.Verdict(b)
		return ok && leader.Counters().Cycles > 0
	})
	if after := show(leader); after != before {
		t.Errorf("planned starts were %s, are %s under the next leader", before, after)
	}
	for _, id := range []job.ID{a, b} {
		if d := leader.Snapshot().Job(id).Delays; len(d) > 0 {
			t.Errorf("job %d was delayed: %+v", id, d)
		}
	}
}
