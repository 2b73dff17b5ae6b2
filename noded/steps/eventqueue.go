package steps

import (
	"sync"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
)

// maxUnackedBytes is how much unacknowledged output a node buffers per step before its tasks
// block. srun acknowledges well before that (api.OutputAckBytes).
const maxUnackedBytes = 4 * api.OutputAckBytes

// eventQueue delivers a step's events to srun. It numbers them and retains them until srun
// acknowledges them, so that none is lost with a connection.
type eventQueue struct {
	sendMu sync.Mutex // held while events are numbered and sent

	mu         sync.Mutex // guards the fields below
	changed    *sync.Cond
	stream     pb.Node_StepServer // nil while srun is disconnected
	detachedAt time.Time          // when srun disconnected; zero while it is connected
	deferred   [][]byte           // deferred events, sent with the next one; also in unacked
	lastSeq    uint64             // sequence number of the last event
	unacked    []queuedEvent
	bytes      int  // total size of unacked
	closed     bool // srun will not return; nothing blocks any more
}

type queuedEvent struct {
	seq    uint64
	event  []byte
	source *output // output stream that the event is a chunk of, or nil
	end    uint64  // stream offset after that chunk
}

// newEventQueue returns a queue for an srun that already has the events up to sequence number
// acked.
func newEventQueue(acked uint64) *eventQueue {
	q := &eventQueue{lastSeq: acked}
	q.changed = sync.NewCond(&q.mu)
	return q
}

// lazySendDelay is the longest that a deferred event waits.
const lazySendDelay = 10 * time.Millisecond

// sendLazily queues a non-urgent event to go out with the next one, or after lazySendDelay. Every
// message wakes the agent and srun, which is much of the cost of a short task.
func (q *eventQueue) sendLazily(e *api.StepEvent) {
	q.sendMu.Lock()
	defer q.sendMu.Unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.deferred = append(q.deferred, q.enqueueLocked(nil, e).event)
	if len(q.deferred) == 1 {
		time.AfterFunc(lazySendDelay, func() {
			q.sendMu.Lock()
			defer q.sendMu.Unlock()
			q.transmit(nil)
		})
	}
}

// sendOutput sends an event and retains it until srun acknowledges it. If the event is a chunk of an
// output, o is notified of the acknowledgment; otherwise o is nil. It reports whether srun was
// connected. Callers that send a lot must call waitForSpace first.
func (q *eventQueue) sendOutput(o *output, e *api.StepEvent) bool {
	q.sendMu.Lock()
	defer q.sendMu.Unlock()
	q.mu.Lock()
	queued := q.enqueueLocked(o, e)
	closed := q.closed
	q.mu.Unlock()
	if closed && o != nil {
		o.ack(queued.end)
	}
	return q.transmit(queued.event)
}

// enqueueLocked numbers an event and retains it. The caller must hold both mutexes.
func (q *eventQueue) enqueueLocked(o *output, e *api.StepEvent) queuedEvent {
	q.lastSeq++
	e.Seq = q.lastSeq
	queued := queuedEvent{seq: q.lastSeq, event: wire.Encode(nil, e), source: o}
	if o != nil {
		queued.end = e.Output.End
	}
	if !q.closed {
		q.unacked = append(q.unacked, queued)
		q.bytes += len(queued.event)
	}
	return queued
}

// transmit sends the deferred events followed by event, which may be nil, and reports whether srun
// was connected. The caller must hold sendMu.
func (q *eventQueue) transmit(event []byte) bool {
	q.mu.Lock()
	stream, events := q.stream, q.deferred
	q.deferred = nil
	q.mu.Unlock()
	if stream == nil {
		return false
	}
	if event != nil {
		events = append(events, event)
	}
	for _, e := range events {
		if stream.Send(&pb.StepStreamReply{Event: e}) != nil {
			q.detach(stream)
			return false
		}
	}
	return true
}

// waitForSpace blocks while too much is unacknowledged. Only task output waits: the node's own
// events are small, and their sender may be the goroutine that receives acknowledgments. No lock
// needed for a reconnect is held while waiting, so several waiters may together exceed the limit
// slightly.
func (q *eventQueue) waitForSpace() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.bytes > maxUnackedBytes && !q.closed {
		q.changed.Wait()
	}
}

// waitUntilAcked blocks until srun has acknowledged all events or the queue is closed.
func (q *eventQueue) waitUntilAcked() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.unacked) > 0 && !q.closed {
		q.changed.Wait()
	}
}

// attach switches to a new stream and resends all events after sequence number acked.
func (q *eventQueue) attach(stream pb.Node_StepServer, acked uint64) {
	q.sendMu.Lock()
	defer q.sendMu.Unlock()
	q.ack(acked)
	q.mu.Lock()
	q.stream = stream
	q.detachedAt = time.Time{}
	q.deferred = nil
	unacked := q.unacked
	q.mu.Unlock()
	for _, k := range unacked {
		if stream.Send(&pb.StepStreamReply{Event: k.event}) != nil {
			q.detach(stream)
			return
		}
	}
}

// detach forgets stream, if it is still the current one.
func (q *eventQueue) detach(stream pb.Node_StepServer) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.stream == stream {
		q.stream = nil
		q.detachedAt = time.Now()
	}
}

// detachedSince returns when srun disconnected, or the zero time if it is connected or will not return.
func (q *eventQueue) detachedSince() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return time.Time{}
	}
	return q.detachedAt
}

// ack drops the events up to sequence number acked.
func (q *eventQueue) ack(acked uint64) {
	q.mu.Lock()
	drop := 0
	for drop < len(q.unacked) && q.unacked[drop].seq <= acked {
		q.bytes -= len(q.unacked[drop].event)
		drop++
	}
	dropped := q.unacked[:drop]
	q.unacked = append([]queuedEvent(nil), q.unacked[drop:]...)
	q.changed.Broadcast()
	q.mu.Unlock()
	for _, k := range dropped {
		if k.source != nil {
			k.source.ack(k.end)
		}
	}
}

// close releases all waiters, because srun will not return.
func (q *eventQueue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.changed.Broadcast()
}
