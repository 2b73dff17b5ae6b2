package ctld

import (
	"sync"
	"time"

	"muster/api/pb"
)

// beatsTime is how long a heartbeat waits for others that go along. It is short beside
// [timers] silent, after which a node counts as silent.
const beatsTime = 100 * time.Millisecond

// beats sums up the heartbeats of the nodes that are connected to a follower: one
// message to the leader for all of a moment, not one for each.
type beats struct {
	ready chan struct{} // has one element when there is something to send

	mu   sync.Mutex
	list []*pb.Beat
}

func newBeats() *beats { return &beats{ready: make(chan struct{}, 1)} }

// add takes a node's message if it is a heartbeat that says no more than that the node
// is well. False: it has to go by itself.
func (b *beats) add(node string, m *pb.FromNode) bool {
	h := m.Heartbeat
	if h == nil || m.Report != nil || m.SignalDone != nil || h.HasRunning || len(h.Usage) > 0 || h.SentNs != 0 {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.list) == 0 {
		time.AfterFunc(beatsTime, b.wake)
	}
	b.list = append(b.list, &pb.Beat{Node: node, Heartbeat: h})
	return true
}

func (b *beats) wake() {
	select {
	case b.ready <- struct{}{}:
	default: // nobody has taken those before
	}
}

func (b *beats) take() []*pb.Beat {
	b.mu.Lock()
	defer b.mu.Unlock()
	list := b.list
	b.list = nil
	return list
}
