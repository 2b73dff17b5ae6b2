package steps

import (
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"muster/api"
)

// reconnectTimeout is how long srun tries to reconnect to its step after losing the connection.
// The tasks keep running meanwhile.
const backTime = time.Minute

// resumeState is the state that srun needs to resume its step over a new connection.
type resumption struct {
	nodes       []api.NodeResume
	widened     []bool             // per node: it accepted the wide input window, or is done
	unconfirmed []int              // per node: bytes of events since the last acknowledgment
	end         api.StepEndRequest // summary of the tasks that have exited
	since       time.Time          // when the connection was lost; zero while connected
}

// inputBuffer holds standard input that was sent but not yet consumed by all nodes, so that it can
// be resent.
type sentInput struct {
	mu      sync.Mutex
	from    uint64 // stream offset of data[0]
	data    []byte // a slice of backing
	room    []byte
	ended   bool
	widen   bool // the wide window was requested
	warning sync.Once
}

// add appends a chunk. Existing data is moved only when the end of the backing array is reached.
func (in *sentInput) add(piece []byte) {
	whole := len(in.data) + len(piece)
	if cap(in.data) < whole {
		to := in.room[:0]
		if cap(to) < whole+whole/4 {
			to = make([]byte, 0, max(2*whole, 2*api.InputWindow))
		}
		in.room = append(to, in.data...)
		in.data = in.room
	}
	in.data = append(in.data, piece...)
}

// drop discards the data before stream offset end.
func (in *sentInput) drop(end uint64) {
	if end > in.from {
		in.data = in.data[end-in.from:]
		in.from = end
	}
}

// recordEvent records a node's progress from e and sends an acknowledgment when one is due.
func (s *stepIO) received(e *api.StepEvent) {
	s.back.since = time.Time{}
	s.mu.Lock()
	n := &s.back.nodes[e.Node]
	n.Got = max(n.Got, e.Number)
	n.Taken = max(n.Taken, e.Taken)
	n.Done = n.Done || e.Done || e.Lost != ""
	got := n.Got
	s.back.widened[e.Node] = s.back.widened[e.Node] || e.Widened || n.Done
	s.mu.Unlock()
	if s.back.confirmDue(e) {
		s.send(&api.StepInput{Node: e.Node, Got: got})
	}
}

// isAckDue counts an event and reports whether its node should get an acknowledgment now. The node
// buffers events of every kind until they are acknowledged, and stops sending output while it
// holds too many.
func (b *resumption) confirmDue(e *api.StepEvent) bool {
	size := 64
	switch {
	case e.Number == 0, e.Done, e.Lost != "": // the agent acknowledges a node's last event
		return false
	case e.Output != nil:
		size += len(e.Output.Data)
	case e.Meeting != nil:
		for _, text := range e.Meeting.Pairs {
			size += len(text)
		}
	}
	at := &b.unconfirmed[e.Node]
	*at += size + len(e.Notice)
	if *at <= api.ConfirmBytes {
		return false
	}
	*at = 0
	return true
}

// reconnect resumes the step over a new connection after err. It returns false if err is not a
// connection error, if this is sattach, or once reconnectTimeout has passed.
func (s *stepIO) comeBack(err error) bool {
	var refused *api.Error
	if s.grant.Attach || errors.As(err, &refused) {
		return false
	}
	if s.back.since.IsZero() {
		s.back.since = time.Now()
	}
	for pause := 50 * time.Millisecond; time.Since(s.back.since) < backTime; pause = min(2*pause, time.Second) {
		time.Sleep(pause)
		client, err := s.c.In.Connect()
		if err != nil {
			continue
		}
		s.mu.Lock()
		back := &api.StepResume{Nodes: s.back.nodes, End: s.back.end}
		for rank := range s.over {
			back.Over = append(back.Over, rank)
		}
		start := *s.start
		start.Resume = back
		stream, err := client.Run(&start)
		s.mu.Unlock()
		if err != nil {
			client.Close()
			continue
		}
		s.c.Client.Close()
		s.c.Client = client
		s.sending.Lock()
		s.stream = stream
		s.sending.Unlock()
		if s.ending.Load() {
			s.send(&api.StepInput{Signal: 9})
		}
		return true
	}
	return false
}

// send sends a message to the nodes. A message lost with the connection is not an error:
// everything that matters is resent after reconnecting.
func (s *stepIO) send(in *api.StepInput) {
	s.sending.Lock()
	defer s.sending.Unlock()
	s.stream.Send(in) // the event loop notices a lost connection
}

// maxInputChunk is the largest number of input bytes in one message.
const inputPiece = 32 << 10

// forwardInput sends srun's standard input to the tasks, no faster than they consume it.
func (s *stepIO) feed() {
	in := &s.input0
	buf := make([]byte, inputPiece)
	for s.input != nil {
		n, err := s.input.Read(buf)
		if n > 0 {
			in.mu.Lock()
			in.add(buf[:n])
			s.send(&api.StepInput{Data: buf[:n], From: in.from + uint64(len(in.data)-n)})
			in.mu.Unlock()
		}
		if err != nil && err != io.EOF && s.grant.Hidden { // a partial copy must not look complete
			s.c.In.Errorf("read the file to copy: %v", err)
			s.send(&api.StepInput{Signal: 9})
			return
		}
		if err != nil {
			break
		}
		s.awaitWindow()
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.ended = true
	s.send(&api.StepInput{EOF: true, From: in.from + uint64(len(in.data))})
}

// How long input may stall before srun requests the wide window, and before it warns.
const (
	widenAfter = time.Second
	warnAfter  = 30 * time.Second
)

// waitForWindow blocks until more input may be sent. Often only one of several tasks reads the
// input while the others wait for it; after a stall, the nodes are therefore asked to buffer more.
func (s *stepIO) awaitWindow() {
	shared := s.start.Feed == api.FeedAll && max(s.grant.Tasks, s.start.All) > 1 && !s.grant.Hidden
	for s.dropTaken() > s.windowSize() {
		if !shared {
			<-s.window
			continue
		}
		if s.progressWithin(widenAfter) {
			continue
		}
		s.askToWiden()
		if !s.progressWithin(warnAfter) {
			s.input0.warning.Do(func() {
				s.say("warning: standard input is held up by a task that does not read it; if it is for one task, use --input=TASK")
			})
		}
	}
}

// waitForProgress waits for a node to report input progress, and returns false if none does within
// limit.
func (s *stepIO) progressWithin(limit time.Duration) bool {
	select {
	case <-s.window:
		return true
	case <-time.After(limit):
		return false
	}
}

// inputWindow returns how many bytes of input may be in flight.
func (s *stepIO) windowSize() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Contains(s.back.widened, false) {
		return api.InputWindow
	}
	return api.WideInputWindow
}

func (s *stepIO) askToWiden() {
	s.input0.mu.Lock()
	defer s.input0.mu.Unlock()
	s.input0.widen = true
	s.send(&api.StepInput{Widen: true})
}

// resendInput resends the buffered input, which a node may have lost.
func (s *stepIO) sendAgain() {
	s.dropTaken()
	in := &s.input0
	in.mu.Lock()
	defer in.mu.Unlock()
	from := in.from
	for piece := range slices.Chunk(in.data, inputPiece) {
		s.send(&api.StepInput{Data: piece, From: from, Widen: in.widen})
		from += uint64(len(piece))
	}
	if in.ended || in.widen {
		s.send(&api.StepInput{From: from, EOF: in.ended, Widen: in.widen})
	}
}

// dropConsumedInput discards the input that all nodes have consumed and returns the number of
// bytes left.
func (s *stepIO) dropTaken() int {
	in := &s.input0
	in.mu.Lock()
	defer in.mu.Unlock()
	end := in.from + uint64(len(in.data))
	least := end
	s.mu.Lock()
	for i := range s.back.nodes {
		if n := &s.back.nodes[i]; !n.Done {
			least = min(least, n.Taken)
		}
	}
	s.mu.Unlock()
	in.drop(least)
	return len(in.data)
}

func (s *stepIO) wakeFeed() {
	select {
	case s.window <- struct{}{}:
	default:
	}
}
