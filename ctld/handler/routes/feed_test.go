package routes

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"muster/api"
	"muster/job"
	"muster/state"
	"muster/test/framework/statetest"
)

// newWatcher returns a function that checks the next update of a feed.
func newWatcher(t *testing.T, c *statetest.Cluster) func(want string) {
	f := newFeed()
	return func(want string) {
		t.Helper()
		update := f.advance(c.Snapshot(), nil)
		var got []string
		for _, r := range update.Routes {
			got = append(got, fmt.Sprintf("%s users=%v keys=%d %v %s", r.Label, r.Users, len(r.Keys), r.Replicas, r.Reason))
		}
		for _, label := range update.Removed {
			got = append(got, "-"+label)
		}
		if text := strings.TrimSpace(strings.Join(got, "; ")); text != want {
			t.Errorf("got %q, want %q", text, want)
		}
	}
}

func TestFeed_FollowsExposedJob(t *testing.T) {
	c := statetest.NewCluster(t, 2, nil)
	register := func(port uint16) {
		c.MustApply(&state.NodeRegister{Name: "n1", BootID: "b", Journal: "j", Address: []string{"n1", "10.0.0.1"}, Port: port})
	}
	register(6818)
	expect := newWatcher(t, c)
	id := c.Submit(job.Request{Endpoint: &job.Endpoint{}})[0]
	expect("1-1000 users=[] keys=0 [] job 1 is pending")
	c.Run(job.Request{}, 1, 2)
	expect("")
	c.MustApply(c.StartCommand(id, 1, 1))
	expect("1-1000 users=[] keys=0 [] job 1 is starting")
	attempt := c.Snapshot().Job(id).Attempt.Number
	c.MustApply(&state.AttemptReport{Job: id, Attempt: attempt, Node: "n1", Listener: &job.Listener{Port: 24000, Secret: "s", IsReady: true}})
	expect(fmt.Sprintf("1-1000 users=[] keys=0 [{1 %d n1 10.0.0.1:6818 s 24000}]", attempt))
	register(7000)
	expect(fmt.Sprintf("1-1000 users=[] keys=0 [{1 %d n1 10.0.0.1:7000 s 24000}]", attempt))
	c.Cancel(id)
	expect("1-1000 users=[] keys=0 [] job 1 is no longer running")
	c.MustApply(&state.AttemptReport{Job: id, Attempt: attempt, Node: "n1", Released: true})
	expect("-1-1000")
}

func TestFeed_FollowsAccessToService(t *testing.T) {
	c := statetest.NewCluster(t, 1, nil)
	expect := newWatcher(t, c)
	origin := job.Origin{{Role: job.RoleUser, Name: "alice", Issued: 1}}
	create := &state.ChangeService{
		UID: 1000, Name: "chat", Create: true, Scale: &state.Scale{Target: 1},
		Template: &state.Template{Owner: job.Owner{UID: 1000, User: "alice"}},
		Sharing:  &state.Sharing{Users: []string{"erin"}, Accounts: []string{"root"}, Origin: origin},
		AddKey:   &state.ServiceKey{Name: "k", Expires: math.MaxInt64, Origin: origin},
	}
	const stopped = " [] the service is scaled to 0 replicas"
	c.MustApply(create)
	expect("chat-1000 users=[erin root] keys=1" + stopped)
	c.MustApply(&state.ChangeTrust{Revoke: &state.Revocation{Role: job.RoleUser, Name: "alice", Through: 1}})
	expect("chat-1000 users=[] keys=0" + stopped)
	c.MustApply(&state.ChangeService{UID: 1000, Name: "chat", Delete: true})
	create.AddKey = &state.ServiceKey{Name: "k", Expires: math.MaxInt64}
	c.MustApply(create)
	expect("chat-1000 users=[] keys=1" + stopped)
	c.MustApply(&state.ChangeService{UID: 1000, Name: "chat", Delete: true})
	expect("-chat-1000")
}

func TestSendInParts_CompletesOnlyWithLastPart(t *testing.T) {
	update := &api.RouteUpdate{Index: 5}
	for range 7 {
		update.Routes = append(update.Routes, api.Route{Reason: strings.Repeat("x", maxPartBytes/3)})
	}
	got := ""
	err := sendInParts(update, func(part *api.RouteUpdate) error {
		got += fmt.Sprintf("%d@%d ", len(part.Routes), part.Index)
		return nil
	})
	if want := "3@0 3@0 1@5 "; err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestRoute_UsesSilentNodesOnlyAsLastResort(t *testing.T) {
	c := statetest.NewCluster(t, 2, nil)
	for _, node := range []job.NodeID{1, 2} {
		id := c.Run(job.Request{Endpoint: &job.Endpoint{}}, 1, node)
		c.MustApply(&state.AttemptReport{Job: id, Node: c.Snapshot().Node(node).Name, Listener: &job.Listener{IsReady: true}})
	}
	silence := func(node job.NodeID) (route api.Route) {
		f := newFeed()
		f.advance(c.Snapshot(), nil)
		c.MustApply(&state.NodeUnresponsive{Nodes: []job.NodeID{node}})
		snap := c.Snapshot()
		if changed := f.changedJobs(snap); len(changed) == 0 {
			t.Error("the feed has not noticed the silence")
		}
		addReplicas(&route, snap, snap.Job(1), snap.Job(2))
		return route
	}
	if route := silence(1); len(route.Replicas) != 1 || route.Replicas[0].Job != 2 || len(route.Silent) != 1 {
		t.Errorf("with one silent node: %+v", route)
	}
	if route := silence(2); len(route.Replicas) != 2 || len(route.Silent) != 0 {
		t.Errorf("with both: %+v", route)
	}
}
