package ctld

import (
	"testing"
	"time"

	"muster/api/pb"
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
