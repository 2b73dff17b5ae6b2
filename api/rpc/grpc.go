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

// maxMessageSize is the largest message to a server. It leaves ample room for a client's largest
// frame plus its Caller.
const maxMessageSize = 2 * api.MaxFrame

// maxHeaderBytes bounds the metadata of a stream. gRPC's default is 16 MiB.
const maxHeaderBytes = 16 << 10

// MaxControllerMessage is the largest message that a controller sends on a connection from Dial.
// It must exceed the largest ledger record, which is copied between controllers in one message.
const MaxControllerMessage = 256 << 20

// Keepalive settings. A peer that disappears silently, after a power or network failure, is
// detected after keepaliveInterval + keepaliveTimeout. A killed process resets its connections at
// once.
const (
	keepaliveInterval = 10 * time.Second
	keepaliveTimeout  = 10 * time.Second
)

// connectTimeout limits one try to connect, including the TLS handshake. The lookup of a name may outlast it; the next try
// then has the answer.
const connectTimeout = 3 * time.Second

// Server flow control windows: the unread bytes allowed per stream and per connection. By default,
// gRPC lets each stream buffer up to 16 MiB.
const (
	streamWindow = 128 << 10
	connWindow   = 1 << 20
)

// Client flow control windows, which are larger because responses can be long. With gRPC's dynamic
// windows a client answers each message with a ping, which doubles the work of both sides for
// short messages.
const (
	clientStreamWindow = 1 << 20
	clientConnWindow   = 4 << 20
)

// streamWorkers is the number of goroutines reused across calls. A new goroutine per call would
// first have to grow its stack, copying it several times. A long-lived stream keeps its worker.
const streamWorkers = 64

// NewServer returns a gRPC server for connections accepted by a Listener. Handlers get the caller
// from PeerFromContext. If a connected peer's certificate is revoked, its next message is
// rejected, and its streams send nothing more.
func NewServer(opts ...grpc.ServerOption) *grpc.Server {
	return grpc.NewServer(append([]grpc.ServerOption{
		grpc.Creds(listenerCredentials{}),
		grpc.ForceServerCodecV2(newServerCodec()),
		grpc.MaxRecvMsgSize(maxMessageSize),
		grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.MaxSendMsgSize(MaxControllerMessage),
		grpc.StreamInterceptor(newStreamInterceptor(newQuotaTable())),
		grpc.UnaryInterceptor(interceptUnary),
		grpc.ReadBufferSize(0), // TLS buffers already, and thousands of nodes are connected
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connWindow),
		grpc.NumStreamWorkers(streamWorkers),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveInterval, Timeout: keepaliveTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: keepaliveInterval / 2, PermitWithoutStream: true}),
	}, opts...)...)
}

// Dial returns a connection to the controller at addr. As everywhere in this package, addr is a
// host:port pair or a comma-separated list of them in order of preference. Dial does not block; it
// connects in the background and reconnects whenever the connection is lost.
func (t Transport) Dial(addr string, opts ...grpc.DialOption) (*grpc.ClientConn, error) {
	opts = append([]grpc.DialOption{grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(MaxControllerMessage))}, opts...)
	return t.dial(addr, t.Identity.ClientConfig([]string{protoGRPC}, identity.Controller), opts...)
}

// DialObserved is like Dial, and calls onHandshake with the name in the controller's certificate
// each time a connection is authenticated.
func (t Transport) DialObserved(addr string, onHandshake func(name string), opts ...grpc.DialOption) (*grpc.ClientConn, error) {
	config := t.Identity.ClientConfig([]string{protoGRPC}, identity.Controller)
	verify := config.VerifyConnection
	config.VerifyConnection = func(s tls.ConnectionState) error {
		if err := verify(s); err != nil {
			return err
		}
		remote, err := identity.PeerFromConnection(s)
		if err != nil {
			return err
		}
		onHandshake(remote.Name)
		return nil
	}
	return t.dial(addr, config, opts...)
}

func (t Transport) dial(addr string, config *tls.Config, opts ...grpc.DialOption) (*grpc.ClientConn, error) {
	t.Network.Prefetch(addr)
	first, _, _ := strings.Cut(addr, ",")
	rejections := new(rejectionBackoff)
	return grpc.NewClient("passthrough:///"+url.PathEscape(first), append([]grpc.DialOption{
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			if err := rejections.check(); err != nil {
				return nil, err
			}
			return t.Network.Dial(ctx, addr)
		}),
		grpc.WithTransportCredentials(revocableCredentials{confirmedCredentials{coalescingCredentials{credentials.NewTLS(config)}, rejections, t.Identity.Certificate().Leaf}, t.Identity}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessageSize), grpc.MaxCallSendMsgSize(maxMessageSize)),
		grpc.WithStaticStreamWindowSize(clientStreamWindow),
		grpc.WithStaticConnWindowSize(clientConnWindow),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: keepaliveInterval, Timeout: keepaliveTimeout, PermitWithoutStream: true}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.3, MaxDelay: time.Second},
			MinConnectTimeout: connectTimeout,
		}),
		grpc.WithChainUnaryInterceptor(plainUnaryErrors),
		grpc.WithChainStreamInterceptor(plainStreamErrors),
		grpc.WithNoProxy(),
		grpc.WithDisableServiceConfig(),
		grpc.WithIdleTimeout(0),
	}, opts...)...)
}

// PeerFromContext returns the authenticated caller of a handler that runs in a server from
// NewServer.
func PeerFromContext(ctx context.Context) (identity.Peer, bool) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return identity.Peer{}, false
	}
	info, ok := p.AuthInfo.(authInfo)
	return info.peer, ok
}

// PeerIssuedAt returns identity.IssuedAt of the certificate of the peer that PeerFromContext returns.
// Without a peer it returns 0, which every revocation covers.
func PeerIssuedAt(ctx context.Context) int64 {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return 0
	}
	info, _ := p.AuthInfo.(authInfo)
	return info.issued
}

// PeerValidity returns the validity of the certificate of the peer that PeerFromContext returns, or the
// zero value without a peer.
func PeerValidity(ctx context.Context) api.Validity {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return api.Validity{}
	}
	info, _ := p.AuthInfo.(authInfo)
	return info.validity
}

// authInfo is the identity of an accepted connection, as stored in gRPC's peer information.
type authInfo struct {
	credentials.CommonAuthInfo
	peer     identity.Peer
	issued   int64              // identity.IssuedAt of the peer's certificate
	validity api.Validity       // of the peer's certificate
	self     *identity.Identity // the server's identity; nil in handler tests
}

// AuthType implements credentials.AuthInfo.
func (authInfo) AuthType() string { return "muster" }

// listenerCredentials are server credentials for connections whose TLS handshake the Listener has
// already completed. They only extract the peer's identity.
type listenerCredentials struct{}

// ServerHandshake implements credentials.TransportCredentials.
func (listenerCredentials) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	t, ok := conn.(*tls.Conn)
	if !ok {
		return nil, nil, errNoTLS
	}
	inbound, ok := t.NetConn().(*inboundConn)
	if !ok {
		return nil, nil, errNoTLS
	}
	remote, err := identity.PeerFromConnection(t.ConnectionState())
	if err != nil {
		return nil, nil, err
	}
	common := credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}
	cert := t.ConnectionState().PeerCertificates[0]
	return conn, authInfo{CommonAuthInfo: common, peer: remote, issued: identity.IssuedAt(cert), validity: identity.ValidityOf(cert), self: inbound.self}, nil
}

// ClientHandshake implements credentials.TransportCredentials. It always fails, since these
// credentials are for servers.
func (listenerCredentials) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errNoTLS
}

// Info implements credentials.TransportCredentials.
func (listenerCredentials) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

// Clone implements credentials.TransportCredentials.
func (c listenerCredentials) Clone() credentials.TransportCredentials { return c }

// OverrideServerName implements credentials.TransportCredentials. It does nothing, since server
// names are not used.
func (listenerCredentials) OverrideServerName(string) error { return nil }
