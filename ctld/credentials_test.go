package ctld

import (
	"crypto/sha256"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/api/pages"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/ctld/http/httprpc"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/test/framework/nsstest"
)

// newTestDirectory returns the name service of a test controller.
func newTestDirectory() *nsstest.Directory {
	d := new(nsstest.Directory)
	for name, uid := range map[string]uint32{"alice": 1001, "bob": 1002, "carol": 1003, "dave": 1004, "muster": 999, "root": 0} {
		d.SetUser(uid, name)
	}
	return d
}

var administrator = api.Caller{UID: 1003, GID: 1003, User: "carol", Group: "carol"}

// credentialSite is a cluster with the controller c1, which has the CA key, and the administrator carol.
type credentialSite struct {
	*testCluster
	c     *runningController
	admin pb.ControllerClient // for root on c1
}

func newCredentialSite(t *testing.T) *credentialSite {
	s := &credentialSite{testCluster: newTestCluster(t, 1)}
	s.appendConfig("[policy]\nadministrators = ['carol']\n[access]\nmax_token_lifespan = '1h'\n")
	s.boot()
	return s
}

func (s *credentialSite) boot() {
	s.issue(identity.Controller, "c1")
	s.check(s.ca.Save(filepath.Join(s.dir, "controller-c1")))
	s.start("c1")
	s.c, _ = s.waitLeader()
	s.admin = s.client(identity.Controller, "c1", "c1")
}

func (s *credentialSite) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// must makes an RPC that has to succeed.
func (s *credentialSite) must(client pb.ControllerClient, caller api.Caller, c api.Call, body, reply wire.Message) {
	s.t.Helper()
	chunks, end := call(s.t, client, caller, c, body)
	if end.Err != nil {
		s.t.Fatalf("%s: %+v", c.Method, end.Err)
	}
	s.check(wire.Decode(chunks[0], reply))
}

func (s *credentialSite) createToken(client pb.ControllerClient, q api.TokenRequest) string {
	s.t.Helper()
	q.Verb = "create"
	var reply api.TokenReply
	s.must(client, administrator, api.Call{Method: api.MethodTokens.Name}, &q, &reply)
	return reply.Token
}

func (s *credentialSite) join(text, name string) (*identity.Identity, error) {
	token, err := identity.ParseToken(text)
	s.check(err)
	token.Authority = s.createJoinToken("c1", api.TokenRequest{Role: "remote", Uses: 1}).Authority // it is public
	return s.joinHost(token, "c1", name)
}

// accepts reports whether the controller serves a host with the given key.
func (s *credentialSite) accepts(id *identity.Identity) bool {
	conn, err := rpc.NewTransport(id).Dial(s.addrs["c1"])
	s.check(err)
	defer conn.Close()
	ping := wire.Encode(nil, &api.Call{Method: api.MethodPing.Name, Version: version.Newest})
	stream, err := pb.NewControllerClient(conn).Call(s.t.Context(), &pb.CallRequest{Call: ping})
	if err == nil {
		_, err = stream.Recv()
	}
	return err == nil
}

// signIn returns the session that user gets from muster web on a host.
func (s *credentialSite) signIn(client pb.ControllerClient, user api.Caller, ticket string) (session pages.NewSession) {
	s.t.Helper()
	s.must(client, user, api.Call{Method: api.MethodWebLink.Name}, &api.WebLinkRequest{Ticket: sha256.Sum256([]byte(ticket))}, new(api.WebLinkReply))
	mux := http.NewServeMux()
	s.c.newAuthenticator().RegisterSessions(mux, func(_ http.ResponseWriter, _ *http.Request, _ int, err *api.Error) { s.t.Fatalf("sign in: %+v", err) })
	w := httptest.NewRecorder()
	mux.ServeHTTP(w, httptest.NewRequest("POST", "/api/v1/session", strings.NewReader(`{"ticket":"`+ticket+`"}`)))
	s.check(json.Unmarshal(w.Body.Bytes(), &session))
	return session
}

func (s *credentialSite) acceptsHTTP(header, value string) bool {
	accepted := false
	r := httptest.NewRequest("GET", "/", nil)
	r.Header.Set(header, value)
	next := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { accepted = true })
	s.c.newAuthenticator().Require(next, func(http.ResponseWriter, *http.Request, int, *api.Error) {}).ServeHTTP(httptest.NewRecorder(), r)
	return accepted
}

// exploit creates every kind of credential with a stolen key. It returns a function that lists those
// that still work.
func (s *credentialSite) exploit(role identity.Role, name string) (working func() []string) {
	s.t.Helper()
	key := s.issue(role, name)
	host := s.client(role, name, "c1")
	token := userToken(s.t.(*testing.T), host, administrator)
	session := s.signIn(host, alice, name).Secret
	portal := s.createToken(host, api.TokenRequest{Role: api.PortalRole, Portal: "x", Users: []string{"carol"}, Privileged: true})
	joinToken := s.createToken(host, api.TokenRequest{Role: "login", Names: name + "-late"})
	child, err := s.join(s.createToken(host, api.TokenRequest{Role: "login", Uses: 1}), name+"-child")
	s.check(err)
	conn, err := rpc.NewTransport(child).Dial(s.addrs["c1"])
	s.check(err)
	defer conn.Close()
	grandchild, err := s.join(s.createToken(pb.NewControllerClient(conn), api.TokenRequest{Role: "login", Uses: 1}), name+"-grandchild")
	s.check(err)
	childToken := userToken(s.t.(*testing.T), pb.NewControllerClient(conn), alice)
	works := func() map[string]bool {
		kinds := map[string]bool{
			"key": s.accepts(key), "child": s.accepts(child), "grandchild": s.accepts(grandchild),
			"user token": s.acceptsHTTP("X-SLURM-USER-TOKEN", token), "child's token": s.acceptsHTTP("X-SLURM-USER-TOKEN", childToken),
			"portal token": s.acceptsHTTP("X-SLURM-USER-TOKEN", portal),
			"session":      s.acceptsHTTP(pages.SessionHeader, session),
		}
		_, err := s.join(joinToken, name+"-late") // last, because a change deletes the credentials of an earlier CA
		kinds["join token"] = err == nil
		return kinds
	}
	for kind, ok := range works() {
		if !ok {
			s.t.Fatalf("the %s does not work to begin with", kind)
		}
	}
	return func() (kinds []string) {
		for kind, ok := range works() {
			if ok {
				kinds = append(kinds, kind)
			}
		}
		return kinds
	}
}

func TestCompromisedHost_LeavesNoCredential(t *testing.T) {
	t.Parallel()
	s := newCredentialSite(t)
	bystander := userToken(t, s.client(identity.Login, "l1", "c1"), administrator)
	for role, joinedHosts := range map[identity.Role]string{identity.Login: "", identity.Controller: api.RevokeJoinedHosts} {
		name := "stolen-" + string(role)
		working := s.exploit(role, name)
		req := &api.RevokeRequest{Role: string(role), Name: name}
		if role == identity.Controller {
			if _, end := call(t, s.admin, rootCaller, api.Call{Method: api.MethodRevoke.Name}, req); end.Err == nil {
				t.Error("the hosts that a controller admitted were revoked without a choice")
			}
		}
		req.JoinedHosts = joinedHosts
		var reply api.RevokeReply
		s.must(s.admin, rootCaller, api.Call{Method: api.MethodRevoke.Name}, req, &reply)
		if kinds := working(); len(kinds) > 0 || len(reply.Hosts) != 3 {
			t.Errorf("%s: the attacker keeps %q, and the response lists the hosts %v", role, kinds, reply.Hosts)
		}
	}
	if !s.acceptsHTTP("X-SLURM-USER-TOKEN", bystander) {
		t.Error("a token from another host was revoked")
	}
}

func TestRenewal_EndsOnlyTheOldKey(t *testing.T) {
	t.Parallel()
	s := newCredentialSite(t)
	working := s.exploit(identity.Login, "l1")
	want := slices.DeleteFunc(slices.Sorted(slices.Values(working())), func(kind string) bool { return kind == "key" })
	_, csr, err := identity.NewCertificateRequest()
	s.check(err)
	token := s.createJoinToken("c1", api.TokenRequest{Role: "login", Uses: 1})
	_, _, err = rpc.Join(t.Context(), token, s.addrs["c1"], api.JoinRequest{Name: "l1", Certificate: csr, RequestID: []byte{7}, Renew: true})
	s.check(err)
	if got := slices.Sorted(slices.Values(working())); !slices.Equal(got, want) {
		t.Errorf("after the renewal, %q work; want %q", got, want)
	}
	s.must(s.admin, rootCaller, api.Call{Method: api.MethodRevoke.Name}, &api.RevokeRequest{Role: "login", Name: "l1"}, new(api.RevokeReply))
	if kinds := working(); len(kinds) > 0 {
		t.Errorf("after a revocation, %q of the old key work", kinds)
	}
}

func TestRetirement_EndsOnlyTheKey(t *testing.T) {
	t.Parallel()
	s := newCredentialSite(t)
	working := s.exploit(identity.Controller, "moved")
	want := slices.DeleteFunc(slices.Sorted(slices.Values(working())), func(kind string) bool { return kind == "key" })
	s.must(s.admin, rootCaller, api.Call{Method: api.MethodRevoke.Name}, &api.RevokeRequest{Role: "controller", Name: "moved", Retire: true}, new(api.RevokeReply))
	if got := slices.Sorted(slices.Values(working())); !slices.Equal(got, want) {
		t.Errorf("after the retirement, %q work; want %q", got, want)
	}
	revoke := &api.RevokeRequest{Role: "controller", Name: "moved", JoinedHosts: api.RevokeJoinedHosts}
	s.must(s.admin, rootCaller, api.Call{Method: api.MethodRevoke.Name}, revoke, new(api.RevokeReply))
	if kinds := working(); len(kinds) > 0 {
		t.Errorf("after a revocation, %q of the retired key work", kinds)
	}
}

func TestUserToken_OutlivesItsControllerIfThatHasTheAuthorityKey(t *testing.T) {
	t.Parallel()
	s := newCredentialSite(t)
	verifier := s.issue(identity.Controller, "c2")
	login := s.client(identity.Login, "l1", "c1")
	withKey := userToken(t, login, alice)
	s.check(os.Remove(filepath.Join(s.dir, "controller-c1", "ca-key.pem")))
	withoutKey := userToken(t, login, alice)
	if _, err := verifier.VerifyUserToken(withoutKey, time.Now()); err != nil {
		t.Errorf("a token of a controller without the CA key: %v", err)
	}
	verifier.SetRevocationCheck(func(peer identity.Peer, _ int64) bool { return peer.Name == "c1" })
	if _, err := verifier.VerifyUserToken(withKey, time.Now()); err != nil {
		t.Errorf("the token has ended with its controller: %v", err)
	}
	if _, err := verifier.VerifyUserToken(withoutKey, time.Now()); err == nil {
		t.Error("a token that a revoked key has signed is accepted")
	}
}

func TestCompromisedAuthority_LeavesNoCredential(t *testing.T) {
	t.Parallel()
	s := newCredentialSite(t)
	working := s.exploit(identity.Controller, "forged")
	s.stop("c1")
	var err error
	s.ca, err = identity.NewAuthority("test", time.Now())
	s.check(err)
	s.check(os.RemoveAll(filepath.Join(s.dir, "controller-c1")))
	s.boot()
	if kinds := working(); len(kinds) > 0 {
		t.Errorf("the attacker keeps %q", kinds)
	}
}

func TestCompromisedNode_SubmissionsAreHeld(t *testing.T) {
	t.Parallel()
	s := newCredentialSite(t)
	n1 := s.connectNode("n1", "c1")
	own, _ := s.submit(1, "c1")
	s.waitFor("the job is launched on n1", func() bool { return n1.hasReceived(isLaunchOf(own)) })
	node := s.client(identity.Compute, "n1", "c1")
	c, body := newSubmit(2)
	body.Jobs[0].Request.Timing.Begin = s.c.Now().Add(time.Hour)
	s.must(node, alice, c, body, new(api.SubmitReply))
	entry := api.CrontabEntry{Cron: job.Cron{Spec: "0 0 1 1 *"}, Script: body.Script, Job: body.Jobs[0]}
	s.must(node, alice, api.Call{Method: api.MethodSetCrontab.Name}, &api.CrontabRequest{Text: "0 0 1 1 * true\n", Entries: []api.CrontabEntry{entry}}, new(api.CrontabResult))
	for _, hold := range []bool{false, true} {
		var reply api.RevokeReply
		s.must(s.admin, rootCaller, api.Call{Method: api.MethodRevoke.Name}, &api.RevokeRequest{Role: "compute", Name: "n1", Hold: hold}, &reply)
		if len(reply.Jobs) != 2 || reply.Jobs[1].Cron == "" {
			t.Fatalf("got %+v, want a job and a crontab entry", reply.Jobs)
		}
		for j := range s.c.Snapshot().Jobs() {
			if want := hold && j.ID != own; (j.Hold == job.HeldByAdmin) != want {
				t.Errorf("job %d has the hold %d, want held: %t", j.ID, j.Hold, want)
			}
		}
	}
	if s.accepts(s.issue(identity.Compute, "n1")) {
		t.Error("the node's key still works")
	}
}

func TestNodeKey_EndsWithRejoinAndRemoval(t *testing.T) {
	t.Parallel()
	s := newCredentialSite(t)
	token := s.createJoinToken("c1", api.TokenRequest{Role: "compute", Names: "n2", Uses: 1})
	_, csr, err := identity.NewCertificateRequest()
	s.check(err)
	try := func() error {
		_, _, err := rpc.Join(t.Context(), token, s.addrs["c1"], api.JoinRequest{Name: "n2", Certificate: csr, RequestID: []byte{7}})
		return err
	}
	s.check(try())
	s.check(try()) // as if the response had been lost
	reusable := s.createToken(s.admin, api.TokenRequest{Role: "compute", Names: "n2"})
	first, err := s.join(reusable, "n2")
	s.check(err)
	second, err := s.join(reusable, "n2")
	s.check(err)
	if s.accepts(first) || !s.accepts(second) || try() == nil {
		t.Error("want only the latest key to work after a rejoin")
	}
	source := strings.ReplaceAll(s.c.Snapshot().Cluster().Source, "n[1-2]", "n1")
	s.must(s.admin, rootCaller, api.Call{Method: api.MethodConfigure.Name}, &api.ConfigureRequest{Source: source, Commit: true, Force: true}, new(api.ConfigureReply))
	if s.accepts(second) || !s.accepts(s.issue(identity.Compute, "n1")) {
		t.Error("want only the key of the removed node to be revoked")
	}
}

func TestUserCredentials_AreResolvedLimitedAndAudited(t *testing.T) {
	t.Parallel()
	s := newCredentialSite(t)
	login := s.client(identity.Login, "l1", "c1")
	for _, name := range []string{"unknown", "bob"} {
		if s.acceptsHTTP("X-SLURM-USER-TOKEN", userToken(t, login, api.Caller{UID: alice.UID, User: name})) {
			t.Errorf("accepted a token for alice's UID under the name %s", name)
		}
	}
	c, body := newSubmit(1)
	c.Token = userToken(t, login, api.Caller{UID: alice.UID, User: "alice", GID: 6})
	var submitted api.SubmitReply
	s.must(login, alice, c, body, &submitted)
	if o := s.c.Snapshot().Job(submitted.Jobs[0]).Owner; o.GID != alice.GID {
		t.Errorf("got the owner %+v, want the group that the controller knows", o)
	}
	if age := s.signIn(login, alice, "ticket").Lifetime; age != 3600 {
		t.Errorf("the session lasts %v s, want max_token_lifespan", age)
	}
	var audit api.AuditList
	s.must(s.admin, rootCaller, api.Call{Method: api.MethodAudit.Name}, &api.AuditQuery{User: "alice"}, &audit)
	for _, request := range []string{"scontrol token", "muster web", "sign in"} {
		if !slices.ContainsFunc(audit.Records, func(r api.AuditRecord) bool { return r.Request == request && len(r.Parts) == 1 }) {
			t.Errorf("no audit record of %q in %+v", request, audit.Records)
		}
	}
}

func TestToken_GrantsNothingThatOutlivesIt(t *testing.T) {
	t.Parallel()
	s := newCredentialSite(t)
	login := s.client(identity.Login, "l1", "c1")
	token := userToken(t, login, administrator)
	for method, body := range map[string]wire.Message{
		api.MethodTokens.Name:      &api.TokenRequest{Verb: "create", Role: "login", Uses: 1},
		api.MethodRevoke.Name:      &api.RevokeRequest{Role: "user", Name: "bob"},
		api.MethodConfigure.Name:   &api.ConfigureRequest{Source: s.c.Snapshot().Cluster().Source, Commit: true},
		api.MethodControllers.Name: nil, api.MethodImport.Name: nil, api.MethodBackup.Name: nil,
		api.MethodAccountingChange.Name: &api.AccountingChange{Verb: "add", Entity: "user", Names: []string{"bob"}, Commit: true,
			Set: []api.Pair{{Name: "account", Value: "root"}, {Name: "adminlevel", Value: "Operator"}}},
	} {
		if _, end := call(t, login, alice, api.Call{Method: method, Token: token}, body); end.Err == nil || end.Err.Kind != api.ErrDenied {
			t.Errorf("%s: got %+v, want it denied", method, end.Err)
		}
	}
}

func TestToken_StreamEndsWithRevocation(t *testing.T) {
	t.Parallel()
	s := newCredentialSite(t)
	token := userToken(t, s.client(identity.Login, "l1", "c1"), alice)
	ctx, cancel := s.c.authorizer.WhileValid(t.Context(), nil, token)
	defer cancel()
	s.must(s.admin, rootCaller, api.Call{Method: api.MethodRevoke.Name}, &api.RevokeRequest{Role: "login", Name: "l1"}, new(api.RevokeReply))
	s.waitFor("the stream's context is canceled", func() bool { return ctx.Err() != nil })
}

func TestRevoke_ReportsWrongNames(t *testing.T) {
	t.Parallel()
	s := newCredentialSite(t)
	for _, name := range []string{"n1 n2", "n[1-2]", "x 1\ncontroller c1 99999999999999\ncompute y"} {
		if _, end := call(t, s.admin, rootCaller, api.Call{Method: api.MethodRevoke.Name}, &api.RevokeRequest{Role: "compute", Name: name}); end.Err == nil {
			t.Errorf("the name %q was accepted", name)
		}
	}
	for req, want := range map[api.RevokeRequest]bool{
		{Role: "compute", Name: "n1"}: false, {Role: "login", Name: "n1"}: true, {Role: "compute", Name: "login1"}: true,
		{Role: "user", Name: "root"}: false, {Role: "user", Name: "alise"}: true,
	} {
		var reply api.RevokeReply
		s.must(s.admin, rootCaller, api.Call{Method: api.MethodRevoke.Name}, &req, &reply)
		if reply.Unknown != want {
			t.Errorf("%s %s: Unknown = %v, want %v", req.Role, req.Name, reply.Unknown, want)
		}
	}
}

func TestCompromisedUser_HostsAreRevoked(t *testing.T) {
	t.Parallel()
	s := newCredentialSite(t)
	host, err := s.join(s.createToken(s.admin, api.TokenRequest{Role: "login", Uses: 1}), "planted")
	s.check(err)
	req := &api.RevokeRequest{Role: "user", Name: administrator.User}
	if _, end := call(t, s.admin, rootCaller, api.Call{Method: api.MethodRevoke.Name}, req); end.Err == nil || !s.accepts(host) {
		t.Fatal("the host that the user admitted was ignored, or revoked without a choice")
	}
	req.JoinedHosts = api.RevokeJoinedHosts
	s.must(s.admin, rootCaller, api.Call{Method: api.MethodRevoke.Name}, req, new(api.RevokeReply))
	if s.accepts(host) {
		t.Error("the host is still accepted")
	}
}

func TestPortal_OriginNamesTheUser(t *testing.T) {
	t.Parallel()
	s := newCredentialSite(t)
	token := s.createToken(s.admin, api.TokenRequest{Role: api.PortalRole, Portal: "x", Users: []string{"alice"}})
	s.must(s.admin, rootCaller, api.Call{Method: api.MethodRevoke.Name}, &api.RevokeRequest{Role: "user", Name: "alice"}, new(api.RevokeReply))
	r := httptest.NewRequest("GET", "/", nil)
	r.Header.Set("X-SLURM-USER-TOKEN", token)
	var origin job.Origin
	next := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { origin = httprpc.FromContext(r.Context()).Caller.Origin })
	s.c.newAuthenticator().Require(next, func(http.ResponseWriter, *http.Request, int, *api.Error) {}).ServeHTTP(httptest.NewRecorder(), r)
	if !origin.Includes(job.RoleUser, "alice") || s.c.Snapshot().Trust().CheckOrigin(origin) != nil {
		t.Errorf("got the origin %v, want a valid one that names alice", origin)
	}
}
