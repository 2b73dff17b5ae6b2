package rpc

import (
	"context"
	"crypto/tls"
	"net"
	"net/url"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"

	"muster/api"
	"muster/api/identity"
)

// maxMessage is the longest message between daemons: a client's longest frame
// with its caller, and room to spare.
const maxMessage = 2 * api.MaxFrame

// A peer that vanished without a word (power, network) is noticed after
// pingAfter + pingWait; one that was killed resets its connections at once.
const (
	pingAfter = 10 * time.Second
	pingWait  = 10 * time.Second
)

// connectTime is how long a client waits for a controller's port, handshake included.
const connectTime = 3 * time.Second

// readBuffer is what a server keeps for each connection. A node's messages are short, and
// thousands of nodes are connected.
const readBuffer = 4 << 10

// How much a server takes that nobody has read yet, of a stream and at once on a connection.
// Without that gRPC lets each stream have up to 16 MiB.
const (
	streamWindow = 128 << 10
	connWindow   = 1 << 20
)

// The same of a client, whose answers may be long. With windows that gRPC finds by itself a client
// would answer each message with a ping: as much work again for both sides where messages are short.
const (
	clientStreamWindow = 1 << 20
	clientConnWindow   = 4 << 20
)

// streamWorkers are goroutines that serve one call after the other. One of its own for each call
// has to grow its stack first, by several copies. Streams that last keep theirs.
const streamWorkers = 64

// NewServer makes a gRPC server for the connections of a Listener. Handlers ask
// PeerFrom who calls. A peer whose certificate is revoked while it is connected is refused
// with the next that it says.
func NewServer(more ...grpc.ServerOption) *grpc.Server {
	return grpc.NewServer(append([]grpc.ServerOption{
		grpc.Creds(greeted{}),
		grpc.ForceServerCodecV2(newBoundedCodec()),
		grpc.MaxRecvMsgSize(maxMessage),
		grpc.MaxSendMsgSize(maxMessage),
		grpc.StreamInterceptor(guardStream(newBurdens())),
		grpc.UnaryInterceptor(guardUnary),
		grpc.ReadBufferSize(readBuffer),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connWindow),
		grpc.NumStreamWorkers(streamWorkers),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: pingAfter, Timeout: pingWait}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: pingAfter / 2, PermitWithoutStream: true}),
	}, more...)...)
}

// Dial makes a connection to a controller at addr: host:port, or several separated by commas, the
// best first, as for all that dial here. It returns at once; the
// connection is made in the background and made again whenever it is lost.
func Dial(id *identity.Identity, addr string, more ...grpc.DialOption) (*grpc.ClientConn, error) {
	return dial(id, addr, id.Client([]string{protoGRPC}, identity.Controller), more...)
}

func dial(id *identity.Identity, addr string, config *tls.Config, more ...grpc.DialOption) (*grpc.ClientConn, error) {
	first, _, _ := strings.Cut(addr, ",")
	return grpc.NewClient("passthrough:///"+url.PathEscape(first), append([]grpc.DialOption{
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return connect(ctx, addr) }),
		grpc.WithTransportCredentials(watching{credentials.NewTLS(config), id}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage), grpc.MaxCallSendMsgSize(maxMessage)),
		grpc.WithStaticStreamWindowSize(clientStreamWindow),
		grpc.WithStaticConnWindowSize(clientConnWindow),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingAfter, Timeout: pingWait, PermitWithoutStream: true}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.3, MaxDelay: time.Second},
			MinConnectTimeout: connectTime,
		}),
		grpc.WithNoProxy(),
		grpc.WithDisableServiceConfig(),
		grpc.WithIdleTimeout(0),
	}, more...)...)
}

// PeerFrom is who made the call that a handler of NewServer's is in.
func PeerFrom(ctx context.Context) (identity.Peer, bool) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return identity.Peer{}, false
	}
	info, ok := p.AuthInfo.(authInfo)
	return info.peer, ok
}

// WithPeer returns a context in which PeerFrom says who: for tests of handlers.
func WithPeer(ctx context.Context, who identity.Peer) context.Context {
	return peer.NewContext(ctx, &peer.Peer{AuthInfo: authInfo{peer: who}})
}

type authInfo struct {
	credentials.CommonAuthInfo
	peer   identity.Peer
	issued int64              // identity.IssuedAt of its certificate
	self   *identity.Identity // who let it in; nil in tests of handlers
}

// AuthType implements credentials.AuthInfo.
func (authInfo) AuthType() string { return "muster" }

// greeted are the credentials of a server whose Listener has already shaken
// hands: they only read who it was.
type greeted struct{}

// ServerHandshake implements credentials.TransportCredentials.
func (greeted) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	t, ok := conn.(*tls.Conn)
	if !ok {
		return nil, nil, errNoTLS
	}
	g, ok := t.NetConn().(*guest)
	if !ok {
		return nil, nil, errNoTLS
	}
	who, err := identity.StatePeer(t.ConnectionState())
	if err != nil {
		return nil, nil, err
	}
	common := credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}
	return conn, authInfo{CommonAuthInfo: common, peer: who, issued: identity.IssuedAt(t.ConnectionState().PeerCertificates[0]), self: g.self}, nil
}

// ClientHandshake implements credentials.TransportCredentials; it is not for clients.
func (greeted) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errNoTLS
}

// Info implements credentials.TransportCredentials.
func (greeted) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

// Clone implements credentials.TransportCredentials.
func (g greeted) Clone() credentials.TransportCredentials { return g }

// OverrideServerName implements credentials.TransportCredentials; names do not matter here.
func (greeted) OverrideServerName(string) error { return nil }
