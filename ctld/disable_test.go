package ctld

import (
	"testing"

	"muster/api"
	"muster/api/identity"
	"muster/api/pages"
	"muster/internal/wire"
	"muster/job"
)

func (s *credentialSite) revokeUser(req api.RevokeRequest) (reply api.RevokeReply) {
	s.t.Helper()
	req.Role = job.RoleUser
	s.must(s.admin, rootCaller, api.Call{Method: api.MethodRevoke.Name}, &req, &reply)
	return reply
}

func TestDisabledUser_StopsUntilEnabled(t *testing.T) {
	t.Parallel()
	s := newCredentialSite(t)
	login := s.client(identity.Login, "l1", "c1")
	portal := s.createToken(s.admin, api.TokenRequest{Role: api.PortalRole, Portal: "x", Users: []string{"alice"}})
	token := userToken(t, login, alice)
	session := s.signIn(login, alice, "ticket").Secret
	_, submit := newSubmit(1)
	entry := api.CrontabEntry{Cron: job.Cron{Spec: "0 0 1 1 *"}, Script: submit.Script, Job: submit.Jobs[0]}
	wantAccess := func(want bool) {
		t.Helper()
		for method, body := range map[string]wire.Message{
			api.MethodSubmit.Name:     submit,
			api.MethodSetCrontab.Name: &api.CrontabRequest{Text: "0 0 1 1 * true\n", Entries: []api.CrontabEntry{entry}},
			api.MethodUserToken.Name:  new(api.UserTokenRequest),
		} {
			if _, end := call(t, login, alice, api.Call{Method: method}, body); (end.Err == nil) != want {
				t.Errorf("%s: got %+v, want success: %t", method, end.Err, want)
			}
		}
		if got := s.acceptsHTTP("X-SLURM-USER-TOKEN", portal); got != want {
			t.Errorf("the portal acts for the user: %t", got)
		}
	}
	wantAccess(true)
	s.must(login, administrator, api.Call{Method: api.MethodSubmit.Name}, submit, new(api.SubmitReply))

	held := s.revokeUser(api.RevokeRequest{Name: "alice", Hold: true})
	for j := range s.c.Snapshot().Jobs() {
		if (j.Hold == job.HeldByAdmin) != (j.Owner.User == "alice") || len(held.Jobs) != 2 {
			t.Errorf("job %d of %s has the hold %d, and the list is %+v", j.ID, j.Owner.User, j.Hold, held.Jobs)
		}
	}
	for _, want := range []int{2, 0} {
		if reply := s.revokeUser(api.RevokeRequest{Name: "alice", Disable: true}); len(reply.Canceled) != want || len(reply.Jobs) != 0 {
			t.Errorf("got %+v, want %d canceled jobs", reply, want)
		}
	}
	s.revokeUser(api.RevokeRequest{Name: "alice"}) // must not enable the user
	wantAccess(false)
	for j := range s.c.Snapshot().Jobs() {
		if (j.State == job.Cancelled) != (j.Owner.User == "alice") || j.Request.Cron.Spec != "" {
			t.Errorf("job %d of %s is %s with the schedule %q", j.ID, j.Owner.User, j.State, j.Request.Cron.Spec)
		}
	}

	s.revokeUser(api.RevokeRequest{Name: "alice", Enable: true})
	wantAccess(true)
	if s.acceptsHTTP("X-SLURM-USER-TOKEN", token) || s.acceptsHTTP(pages.SessionHeader, session) {
		t.Error("an earlier credential has returned")
	}
}

func TestDisabledAdministrator_LosesTheRole(t *testing.T) {
	t.Parallel()
	s := newCredentialSite(t)
	wantRefusal := func(req api.RevokeRequest) {
		t.Helper()
		if _, end := call(t, s.admin, administrator, api.Call{Method: api.MethodRevoke.Name}, &req); end.Err == nil {
			t.Errorf("%+v was accepted", req)
		}
	}
	wantRefusal(api.RevokeRequest{Role: "user", Name: "root", Disable: true})
	wantRefusal(api.RevokeRequest{Role: "user", Name: "carol", Disable: true})
	wantRefusal(api.RevokeRequest{Role: "compute", Name: "bob", Disable: true})
	wantRefusal(api.RevokeRequest{Role: "user", Name: "bob", Enable: true})
	s.revokeUser(api.RevokeRequest{Name: "carol", Disable: true})
	wantRefusal(api.RevokeRequest{Role: "user", Name: "carol", Enable: true})
	if _, end := call(t, s.admin, administrator, api.Call{Method: api.MethodTokens.Name}, &api.TokenRequest{Verb: "list"}); end.Err == nil {
		t.Error("the user can still list the tokens")
	}
}
