package admin

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/conf/settings"
	"muster/ctld/service"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/state"
	"muster/test/framework/handlertest"
)

// issuingCore is a controller whose CA issues placeholders. A certificate is the text of its issue time.
type issuingCore struct {
	*handlertest.Core
	t *testing.T
}

func newIssuingCore(t *testing.T) issuingCore { return issuingCore{handlertest.New(t, Methods()), t} }

func (c issuingCore) Authority() service.Authority { return fakeIssuer{c.Core.Authority()} }

type fakeIssuer struct{ service.Authority }

func (fakeIssuer) ID() string                     { return "" }
func (fakeIssuer) TokenHash(secret []byte) []byte { return secret }
func (fakeIssuer) NewUserToken(*job.Owner, time.Duration, version.Cluster) (string, error) {
	return "token", nil
}

func (fakeIssuer) IssueCertificate(_ []byte, subject job.Credential, _ ...string) ([]byte, error) {
	return fmt.Append(nil, int64(subject.Issued)), nil
}

// send handles a call. All calls with the same nonzero requestID are tries of one request.
func (c issuingCore) send(uid uint32, requestID byte, method string, request, reply wire.Message) error {
	r := &service.Request{
		Caller: api.Caller{Authority: api.AuthorityLogin, UID: uid, User: fmt.Sprint("user", uid)},
		Call:   api.Call{Method: method, RequestID: [16]byte{requestID}, Body: wire.Encode(nil, request)},
		NewID:  c.NewRequestID,
		Send:   func(b []byte) error { return wire.Decode(b, reply) },
	}
	at := slices.IndexFunc(c.Methods, func(m service.Method) bool { return m.Name == method })
	return c.Methods[at].Handle(c.t.Context(), c, r)
}

func hasKind(err error, kind api.ErrorKind) bool {
	e, ok := errors.AsType[*api.Error](err)
	return ok && e.Kind == kind
}

func TestNewCredentials_ShareOneRateLimitPerUser(t *testing.T) {
	c := newIssuingCore(t)
	start := c.Time
	token := func(uid uint32) error {
		return c.send(uid, 0, api.MethodUserToken.Name, &api.UserTokenRequest{}, new(api.UserTokenReply))
	}
	for i := range credentialBurst {
		if err := token(1000); err != nil {
			t.Fatalf("token %d: %v", i, err)
		}
	}
	if err := token(1001); err != nil {
		t.Errorf("another user: %v", err)
	}
	index := c.Snapshot().Index()
	secret := state.SecretHash{1}
	for kind, err := range map[string]error{
		"token":   token(1000),
		"link":    c.send(1000, 0, api.MethodWebLink.Name, &api.WebLinkRequest{Ticket: secret}, new(api.WebLinkReply)),
		"session": c.send(1000, 0, api.MethodWebSession.Name, &api.WebSessionRequest{Redeem: secret}, new(api.WebSessionReply)),
	} {
		if !hasKind(err, api.ErrBusy) {
			t.Errorf("a %s after the burst: got %v, want ErrBusy", kind, err)
		}
	}
	if c.Snapshot().Index() != index {
		t.Error("a refused request was written to the log")
	}
	c.Time = start.Add(1500 * time.Millisecond)
	if first, second := token(1000), token(1000); first != nil || !hasKind(second, api.ErrBusy) {
		t.Errorf("a second later: got %v and %v, want one more token", first, second)
	}
}

func TestJoin_CloudNodeMayOnlyRetry(t *testing.T) {
	c := newIssuingCore(t)
	cluster := *c.Snapshot().Cluster()
	cluster.Power = settings.Power{SuspendProgram: "/s", ResumeProgram: "/r", Timers: partition.PowerTimers{ResumeTimeout: 60}}
	cloud := cluster.Nodes[0]
	cloud.Name = "cloud"
	cloud.Flags = partition.NodeCloud | partition.NodePoweredDown
	cluster.Nodes = append(slices.Clone(cluster.Nodes), cloud)
	c.MustApply(t, &state.Configure{Cluster: cluster})
	node := c.Snapshot().NodeByName("cloud").ID
	c.MustApply(t, &state.ChangePower{Resume: []job.NodeID{node}})
	c.MustApply(t, &state.ChangePower{Tokens: []state.NodeToken{{Node: node, Hash: []byte("secret")}}})
	join := func(requestID byte, key, from string) (certificate string, err error) {
		c.Time += 500
		var reply api.JoinReply
		err = c.send(0, requestID, api.MethodJoin.Name, &api.JoinRequest{Name: "cloud", Secret: []byte("secret"), Certificate: []byte(key), From: from}, &reply)
		return string(reply.Certificate), err
	}

	first, err := join(1, "key", "10.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	if retry, err := join(1, "key", "10.0.0.2"); err != nil || retry != first {
		t.Errorf("a retry from another address: got the issue time %s and %v, want %s", retry, err, first)
	}
	if _, err := join(2, "key", "10.0.0.1"); err == nil {
		t.Error("a second request used the token again")
	}
	if _, err := join(1, "other key", "10.0.0.1"); err == nil {
		t.Error("a retry got a certificate for another key")
	}
	if err := c.send(0, 0, api.MethodRevoke.Name, &api.RevokeRequest{Role: roleCompute, Name: "cloud"}, new(api.RevokeReply)); err != nil {
		t.Fatal(err)
	}
	if retry, err := join(1, "key", "10.0.0.1"); err == nil && retry != first {
		t.Errorf("a retry after the revocation got the issue time %s, want the revoked %s", retry, first)
	}
}

func TestRevoke_JoinedHostsFollowTheChoice(t *testing.T) {
	for _, choice := range []string{api.KeepJoinedHosts, api.RevokeJoinedHosts} {
		t.Run(choice, func(t *testing.T) {
			c := newIssuingCore(t)
			login := job.Credential{Role: roleLogin, Name: "l1", Issued: c.Time}
			c.MustApply(t, &state.ChangeTrust{Create: &state.JoinToken{ID: 1, Role: roleCompute, Origin: job.Origin{login}, Expires: c.Time.Add(time.Hour)}})
			c.MustApply(t, &state.ChangeTrust{Use: &state.TokenUse{ID: 1, Name: "n1", RevokeThrough: c.Time}})
			node := c.Snapshot().Trust().Host(roleCompute, "n1").Certificate
			isRevoked := func(host job.Credential) bool { return c.Snapshot().Trust().CheckOrigin(job.Origin{host}) != nil }

			var reply api.RevokeReply
			for _, invalid := range []string{"", "all"} {
				err := c.send(0, 0, api.MethodRevoke.Name, &api.RevokeRequest{Role: roleLogin, Name: "l1", JoinedHosts: invalid}, &reply)
				if !hasKind(err, api.ErrInvalid) || isRevoked(login) {
					t.Fatalf("with the choice %q: got %v, want ErrInvalid and no revocation", invalid, err)
				}
			}
			if err := c.send(0, 0, api.MethodRevoke.Name, &api.RevokeRequest{Role: roleLogin, Name: "l1", JoinedHosts: choice}, &reply); err != nil {
				t.Fatal(err)
			}
			if !isRevoked(login) || c.Snapshot().Trust().Token(1) != nil || len(reply.Tokens) != 1 {
				t.Errorf("got %+v, want l1 revoked and its token dropped", reply)
			}
			if want := choice == api.RevokeJoinedHosts; isRevoked(node) != want || slices.Contains(reply.Hosts, node) != want {
				t.Errorf("n1 is revoked: %t, and the response lists %v; want revoked and listed: %t", isRevoked(node), reply.Hosts, want)
			}
			if want := "muster certs revoke --role login --joined-hosts=" + choice + " l1"; !strings.Contains(c.AuditLog(), want) {
				t.Errorf("got the audit log\n%swant %q", c.AuditLog(), want)
			}
		})
	}
}

// The leader requeues a crontab entry up to a second after its run has ended. Until then it cannot be held, so
// the request must fail in a way that makes the client retry.
func TestRevoke_HoldsCrontabEntryAcrossRuns(t *testing.T) {
	for name, hasEnded := range map[string]bool{"running": false, "between two runs": true} {
		t.Run(name, func(t *testing.T) {
			c := newIssuingCore(t)
			id := c.Snapshot().NextJobID()
			c.MustApply(t, &state.SetCrontab{Table: state.Crontab{UID: 1000, Text: "@hourly true\n"}, Jobs: []state.NewJob{{
				Owner:   job.Owner{UID: 1000, Origin: job.Origin{{Role: roleLogin, Name: "l1"}}},
				Request: job.Request{Partitions: []string{"debug"}, Requeue: true, Cron: job.Cron{Spec: "@hourly"}},
			}}})
			c.StartOn(t, id, "n1")
			end := &state.AttemptReport{Job: id, Node: "n1", BootID: "b", Ended: true, Released: true}
			requeue := &state.Requeue{Targets: []state.Target{{Job: id}}, Begin: c.Time.Add(time.Hour)}
			var reply api.RevokeReply
			revoke := func() error {
				return c.send(0, 1, api.MethodRevoke.Name, &api.RevokeRequest{Role: roleLogin, Name: "l1", Hold: true}, &reply)
			}
			if hasEnded {
				c.MustApply(t, end)
				if err := revoke(); !hasKind(err, api.ErrUnavailable) {
					t.Fatalf("before the requeue: got %v, want ErrUnavailable", err)
				}
				c.MustApply(t, requeue)
			}
			if err := revoke(); err != nil || len(reply.Jobs) != 1 {
				t.Fatalf("got %+v and %v, want the entry listed", reply.Jobs, err)
			}
			if !hasEnded {
				c.MustApply(t, end)
				c.MustApply(t, requeue)
			}
			if j := c.Snapshot().Job(id); j.State != job.Pending || j.Hold != job.HeldByAdmin {
				t.Errorf("the entry is %s with the hold %d, want it held by an administrator", j.State, j.Hold)
			}
		})
	}
}
