package steps

import (
	"io"
	"sync"
	"time"

	"muster/api"
)

// maxInputChunk is the largest number of input bytes in one message. It leaves room for the destinations and other fields:
// a node rejects a message that exceeds api.InputWindow, and the agent makes it wait for its turn.
const maxInputChunk = api.InputWindow - 32<<10

// copyWindow is how much of a file sbcast keeps in flight. It is the size of Slurm's blocks.
const copyWindow = 8 << 20

// inputBuffer holds standard input until all nodes have consumed it, and sends it to each within that node's window.
// Nodes that keep up share the messages.
type inputBuffer struct {
	send       func(*api.StepInput, ...api.Destination)
	wideWindow uint64        // at most api.WideInputWindow
	progress   chan struct{} // signaled when a node may have made room
	warning    sync.Once

	mu         sync.Mutex  // guards the fields below
	nodes      []nodeInput // indexed like api.Grant.Nodes
	offset     uint64      // stream offset of the first buffered byte
	end        uint64      // stream offset after the last one
	ring       []byte      // has the byte with stream offset n at n%len(ring)
	eof        bool
	widen      bool // the wide window was requested
	readsAhead bool // srun buffers the wide window itself for the nodes that have not accepted it
}

// nodeInput is one node's position in the input.
type nodeInput struct {
	sent, consumed uint64 // stream offsets
	isReading      bool   // it has a task that gets input, and is not done
	isWide         bool   // it has accepted the wide window
	hasEOF         bool
}

// add appends a chunk.
func (b *inputBuffer) add(chunk []byte) {
	if size := int(b.end-b.offset) + len(chunk); size > len(b.ring) {
		old := inputBuffer{end: b.end, ring: b.ring}
		b.ring = make([]byte, max(2*size, 2*api.InputWindow))
		for b.end = b.offset; b.end < old.end; {
			b.add(old.dataAt(b.end))
		}
	}
	for len(chunk) > 0 {
		n := copy(b.ring[b.end%uint64(len(b.ring)):], chunk)
		chunk = chunk[n:]
		b.end += uint64(n)
	}
}

// dataAt returns the buffered bytes from a stream offset, as far as they are contiguous and fit into a message.
func (b *inputBuffer) dataAt(from uint64) []byte {
	if from == b.end {
		return nil
	}
	data := b.ring[from%uint64(len(b.ring)):]
	return data[:min(uint64(len(data)), b.end-from, maxInputChunk)]
}

// drop discards the data before stream offset end.
func (b *inputBuffer) drop(end uint64) { b.offset = max(b.offset, end) }

// message returns the message that sends data, which begins at a stream offset, to the nodes. Once standard input has
// ended, empty data gives the EOF message.
//
// After srun has requested api.WideInputWindow, every message repeats the request, because a restarted noded is back
// at api.InputWindow. If srun overran that, noded would stop reading the stream, which also carries the
// acknowledgments of output, and the tasks would block.
func (b *inputBuffer) message(from uint64, data []byte) *api.StepInput {
	return &api.StepInput{Data: data, Offset: from, EOF: b.eof && len(data) == 0, Widen: b.widen}
}

// window returns how many bytes may be in flight.
func (b *inputBuffer) window(isWide bool) uint64 {
	if isWide {
		return b.wideWindow
	}
	return api.InputWindow
}

// push adds a chunk, or the end of the input if it is empty, and sends it to the nodes that are ready for it.
func (b *inputBuffer) push(chunk []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.eof = len(chunk) == 0
	consumed := b.end
	var to []api.Destination
	for i := range b.nodes {
		n := &b.nodes[i]
		if !n.isReading {
			continue
		}
		consumed = min(consumed, n.consumed)
		if n.sent == b.end && n.sent-n.consumed <= b.window(n.isWide) {
			n.sent += uint64(len(chunk))
			n.hasEOF = b.eof
			to = append(to, api.Destination{Node: uint32(i)})
		}
	}
	b.drop(consumed)
	b.add(chunk)
	if len(to) > 0 {
		b.send(b.message(b.end-uint64(len(chunk)), chunk), to...)
	}
}

// update records what an event says about its node's input, and sends the node what it lacks and has room for.
func (b *inputBuffer) update(e *api.StepEvent) {
	isLast := e.Done || e.Lost != ""
	if e.InputConsumed == 0 && !e.Widened && !e.Reconnected && !isLast {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	n := &b.nodes[e.Node]
	if e.Reconnected {
		*n = nodeInput{consumed: n.consumed, isReading: n.isReading}
	}
	n.consumed = min(max(n.consumed, e.InputConsumed), b.end)
	n.sent = max(n.sent, n.consumed)
	n.isWide = n.isWide || e.Widened
	n.isReading = n.isReading && !isLast
	for n.isReading && !n.hasEOF && (n.sent < b.end || b.eof) && n.sent-n.consumed <= b.window(n.isWide) {
		m := b.message(n.sent, b.dataAt(n.sent))
		n.sent += uint64(len(m.Data))
		n.hasEOF = m.EOF
		b.send(m, api.Destination{Node: e.Node})
	}
	select {
	case b.progress <- struct{}{}:
	default:
	}
}

// waitForRoom waits until more input may be read, and returns false if that takes longer than limit.
func (b *inputBuffer) waitForRoom(limit time.Duration) bool {
	timeout := time.After(limit)
	for i := range b.nodes {
		for b.isHeldUpBy(i) {
			select {
			case <-b.progress:
			case <-timeout:
				return false
			}
		}
	}
	return true
}

func (b *inputBuffer) isHeldUpBy(node int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := &b.nodes[node]
	return n.isReading && b.end-n.consumed > b.window(n.isWide || b.readsAhead)
}

// requestWideWindow asks the nodes that do not have the wide window for it.
func (b *inputBuffer) requestWideWindow() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.widen = true
	for i, n := range b.nodes {
		if n.isReading && !n.isWide {
			b.send(&api.StepInput{Widen: true}, api.Destination{Node: uint32(i)})
		}
	}
}

// readAhead lets the other nodes go on without those that have not accepted the wide window, which may be silent.
func (b *inputBuffer) readAhead() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.readsAhead = true
}

// startInput starts to forward srun's standard input, unless the nodes read a file.
func (s *stepRunner) startInput() {
	s.inputBuf = inputBuffer{send: s.send, wideWindow: api.WideInputWindow, progress: make(chan struct{}, 1), nodes: make([]nodeInput, len(s.grant.Nodes))}
	if s.grant.Hidden {
		s.inputBuf.wideWindow = copyWindow
		s.inputBuf.widen = true
	}
	if s.start.Stdin != "" {
		return
	}
	for rank, node := range s.taskNodes {
		if s.start.StdinRank == api.StdinAll || s.start.StdinRank == int32(rank) {
			s.inputBuf.nodes[node].isReading = true
		}
	}
	go s.forwardInput()
}

// forwardInput sends srun's standard input to the tasks, no faster than they consume it.
func (s *stepRunner) forwardInput() {
	in := &s.inputBuf
	buf := make([]byte, maxInputChunk)
	for s.input != nil {
		n, err := s.input.Read(buf)
		if n > 0 {
			in.push(buf[:n])
		}
		if err != nil && err != io.EOF && s.grant.Hidden { // a partial copy must not look complete
			s.cmd.In.Errorf("read the file to copy: %v", err)
			s.kill(0)
			return
		}
		if err != nil {
			break
		}
		s.waitForWindow()
	}
	in.push(nil)
}

// How long input may stall before srun requests the wide window, and before it warns.
const (
	widenAfter = time.Second
	warnAfter  = 30 * time.Second
)

// waitForWindow blocks until more input may be sent. Often only one of several tasks reads the
// input while the others wait for it; after a stall, the nodes are therefore asked to buffer more.
func (s *stepRunner) waitForWindow() {
	in := &s.inputBuf
	shared := s.start.StdinRank == api.StdinAll && max(s.grant.Tasks, s.start.TotalTasks) > 1
	for !in.waitForRoom(widenAfter) {
		if !shared {
			continue
		}
		in.requestWideWindow()
		if in.waitForRoom(widenAfter) {
			return
		}
		in.readAhead()
		if in.waitForRoom(warnAfter) || s.grant.Hidden {
			continue
		}
		in.warning.Do(func() {
			option := "--input"
			if s.grant.Attach {
				option = "--input-filter"
			}
			s.cmd.infof("warning: standard input is held up by a task that does not read it; if it is for one task, use %s=TASK", option)
		})
	}
}
