package ctld

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/job"
)

// hash names a blob.
type hash = job.Hash

// hashOf reads a hash that another daemon sent.
func hashOf(b []byte) (h hash, ok bool) { return h, copy(h[:], b) == len(h) && len(b) == len(h) }

// server answers other daemons.
type server struct {
	pb.UnimplementedControllerServer
	c    *Controller
	stop <-chan struct{} // closed when long streams must end
	busy abreast         // streams of nodes that have something to do
}

// onlyController gives the name of the controller that asks, or refuses whoever else does what
// is said.
func onlyController(ctx context.Context, what string) (name string, err error) {
	peer, ok := rpc.PeerFrom(ctx)
	if !ok || peer.Role != identity.Controller {
		return "", status.Error(codes.PermissionDenied, "only a controller "+what)
	}
	return peer.Name, nil
}

// refuseUnread refuses the unary calls, which are for controllers, before their messages are read:
// the bounds of a host count streams only.
func refuseUnread(ctx context.Context, call *tap.Info) (_ context.Context, err error) {
	switch "/" + strings.TrimPrefix(call.FullMethodName, "/") {
	case pb.Controller_Index_FullMethodName, pb.Controller_Hashes_FullMethodName:
		_, err = onlyController(ctx, "calls "+call.FullMethodName)
	}
	return ctx, err
}

// serve answers other daemons until ctx ends, and then lets short calls finish.
func (c *Controller) serve(ctx context.Context, port *rpc.Listener) error {
	g := rpc.NewServer(grpc.InTapHandle(refuseUnread))
	pb.RegisterControllerServer(g, &server{c: c, stop: ctx.Done(), busy: newAbreast()})
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		<-ctx.Done()
		c.halt(g)
	}()
	err := g.Serve(port.GRPC())
	if ctx.Err() == nil {
		return err
	}
	<-stopped
	if errors.Is(err, grpc.ErrServerStopped) {
		return nil
	}
	return err
}

// halt stops a gRPC server in good order, or in any within drainTime.
func (c *Controller) halt(g *grpc.Server) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		g.GracefulStop()
	}()
	select {
	case <-done:
	case <-c.clock.After(drainTime):
		g.Stop()
		<-done
	}
}
