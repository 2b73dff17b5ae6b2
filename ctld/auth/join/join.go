// Package join enrolls new hosts in the cluster.
//
// A host without a certificate connects to a controller's join listener and sends a
// join token and a certificate request. Server passes them to the leader, whose
// handler validates the token and signs the certificate with Authority.
package join

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"muster/api"
	"muster/internal/panics"
	"muster/internal/wire"
)

// Limits on joining hosts, which are not authenticated. Each connection carries a
// single request, and the listener bounds the connections.
const (
	requestTimeout = 15 * time.Second
	maxRequests    = 64 // that are being handled
)

// Server accepts join requests.
type Server struct {
	// Handle has the leader process one request.
	Handle func(context.Context, *api.JoinRequest) (*api.JoinReply, *api.Error)
	Log    *slog.Logger
	Guard  *panics.Guard
}

// Serve accepts connections until ctx is canceled. It then closes the listener and
// waits for the requests in progress.
func (s *Server) Serve(ctx context.Context, listener net.Listener) error {
	stop := context.AfterFunc(ctx, func() { listener.Close() })
	defer stop()
	slots := make(chan struct{}, maxRequests)
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		conn, err := listener.Accept()
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
		wg.Go(func() {
			defer conn.Close()
			err := s.Guard.Run("join request", func() error { return s.serveConn(ctx, conn, slots) })
			if err != nil {
				s.Log.Warn("failed to serve join request", "from", conn.RemoteAddr().String(), "err", err)
			}
		})
	}
}

// serveConn reads one request from conn and writes the response. It takes one of slots only once it has the
// request, so that idle connections keep no host from joining.
func (s *Server) serveConn(ctx context.Context, conn net.Conn, slots chan struct{}) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if err := conn.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
		return err
	}
	kind, body, err := api.ReadBoundedFrame(conn, api.MaxJoinFrame)
	if err != nil {
		return err
	}
	if kind != api.JoinFrame {
		return fmt.Errorf("unexpected frame kind %d", kind)
	}
	var req api.JoinRequest
	if err := wire.Decode(body, &req); err != nil {
		return err
	}
	req.From = "" // never trust the address that the host claims
	if host, _, err := net.SplitHostPort(conn.RemoteAddr().String()); err == nil {
		req.From = host
	}
	tokenID := fmt.Sprintf("%016x", req.ID)
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	reply, refusal := s.Handle(ctx, &req)
	if refusal != nil {
		s.Log.Warn("join refused", "from", req.From, "name", req.Name, "token", tokenID, "reason", refusal.Text)
		return writeMessage(conn, api.JoinRefused, refusal)
	}
	s.Log.Info("host joined", "from", req.From, "name", req.Name, "role", reply.Role, "token", tokenID)
	return writeMessage(conn, api.JoinFrame, reply)
}

func writeMessage(conn net.Conn, kind byte, m wire.Message) error {
	frame, err := api.AppendMessage(nil, kind, m)
	if err != nil {
		return err
	}
	_, err = conn.Write(frame)
	return err
}
