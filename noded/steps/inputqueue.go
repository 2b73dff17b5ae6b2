package steps

import (
	"math"
	"sort"
	"sync"
	"sync/atomic"

	"muster/api"
)

// inputBudget is the memory, in bytes, that all steps on a node may use for wide input windows.
const inputBudget = 8 * api.WideInputWindow

// inputBlockBytes is the most input that a task gets at once. Each block costs several system calls and an acknowledgment.
const inputBlockBytes = 256 << 10

// inputQueue buffers a step's stdin until every task on the node has consumed it. Each task reads
// at its own pace. Offsets count from the start of the input. It is safe for concurrent use.
type inputQueue struct {
	mu       sync.Mutex
	changed  *sync.Cond
	blocks   []inputBlock
	end      uint64 // offset after the last byte
	eof      bool
	readers  []uint64      // offset of each task, or detached
	consumed uint64        // lowest reader offset, at most end
	budget   *atomic.Int64 // remaining part of the node's inputBudget
	wide     bool          // api.WideInputWindow is reserved from budget
	closed   bool
}

// inputBlock is a part of the input. It holds at most inputBlockBytes.
type inputBlock struct {
	from uint64
	data []byte
}

func (b *inputBlock) end() uint64 { return b.from + uint64(len(b.data)) }

// minKeptBytes is the size from which a message's data becomes a block without a copy. That keeps the whole message, of up to
// api.InputWindow bytes, in memory.
const minKeptBytes = api.InputWindow * 3 / 4

// minBlockBytes is the size of the blocks that collect short messages. A message that fills one still has minKeptBytes left
// if it is as long as srun's longest.
const minBlockBytes = 32 << 10

// detached is the reader offset of a task that accepts no input.
const detached = math.MaxUint64

// newInputQueue returns a queue for tasks that have already consumed the input up to offset from.
func newInputQueue(tasks int, from uint64, budget *atomic.Int64) *inputQueue {
	q := &inputQueue{end: from, consumed: from, readers: make([]uint64, tasks), budget: budget}
	q.changed = sync.NewCond(&q.mu)
	for i := range q.readers {
		q.readers[i] = from
	}
	return q
}

// put appends the part of a message that is new. It blocks only if the sender exceeds its window,
// because signals and acknowledgments arrive on the same stream. The caller must not modify in.Data afterwards.
func (q *inputQueue) put(in *api.StepInput) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.closed && q.end-q.consumed > q.capacity() {
		q.changed.Wait()
	}
	if q.closed || in.Offset > q.end { // the gap was lost with a connection and will be resent
		return
	}
	q.appendLocked(in.Data[min(uint64(len(in.Data)), q.end-in.Offset):])
	q.eof = q.eof || in.EOF
	q.trimLocked()
	q.changed.Broadcast()
}

// appendLocked adds data to the blocks. The caller must hold q.mu.
func (q *inputQueue) appendLocked(data []byte) {
	for len(data) > 0 {
		n := min(len(data), inputBlockBytes)
		last := len(q.blocks) - 1
		switch {
		case last >= 0 && len(q.blocks[last].data) < cap(q.blocks[last].data): // so that only the last block has unused room
			b := &q.blocks[last]
			n = min(n, cap(b.data)-len(b.data))
			b.data = append(b.data, data[:n]...)
		case n >= minKeptBytes:
			q.blocks = append(q.blocks, inputBlock{q.end, data[:n:n]})
		default:
			q.blocks = append(q.blocks, inputBlock{q.end, append(make([]byte, 0, max(n, minBlockBytes)), data[:n]...)})
		}
		data = data[n:]
		q.end += uint64(n)
	}
}

// capacity returns the window size plus room for the message that fills it.
func (q *inputQueue) capacity() uint64 {
	if q.wide {
		return api.WideInputWindow + api.InputWindow
	}
	return 2 * api.InputWindow
}

// widen reserves the wide window and reports whether the node's budget allowed it.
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

func (q *inputQueue) isWide() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.wide
}

// next blocks until there is input that the task has not consumed. data is nil at the end of the
// input; ok is false once the queue is closed.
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
	i := sort.Search(len(q.blocks), func(i int) bool { return q.blocks[i].end() > from })
	return q.blocks[i].data[from-q.blocks[i].from:], from, true
}

// advance records that a task has consumed the input up to offset to.
func (q *inputQueue) advance(task uint32, to uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	before := q.consumed
	q.readers[task] = to
	q.trimLocked()
	if q.consumed != before {
		q.changed.Broadcast()
	}
}

// trimLocked frees the blocks that all tasks have consumed. The caller must hold q.mu.
func (q *inputQueue) trimLocked() {
	q.consumed = q.end
	for _, offset := range q.readers {
		q.consumed = min(q.consumed, offset)
	}
	for len(q.blocks) > 0 && q.blocks[0].from+uint64(cap(q.blocks[0].data)) <= q.consumed {
		q.blocks[0] = inputBlock{}
		q.blocks = q.blocks[1:]
	}
}

// waitConsumed blocks until the offset consumed by all tasks differs from before, and returns it.
// ok is false once the queue is closed.
func (q *inputQueue) waitConsumed(before uint64) (consumed uint64, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.closed && q.consumed == before {
		q.changed.Wait()
	}
	return q.consumed, !q.closed
}

// close frees the queue's memory and wakes all waiters.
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
