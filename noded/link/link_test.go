package link

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc"

	"testing/synctest"

	"muster/api/pb"
	"muster/internal/panics"
	"muster/noded/loop"
)

// controller is a client whose streams end in two channels.
type controller struct {
	pb.ControllerClient
	fromNode chan *pb.FromNode
	toNode   chan *pb.ToNode
}

func (c *controller) Sync(ctx context.Context, _ ...grpc.CallOption) (pb.Controller_SyncClient, error) {
	return &stream{c: c, ctx: ctx}, nil
}

type stream struct {
	grpc.ClientStream
	c   *controller
	ctx context.Context
}

func (s *stream) CloseSend() error { return nil }

func (s *stream) Send(m *pb.FromNode) error {
	select {
	case s.c.fromNode <- m:
		return nil
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
}

func (s *stream) Recv() (*pb.ToNode, error) {
	select {
	case m := <-s.c.toNode:
		return m, nil
	case <-s.ctx.Done():
		return nil, s.ctx.Err()
	}
}

// start runs a link to two controllers, of which only one is up. It has one unacknowledged report.
func start(t *testing.T) (*Link, *controller, <-chan *pb.ToNode) {
	c := &controller{fromNode: make(chan *pb.FromNode), toNode: make(chan *pb.ToNode)}
	received := make(chan *pb.ToNode, 1)
	log := slog.New(slog.DiscardHandler)
	events := loop.New(panics.NewGuard(log))
	t.Cleanup(events.Stop)
	l := New(Config{
		Controllers: []string{"down", "up"}, Loop: events, Log: log,
		Dial: func(addr string) (pb.ControllerClient, io.Closer, error) {
			if addr != "up" {
				return nil, nil, errors.New("connection refused")
			}
			return c, io.NopCloser(nil), nil
		},
		Hello:     func() (*pb.Hello, []*pb.Report) { return new(pb.Hello), []*pb.Report{{Number: 7}} },
		Heartbeat: func(seq uint64) *pb.Heartbeat { return &pb.Heartbeat{Seq: seq} },
		Receive:   func(m *pb.ToNode) { received <- m },
	})
	l.timers.Store(newTimers(time.Hour, 3*time.Hour))
	l.Send(&pb.FromNode{Health: []byte("dropped, because there is no stream")})
	go events.Run()
	go l.Run(events.Context())
	return l, c, received
}

func (c *controller) wantOpening(t *testing.T, streamSeq uint64) {
	t.Helper()
	if hello, report := <-c.fromNode, <-c.fromNode; hello.Hello.GetStreamSeq() != streamSeq || report.Report.GetNumber() != 7 {
		t.Fatalf("the stream begins with %v and %v, want hello %d and report 7", hello, report, streamSeq)
	}
}

func TestLink_EachStreamRepeatsHelloAndReports(t *testing.T) {
	l, c, received := start(t)
	c.wantOpening(t, 1)
	c.toNode <- &pb.ToNode{Term: 3}
	if m := <-received; m.Term != 3 {
		t.Errorf("received %v", m)
	}
	l.Reconnect()
	c.wantOpening(t, 2)
	c.toNode <- &pb.ToNode{Refusal: "unknown node"}
	c.wantOpening(t, 3)
	if len(received) > 0 {
		t.Errorf("the refusal was passed on as %v", <-received)
	}
}

func TestLink_ShorterHeartbeatIntervalAppliesAtOnce(t *testing.T) {
	l, c, _ := start(t)
	c.wantOpening(t, 1)
	l.timers.Store(newTimers(time.Millisecond, 3*time.Hour))
	l.Send(new(pb.FromNode))
	for seq := uint64(0); seq < 3; seq++ {
		if m := <-c.fromNode; m.Heartbeat.GetSeq() != seq {
			t.Fatalf("got %v, want heartbeat %d", m, seq)
		}
	}
}

func TestTruncate(t *testing.T) {
	got := Truncate("open " + strings.Repeat("é", 2000) + ": denied")
	if len(got) > maxReportText || !utf8.ValidString(got) || !strings.HasPrefix(got, "open ") || !strings.HasSuffix(got, ": denied") {
		t.Errorf("got %d bytes: %q", len(got), got)
	}
}

func TestTimers_LeaveBeforeAnyLeaseEnds(t *testing.T) {
	for lease := 2 * time.Second; lease < time.Hour; lease += time.Second {
		limit := lease * 5 / 6
		if lease >= 8*time.Second {
			limit = lease * 8 / 15
		}
		if got := newTimers(time.Hour, lease); got.heartbeat+got.patience > limit {
			t.Fatalf("a lease of %v has the timers %+v", lease, got)
		}
	}
}

func TestWatchdog_EndsOnlyASilentStream(t *testing.T) {
	for name, c := range map[string]struct {
		sentNS int64
		want   time.Duration
	}{"with a lease": {1, 5 * time.Second}, "without": {0, 9 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancelCause(t.Context())
			w, defaults := newWatchdog(cancel), newTimers(time.Second, 20*time.Second)
			beat := func() (isAnswerDue bool) {
				time.Sleep(defaults.heartbeat)
				synctest.Wait()
				h := &pb.Heartbeat{SentNs: c.sentNS}
				w.sending(h, defaults)
				return h.Ping || h.SentNs != 0
			}
			w.heard()
			for range 100 {
				if beat() {
					w.heard()
				}
			}
			stalled := time.Now()
			for ctx.Err() == nil && time.Since(stalled) < time.Minute {
				beat()
			}
			if got := time.Since(stalled); got != c.want {
				t.Errorf("%s: left %v after the stall, want %v", name, got, c.want)
			}
		})
	}
}
