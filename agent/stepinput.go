package agent

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
)

// Limits on the input that waits in send queues. A client that reaches them blocks until nodes read or their streams break.
const (
	// maxUserQueuedBytes exceeds what a silent node can leave unread: its input window and the result of a fence.
	maxUserQueuedBytes = 2 * api.WideInputWindow
	// stepReserveBytes is for each step's own use, so that the user's other steps do not hold up its signals.
	stepReserveBytes = 4 << 10
	// deliveryBytes is charged for each destination of a message, which itself is charged once.
	deliveryBytes = 128
)

// delivery is an input on its way to one node.
type delivery struct {
	input    []byte // encoded api.StepInput, shared with other nodes
	fenceSeq uint64
	release  func() // called once it has been sent or discarded
}

// newDelivery returns a delivery of the agent's own, which is not charged to the user.
func newDelivery(in *api.StepInput) delivery {
	return delivery{input: wire.Encode(nil, in), release: func() {}}
}

// sendQueue holds the input for one stream, so that a node that does not read delays no other. It is safe for
// concurrent use.
type sendQueue struct {
	wake chan struct{}

	mu      sync.Mutex
	pending []delivery
	closed  bool
}

func newSendQueue() *sendQueue { return &sendQueue{wake: make(chan struct{}, 1)} }

// put queues d without blocking. A closed queue discards it; srun sends what matters again after a reconnection.
func (q *sendQueue) put(d delivery) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		d.release()
		return
	}
	q.pending = append(q.pending, d)
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// take removes and returns all deliveries.
func (q *sendQueue) take() []delivery {
	q.mu.Lock()
	defer q.mu.Unlock()
	taken := q.pending
	q.pending = nil
	return taken
}

// close discards all present and future deliveries.
func (q *sendQueue) close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	for _, d := range q.take() {
		d.release()
	}
}

// sendTo sends the deliveries until ctx, the stream's context, is canceled. The stream's reader handles errors.
func (q *sendQueue) sendTo(ctx context.Context, stream pb.Node_StepClient) {
	for {
		select {
		case <-q.wake:
		case <-ctx.Done():
			return
		}
		taken := q.take()
		for i, d := range taken {
			taken[i] = delivery{}
			stream.Send(&pb.StepStreamRequest{Input: d.input, FenceSeq: d.fenceSeq})
			if len(d.input) > smallFrameBytes {
				// Send returns once gRPC holds a message, but blocks until the one before it has left.
				stream.Send(&pb.StepStreamRequest{})
			}
			d.release()
		}
	}
}

// forwardInput forwards the client's messages to the nodes until the client disconnects.
func (r *stepRun) forwardInput() {
	defer r.leave()
	r.c.sock.SetReadDeadline(time.Time{})
	for r.forwardFrame() {
	}
}

// forwardFrame forwards one message from the client and reports whether more may follow. A large
// one waits for its turn, or each of a user's connections could hold api.MaxFrame bytes.
func (r *stepRun) forwardFrame() bool {
	length, err := r.c.in.Peek(4)
	if err != nil {
		return false
	}
	size := int64(min(binary.BigEndian.Uint32(length), api.MaxFrame))
	if size > smallFrameBytes {
		if r.c.user.largeInput.Acquire(r.ctx, size) != nil {
			return false
		}
		defer r.c.user.largeInput.Release(size)
	}
	kind, payload, err := api.ReadFrame(r.c.in, make([]byte, 0, size))
	if err != nil || kind != api.FrameInput {
		return false
	}
	return r.enqueue(payload) == nil
}

// enqueue passes an encoded api.AddressedInput to the queues of its destinations. It blocks while the user has too much queued.
func (r *stepRun) enqueue(payload []byte) error {
	var m api.AddressedInput
	if err := wire.DecodeUntrusted(payload, &m); err != nil {
		return err
	}
	isUnknown := func(to api.Destination) bool { return uint64(to.Node) >= uint64(len(r.queues)) }
	if len(m.To) > len(r.queues) || slices.ContainsFunc(m.To, isUnknown) {
		return errors.New("the input is for nodes that the step does not have")
	}
	if len(m.To) == 0 {
		r.noteTermination(m.Input)
		m.To = make([]api.Destination, len(r.queues))
		for i := range m.To {
			m.To[i].Node = uint32(i)
		}
	}
	size := int64(cap(payload))
	total := size + deliveryBytes*int64(len(m.To))
	budget := r.c.user.queuedInput
	if !budget.TryAcquire(total) {
		if r.reserve.TryAcquire(total) {
			budget = r.reserve
		} else if err := budget.Acquire(r.ctx, total); err != nil {
			return err
		}
	}
	var left atomic.Int64
	left.Store(int64(len(m.To)))
	release := func() {
		budget.Release(deliveryBytes)
		if left.Add(-1) == 0 {
			budget.Release(size)
		}
	}
	for _, to := range m.To {
		r.queues[to.Node].Load().put(delivery{m.Input, to.FenceSeq, release})
	}
	return nil
}

// broadcast queues a message of the agent's own for all connected nodes.
func (r *stepRun) broadcast(in *api.StepInput) {
	d := newDelivery(in)
	for i := range r.queues {
		r.queues[i].Load().put(d)
	}
}
