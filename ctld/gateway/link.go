package gateway

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/httpserver"
	"muster/internal/retry"
	"muster/internal/wire"
	"muster/job"
)

const (
	// silenceTimeout is how long a controller may send nothing before the gateway turns to the next.
	silenceTimeout = 3 * api.RouteHeartbeat
	reportInterval = time.Second
	reportTimeout  = 2 * time.Second
	// minReportInterval batches the reports that changes of routes cause.
	minReportInterval = 20 * time.Millisecond
)

// errRejected ends the gateway. It has given up the privileges to read the host's key, so only a restart can load a renewed
// certificate, and nodes refuse the old one.
var errRejected = errors.New("a controller rejects this host's certificate; start the gateway again after muster join --renew has replaced it")

// isRejection reports whether a controller has refused the certificate, on a new connection or on one that was open when it
// was revoked. Any other denial arrives as an api.Error.
func isRejection(err error) bool {
	return rpc.IsCertificateRejected(err) || status.Code(err) == codes.PermissionDenied
}

// link keeps a table up to date from any controller, and reports its load to the leader.
type link struct {
	transport  rpc.Transport
	configured []string
	table      *table
	https      *httpserver.Certificates
	log        *slog.Logger

	mu    sync.Mutex
	conns map[string]*grpc.ClientConn // by address
}

func newLink(cfg Config, transport rpc.Transport, t *table, https *httpserver.Certificates) *link {
	return &link{transport: transport, configured: cfg.Controllers, table: t, https: https, log: cfg.Log, conns: map[string]*grpc.ClientConn{}}
}

func (l *link) close() {
	for _, conn := range l.conns {
		conn.Close()
	}
}

// call starts an RPC on the controller whose turn it is.
func (l *link) call(ctx context.Context, turn int, call *api.Call) (grpc.ServerStreamingClient[pb.CallReply], error) {
	conn, err := l.connection(turn)
	if err != nil {
		return nil, err
	}
	caller := &api.Caller{User: "root", Group: "root", Host: l.transport.Identity.Name, Sender: api.SenderGateway}
	return pb.NewControllerClient(conn).Call(ctx, &pb.CallRequest{Call: wire.Encode(nil, call), Caller: wire.Encode(nil, caller), Build: pb.ThisBuild()})
}

func (l *link) connection(turn int) (*grpc.ClientConn, error) {
	addresses := slices.Clone(l.configured)
	for _, address := range l.table.currentSettings().Controllers {
		if !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for address, conn := range l.conns {
		if !slices.Contains(addresses, address) {
			conn.Close()
			delete(l.conns, address)
		}
	}
	// Each connects when it is first used, but resolves its name at once, while the name servers may still be up.
	for _, address := range addresses {
		if l.conns[address] != nil {
			continue
		}
		conn, err := l.transport.Dial(address)
		if err != nil {
			return nil, err
		}
		l.conns[address] = conn
	}
	return l.conns[addresses[turn%len(addresses)]], nil
}

// followRoutes updates the table until ctx is canceled, or returns errRejected. While no controller answers, the table stays as it is.
func (l *link) followRoutes(ctx context.Context) error {
	backoff := retry.Backoff{Min: 50 * time.Millisecond, Max: 500 * time.Millisecond}
	lastContact := time.Now()
	hasWarned := false
	for turn := 0; ; {
		err := l.receiveRoutes(ctx, turn, func() {
			if hasWarned {
				l.log.Info("receiving routes from a controller")
			}
			hasWarned = false
			lastContact = time.Now()
			backoff.Reset()
		})
		if isRejection(err) {
			return errRejected
		}
		if err != nil {
			turn++
		}
		if !backoff.Wait(ctx) {
			return nil
		}
		if !hasWarned && time.Since(lastContact) > 2*silenceTimeout {
			hasWarned = true
			l.log.Warn("no controller sends routes; serving the last known ones", "err", err)
		}
	}
}

// receiveRoutes follows one stream until it fails, and calls onUpdate after each update. It returns nil when
// the HTTPS certificate has changed, which the controller learns from the next stream.
func (l *link) receiveRoutes(ctx context.Context, turn int, onUpdate func()) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watchdog := time.AfterFunc(silenceTimeout, cancel)
	defer watchdog.Stop()
	request := &api.RouteRequest{Certificate: identity.ValidityOf(l.https.Site())}
	stream, err := l.call(ctx, turn, api.MethodWatchRoutes.NewCall(request))
	if err != nil {
		return err
	}
	update := new(api.RouteUpdate)
	for isFirst := true; ; {
		reply, err := stream.Recv()
		if err != nil {
			return err
		}
		watchdog.Reset(silenceTimeout)
		var end api.End
		if err := errors.Join(wire.Decode(reply.Chunk, update), wire.Decode(reply.End, &end)); err != nil {
			return err
		}
		if end.Err != nil {
			return end.Err
		}
		if update.Index == 0 {
			continue
		}
		l.table.apply(update, isFirst)
		if isFirst { // until now, the revocations that the host had stored applied
			l.transport.Identity.SetRevocationCheck(func(peer identity.Peer, issuedMS int64) bool {
				return l.table.isRevoked(job.Credential{Role: string(peer.Role), Name: peer.Name, Issued: job.Time(issuedMS)})
			})
		}
		isFirst = false
		update = new(api.RouteUpdate)
		onUpdate()
		if identity.ValidityOf(l.https.Site()) != request.Certificate {
			return nil
		}
	}
}

// reportLoad sends reports until ctx is canceled, or returns errRejected. A gateway that serves no service sends none, once
// the leader knows that.
func (l *link) reportLoad(ctx context.Context) error {
	name := l.transport.Identity.Name + "/" + rand.Text()[:8]
	ticker := time.NewTicker(reportInterval)
	defer ticker.Stop()
	turn := 0
	isIdle := true
	for retry.Wait(ctx, minReportInterval) {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		case <-l.table.changed:
		}
		loads, hasServices := l.table.takeLoad()
		wanted := l.table.wanted(time.Now())
		if isIdle && !hasServices {
			continue
		}
		err := l.sendReport(ctx, turn, &api.LoadReport{Gateway: name, Replicas: loads, UsedKeys: l.table.keysToRenew(time.Now()), Wanted: wanted})
		if isRejection(err) {
			return errRejected
		}
		isIdle = err == nil && !hasServices
		if err != nil {
			l.log.Debug("failed to report the load", "err", err)
			turn++
		}
	}
	return nil
}

func (l *link) sendReport(ctx context.Context, turn int, report *api.LoadReport) error {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	stream, err := l.call(ctx, turn, api.MethodReportLoad.NewCall(report))
	if err != nil {
		return err
	}
	return rpc.ReceiveReply(stream, nil)
}
