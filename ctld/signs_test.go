package ctld

import (
	"testing"
	"time"

	"muster/api/pb"
)

// heard is a stream that keeps what it is given.
type heard struct {
	replyStream
	list chan *pb.CallReply
}

func (h *heard) Send(r *pb.CallReply) error {
	h.list <- r
	return nil
}

// Whoever waits for a long answer hears of it until it comes, and nothing between its parts.
func TestLongAnswersGiveSigns(t *testing.T) {
	h := &heard{list: make(chan *pb.CallReply, 100)}
	s := startKeepalive(h, time.Millisecond)
	for range 3 {
		if r := <-h.list; len(r.Chunk)+len(r.End) != 0 {
			t.Fatalf("a sign has something in it: %v", r)
		}
	}
	for range 2 {
		if err := s.Send(&pb.CallReply{Chunk: []byte("part")}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Millisecond)
	}
	s.stop()
	close(h.list) // a sign would panic now
	parts := 0
	for r := range h.list {
		if len(r.Chunk) != 0 {
			parts++
		} else if parts > 0 {
			t.Error("a sign came between the parts of the answer")
		}
	}
	if parts != 2 {
		t.Errorf("%d parts came, want 2", parts)
	}
}
