package ctld

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/wire"
)

var rootCaller = api.Caller{User: "root", Group: "root"}

// token makes a join token on a cluster whose controllers have the authority's key.
func (cs *controllers) token(through string, q api.TokenRequest) *identity.Token {
	cs.t.Helper()
	q.Verb = "create"
	chunks, end := call(cs.t, cs.client(identity.Controller, cs.names[0], through), rootCaller, api.Call{Method: api.MethodTokens}, &q)
	if end.Err != nil {
		cs.t.Fatalf("token: %v", end.Err)
	}
	var reply api.TokenReply
	if err := wire.Decode(chunks[0], &reply); err != nil {
		cs.t.Fatal(err)
	}
	t, err := identity.ParseToken(reply.Token)
	if err != nil {
		cs.t.Fatal(err)
	}
	return t
}

// joined joins as a host through a controller, and returns the identity that it got.
func (cs *controllers) joined(token *identity.Token, through, name string) (*identity.Identity, error) {
	cs.t.Helper()
	key, request, err := identity.NewRequest()
	if err != nil {
		cs.t.Fatal(err)
	}
	reply, authority, err := rpc.Join(context.Background(), token, cs.addrs[through], api.JoinRequest{Name: name, Certificate: request})
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(cs.t.TempDir(), "certs")
	if err := identity.Write(dir, authority, reply.Certificate, key); err != nil {
		cs.t.Fatal(err)
	}
	return identity.Load(dir)
}

// withAuthority makes controllers that can make certificates.
func withAuthority(t *testing.T, n int) *controllers {
	t.Helper()
	cs := newControllers(t, n)
	for _, name := range cs.names {
		if err := cs.auth.Save(filepath.Join(cs.dir, "controller-"+name)); err != nil {
			t.Fatal(err)
		}
	}
	cs.start(cs.names...)
	return cs
}

// A host gets a certificate of its role and name with a token, through any controller;
// a token that has been used, or is for others, gives none.
func TestJoining(t *testing.T) {
	cs := withAuthority(t, 3)
	leader, followers := cs.leader()
	follower := followers[0].cfg.Name
	once := cs.token(follower, api.TokenRequest{Role: "compute", Names: "n[1-2]", Uses: 1})
	id, err := cs.joined(once, follower, "n1")
	if err != nil {
		t.Fatal(err)
	}
	if want := (identity.Peer{Cluster: "test", Role: identity.Compute, Name: "n1"}); id.Peer != want {
		t.Errorf("the certificate is that of %s, want %s", id, want)
	}
	conn, err := rpc.Dial(id, cs.addrs[leader.cfg.Name])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, end := call(t, pb.NewControllerClient(conn), alice, api.Call{Method: api.MethodPing}, nil); end.Err != nil {
		t.Errorf("a call with it: %v", end.Err)
	}
	many := api.TokenRequest{Role: "compute", Names: "n[1-2]"}
	elsewhere := many
	wrong := cs.token(leader.cfg.Name, many)
	elsewhere.Subnets = []string{"10.0.0.0/8", "fd00::/8"}
	wrong.Secret[0] ^= 1
	other := newControllers(t, 1)
	stranger := *once
	stranger.Authority = func() [32]byte {
		tok, err := other.issue(identity.Controller, "c1").NewToken()
		if err != nil {
			t.Fatal(err)
		}
		return tok.Authority
	}()
	for _, c := range []struct {
		what  string
		token *identity.Token
		name  string
		why   string
	}{
		{"a token that was used", once, "n1", "use limit of 1"},
		{"another secret", wrong, "n1", "secret does not match"},
		{"another name", cs.token(leader.cfg.Name, many), "n3", "not for"},
		{"no node of the cluster", cs.token(leader.cfg.Name, api.TokenRequest{Role: "compute", Names: "n9"}), "n9", "is not defined in cluster.toml"},
		{"another subnet", cs.token(leader.cfg.Name, elsewhere), "n1", "not for hosts at 127.0.0.1"},
		{"another cluster's authority", &stranger, "n1", "not a controller of the cluster"},
	} {
		if _, err := cs.joined(c.token, follower, c.name); err == nil || !strings.Contains(err.Error(), c.why) {
			t.Errorf("%s: %v, want %q", c.what, err, c.why)
		}
	}
}

// Diskless nodes join with one token at each boot, all at once when the power is back.
func TestManyHostsJoinWithOneToken(t *testing.T) {
	const hosts = 500
	cs := newControllers(t, 3)
	cs.configure(fmt.Sprintf("[[node]]\nnames = \"m[1-%d]\"\ncpus = 8\nmemory = \"1000M\"\n", hosts))
	for _, name := range cs.names {
		if err := cs.auth.Save(filepath.Join(cs.dir, "controller-"+name)); err != nil {
			t.Fatal(err)
		}
	}
	cs.start(cs.names...)
	leader, _ := cs.leader()
	token := cs.token(leader.cfg.Name, api.TokenRequest{Role: "compute", Names: fmt.Sprintf("m[1-%d]", hosts), Uses: hosts})
	begun := time.Now()
	var joining sync.WaitGroup
	for i := range hosts {
		joining.Go(func() {
			_, request, err := identity.NewRequest()
			q := api.JoinRequest{Name: fmt.Sprintf("m%d", i+1), Certificate: request, Request: binary.BigEndian.AppendUint64(make([]byte, 8), uint64(i+1))}
			var refused *api.Error
			for try := i; err == nil; try++ { // as muster join does: some are sent away while many come
				_, _, err = rpc.Join(t.Context(), token, cs.addrs[cs.names[try%3]], q)
				if err == nil {
					return
				}
				if t.Context().Err() == nil && (!errors.As(err, &refused) || refused.Kind == api.ErrUnavailable || refused.Kind == api.ErrBusy) {
					err = nil
					time.Sleep(200 * time.Millisecond) // nobody says when there is room
				}
			}
			t.Errorf("%s: %v", q.Name, err)
		})
	}
	joining.Wait()
	t.Logf("%d hosts joined in %s", hosts, time.Since(begun).Round(time.Millisecond))
	if _, err := cs.joined(token, leader.cfg.Name, "m1"); err == nil {
		t.Error("the token was used more often than it may be")
	}
}

// What a host without a certificate sends is bounded, and it gets nowhere else.
func TestStrangersOnlyJoin(t *testing.T) {
	cs := withAuthority(t, 1)
	leader, _ := cs.leader()
	token := cs.token(leader.cfg.Name, api.TokenRequest{Role: "login", Names: "login", Uses: 1})
	_, end := call(t, cs.client(identity.Compute, "n1", leader.cfg.Name), rootCaller, api.Call{Method: api.MethodJoin}, &api.JoinRequest{Name: "n1"})
	if end.Err == nil || end.Err.Kind != api.ErrDenied {
		t.Errorf("a compute node made the call of controllers: %v", end.Err)
	}
	for _, who := range []api.Caller{alice, rootCaller} {
		if _, end := call(t, cs.client(identity.Login, "login", leader.cfg.Name), who, api.Call{Method: api.MethodTokens}, &api.TokenRequest{Verb: "create", Role: "login", Uses: 1}); end.Err == nil {
			t.Errorf("%s of a login host made a token", who.User)
		}
	}
	_, err := cs.joined(token, leader.cfg.Name, strings.Repeat("x", api.MaxJoinFrame))
	var refused *api.Error
	var gone net.Error
	if err == nil || errors.As(err, &refused) || errors.As(err, &gone) && gone.Timeout() {
		t.Errorf("a long request: %v, want a closed connection", err)
	}
	if _, err := cs.joined(token, leader.cfg.Name, "login"); err != nil {
		t.Errorf("after all that: %v", err)
	}
}

// A revoked certificate opens no connection, and those that it has are ended; the host
// may join again.
func TestRevokedCertificates(t *testing.T) {
	cs := withAuthority(t, 1)
	leader, _ := cs.leader()
	old := cs.client(identity.Compute, "n1", leader.cfg.Name)
	if _, end := call(t, old, alice, api.Call{Method: api.MethodPing}, nil); end.Err != nil {
		t.Fatal(end.Err)
	}
	node := cs.join("n1", leader.cfg.Name)
	other := cs.join("n2", leader.cfg.Name)
	login, err := cs.client(identity.Login, "login", leader.cfg.Name).Revocations(t.Context(), &pb.RevocationsRequest{})
	if err != nil {
		t.Fatal(err)
	}
	_, end := call(t, cs.client(identity.Controller, cs.names[0], leader.cfg.Name), rootCaller, api.Call{Method: api.MethodRevoke}, &api.RevokeRequest{Role: "compute", Name: "n1"})
	if end.Err != nil {
		t.Fatal(end.Err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for what, client := range map[string]pb.ControllerClient{"its connection": old, "a new connection": cs.client(identity.Compute, "n1", leader.cfg.Name)} {
		stream, err := client.Call(ctx, &pb.CallRequest{Call: wire.Encode(nil, &api.Call{Version: api.Version, Method: api.MethodPing}), Caller: wire.Encode(nil, &alice)})
		if err == nil {
			_, err = stream.Recv()
		}
		if code := status.Code(err); code != codes.PermissionDenied && code != codes.Unavailable {
			t.Errorf("%s of a revoked certificate: %v", what, err)
		}
	}
	cs.wait("the node's stream is ended", func() bool { return node.stream.Send(&pb.FromNode{}) != nil })
	ofN1 := func(list []*pb.Revocation) bool {
		return len(list) == 1 && list[0].Role == "compute" && list[0].Name == "n1" && list[0].ThroughMs > 0
	}
	cs.wait("another node hears of it", func() bool { return other.find(func(m *pb.ToNode) bool { return ofN1(m.Revoked) }) })
	if m, err := login.Recv(); err != nil || !ofN1(m.Revoked) {
		t.Errorf("a login host hears %v, %v", m, err)
	}
	id, err := cs.joined(cs.token(leader.cfg.Name, api.TokenRequest{Role: "compute", Names: "n1", Uses: 1, Lifetime: uint32(time.Hour / time.Second)}), leader.cfg.Name, "n1")
	if err != nil {
		t.Fatal(err)
	}
	conn, err := rpc.Dial(id, cs.addrs[leader.cfg.Name])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, end := call(t, pb.NewControllerClient(conn), alice, api.Call{Method: api.MethodPing}, nil); end.Err != nil {
		t.Errorf("with the new certificate: %v", end.Err)
	}
}

// The certificate of a controller is revoked once it is none any more. The others do not let
// its key in again, as nothing; nodes, login hosts and those outside hear of it.
func TestAControllerIsRevoked(t *testing.T) {
	cs := withAuthority(t, 3)
	leader, followers := cs.leader()
	gone := followers[0].cfg.Name
	at := leader.cfg.Name
	admin := cs.client(identity.Controller, at, at)
	revoke := &api.RevokeRequest{Role: "controller", Name: gone}
	_, end := call(t, admin, rootCaller, api.Call{Method: api.MethodRevoke}, revoke)
	if end.Err == nil || !strings.Contains(end.Err.Text, "muster controllers remove "+gone) {
		t.Errorf("revocation of a member: %v, want the command that takes it out", end.Err)
	}
	old := cs.client(identity.Controller, gone, at)
	if _, end := call(t, old, rootCaller, api.Call{Method: api.MethodPing}, nil); end.Err != nil {
		t.Fatal(end.Err)
	}
	cs.stop(gone)
	if _, end := call(t, admin, rootCaller, api.Call{Method: api.MethodControllers}, &api.ControllersRequest{Verb: "remove", Name: gone}); end.Err != nil {
		t.Fatal(end.Err)
	}
	if _, end := call(t, admin, rootCaller, api.Call{Method: api.MethodRevoke}, revoke); end.Err != nil {
		t.Fatal(end.Err)
	}
	for _, role := range []identity.Role{identity.Login, identity.Remote} {
		told, err := cs.client(role, "elsewhere", at).Revocations(t.Context(), &pb.RevocationsRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if m, err := told.Recv(); err != nil || len(m.Revoked) != 1 || m.Revoked[0].Name != gone || m.Revoked[0].Role != "controller" {
			t.Errorf("a host of role %s hears %v, %v", role, m, err)
		}
	}
	for what, client := range map[string]pb.ControllerClient{"its connection": old, "a new connection": cs.client(identity.Controller, gone, at)} {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		if _, err := client.Index(ctx, &pb.IndexRequest{}); err == nil {
			t.Errorf("%s of a revoked controller is served", what)
		}
	}
}
