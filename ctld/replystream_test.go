package ctld

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/internal/version"
)

// recordingStream is a replyStream that records what is sent.
type recordingStream struct {
	replyStream
	sent chan *pb.CallReply
}

func (h *recordingStream) Send(r *pb.CallReply) error {
	h.sent <- r
	return nil
}

// Keepalives are sent until the first chunk, and never between chunks.
func TestKeepaliveStream_StopsAtFirstChunk(t *testing.T) {
	t.Parallel()
	h := &recordingStream{sent: make(chan *pb.CallReply, 100)}
	s := startKeepalive(h, time.Millisecond)
	for range 3 {
		if r := <-h.sent; len(r.Chunk)+len(r.End) != 0 {
			t.Fatalf("got %v, want an empty keepalive", r)
		}
	}
	for range 2 {
		if err := s.Send(&pb.CallReply{Chunk: []byte("part")}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Millisecond)
	}
	s.stop()
	close(h.sent) // a late keepalive would now panic
	chunks := 0
	for r := range h.sent {
		if len(r.Chunk) != 0 {
			chunks++
		} else if chunks > 0 {
			t.Error("got a keepalive between two chunks")
		}
	}
	if chunks != 2 {
		t.Errorf("got %d chunks, want 2", chunks)
	}
}

// A write shows that it is alive while it computes or gets its commits, and stays silent while it is stuck.
func TestKeepalives_FollowProgressOfWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &recordingStream{sent: make(chan *pb.CallReply, 100)}
		var isDeposed atomic.Bool
		ctx, s := startHandlerKeepalive(t.Context(), h, api.MethodUpdateJob.Info(), 2, func() bool { return !isDeposed.Load() })
		defer s.stop()
		expect := func(what string, want int) {
			t.Helper()
			synctest.Wait()
			if len(h.sent) != want {
				t.Errorf("%s: %d keepalives so far, want %d", what, len(h.sent), want)
			}
		}
		time.Sleep(3 * writeKeepaliveInterval)
		expect("computing", 3)
		committed := awaitStore(ctx)
		time.Sleep(time.Minute)
		expect("stuck in a commit", 3)
		committed()
		committed = awaitStore(ctx)
		expect("between two commits", 4)
		committed()
		isDeposed.Store(true)
		time.Sleep(time.Minute)
		expect("no longer the leader", 4)
	})
}

func TestKeepalives_OutlastChunksUnlessClientIsOld(t *testing.T) {
	for client, want := range map[version.Cluster]int{1: 0, 2: 3} {
		synctest.Test(t, func(t *testing.T) {
			h := &recordingStream{sent: make(chan *pb.CallReply, 100)}
			_, s := startHandlerKeepalive(t.Context(), h, api.MethodAccounting.Info(), client, nil)
			defer s.stop()
			s.Send(&pb.CallReply{Chunk: []byte("part")})
			time.Sleep(3 * keepaliveInterval)
			s.Send(&pb.CallReply{End: []byte("end")})
			time.Sleep(time.Minute)
			if got := len(h.sent) - 2; got != want {
				t.Errorf("version %d: %d keepalives, want %d", client, got, want)
			}
		})
	}
}
