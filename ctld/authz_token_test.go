package ctld

import (
	"testing"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/internal/wire"
)

// userToken requests a token for caller.
func userToken(t *testing.T, client pb.ControllerClient, caller api.Caller) string {
	t.Helper()
	chunks, end := call(t, client, caller, api.Call{Method: api.MethodUserToken.Name}, &api.UserTokenRequest{})
	if end.Err != nil {
		t.Fatalf("token of %s: %+v", caller.User, end.Err)
	}
	var reply api.UserTokenReply
	if err := wire.Decode(chunks[0], &reply); err != nil {
		t.Fatal(err)
	}
	return reply.Token
}

// A token's bearer acts as its user, even from a host outside the cluster. Without a token such a
// host can do nothing.
func TestAuthz_TokenActsAsItsUser(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.appendConfig("[policy]\nadministrators = [\"carol\"]\n")
	tc.start(tc.names...)
	leader, followers := tc.waitLeader()
	login := tc.client(identity.Login, "login", leader.cfg.Name)
	token := userToken(t, login, alice)
	root := api.Caller{User: "root", Group: "root"}
	for i, via := range []string{leader.cfg.Name, followers[0].cfg.Name} {
		laptop := tc.client(identity.Remote, "laptop", via)
		r, body := newSubmit(byte(10 + i))
		r.Token = token
		chunks, end := call(t, laptop, root, r, body) // the claimed caller is ignored
		if end.Err != nil {
			t.Fatalf("submit through %s: %+v", via, end.Err)
		}
		var reply api.SubmitReply
		if err := wire.Decode(chunks[0], &reply); err != nil {
			t.Fatal(err)
		}
		if o := leader.Snapshot().Job(reply.Jobs[0]).Owner; o.UID != alice.UID || o.User != "alice" || o.GID != alice.GID {
			t.Errorf("via %s: got owner %+v, want alice", via, o)
		}
		n := byte(0)
		refused := func(desc string, client pb.ControllerClient, caller api.Caller, r api.Call, body wire.Message) {
			t.Helper()
			n++
			r.RequestID = [16]byte{2, byte(i), n}
			if _, end := call(t, client, caller, r, body); end.Err == nil || end.Err.Kind != api.ErrDenied {
				t.Errorf("via %s: %s: got %+v, want it denied", via, desc, end.Err)
			}
		}
		_, job := newSubmit(0)
		refused("submit without a token", laptop, alice, api.Call{Method: api.MethodSubmit.Name}, job)
		refused("query without a token", laptop, alice, api.Call{Method: api.MethodJobs.Name}, &api.JobQuery{})
		refused("tampered token", laptop, alice, api.Call{Method: api.MethodSubmit.Name, Token: token[:len(token)-4] + "AAAA"}, job)
		refused("token request with a token", laptop, alice, api.Call{Method: api.MethodUserToken.Name, Token: token}, &api.UserTokenRequest{})
		refused("allocation with a token", laptop, alice, api.Call{Method: api.MethodAllocate.Name, Token: token}, job)
		refused("token for root", tc.client(identity.Controller, "c1", via), root, api.Call{Method: api.MethodUserToken.Name}, &api.UserTokenRequest{})
		refused("token request from a compute node", tc.client(identity.Compute, "n1", via), alice, api.Call{Method: api.MethodUserToken.Name}, &api.UserTokenRequest{})
	}
}

func TestAuthz_RevokedTokens(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.appendConfig("[policy]\nadministrators = [\"carol\"]\n")
	tc.start(tc.names...)
	leader, _ := tc.waitLeader()
	login := tc.client(identity.Login, "login", leader.cfg.Name)
	bob := api.Caller{UID: 1002, GID: 1002, User: "bob", Group: "bob"}
	carol := api.Caller{UID: 1003, GID: 1003, User: "carol", Group: "carol"}
	alices := userToken(t, login, alice)
	bobs := userToken(t, login, bob)
	revoke := &api.RevokeRequest{Role: "user", Name: "alice"}
	if _, end := call(t, login, bob, api.Call{Method: api.MethodRevoke.Name, RequestID: [16]byte{3}}, revoke); end.Err == nil {
		t.Error("bob was allowed to revoke alice's tokens")
	}
	if _, end := call(t, login, carol, api.Call{Method: api.MethodRevoke.Name, RequestID: [16]byte{4}}, revoke); end.Err != nil {
		t.Fatalf("revoke: %+v", end.Err)
	}
	query := func(token string) *api.Error {
		_, end := call(t, tc.client(identity.Remote, "laptop", leader.cfg.Name), alice, api.Call{Method: api.MethodJobs.Name, Token: token}, &api.JobQuery{})
		return end.Err
	}
	if err := query(alices); err == nil || err.Kind != api.ErrDenied {
		t.Errorf("revoked token: got %+v, want it denied", err)
	}
	if err := query(bobs); err != nil {
		t.Errorf("another user's token: %+v", err)
	}
	if err := query(userToken(t, login, alice)); err != nil {
		t.Errorf("token issued after the revocation: %+v", err)
	}
}
