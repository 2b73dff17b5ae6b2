package steps

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/shepherd"
)

// stepTable indexes the steps that run on this node. It is safe for concurrent use.
type stepTable struct {
	mu       sync.Mutex
	steps    map[stepKey]*step
	launched map[shepherd.Key]map[job.StepID]bool // steps launched so far, by attempt; a grant is valid once
}

type stepKey struct {
	job     job.ID
	attempt uint32
	step    job.StepID
}

func newStepTable() *stepTable {
	return &stepTable{steps: map[stepKey]*step{}, launched: map[shepherd.Key]map[job.StepID]bool{}}
}

// add registers a step that is about to run. It returns false if the step has been launched
// before.
func (t *stepTable) add(st *step) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	k := shepherd.Key{Job: uint32(st.grant.Job), Attempt: st.grant.Attempt}
	if t.launched[k][st.grant.Step] {
		return false
	}
	if t.launched[k] == nil {
		t.launched[k] = map[job.StepID]bool{}
	}
	t.launched[k][st.grant.Step] = true
	t.steps[stepKey{st.grant.Job, st.grant.Attempt, st.grant.Step}] = st
	return true
}

// remove unregisters a step and disconnects its viewers.
func (t *stepTable) remove(st *step) {
	t.mu.Lock()
	delete(t.steps, stepKey{st.grant.Job, st.grant.Attempt, st.grant.Step})
	t.mu.Unlock()
	st.viewers.end()
}

func (t *stepTable) find(k stepKey) *step {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.steps[k]
}

// byAttempt returns the attempt's steps that are running or whose end has not reached srun.
func (t *stepTable) byAttempt(k shepherd.Key) []*step {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []*step
	for at, st := range t.steps {
		if uint32(at.job) == k.Job && at.attempt == k.Attempt {
			out = append(out, st)
		}
	}
	return out
}

// maxViewerLag is how many events a viewer may fall behind before it is disconnected, so that it
// never slows down the step. They may take up to viewerBytes.
const maxViewerLag = 1024

// viewer is the queue of one sattach client.
type viewer struct {
	events chan []byte  // encoded; closed when the viewer is disconnected
	bytes  atomic.Int64 // total size of events; the receiver subtracts what it takes
}

// offer queues an event, unless the viewer has fallen too far behind.
func (w *viewer) offer(encoded []byte) bool {
	if w.bytes.Add(int64(len(encoded))) > viewerBytes {
		return false
	}
	select {
	case w.events <- encoded:
		return true
	default:
		return false
	}
}

// viewers broadcasts a step's output and task exits to sattach clients.
type viewers struct {
	mu    sync.Mutex
	list  []*viewer
	exits []api.StepEvent // replayed to viewers that join later
	ended bool

	recent []api.StepEvent // latest output, also replayed
	bytes  int             // output bytes in recent
}

// Limits on the recent output that is kept for viewers that join later.
const (
	maxRecentBytes  = 8 << 10
	maxRecentEvents = 128
)

// remember appends a chunk to the recent output and evicts older chunks.
func (v *viewers) remember(e *api.StepEvent) {
	o := *e.Output
	if excess := len(o.Data) - maxRecentBytes; excess > 0 {
		o.Data = o.Data[excess+bytes.IndexByte(o.Data[excess:], '\n')+1:] // start at a line boundary
		// Drop the older chunks, which would leave a gap.
		v.recent = nil
		v.bytes = 0
	}
	o.Data = bytes.Clone(o.Data)
	v.recent = append(v.recent, api.StepEvent{Node: e.Node, Output: &o})
	v.bytes += len(o.Data)
	for v.bytes > maxRecentBytes || len(v.recent) > maxRecentEvents {
		v.bytes -= len(v.recent[0].Output.Data)
		v.recent = v.recent[1:]
	}
}

func (v *viewers) join() *viewer {
	v.mu.Lock()
	defer v.mu.Unlock()
	w := &viewer{events: make(chan []byte, maxViewerLag+len(v.recent)+len(v.exits))}
	for _, e := range slices.Concat(v.recent, v.exits) {
		w.offer(wire.Encode(nil, &e))
	}
	if v.ended {
		close(w.events)
		return w
	}
	v.list = append(v.list, w)
	return w
}

func (v *viewers) leave(w *viewer) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.list = slices.DeleteFunc(v.list, func(other *viewer) bool { return other == w })
}

// broadcast sends output and exit events to the viewers and ignores all other events.
func (v *viewers) broadcast(e *api.StepEvent) {
	if e.Output == nil && e.Exit == nil {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if e.Output != nil {
		v.remember(e)
	}
	if e.Exit != nil {
		v.exits = append(v.exits, *e)
	}
	if len(v.list) == 0 {
		return
	}
	encoded := wire.Encode(nil, e)
	remaining := v.list[:0]
	for _, w := range v.list {
		if w.offer(encoded) {
			remaining = append(remaining, w)
		} else {
			close(w.events)
		}
	}
	v.list = remaining
}

func (v *viewers) end() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.ended = true
	for _, w := range v.list {
		close(w.events)
	}
	v.list = nil
}

// attach streams the output of a running step until it ends, and passes the viewer's input to
// its tasks.
func (s *server) attach(stream pb.Node_StepServer, g *api.Grant, start *api.StepStart) error {
	st := s.runner.steps.find(stepKey{g.Job, g.Attempt, g.Step})
	done := &pb.StepStreamReply{Event: wire.Encode(nil, &api.StepEvent{Done: true})}
	if st == nil && start.Resume != nil { // it has ended while the viewer was away
		return stream.Send(done)
	}
	if st == nil || st.job.Launch.Uid != g.UID {
		return refuse(stream, fmt.Errorf("step %d.%d is not running on node %s", g.Job, g.Step, s.runner.cfg.Node))
	}
	queue := st.viewers.join()
	defer st.viewers.leave(queue)
	input := newViewerInput(st, start)
	defer input.queue.close()
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	go st.guard(s.ctx, func() {
		defer cancel()
		input.receiveLoop(ctx, stream)
	})
	for {
		select {
		case e := <-input.replies:
			if err := stream.Send(&pb.StepStreamReply{Event: wire.Encode(nil, e)}); err != nil {
				return err
			}
		case encoded, ok := <-queue.events:
			if !ok {
				return stream.Send(done)
			}
			queue.bytes.Add(-int64(len(encoded)))
			if err := stream.Send(&pb.StepStreamReply{Event: encoded}); err != nil {
				return err
			}
		case <-ctx.Done():
			return stream.Send(done)
		case <-s.ctx.Done():
			return nil
		}
	}
}
