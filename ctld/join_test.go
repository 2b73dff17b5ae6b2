package ctld

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/retry"
	"muster/internal/version"
	"muster/internal/wire"
)

var rootCaller = api.Caller{User: "root", Group: "root"}

// createJoinToken creates a join token via the given controller. The controllers must have the CA
// key.
func (tc *testCluster) createJoinToken(via string, q api.TokenRequest) *identity.Token {
	tc.t.Helper()
	q.Verb = "create"
	chunks, end := call(tc.t, tc.client(identity.Controller, tc.names[0], via), rootCaller, api.Call{Method: api.MethodTokens.Name}, &q)
	if end.Err != nil {
		tc.t.Fatalf("token: %v", end.Err)
	}
	var reply api.TokenReply
	if err := wire.Decode(chunks[0], &reply); err != nil {
		tc.t.Fatal(err)
	}
	t, err := identity.ParseToken(reply.Token)
	if err != nil {
		tc.t.Fatal(err)
	}
	return t
}

// joinHost joins a host via a controller and returns the identity that it receives.
func (tc *testCluster) joinHost(token *identity.Token, via, name string) (*identity.Identity, error) {
	tc.t.Helper()
	key, request, err := identity.NewCertificateRequest()
	if err != nil {
		tc.t.Fatal(err)
	}
	reply, authority, err := rpc.Join(context.Background(), token, tc.addrs[via], api.JoinRequest{Name: name, Certificate: request})
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(tc.t.TempDir(), "certs")
	if err := identity.Write(dir, authority, reply.Certificate, key); err != nil {
		tc.t.Fatal(err)
	}
	return identity.Load(dir)
}

// startClusterWithCA starts n controllers that can issue certificates.
func startClusterWithCA(t *testing.T, n int) *testCluster {
	t.Helper()
	tc := newTestCluster(t, n)
	for _, name := range tc.names {
		if err := tc.ca.Save(filepath.Join(tc.dir, "controller-"+name)); err != nil {
			t.Fatal(err)
		}
	}
	tc.start(tc.names...)
	return tc
}

// A token gets a host a certificate with the right role and name, via any controller. A token that
// is used up or meant for other hosts does not.
func TestJoin_ValidatesToken(t *testing.T) {
	t.Parallel()
	tc := startClusterWithCA(t, 3)
	leader, followers := tc.waitLeader()
	follower := followers[0].cfg.Name
	once := tc.createJoinToken(follower, api.TokenRequest{Role: "compute", Names: "n[1-2]", Uses: 1})
	id, err := tc.joinHost(once, follower, "n1")
	if err != nil {
		t.Fatal(err)
	}
	if want := (identity.Peer{Cluster: "test", Role: identity.Compute, Name: "n1"}); id.Peer != want {
		t.Errorf("got a certificate for %s, want %s", id, want)
	}
	conn, err := rpc.NewTransport(id).Dial(tc.addrs[leader.cfg.Name])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, end := call(t, pb.NewControllerClient(conn), alice, api.Call{Method: api.MethodPing.Name}, nil); end.Err != nil {
		t.Errorf("RPC with the new certificate: %v", end.Err)
	}
	many := api.TokenRequest{Role: "compute", Names: "n[1-2]"}
	elsewhere := many
	wrong := tc.createJoinToken(leader.cfg.Name, many)
	elsewhere.Subnets = []string{"10.0.0.0/8", "fd00::/8"}
	wrong.Secret[0] ^= 1
	other := newTestCluster(t, 1)
	stranger := *once
	stranger.Authority = func() [32]byte {
		tok, err := other.issue(identity.Controller, "c1").NewToken(identity.Compute)
		if err != nil {
			t.Fatal(err)
		}
		return tok.Authority
	}()
	for _, c := range []struct {
		desc    string
		token   *identity.Token
		name    string
		wantErr string
	}{
		{"used-up token", once, "n1", "use limit of 1"},
		{"wrong secret", wrong, "n1", "secret does not match"},
		{"wrong host name", tc.createJoinToken(leader.cfg.Name, many), "n3", "not for"},
		{"unknown node", tc.createJoinToken(leader.cfg.Name, api.TokenRequest{Role: "compute", Names: "n9"}), "n9", "is not defined in cluster.toml"},
		{"wrong subnet", tc.createJoinToken(leader.cfg.Name, elsewhere), "n1", "not for hosts at 127.0.0.1"},
		{"another cluster's CA", &stranger, "n1", "not a controller of the cluster"},
	} {
		if _, err := tc.joinHost(c.token, follower, c.name); err == nil || !strings.Contains(err.Error(), c.wantErr) {
			t.Errorf("%s: %v, want %q", c.desc, err, c.wantErr)
		}
	}
}

// Diskless nodes join with one shared token at every boot, all at once after a power outage.
func TestJoin_ManyHostsShareToken(t *testing.T) {
	const hosts = 500
	tc := newTestCluster(t, 3)
	tc.appendConfig(fmt.Sprintf("[[node]]\nnames = \"m[1-%d]\"\ncpus = 8\nmemory = \"1000M\"\n", hosts))
	for _, name := range tc.names {
		if err := tc.ca.Save(filepath.Join(tc.dir, "controller-"+name)); err != nil {
			t.Fatal(err)
		}
	}
	tc.start(tc.names...)
	leader, _ := tc.waitLeader()
	token := tc.createJoinToken(leader.cfg.Name, api.TokenRequest{Role: "compute", Names: fmt.Sprintf("m[1-%d]", hosts), Uses: hosts})
	start := time.Now()
	var joining sync.WaitGroup
	for i := range hosts {
		joining.Go(func() {
			_, request, err := identity.NewCertificateRequest()
			q := api.JoinRequest{Name: fmt.Sprintf("m%d", i+1), Certificate: request, RequestID: binary.BigEndian.AppendUint64(make([]byte, 8), uint64(i+1))}
			var refused *api.Error
			backoff := retry.Backoff{Min: 50 * time.Millisecond, Max: 2 * time.Second}
			for try := i; err == nil; try++ { // retry like muster join: some requests are rejected under load
				_, _, err = rpc.Join(t.Context(), token, tc.addrs[tc.names[try%3]], q)
				if err == nil {
					return
				}
				if t.Context().Err() == nil && (!errors.As(err, &refused) || refused.Kind == api.ErrUnavailable || refused.Kind == api.ErrBusy) {
					err = nil
					backoff.Wait(t.Context())
				}
			}
			t.Errorf("%s: %v", q.Name, err)
		})
	}
	joining.Wait()
	t.Logf("%d hosts joined in %s", hosts, time.Since(start).Round(time.Millisecond))
	if _, err := tc.joinHost(token, leader.cfg.Name, "m1"); err == nil {
		t.Error("the token was accepted beyond its use limit")
	}
}

// Only controllers may make the join RPC or create tokens, and the size of a request from a host
// without a certificate is bounded.
func TestJoin_RestrictsUntrustedHosts(t *testing.T) {
	t.Parallel()
	tc := startClusterWithCA(t, 1)
	leader, _ := tc.waitLeader()
	token := tc.createJoinToken(leader.cfg.Name, api.TokenRequest{Role: "login", Names: "login", Uses: 1})
	_, end := call(t, tc.client(identity.Compute, "n1", leader.cfg.Name), rootCaller, api.Call{Method: api.MethodJoin.Name}, &api.JoinRequest{Name: "n1"})
	if end.Err == nil || end.Err.Kind != api.ErrDenied {
		t.Errorf("join RPC from a compute node: got %v, want it denied", end.Err)
	}
	for _, caller := range []api.Caller{alice, rootCaller} {
		if _, end := call(t, tc.client(identity.Login, "login", leader.cfg.Name), caller, api.Call{Method: api.MethodTokens.Name}, &api.TokenRequest{Verb: "create", Role: "login", Uses: 1}); end.Err == nil {
			t.Errorf("%s on a login host was allowed to create a token", caller.User)
		}
	}
	_, err := tc.joinHost(token, leader.cfg.Name, strings.Repeat("x", api.MaxJoinFrame))
	var refused *api.Error
	var gone net.Error
	if err == nil || errors.As(err, &refused) || errors.As(err, &gone) && gone.Timeout() {
		t.Errorf("oversized request: got %v, want a closed connection", err)
	}
	if _, err := tc.joinHost(token, leader.cfg.Name, "login"); err != nil {
		t.Errorf("valid join after the rejected ones: %v", err)
	}
}

// Only root can create a controller token, and only that token yields the CA key.
func TestJoin_ControllerToken(t *testing.T) {
	t.Parallel()
	tc := startClusterWithCA(t, 1)
	leader, _ := tc.waitLeader()
	via := leader.cfg.Name
	// The user name makes this caller an administrator, but its UID is not root's.
	administrator := api.Caller{UID: 54_321, User: "root", Host: via}
	client := tc.client(identity.Controller, via, via)
	for role, wantDenied := range map[string]bool{"login": false, "controller": true} {
		_, end := call(t, client, administrator, api.Call{Method: api.MethodTokens.Name}, &api.TokenRequest{Verb: "create", Role: role, Uses: 1})
		if (end.Err != nil) != wantDenied {
			t.Errorf("%s token of an administrator: got error %v, want denied = %t", role, end.Err, wantDenied)
		}
		_, request, err := identity.NewCertificateRequest()
		if err != nil {
			t.Fatal(err)
		}
		token := tc.createJoinToken(via, api.TokenRequest{Role: role, Uses: 1})
		reply, _, err := rpc.Join(t.Context(), token, tc.addrs[via], api.JoinRequest{Name: "new", Certificate: request})
		if err != nil {
			t.Fatal(err)
		}
		if hasKey := len(reply.AuthorityKey) > 0; hasKey != (role == "controller") {
			t.Errorf("%s token: got CA key = %t", role, hasKey)
		}
	}
}

// A revoked certificate cannot open connections and loses its existing ones. The host may join
// again.
func TestRevoke_NodeCertificate(t *testing.T) {
	t.Parallel()
	tc := startClusterWithCA(t, 1)
	leader, _ := tc.waitLeader()
	old := tc.client(identity.Compute, "n1", leader.cfg.Name)
	if _, end := call(t, old, alice, api.Call{Method: api.MethodPing.Name}, nil); end.Err != nil {
		t.Fatal(end.Err)
	}
	node := tc.connectNode("n1", leader.cfg.Name)
	other := tc.connectNode("n2", leader.cfg.Name)
	login, err := tc.client(identity.Login, "login", leader.cfg.Name).Revocations(t.Context(), &pb.RevocationsRequest{})
	if err != nil {
		t.Fatal(err)
	}
	_, end := call(t, tc.client(identity.Controller, tc.names[0], leader.cfg.Name), rootCaller, api.Call{Method: api.MethodRevoke.Name}, &api.RevokeRequest{Role: "compute", Name: "n1"})
	if end.Err != nil {
		t.Fatal(end.Err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	for desc, client := range map[string]pb.ControllerClient{"existing connection": old, "a new connection": tc.client(identity.Compute, "n1", leader.cfg.Name)} {
		stream, err := client.Call(ctx, &pb.CallRequest{Call: wire.Encode(nil, &api.Call{Version: version.Newest, Method: api.MethodPing.Name}), Caller: wire.Encode(nil, &alice)})
		if err == nil {
			_, err = stream.Recv()
		}
		if code := status.Code(err); code != codes.PermissionDenied && code != codes.Unavailable {
			t.Errorf("%s with a revoked certificate: got %v, want it rejected", desc, err)
		}
	}
	tc.waitFor("the node's stream is closed", func() bool { return node.stream.Send(&pb.FromNode{}) != nil })
	ofN1 := func(list []*pb.Revocation) bool {
		return len(list) == 1 && list[0].Role == "compute" && list[0].Name == "n1" && list[0].ThroughMs > 0
	}
	tc.waitFor("another node receives the revocation", func() bool { return other.hasReceived(func(m *pb.ToNode) bool { return ofN1(m.Revoked) }) })
	m, err := login.Recv()
	for err == nil && len(m.Revoked) == 0 { // the stream also announces the controllers' addresses
		m, err = login.Recv()
	}
	if err != nil || !ofN1(m.Revoked) {
		t.Errorf("login host: got %v, %v; want the revocation of n1", m, err)
	}
	id, err := tc.joinHost(tc.createJoinToken(leader.cfg.Name, api.TokenRequest{Role: "compute", Names: "n1", Uses: 1, Lifetime: uint32(time.Hour / time.Second)}), leader.cfg.Name, "n1")
	if err != nil {
		t.Fatal(err)
	}
	conn, err := rpc.NewTransport(id).Dial(tc.addrs[leader.cfg.Name])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, end := call(t, pb.NewControllerClient(conn), alice, api.Call{Method: api.MethodPing.Name}, nil); end.Err != nil {
		t.Errorf("with the new certificate: %v", end.Err)
	}
}

// A controller's certificate can be revoked once it is no longer a member. The other controllers
// then reject it, and login and remote hosts receive the revocation.
func TestRevoke_ControllerCertificate(t *testing.T) {
	t.Parallel()
	tc := startClusterWithCA(t, 3)
	leader, followers := tc.waitLeader()
	removed := followers[0].cfg.Name
	at := leader.cfg.Name
	admin := tc.client(identity.Controller, at, at)
	revoke := &api.RevokeRequest{Role: "controller", Name: removed}
	_, end := call(t, admin, rootCaller, api.Call{Method: api.MethodRevoke.Name}, revoke)
	if end.Err == nil || !strings.Contains(end.Err.Text, "muster controllers delete "+removed) {
		t.Errorf("revoking a member: got %v, want an error that names the remove command", end.Err)
	}
	old := tc.client(identity.Controller, removed, at)
	if _, end := call(t, old, rootCaller, api.Call{Method: api.MethodPing.Name}, nil); end.Err != nil {
		t.Fatal(end.Err)
	}
	tc.stop(removed)
	if _, end := call(t, admin, rootCaller, api.Call{Method: api.MethodControllers.Name}, &api.ControllersRequest{Verb: api.VerbDelete, Name: removed}); end.Err != nil {
		t.Fatal(end.Err)
	}
	if _, end := call(t, admin, rootCaller, api.Call{Method: api.MethodRevoke.Name}, revoke); end.Err != nil {
		t.Fatal(end.Err)
	}
	for _, role := range []identity.Role{identity.Login, identity.Remote} {
		stream, err := tc.client(role, "elsewhere", at).Revocations(t.Context(), &pb.RevocationsRequest{})
		if err != nil {
			t.Fatal(err)
		}
		m, err := stream.Recv()
		for err == nil && len(m.Revoked) == 0 { // only controller addresses
			m, err = stream.Recv()
		}
		if err != nil || len(m.Revoked) != 1 || m.Revoked[0].Name != removed || m.Revoked[0].Role != "controller" {
			t.Errorf("%s host: got %v, %v; want the controller's revocation", role, m, err)
		}
	}
	for desc, client := range map[string]pb.ControllerClient{"existing connection": old, "a new connection": tc.client(identity.Controller, removed, at)} {
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		if _, err := client.Index(ctx, &pb.IndexRequest{}); err == nil {
			t.Errorf("%s of a revoked controller was served", desc)
		}
	}
}

func TestJoin_IdleConnectionsKeepNoHostOut(t *testing.T) {
	t.Parallel()
	tc := startClusterWithCA(t, 1)
	tc.waitLeader()
	token := tc.createJoinToken("c1", api.TokenRequest{Role: string(identity.Compute), Names: "n1"})
	var authority []byte
	var dropped atomic.Bool
	for range 100 {
		conn, err := tls.Dial("tcp", tc.addrs["c1"], token.JoinClientConfig("muster-join", &authority))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		go func() {
			if _, err := conn.Read(make([]byte, 1)); errors.Is(err, io.EOF) {
				dropped.Store(true)
			}
		}()
	}
	if _, err := tc.joinHost(token, "c1", "n1"); err != nil || dropped.Load() {
		t.Errorf("join: %v; waited for an idle connection to time out: %v", err, dropped.Load())
	}
}
