package nodeconn

import (
	"sync"
	"time"

	"muster/api/pb"
)

// heartbeatBatchDelay is how long a heartbeat waits for others to join its batch.
// It is small compared with the timeout after which a node counts as unresponsive.
const heartbeatBatchDelay = 100 * time.Millisecond

// heartbeatBatcher collects the heartbeats of a follower's nodes so that they reach
// the leader in one message rather than one each.
type heartbeatBatcher struct {
	ready chan struct{} // signaled when a batch is due

	mu    sync.Mutex
	batch []*pb.NodeHeartbeat
}

func newHeartbeatBatcher() *heartbeatBatcher {
	return &heartbeatBatcher{ready: make(chan struct{}, 1)}
}

// add appends m to the current batch if it may be delayed, and reports whether it
// did. Otherwise the caller must send m itself.
func (b *heartbeatBatcher) add(id streamID, m *pb.FromNode) bool {
	if !isRoutineHeartbeat(m) {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.batch) == 0 {
		time.AfterFunc(heartbeatBatchDelay, b.notify)
	}
	b.batch = append(b.batch, &pb.NodeHeartbeat{Node: id.node, Machine: id.machine, Heartbeat: m.Heartbeat})
	return true
}

// maxBatchedLoadBytes bounds the load of a heartbeat in a batch, so that no node can
// make the batch too large to send.
const maxBatchedLoadBytes = 1 << 10

// isRoutineHeartbeat reports whether m is only a heartbeat, and a small one without
// running attempts, usage samples or a lease renewal.
func isRoutineHeartbeat(m *pb.FromNode) bool {
	h := m.Heartbeat
	if h == nil || m.Report != nil || m.SignalResult != nil || m.Health != nil {
		return false
	}
	return !h.HasRunning && len(h.Usage) == 0 && h.SentNs == 0 && len(h.Load) <= maxBatchedLoadBytes
}

func (b *heartbeatBatcher) notify() {
	select {
	case b.ready <- struct{}{}:
	default: // already signaled
	}
}

// take returns the current batch and starts a new one.
func (b *heartbeatBatcher) take() []*pb.NodeHeartbeat {
	b.mu.Lock()
	defer b.mu.Unlock()
	batch := b.batch
	b.batch = nil
	return batch
}
