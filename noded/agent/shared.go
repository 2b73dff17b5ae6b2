package agent

import (
	"context"
	"errors"
	"io"
	"runtime"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/api"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/queue"
)

// callsAtOnce is how many calls go into one message: gRPC takes and clears 1 MiB for each that has
// more than 32 KiB.
const callsAtOnce = 4

// shares tells whether a call goes on the stream that it shares with others: submits come by the
// thousand, and a stream for each costs both ends more than the submit itself.
func shares(method string, r *pb.CallRequest) bool {
	return method == api.MethodSubmit && len(r.Call)+len(r.Caller) <= rpc.SharedBytes
}

// replies is what a controller answers a call with. After the last one comes io.EOF.
type replies interface {
	Recv() (*pb.CallReply, error)
}

// lines opens the shared stream to one controller when it is needed.
type lines struct {
	client pb.ControllerClient

	mu   sync.Mutex
	last *line // nil: there was none
}

// get is the stream that is open.
func (l *lines) get() (*line, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last != nil && l.last.ended() == nil {
		return l.last, nil
	}
	stream, err := l.client.Calls(context.Background()) // ends with the connection
	if err != nil {
		return nil, err
	}
	l.last = &line{calls: queue.New[*pb.NumberedCall](), waiting: map[uint64]chan []*pb.CallReply{}, done: make(chan struct{})}
	go l.last.send(stream)
	go l.last.receive(stream)
	return l.last, nil
}

// line is one shared stream. Its goroutines end with it.
type line struct {
	calls *queue.Funnel[*pb.NumberedCall]
	done  chan struct{} // closed at its end
	err   error         // why it ended; set before

	mu      sync.Mutex
	number  uint64 // of the last call
	waiting map[uint64]chan []*pb.CallReply
}

// ended says why the stream has ended; nil: it has not.
func (l *line) ended() error {
	select {
	case <-l.done:
		return l.err
	default:
		return nil
	}
}

func (l *line) send(stream grpc.BidiStreamingClient[pb.CallsUp, pb.CallsDown]) {
	for {
		select {
		case <-l.calls.Ready():
		case <-l.done:
			return
		}
		runtime.Gosched() // others who have something to send do so first
		for list := range slices.Chunk(l.calls.Take(), callsAtOnce) {
			if stream.Send(&pb.CallsUp{Calls: list}) != nil {
				return // receive hears why
			}
		}
	}
}

func (l *line) receive(stream grpc.BidiStreamingClient[pb.CallsUp, pb.CallsDown]) {
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) { // which would end an answer
			err = status.Error(codes.Unavailable, "it ended the stream")
		}
		if err != nil {
			l.err = err
			close(l.done)
			return
		}
		for _, a := range m.Answers {
			l.mu.Lock()
			answered := l.waiting[a.Number]
			delete(l.waiting, a.Number)
			l.mu.Unlock()
			if answered != nil { // else nobody waits any more
				answered <- a.Replies
			}
		}
	}
}

// ask sends a call. Its answer comes at once.
func (l *line) ask(ctx context.Context, r *pb.CallRequest) *asked {
	a := &asked{ctx: ctx, line: l, call: &pb.NumberedCall{Call: r}, answered: make(chan []*pb.CallReply, 1)}
	l.mu.Lock()
	l.number++
	a.call.Number = l.number
	l.waiting[l.number] = a.answered
	l.mu.Unlock()
	l.calls.Put(a.call)
	return a
}

// asked is one call on a shared stream.
type asked struct {
	ctx      context.Context
	line     *line
	call     *pb.NumberedCall
	answered chan []*pb.CallReply
	answer   replies // nil until it is here
}

// Recv implements replies.
func (a *asked) Recv() (*pb.CallReply, error) {
	if a.answer == nil {
		var err error
		if a.answer, err = a.wait(); err != nil {
			return nil, err
		}
	}
	return a.answer.Recv()
}

func (a *asked) wait() (replies, error) {
	select {
	case list := <-a.answered:
		return &whole{list}, nil
	case <-a.line.done:
		return nil, a.line.err
	case <-a.ctx.Done():
		a.line.mu.Lock()
		defer a.line.mu.Unlock()
		delete(a.line.waiting, a.call.Number)
		return nil, a.ctx.Err()
	}
}

// whole is an answer that came at once.
type whole struct{ replies []*pb.CallReply }

// Recv implements replies.
func (w *whole) Recv() (*pb.CallReply, error) {
	if len(w.replies) == 0 {
		return nil, io.EOF
	}
	next := w.replies[0]
	w.replies = w.replies[1:]
	return next, nil
}
