package ctld

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/ctld/nodes/nodeconn"
	"muster/ctld/read/diagnoses"
	"muster/internal/clock"
	"muster/job"
)

const (
	// shutdownTimeout is how long RPCs in flight may take to finish at shutdown.
	shutdownTimeout = 2 * time.Second
	// progressInterval is how often the leader sends its progress to each follower.
	progressInterval = 500 * time.Millisecond
	// maxHashIndexes bounds the indexes in one Hashes request.
	maxHashIndexes = 64
	// blobChunkBytes is the size of the chunks in which a blob is sent.
	blobChunkBytes = 256 << 10
)

var (
	errShuttingDown   = status.Error(codes.Unavailable, "the controller is shutting down")
	errNotLeader      = status.Error(codes.Unavailable, "this controller is not the leader")
	errLeadershipLost = status.Error(codes.Unavailable, "this controller is no longer the leader")
)

// server implements pb.ControllerServer.
type server struct {
	pb.UnimplementedControllerServer
	c     *Controller
	nodes *nodeconn.Server
	stop  context.Context // canceled with errShuttingDown to end long-lived streams

	planFlushes sync.Map // chan struct{} by follower name; see flushPlans
}

// flushPlans returns the channel that makes a follower's Plans stream send its changes early.
func (s *server) flushPlans(follower string) chan struct{} {
	flush, _ := s.planFlushes.LoadOrStore(follower, make(chan struct{}, 1))
	return flush.(chan struct{})
}

// serveGRPC serves the Controller service until ctx is canceled, and then waits
// for short RPCs to finish.
func (c *Controller) serveGRPC(ctx context.Context, listener *rpc.Listener) error {
	stop, stopStreams := context.WithCancelCause(context.Background())
	g := rpc.NewServer(grpc.InTapHandle(rejectUnaryFromHosts),
		grpc.ChainUnaryInterceptor(c.guardUnary), grpc.ChainStreamInterceptor(c.guardStream, rpc.LogDenials(c.log)))
	pb.RegisterControllerServer(g, &server{c: c, nodes: nodeconn.NewServer(c.nodes, c.revocations, c.log, c.guard), stop: stop})
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		<-ctx.Done()
		stopStreams(errShuttingDown)
		c.stopGRPC(g)
	}()
	err := g.Serve(listener.GRPC())
	if ctx.Err() == nil {
		return err
	}
	<-stopped
	if errors.Is(err, grpc.ErrServerStopped) {
		return nil
	}
	return err
}

// stopGRPC stops g gracefully, or forcibly after shutdownTimeout.
func (c *Controller) stopGRPC(g *grpc.Server) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		g.GracefulStop()
	}()
	select {
	case <-done:
	case <-c.clock.After(shutdownTimeout):
		g.Stop()
		<-done
	}
}

// requireController returns the name of the calling controller. For any other
// caller it returns a PermissionDenied error that mentions action.
func requireController(ctx context.Context, action string) (name string, err error) {
	peer, ok := rpc.PeerFromContext(ctx)
	if !ok || peer.Role != identity.Controller {
		return "", status.Error(codes.PermissionDenied, "only controllers may "+action)
	}
	return peer.Name, nil
}

// rejectUnaryFromHosts rejects unary RPCs from anyone but a controller before their
// messages are read, because the per-host limits apply only to streams.
func rejectUnaryFromHosts(ctx context.Context, info *tap.Info) (_ context.Context, err error) {
	switch "/" + strings.TrimPrefix(info.FullMethodName, "/") {
	case pb.Controller_Index_FullMethodName, pb.Controller_Hashes_FullMethodName:
		_, err = requireController(ctx, "call "+info.FullMethodName)
	}
	return ctx, err
}

// stopWithLeader returns a context that is canceled at shutdown or when l loses
// leadership. Its cause is the error to return to the peer.
func (s *server) stopWithLeader(l *leader) (stop context.Context, release func()) {
	stop, cancel := context.WithCancelCause(s.stop)
	unregister := context.AfterFunc(l.ctx, func() { cancel(errLeadershipLost) })
	return stop, func() {
		unregister()
		cancel(nil)
	}
}

// Call implements pb.ControllerServer.
func (s *server) Call(req *pb.CallRequest, stream grpc.ServerStreamingServer[pb.CallReply]) error {
	return s.c.serveCall(req, stream)
}

// Sync implements pb.ControllerServer.
func (s *server) Sync(stream grpc.BidiStreamingServer[pb.FromNode, pb.ToNode]) error {
	if refusal := s.c.refusal.Load(); refusal != nil {
		return status.Error(codes.Unavailable, refusal.Text)
	}
	if peer, ok := rpc.PeerFromContext(stream.Context()); ok {
		defer s.c.expiries.Track(api.ExpiryHost, peer.Name, rpc.PeerValidity(stream.Context()))()
	}
	return s.nodes.Serve(s.stop, stream)
}

// Revocations implements pb.ControllerServer.
func (s *server) Revocations(req *pb.RevocationsRequest, stream grpc.ServerStreamingServer[pb.RevocationsReply]) error {
	if peer, ok := rpc.PeerFromContext(stream.Context()); ok && peer.Role != identity.Controller {
		defer s.c.builds.add(api.DaemonAgent, peer.Name, req.Build)()
		defer s.c.expiries.Track(api.ExpiryHost, peer.Name, rpc.PeerValidity(stream.Context()))()
	}
	stop, leave := s.c.waits.join(s.stop)
	defer leave()
	return s.c.revocations.Serve(stop, stream)
}

// Ledger implements pb.ControllerServer.
func (s *server) Ledger(req *pb.LedgerRequest, stream grpc.ServerStreamingServer[pb.LedgerChunk]) error {
	if _, err := requireController(stream.Context(), "copy the ledger"); err != nil {
		return err
	}
	return s.c.ledger.ServeRecords(s.stop, req, stream)
}

// Relay implements pb.ControllerServer. It fails on a follower.
func (s *server) Relay(stream grpc.BidiStreamingServer[pb.RelayRequest, pb.RelayReply]) error {
	follower, err := requireController(stream.Context(), "relay node traffic")
	if err != nil {
		return err
	}
	if _, ok := s.c.members.Lookup(follower); !ok {
		return status.Errorf(codes.PermissionDenied, "controller %s is not a member; run muster join on it", follower)
	}
	l := s.c.leader.Load()
	if l == nil {
		return errNotLeader
	}
	stop, release := s.stopWithLeader(l)
	defer release()
	l.history.Joined(follower)
	defer l.history.Left(follower)
	return nodeconn.ServeRelay(stop, stream, s.c.guard, l.attachNode, func(last uint64) { l.history.Report(follower, last) })
}

// Plans implements pb.ControllerServer. It fails on a follower.
func (s *server) Plans(_ *pb.PlansRequest, stream grpc.ServerStreamingServer[pb.PlansReply]) error {
	follower, err := requireController(stream.Context(), "subscribe to plans")
	if err != nil {
		return err
	}
	l := s.c.leader.Load()
	if l == nil {
		return errNotLeader
	}
	stop, release := s.stopWithLeader(l)
	defer release()
	sender := diagnoses.NewSender(&s.c.diagnoses, stream.Send)
	for {
		if err := sender.SendChanges(); err != nil {
			return err
		}
		progress := &pb.PlansReply{Index: s.c.store.Snapshot().Index(), NowMs: int64(s.c.store.Now())}
		if err := stream.Send(progress); err != nil {
			return err
		}
		select {
		case <-clock.Tick(progressInterval):
		case <-s.flushPlans(follower):
		case <-stream.Context().Done():
			return stream.Context().Err()
		case <-stop.Done():
			return context.Cause(stop)
		}
	}
}

// Index implements pb.ControllerServer. It fails on a follower.
func (s *server) Index(ctx context.Context, _ *pb.IndexRequest) (*pb.IndexReply, error) {
	follower, err := requireController(ctx, "request the read index")
	if err != nil {
		return nil, err
	}
	// The follower is about to serve a read, which should show the latest pending reasons.
	select {
	case s.flushPlans(follower) <- struct{}{}:
	default:
	}
	if err := s.c.store.Verify(ctx); err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &pb.IndexReply{Index: s.c.store.Snapshot().Index()}, nil
}

// Hashes implements pb.ControllerServer.
func (s *server) Hashes(ctx context.Context, req *pb.HashesRequest) (*pb.HashesReply, error) {
	if _, err := requireController(ctx, "request state hashes"); err != nil {
		return nil, err
	}
	if len(req.Indexes) > maxHashIndexes {
		return nil, status.Errorf(codes.InvalidArgument, "%d indexes requested; the limit is %d", len(req.Indexes), maxHashIndexes)
	}
	snap := s.c.store.Snapshot()
	reply := &pb.HashesReply{
		WallMs:       s.c.clock.Now().UnixMilli(),
		AppliedIndex: snap.Index(),
		Missing:      s.c.ledger.Missing(snap) + s.c.store.CatchUpBacklog(),
		State:        string(s.c.state()),
	}
	for _, m := range s.c.store.HashesAt(req.Indexes) {
		reply.Hashes = append(reply.Hashes, &pb.StateHash{Index: m.Index, Hash: m.Hash[:]})
	}
	return reply, nil
}

// Blob implements pb.ControllerServer.
func (s *server) Blob(req *pb.BlobRequest, stream grpc.ServerStreamingServer[pb.BlobChunk]) error {
	if len(req.Hash) != len(job.Hash{}) {
		return status.Errorf(codes.InvalidArgument, "blob hash has %d bytes, want 16", len(req.Hash))
	}
	data, err := s.readBlob(stream.Context(), job.Hash(req.Hash))
	if err != nil {
		return status.Error(codes.NotFound, err.Error())
	}
	for chunk := range slices.Chunk(data, blobChunkBytes) {
		if err := stream.Send(&pb.BlobChunk{Data: chunk}); err != nil {
			return err
		}
	}
	return nil
}

// readBlob returns a blob, fetching it from other controllers if necessary. For a
// controller it reads only the local copy; otherwise two controllers that both lack
// the blob would ask each other forever.
func (s *server) readBlob(ctx context.Context, h job.Hash) ([]byte, error) {
	peer, _ := rpc.PeerFromContext(ctx)
	if peer.Role == identity.Controller {
		return s.c.store.LocalBlob(h)
	}
	if !s.c.authorizer.MayFetchBlob(ctx, peer, h) {
		return nil, fmt.Errorf("no job on %s has this script or environment", peer)
	}
	return s.c.store.Blob(ctx, h)
}
