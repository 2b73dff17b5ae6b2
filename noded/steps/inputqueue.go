package steps

import (
	"math"
	"sync"
	"sync/atomic"

	"muster/api"
)

// inputBudget is the memory of a node for wide input windows, those of all steps together.
const inputBudget = 8 * api.WideInputWindow

// inputQueue holds a step's standard input until every task on the node has it. Each task reads at
// its own pace. Offsets count from the beginning of the input.
type inputQueue struct {
	mu      sync.Mutex
	changed *sync.Cond
	blocks  [][]byte // all but the last have pieceBytes
	start   uint64   // offset of the first block
	end     uint64
	eof     bool
	readers []uint64      // offset of each task, or detached
	taken   uint64        // the lowest of them, at most end
	budget  *atomic.Int64 // the node's
	wide    bool          // api.WideInputWindow is reserved from it
	closed  bool
}

// detached is the offset of a task that takes no input.
const detached = math.MaxUint64

// newInputQueue makes a queue for tasks that have the input up to an offset.
func newInputQueue(tasks int, from uint64, budget *atomic.Int64) *inputQueue {
	q := &inputQueue{start: from, end: from, taken: from, readers: make([]uint64, tasks), budget: budget}
	q.changed = sync.NewCond(&q.mu)
	for i := range q.readers {
		q.readers[i] = from
	}
	return q
}

// put adds what is new in a message. It blocks only a sender that exceeds its window: signals and
// acknowledgements come over the same stream.
func (q *inputQueue) put(in *api.StepInput) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.closed && q.end-q.taken > q.capacity() {
		q.changed.Wait()
	}
	if q.closed || in.From > q.end { // the gap was lost with a connection, and is sent again
		return
	}
	for data := in.Data[min(uint64(len(in.Data)), q.end-in.From):]; len(data) > 0; {
		if (q.end-q.start)%pieceBytes == 0 {
			q.blocks = append(q.blocks, nil)
		}
		last := &q.blocks[len(q.blocks)-1]
		n := min(len(data), pieceBytes-len(*last))
		*last, data = append(*last, data[:n]...), data[n:]
		q.end += uint64(n)
	}
	q.eof = q.eof || in.EOF
	q.trim()
	q.changed.Broadcast()
}

// capacity is the window, and room for the message that fills it.
func (q *inputQueue) capacity() uint64 {
	if q.wide {
		return api.WideInputWindow + api.InputWindow
	}
	return 2 * api.InputWindow
}

// widen reserves the wide window; false if the node has no memory left for that.
func (q *inputQueue) widen() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.wide && !q.closed {
		q.wide = q.budget.Add(-api.WideInputWindow) >= 0
		if !q.wide {
			q.budget.Add(api.WideInputWindow)
		}
	}
	return q.wide
}

// next waits for input that a task lacks. data is nil at the end of the input; ok is false once
// the queue is closed.
func (q *inputQueue) next(task uint32) (data []byte, from uint64, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	from = q.readers[task]
	for !q.closed && !q.eof && from == q.end {
		q.changed.Wait()
	}
	if q.closed || from == q.end {
		return nil, from, !q.closed
	}
	at := from - q.start
	return q.blocks[at/pieceBytes][at%pieceBytes:], from, true
}

// advance notes that a task has the input up to an offset.
func (q *inputQueue) advance(task uint32, to uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	before := q.taken
	q.readers[task] = to
	q.trim()
	if q.taken != before {
		q.changed.Broadcast()
	}
}

// trim frees the blocks that all tasks have; the caller holds the lock.
func (q *inputQueue) trim() {
	q.taken = q.end
	for _, offset := range q.readers {
		q.taken = min(q.taken, offset)
	}
	for len(q.blocks) > 0 && q.taken-q.start >= pieceBytes {
		q.blocks[0] = nil
		q.blocks = q.blocks[1:]
		q.start = q.start + pieceBytes
	}
}

// awaitTaken waits until all tasks have more than before; ok is false once the queue is closed.
func (q *inputQueue) awaitTaken(before uint64) (taken uint64, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.closed && q.taken == before {
		q.changed.Wait()
	}
	return q.taken, !q.closed
}

// close frees the queue's memory and ends all waiting.
func (q *inputQueue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.wide {
		q.budget.Add(api.WideInputWindow)
	}
	q.closed = true
	q.wide = false
	q.blocks = nil
	q.changed.Broadcast()
}
