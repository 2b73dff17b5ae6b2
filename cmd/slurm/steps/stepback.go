package steps

import (
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"muster/api"
)

// backTime is how long srun tries to reach its step again after a lost connection. The
// tasks go on meanwhile.
const backTime = time.Minute

// resumption is what srun must say to go on with its step over another connection.
type resumption struct {
	nodes       []api.NodeResume
	widened     []bool             // the node has agreed to the wide input window, or is done
	unconfirmed []int              // bytes of events since a node was last told what has come
	end         api.StepEndRequest // of the tasks that have ended
	since       time.Time          // when the connection was lost; zero: it is there
}

// sentInput is the input that not all nodes have taken yet.
type sentInput struct {
	mu      sync.Mutex
	from    uint64
	data    []byte // a part of room
	room    []byte
	ended   bool
	widen   bool // the wide window was asked for
	warning sync.Once
}

// add keeps a piece. What is there is moved only when the end of the room is reached.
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

// drop forgets what comes before end.
func (in *sentInput) drop(end uint64) {
	if end > in.from {
		in.data = in.data[end-in.from:]
		in.from = end
	}
}

// received notes what has come from a node, and tells it now and then.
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

// confirmDue counts an event, and tells whether its node is now to be told what has come. The node keeps
// events of all kinds until then, and sends no output while it has too many.
func (b *resumption) confirmDue(e *api.StepEvent) bool {
	size := 64
	switch {
	case e.Number == 0, e.Done, e.Lost != "": // the agent confirms a node's last event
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

// comeBack connects srun to its step again; false if err is none of a connection, or
// when that has been tried for long enough.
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

// send gives a message to the nodes. One that is lost with its connection is no error:
// what matters is said again on the next.
func (s *stepIO) send(in *api.StepInput) {
	s.sending.Lock()
	defer s.sending.Unlock()
	s.stream.Send(in) // the reader sees that the connection is lost
}

// inputPiece is the most input in one message.
const inputPiece = 32 << 10

// feed sends srun's input to the tasks, never more than they take.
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
		if err != nil && err != io.EOF && s.grant.Hidden { // a part of a file must not pass for the whole
			s.c.In.Errorf("reading the file to copy: %v", err)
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

// How long input may be stalled before srun asks for the wide window, and before it warns.
const (
	widenAfter = time.Second
	warnAfter  = 30 * time.Second
)

// awaitWindow waits until more input may be sent. Often only one of several tasks reads it, while
// the others wait for that one; then the nodes are asked to hold more.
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

// progressWithin waits for news of the input from a node; false if none comes in time.
func (s *stepIO) progressWithin(limit time.Duration) bool {
	select {
	case <-s.window:
		return true
	case <-time.After(limit):
		return false
	}
}

// windowSize is how much input may be under way.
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

// sendAgain sends the input that a node may have lost.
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

// dropTaken forgets the input that all nodes have taken, and says how much is left.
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
