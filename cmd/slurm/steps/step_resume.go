package steps

import (
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"muster/api"
	"muster/job"
)

// reconnectTimeout is how long srun tries to reconnect to its step after losing the connection.
// The tasks keep running meanwhile.
const reconnectTimeout = api.DaemonRestartTimeout

// resumeState is the state that srun needs to resume its step over a new connection.
type resumeState struct {
	nodes   []api.NodeResume
	widened []bool             // per node: it accepted the wide input window, or is done
	unacked []int              // per node: bytes of events since the last acknowledgment
	end     api.StepEndRequest // summary of the tasks that have exited
	lostAt  time.Time          // when the connection was lost; zero while connected
}

// inputBuffer holds standard input that was sent but not yet consumed by all nodes, so that it can
// be resent.
type inputBuffer struct {
	mu      sync.Mutex
	offset  uint64 // stream offset of data[0]
	data    []byte // a slice of backing
	backing []byte
	eof     bool
	widen   bool // the wide window was requested
	warning sync.Once
}

// add appends a chunk. Existing data is moved only when the end of the backing array is reached.
func (b *inputBuffer) add(chunk []byte) {
	size := len(b.data) + len(chunk)
	if cap(b.data) < size {
		to := b.backing[:0]
		if cap(to) < size+size/4 {
			to = make([]byte, 0, max(2*size, 2*api.InputWindow))
		}
		b.backing = append(to, b.data...)
		b.data = b.backing
	}
	b.data = append(b.data, chunk...)
}

// drop discards the data before stream offset end.
func (b *inputBuffer) drop(end uint64) {
	if end > b.offset {
		b.data = b.data[end-b.offset:]
		b.offset = end
	}
}

// message returns the message that sends the buffered bytes b.data[from:to] to the nodes. Once standard input has
// ended, an empty range gives the EOF message.
//
// After srun has requested api.WideInputWindow, every message repeats the request, because a restarted noded is back
// at api.InputWindow. If srun overran that, noded would stop reading the stream, which also carries the
// acknowledgments of output, and the tasks would block.
func (b *inputBuffer) message(from, to int) *api.StepInput {
	return &api.StepInput{Data: b.data[from:to], Offset: b.offset + uint64(from), EOF: b.eof && from == to, Widen: b.widen}
}

// recordEvent records a node's progress from e and sends an acknowledgment when one is due.
func (s *stepRunner) recordEvent(e *api.StepEvent) {
	s.resume.lostAt = time.Time{}
	s.mu.Lock()
	n := &s.resume.nodes[e.Node]
	n.Ack = max(n.Ack, e.Seq)
	n.InputConsumed = max(n.InputConsumed, e.InputConsumed)
	if !n.Done {
		s.resume.end.Failure = job.FirstFailure(s.resume.end.Failure, e.Failure)
	}
	n.Done = n.Done || e.Done || e.Lost != ""
	got := n.Ack
	s.resume.widened[e.Node] = s.resume.widened[e.Node] || e.Widened || n.Done
	s.mu.Unlock()
	if s.resume.isAckDue(e) {
		s.send(&api.StepInput{Ack: got}, api.Destination{Node: e.Node})
	}
}

// isAckDue counts an event and reports whether its node should get an acknowledgment now. The node
// buffers events of every kind until they are acknowledged, and stops sending output while it
// holds too many.
func (r *resumeState) isAckDue(e *api.StepEvent) bool {
	size := 64
	switch {
	case e.Seq == 0, e.Done, e.Lost != "": // the agent acknowledges a node's last event
		return false
	case e.Output != nil:
		size += len(e.Output.Data)
	case e.Fence != nil:
		for _, text := range e.Fence.Pairs {
			size += len(text)
		}
	}
	unacked := &r.unacked[e.Node]
	*unacked += size + len(e.Notice) + len(e.X11)
	if *unacked <= api.OutputAckBytes {
		return false
	}
	*unacked = 0
	return true
}

// reconnect resumes the step over a new connection after err. It returns false if err is not a
// connection error, if this is sattach, or once reconnectTimeout has passed.
func (s *stepRunner) reconnect(err error) bool {
	var refused *api.Error
	if s.grant.Attach || errors.As(err, &refused) {
		return false
	}
	if s.resume.lostAt.IsZero() {
		s.resume.lostAt = time.Now()
	}
	for backoff := 50 * time.Millisecond; time.Since(s.resume.lostAt) < reconnectTimeout; backoff = min(2*backoff, time.Second) {
		time.Sleep(backoff)
		client, err := s.cmd.In.Connect()
		if err != nil {
			continue
		}
		s.mu.Lock()
		resume := &api.StepResume{Nodes: s.resume.nodes, End: s.resume.end}
		for rank := range s.exited {
			resume.ExitedTasks = append(resume.ExitedTasks, rank)
		}
		start := *s.start
		start.Resume = resume
		stream, err := client.Run(&start)
		s.mu.Unlock()
		if err != nil {
			client.Close()
			continue
		}
		s.cmd.Client.Close()
		s.cmd.Client = client
		s.sendMu.Lock()
		s.stream = stream
		s.sendMu.Unlock()
		if s.killed.Load() {
			s.kill(0)
		}
		return true
	}
	return false
}

// send sends a message to the given nodes, or to all.
//
// A message lost with the connection is not an error: input, MPI results,
// the terminal's size and SIGKILL are sent again after reconnecting. Other signals are not, because a task that gets one
// twice may be interrupted while it handles the first.
func (s *stepRunner) send(in *api.StepInput, to ...api.Destination) {
	s.sendMu.Lock()
	defer s.sendMu.Unlock()
	s.stream.Send(in, to...) // the event loop notices a lost connection
}

// maxInputChunk is the largest number of input bytes in one message.
const maxInputChunk = 32 << 10

// forwardInput sends srun's standard input to the tasks, no faster than they consume it.
func (s *stepRunner) forwardInput() {
	in := &s.inputBuf
	buf := make([]byte, maxInputChunk)
	for s.input != nil {
		n, err := s.input.Read(buf)
		if n > 0 {
			in.mu.Lock()
			in.add(buf[:n])
			s.send(in.message(len(in.data)-n, len(in.data)))
			in.mu.Unlock()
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
	in.mu.Lock()
	defer in.mu.Unlock()
	in.eof = true
	s.send(in.message(len(in.data), len(in.data)))
}

// How long input may stall before srun requests the wide window, and before it warns.
const (
	widenAfter = time.Second
	warnAfter  = 30 * time.Second
)

// waitForWindow blocks until more input may be sent. Often only one of several tasks reads the
// input while the others wait for it; after a stall, the nodes are therefore asked to buffer more.
func (s *stepRunner) waitForWindow() {
	shared := s.start.StdinRank == api.StdinAll && max(s.grant.Tasks, s.start.TotalTasks) > 1 && !s.grant.Hidden
	for s.dropConsumedInput() > s.inputWindow() {
		if !shared {
			<-s.inputProgress
			continue
		}
		if s.waitForProgress(widenAfter) {
			continue
		}
		s.requestWideWindow()
		if !s.waitForProgress(warnAfter) {
			s.inputBuf.warning.Do(func() {
				option := "--input"
				if s.grant.Attach {
					option = "--input-filter"
				}
				s.cmd.infof("warning: standard input is held up by a task that does not read it; if it is for one task, use %s=TASK", option)
			})
		}
	}
}

// waitForProgress waits for a node to report input progress, and returns false if none does within
// limit.
func (s *stepRunner) waitForProgress(limit time.Duration) bool {
	select {
	case <-s.inputProgress:
		return true
	case <-time.After(limit):
		return false
	}
}

// inputWindow returns how many bytes of input may be in flight.
func (s *stepRunner) inputWindow() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Contains(s.resume.widened, false) {
		return api.InputWindow
	}
	return api.WideInputWindow
}

func (s *stepRunner) requestWideWindow() {
	s.inputBuf.mu.Lock()
	defer s.inputBuf.mu.Unlock()
	s.inputBuf.widen = true
	s.send(&api.StepInput{Widen: true})
}

// resendInput resends the buffered input, which a node may have lost.
func (s *stepRunner) resendInput(to api.Destination) {
	s.dropConsumedInput()
	in := &s.inputBuf
	in.mu.Lock()
	defer in.mu.Unlock()
	end := len(in.data)
	for from := 0; from < end; from += maxInputChunk {
		s.send(in.message(from, min(from+maxInputChunk, end)), to)
	}
	if in.eof || in.widen {
		s.send(in.message(end, end), to)
	}
}

// dropConsumedInput discards the input that all nodes have consumed and returns the number of
// bytes left.
func (s *stepRunner) dropConsumedInput() int {
	in := &s.inputBuf
	in.mu.Lock()
	defer in.mu.Unlock()
	end := in.offset + uint64(len(in.data))
	consumed := end
	s.mu.Lock()
	for i := range s.resume.nodes {
		if n := &s.resume.nodes[i]; !n.Done {
			consumed = min(consumed, n.InputConsumed)
		}
	}
	s.mu.Unlock()
	in.drop(consumed)
	return len(in.data)
}

func (s *stepRunner) signalInputProgress() {
	select {
	case s.inputProgress <- struct{}{}:
	default:
	}
}
