package ctld

import (
	"fmt"
	"testing"

	"muster/api"
	"muster/api/identity"
	"muster/api/viewrpc"
	"muster/ctld/auth/authz"
	"muster/ctld/service"
	"muster/internal/wire"
)

// A stolen compute node key cannot impersonate other users, whether it connects to the leader or
// to a follower that the leader trusts.
func TestAuthz_NodeKeyCannotImpersonate(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.appendConfig("[policy]\nadministrators = [\"alice\"]\n")
	tc.start(tc.names...)
	leader, followers := tc.waitLeader()
	n1 := tc.connectNode("n1", leader.cfg.Name)
	id, _ := tc.submit(1, leader.cfg.Name)
	tc.waitFor("the job is launched on n1", func() bool { return n1.hasReceived(isLaunchOf(id)) })
	aliceWith := func(edit func(*api.Caller)) api.Caller {
		c := alice
		edit(&c)
		return c
	}
	fakeRoot := aliceWith(func(c *api.Caller) { c.User = "root" })
	bob := api.Caller{UID: 1002, GID: 1002, User: "bob", Group: "bob"}
	root := api.Caller{User: "root", Group: "root"}
	hold, job2 := newSubmit(90)
	job2.Jobs[0].Hold = true
	chunks, end := call(t, tc.client(identity.Login, "login", leader.cfg.Name), bob, hold, job2)
	if end.Err != nil {
		t.Fatalf("bob's job: %+v", end.Err)
	}
	var reply api.SubmitReply
	if err := wire.Decode(chunks[0], &reply); err != nil {
		t.Fatal(err)
	}
	other := api.JobRef{ID: reply.Jobs[0]}
	part := &api.UpdateRequest{Action: "update", Pairs: []api.Pair{{Name: "PartitionName", Value: leader.Snapshot().Job(other.ID).Request.Partitions[0]}, {Name: "State", Value: "UP"}}}
	output := fmt.Appendf(nil, `{"id":"%d","file":"stdout","limit":100}`, other.ID)
	n := byte(0)
	for _, via := range []string{leader.cfg.Name, followers[0].cfg.Name} {
		for _, c := range []struct {
			name   string
			role   identity.Role
			host   string
			caller api.Caller
			call   string
			body   wire.Message
			ok     bool
		}{
			{"user with a job on the node submits", identity.Compute, "n1", alice, api.MethodSubmit.Name, nil, true},
			{"user name root with another UID", identity.Compute, "n1", fakeRoot, api.MethodSubmit.Name, nil, false},
			{"user name root with another UID, from a login host", identity.Login, "login", fakeRoot, api.MethodSubmit.Name, nil, false},
			{"another user's name", identity.Compute, "n1", aliceWith(func(c *api.Caller) { c.User = "bob" }), api.MethodSubmit.Name, nil, false},
			{"root's group", identity.Compute, "n1", aliceWith(func(c *api.Caller) { c.GID = 0 }), api.MethodSubmit.Name, nil, false},
			{"own script, from the job's node", identity.Compute, "n1", alice, api.MethodScript.Name, &api.ScriptRequest{Job: api.JobRef{ID: id}}, true},
			{"own script, from another node", identity.Compute, "n2", alice, api.MethodScript.Name, &api.ScriptRequest{Job: api.JobRef{ID: id}}, false},
			{"user's script, as root of the node", identity.Compute, "n1", root, api.MethodScript.Name, &api.ScriptRequest{Job: api.JobRef{ID: id}}, false},
			{"account change from a compute node", identity.Compute, "n1", alice, api.MethodAccountingChange.Name, nil, false},
			{"configuration change from a compute node", identity.Compute, "n1", alice, api.MethodConfigure.Name, nil, false},
			{"time confirmation from a compute node", identity.Compute, "n1", alice, api.MethodConfirmTime.Name, nil, false},
			{"membership change from a compute node", identity.Compute, "n1", alice, api.MethodControllers.Name, nil, false},
			{"administrator reads another user's script from a login host", identity.Login, "login", alice, api.MethodScript.Name, &api.ScriptRequest{Job: other}, true},
			{"administrator reads another user's script from a compute node", identity.Compute, "n1", alice, api.MethodScript.Name, &api.ScriptRequest{Job: other}, false},
			{"administrator reads another user's output from a login host", identity.Login, "login", alice, viewrpc.MethodJobOutput.Name, nil, true},
			{"administrator reads another user's output from a compute node", identity.Compute, "n1", alice, viewrpc.MethodJobOutput.Name, nil, false},
			{"user's output, as root of the node", identity.Compute, "n1", root, viewrpc.MethodJobOutput.Name, nil, false},
			{"administrator updates a partition from a login host", identity.Login, "login", alice, api.MethodUpdatePartition.Name, part, true},
			{"administrator updates a partition from a compute node", identity.Compute, "n1", alice, api.MethodUpdatePartition.Name, part, false},
			{"configuration source from a compute node", identity.Compute, "n1", alice, api.MethodConfigHistory.Name, &api.ConfigHistoryRequest{Serial: 1}, false},
			{"crontab of a user without a job", identity.Compute, "n1", bob, api.MethodCrontab.Name, nil, false},
		} {
			n++
			r, body := newSubmit(100 + n)
			r.Method = c.call
			var m wire.Message = body
			if c.call != api.MethodSubmit.Name {
				m = c.body
			}
			if c.call == viewrpc.MethodJobOutput.Name { // a view takes JSON
				r.Body = output
			}
			_, end := call(t, tc.client(c.role, c.host, via), c.caller, r, m)
			if c.ok && end.Err != nil || !c.ok && (end.Err == nil || end.Err.Kind != api.ErrDenied) {
				t.Errorf("%s via %s: got %+v, want allowed = %t", c.name, via, end.Err, c.ok)
			}
		}
	}
}

// A job submitted from a compute node gets only the groups of the user's jobs on that node, and
// the host named in the certificate, even via a follower.
func TestAuthz_NodeCannotForgeGroupsOrHost(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start(tc.names...)
	leader, followers := tc.waitLeader()
	n1 := tc.connectNode("n1", leader.cfg.Name)
	id, _ := tc.submit(1, leader.cfg.Name)
	tc.waitFor("the job is launched on n1", func() bool { return n1.hasReceived(isLaunchOf(id)) })
	forged := alice
	forged.Group = "wheel"
	forged.GroupNames = []string{"wheel"}
	forged.Host = "c1"
	for i, via := range []string{leader.cfg.Name, followers[0].cfg.Name} {
		r, body := newSubmit(byte(50 + i))
		chunks, end := call(t, tc.client(identity.Compute, "n1", via), forged, r, body)
		if end.Err != nil {
			t.Fatalf("submit through %s: %+v", via, end.Err)
		}
		var reply api.SubmitReply
		if err := wire.Decode(chunks[0], &reply); err != nil {
			t.Fatal(err)
		}
		j := leader.Snapshot().Job(reply.Jobs[0])
		if j == nil || len(j.Owner.GroupNames) != 0 || j.Owner.Group == "wheel" {
			t.Errorf("via %s: got owner %+v, want none of the forged groups", via, j.Owner)
		}
	}
}

// A follower forwards the authorized caller, not the one that the host claimed.
func TestAuthz_FollowerForwardsAuthorizedCaller(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start(tc.names...)
	leader, followers := tc.waitLeader()
	client := tc.client(identity.Compute, "n1", followers[0].cfg.Name)
	var root api.Caller
	root.User = "root"
	// The leader serves this RPC, so its counters show which caller it saw.
	if _, end := call(t, client, root, api.Call{Method: api.MethodStats.Name, Read: api.ReadLive}, nil); end.Err != nil {
		t.Fatalf("%s: %+v", api.MethodStats.Name, end.Err)
	}
	// A call is counted after its reply has been sent.
	tc.waitFor("the leader has counted the call", func() bool { return len(leader.metrics.Counters().Users) > 0 })
	users := leader.metrics.Counters().Users
	if users[0].Count != 0 || users[authz.NobodyUID].Count == 0 {
		t.Errorf("the leader counted callers %v, want nobody (%d) and not root", users, authz.NobodyUID)
	}
}

func TestAuthz_NodeCannotBorrowNameOrToken(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	c, _ := tc.waitLeader()
	n1 := identity.Peer{Role: identity.Compute, Name: "n1"}
	note := &api.UpdateRequest{Pairs: []api.Pair{{Name: "NodeName", Value: "n1"}, {Name: "Comment", Value: "x"}}}
	r := &service.Request{Call: api.Call{Method: api.MethodUpdateNode.Name, Body: wire.Encode(nil, note)}, Caller: api.Caller{User: "alice"}}
	if err := c.authorizer.Authorize(t.Context(), n1, 0, r, c.methods[r.Method]); err != nil || r.Actor().User != "root" {
		t.Errorf("got actor %+v and error %v, want root", r.Actor(), err)
	}
	token := userToken(t, tc.client(identity.Login, "login", "c1"), alice)
	if c.authorizer.Authorize(t.Context(), n1, 0, &service.Request{Call: api.Call{Token: token}}, c.methods[api.MethodAccountingChange.Name]) == nil {
		t.Error("a compute node was allowed to change accounts with a user token")
	}
}
