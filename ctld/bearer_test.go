package ctld

import (
	"testing"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/internal/wire"
)

// userToken asks for a token as a user of a login host.
func userToken(t *testing.T, client pb.ControllerClient, who api.Caller) string {
	t.Helper()
	chunks, end := call(t, client, who, api.Call{Method: api.MethodUserToken}, &api.UserTokenRequest{})
	if end.Err != nil {
		t.Fatalf("token of %s: %+v", who.User, end.Err)
	}
	var reply api.UserTokenReply
	if err := wire.Decode(chunks[0], &reply); err != nil {
		t.Fatal(err)
	}
	return reply.Token
}

// Whoever has a token acts as its user, from a host that is not of the cluster too;
// such a host can do nothing by itself.
func TestABearerOfATokenIsItsUser(t *testing.T) {
	cs := newControllers(t, 3)
	cs.configure("[policy]\nadministrators = [\"carol\"]\n")
	cs.start(cs.names...)
	leader, followers := cs.leader()
	login := cs.client(identity.Login, "login", leader.cfg.Name)
	token := userToken(t, login, alice)
	root := api.Caller{User: "root", Group: "root"}
	for i, through := range []string{leader.cfg.Name, followers[0].cfg.Name} {
		laptop := cs.client(identity.Remote, "laptop", through)
		r, body := submission(byte(10 + i))
		r.Token = token
		chunks, end := call(t, laptop, root, r, body) // what the host says of the caller does not count
		if end.Err != nil {
			t.Fatalf("submit through %s: %+v", through, end.Err)
		}
		var reply api.SubmitReply
		if err := wire.Decode(chunks[0], &reply); err != nil {
			t.Fatal(err)
		}
		if o := leader.Snapshot().Job(reply.Jobs[0]).Owner; o.UID != alice.UID || o.User != "alice" || o.GID != alice.GID {
			t.Errorf("through %s the job is of %+v, want alice", through, o)
		}
		n := byte(0)
		refused := func(what string, client pb.ControllerClient, who api.Caller, r api.Call, body wire.Message) {
			t.Helper()
			n++
			r.RequestID = [16]byte{2, byte(i), n}
			if _, end := call(t, client, who, r, body); end.Err == nil || end.Err.Kind != api.ErrDenied {
				t.Errorf("through %s: %s: answered %+v", through, what, end.Err)
			}
		}
		_, job := submission(0)
		refused("a job without a token", laptop, alice, api.Call{Method: api.MethodSubmit}, job)
		refused("a look without a token", laptop, alice, api.Call{Method: api.MethodJobs}, &api.JobQuery{})
		refused("a token that was changed", laptop, alice, api.Call{Method: api.MethodSubmit, Token: token[:len(token)-4] + "AAAA"}, job)
		refused("a token for a token", laptop, alice, api.Call{Method: api.MethodUserToken, Token: token}, &api.UserTokenRequest{})
		refused("an allocation", laptop, alice, api.Call{Method: api.MethodAllocate, Token: token}, job)
		refused("a token of root", cs.client(identity.Controller, "c1", through), root, api.Call{Method: api.MethodUserToken}, &api.UserTokenRequest{})
		refused("a token from a compute node", cs.client(identity.Compute, "n1", through), alice, api.Call{Method: api.MethodUserToken}, &api.UserTokenRequest{})
	}
}

func TestTokensOfAUserAreRevoked(t *testing.T) {
	cs := newControllers(t, 1)
	cs.configure("[policy]\nadministrators = [\"carol\"]\n")
	cs.start(cs.names...)
	leader, _ := cs.leader()
	login := cs.client(identity.Login, "login", leader.cfg.Name)
	bob := api.Caller{UID: 1002, GID: 1002, User: "bob", Group: "bob"}
	carol := api.Caller{UID: 1003, GID: 1003, User: "carol", Group: "carol"}
	alices := userToken(t, login, alice)
	bobs := userToken(t, login, bob)
	revoke := &api.RevokeRequest{Role: "user", Name: "alice"}
	if _, end := call(t, login, bob, api.Call{Method: api.MethodRevoke, RequestID: [16]byte{3}}, revoke); end.Err == nil {
		t.Error("bob revoked the tokens of alice")
	}
	if _, end := call(t, login, carol, api.Call{Method: api.MethodRevoke, RequestID: [16]byte{4}}, revoke); end.Err != nil {
		t.Fatalf("revoke: %+v", end.Err)
	}
	look := func(token string) *api.Error {
		_, end := call(t, cs.client(identity.Remote, "laptop", leader.cfg.Name), alice, api.Call{Method: api.MethodJobs, Token: token}, &api.JobQuery{})
		return end.Err
	}
	if err := look(alices); err == nil || err.Kind != api.ErrDenied {
		t.Errorf("a revoked token: %+v", err)
	}
	if err := look(bobs); err != nil {
		t.Errorf("another user's token: %+v", err)
	}
	if err := look(userToken(t, login, alice)); err != nil {
		t.Errorf("a token of after that: %+v", err)
	}
}
