package agent

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
)

// How long the agent tries to tell the controllers that a step or an allocation
// has ended, when its client is gone or waits for that.
const endFor = 2 * time.Minute

// lastWords is how long an agent that ends itself still tries.
const lastWords = time.Second

// reachTime is how long the agent tries to reach a node again whose connection broke: its
// daemon may be starting anew, and the tasks go on meanwhile.
const reachTime = 45 * time.Second

// leaveTime is how long the nodes may take to end the tasks of a client that is gone.
const leaveTime = 10 * time.Second

// stepRun is one step that a client runs through this agent.
type stepRun struct {
	c      *conn
	start  *api.StepStart
	grant  *api.Grant
	ctx    context.Context
	cancel context.CancelFunc // of ctx
	gone   atomic.Bool        // the client
	ended  atomic.Bool        // the step, and the controllers know it
	leave  func()             // tells the nodes so, once

	receiving sync.WaitGroup
	linked    sync.WaitGroup // first tries to reach the nodes
	linking   sync.Mutex     // of links
	links     []pb.Node_StepClient
	heard     []lastHeard
	releases  []func() // of connections to nodes that are done

	mu    sync.Mutex // for what follows and for writing to the client
	nodes []api.NodeResume
	over  map[uint32]bool // tasks that have ended
	end   api.StepEndRequest
	late  *time.Timer // writes what waits for the client; nil: nothing does
}

// runStep relays a step between its client and the nodes, then tells the
// controllers how it ended: step.run. The nodes check the grant, too.
func (c *conn) runStep(ctx context.Context, payload []byte) error {
	r, err := c.newStepRun(payload)
	if err != nil {
		return c.end(&api.End{Err: err})
	}
	c.begun = slices.DeleteFunc(c.begun, func(e api.StepEndRequest) bool {
		return e.Job == r.grant.Job && e.Attempt == r.grant.Attempt && e.Step == r.grant.Step
	})
	c.running.Store(true)
	defer c.running.Store(false)
	defer c.agent.runs(c.caller.PID)()
	// When this agent ends, what is under way still reaches the client.
	relay, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(flushTime, cancel) })()
	r.ctx = relay
	r.cancel = cancel
	r.leave = sync.OnceFunc(func() {
		if ctx.Err() != nil || relay.Err() != nil || r.ended.Load() {
			return // the client comes back to the next agent, or has its answer
		}
		r.gone.Store(true)
		r.send(&pb.StepUp{Input: wire.Encode(nil, &api.StepInput{Leave: true})})
		time.AfterFunc(leaveTime, cancel)
	})
	for _, b := range r.branches() {
		r.linked.Add(1)
		r.receiving.Go(func() { r.relay(b, r.start.Resume != nil, sync.OnceFunc(r.linked.Done)) })
	}
	go r.input()
	r.receiving.Wait()
	if ctx.Err() != nil {
		return io.ErrUnexpectedEOF
	}
	defer r.dismiss()
	gone := r.gone.Load()
	if gone { // the nodes have killed the tasks
		r.end.ExitCode = 0
		r.end.Signal = 9
	}
	r.finish()
	r.ended.Store(true)
	if gone {
		return io.ErrUnexpectedEOF
	}
	// The reader of the client's input may still wait for it, so the connection
	// carries no further call.
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := c.end(&api.End{}); err != nil {
		return err
	}
	return io.EOF
}

// newStepRun reads what a client wants to run.
func (c *conn) newStepRun(payload []byte) (*stepRun, *api.Error) {
	var call api.Call
	r := &stepRun{c: c, start: new(api.StepStart), grant: new(api.Grant), over: map[uint32]bool{}}
	err := errors.Join(wire.Decode(payload, &call), wire.DecodeUntrusted(call.Body, r.start))
	// A daemon of root's connects only where a controller says.
	if err == nil && (len(c.grant) == 0 || !bytes.Equal(c.grant, r.start.Grant)) {
		err = c.agent.config.Identity.Verify(r.start.Grant, r.start.Signature, r.start.Certificate, identity.Controller)
	}
	if err == nil {
		err = wire.Decode(r.start.Grant, r.grant)
	}
	switch {
	case err == nil && r.grant.UID != c.caller.UID && c.caller.UID != 0:
		return nil, api.Errorf(api.ErrDenied, "Access/permission denied")
	case err != nil:
		return nil, api.Errorf(api.ErrInvalid, "malformed start of a step: %v", err)
	case len(r.grant.Nodes) == 0:
		return nil, api.Errorf(api.ErrInvalid, "the grant of the step names no node")
	}
	r.nodes = make([]api.NodeResume, len(r.grant.Nodes))
	r.links = make([]pb.Node_StepClient, len(r.grant.Nodes))
	if back := r.start.Resume; back != nil {
		copy(r.nodes, back.Nodes)
		r.end = back.End
		for _, rank := range back.Over {
			r.over[rank] = true
		}
	}
	r.end.Job = r.grant.Job
	r.end.Attempt = r.grant.Attempt
	r.end.Step = r.grant.Step
	return r, nil
}

// link opens a stream to a node and sends the start on it; again if the node has had it.
func (r *stepRun) link(i int, below []uint32, again bool) (pb.Node_StepClient, func(), error) {
	conn, done, err := r.c.agent.nodes.get(place{r.grant.Nodes[i].Name, r.grant.Nodes[i].Route()})
	if err != nil {
		return nil, nil, err
	}
	start := *r.start
	start.Resume = nil
	if again {
		r.mu.Lock()
		start.Resume = &api.StepResume{Got: r.nodes[i].Got, Taken: r.nodes[i].Taken}
		r.mu.Unlock()
	}
	stream, err := pb.NewNodeClient(conn).Step(r.ctx)
	if err == nil {
		err = stream.Send(&pb.StepUp{Start: wire.Encode(nil, &start), Node: uint32(i), Below: below, Width: cmp.Or(r.start.Width, treeWidth)})
	}
	if err != nil {
		done()
		return nil, nil, err
	}
	r.linking.Lock()
	r.links[i] = stream
	r.linking.Unlock()
	if r.gone.Load() {
		stream.Send(&pb.StepUp{Input: wire.Encode(nil, &api.StepInput{Leave: true})})
	}
	return stream, done, nil
}

// relay passes the events of a branch to the client, those of its head over as many
// connections as it takes.
func (r *stepRun) relay(b branch, again bool, linked func()) {
	i := b.head
	defer linked()
	end := time.Now().Add(reachTime)
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		heard, err := r.listen(&b, again, linked)
		switch {
		case err == nil || r.ctx.Err() != nil || r.c.life.Err() != nil:
			return
		case heard:
			end = time.Now().Add(reachTime)
			again = true
			pause = 50 * time.Millisecond
		case !again || time.Now().After(end):
			r.c.agent.config.Log.Warn("agent: node of a step", "node", r.grant.Nodes[i].Name, "job", r.grant.Job, "err", err)
			r.pass(i, &api.StepEvent{Lost: "the connection broke: " + err.Error()})
			return
		}
		select {
		case <-time.After(pause/2 + rand.N(pause)):
		case <-r.ctx.Done():
			return
		}
	}
}

// listen passes events of a branch until all of it is done, with nil, or its connection breaks.
// Then only its head is left of it. heard tells whether any came of that.
func (r *stepRun) listen(b *branch, again bool, linked func()) (heard bool, err error) {
	i := b.head
	below := b.waits()
	alone := len(below) == 0
	defer func() {
		linked()
		for _, n := range slices.Sorted(maps.Keys(below)) {
			r.alone(n)
		}
		b.below = nil
	}()
	stream, release, err := r.link(i, b.below, again)
	if alone {
		linked()
	}
	if err != nil {
		return false, err
	}
	defer func() {
		if err != nil {
			release()
			return
		}
		r.linking.Lock()
		defer r.linking.Unlock()
		r.releases = append(r.releases, release)
	}()
	for done := false; !done || len(below) > 0; {
		m, err := stream.Recv()
		if err != nil {
			if done {
				err = nil // of the head
			}
			return heard, err
		}
		if !alone {
			alone = true
			if !m.Spread {
				r.apart(below)
			}
			linked()
		}
		if m.Spread {
			continue
		}
		var e api.StepEvent
		if err := wire.DecodeUntrusted(m.Event, &e); err != nil {
			return heard, fmt.Errorf("it sent something malformed: %w", err)
		}
		if m.Node != 0 {
			r.through(b.head, m, &e, below)
			continue
		}
		if again && !heard && e.Lost == "" {
			r.pass(i, &api.StepEvent{Again: true})
		}
		heard = true
		r.pass(i, &e)
		r.lastWord(i, i, &e)
		done = done || e.Done || e.Lost != ""
	}
	return true, nil
}

// pass writes an event to the client. It waits while the client is slow, and
// then so does the node.
func (r *stepRun) pass(i int, e *api.StepEvent) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.Node = uint32(i)
	if known := r.note(i, e); known || r.gone.Load() {
		return
	}
	waits := e.Started != nil || e.Exit != nil || e.Done
	if r.c.chunk(wire.Encode(nil, e), !waits) != nil {
		go r.leave()
	}
	if waits && r.late == nil {
		r.late = time.AfterFunc(lateTime, r.flush)
	}
}

// lateTime is how long the client may wait for an event that the next one, or the end of the step, mostly follows at
// once: each time that it wakes costs it much of what a short step does.
const lateTime = 20 * time.Millisecond

// flush writes what waits.
func (r *stepRun) flush() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.late = nil
	if len(r.c.out) > 0 && r.c.flush() != nil {
		go r.leave()
	}
}

// lastHeard is a node whose last word has come, over the connection to the head of its branch.
type lastHeard struct{ head, node int }

// lastWord notes it if an event is the last of a node.
func (r *stepRun) lastWord(head, i int, e *api.StepEvent) {
	if e.Number == 0 || !e.Done && e.Lost == "" {
		return
	}
	r.linking.Lock()
	defer r.linking.Unlock()
	r.heard = append(r.heard, lastHeard{head, i})
}

// dismissTime is how long nodes may take to forget a step.
const dismissTime = time.Second

// dismiss tells the nodes that their last word has come, and waits until they have forgotten the step. They
// hear it when the controllers know how the step ended: until then a node keeps a job that is ending.
func (r *stepRun) dismiss() {
	r.linking.Lock()
	var heads []pb.Node_StepClient
	for _, h := range r.heard {
		s := r.links[h.head]
		if s.Send(&pb.StepUp{Input: wire.Encode(nil, &api.StepInput{Node: uint32(h.node), Got: api.GotAll})}) == nil && !slices.Contains(heads, s) {
			heads = append(heads, s)
		}
	}
	releases := r.releases
	r.linking.Unlock()
	defer time.AfterFunc(dismissTime, r.cancel).Stop()
	for _, s := range heads {
		for err := error(nil); err == nil; {
			_, err = s.Recv()
		}
	}
	for _, release := range releases {
		release()
	}
}

// note adds an event to what is known of the step. known is set for an end that was
// heard before: a node's daemon that began anew tells all ends again.
func (r *stepRun) note(i int, e *api.StepEvent) (known bool) {
	n := &r.nodes[i]
	n.Got = max(n.Got, e.Number)
	n.Taken = max(n.Taken, e.Taken)
	n.Done = n.Done || e.Done || e.Lost != ""
	switch {
	case e.Lost != "":
		r.end.ExitCode = max(r.end.ExitCode, 1)
	case e.Exit != nil:
		if r.over[e.Exit.Task] {
			return true
		}
		r.over[e.Exit.Task] = true
		r.end.Add(uint32(i), e.Exit)
	}
	return false
}

// input passes what the client sends to the nodes until the client is gone.
func (r *stepRun) input() {
	defer r.leave()
	r.linked.Wait() // what comes before would be lost
	r.c.sock.SetReadDeadline(time.Time{})
	for {
		kind, payload, err := api.ReadFrame(r.c.in, nil)
		if err != nil || kind != api.FrameInput {
			return
		}
		r.send(&pb.StepUp{Input: payload})
	}
}

// send gives a message to all nodes; that a connection is broken is seen by relay.
func (r *stepRun) send(m *pb.StepUp) {
	r.linking.Lock()
	defer r.linking.Unlock()
	for _, s := range r.links {
		if s != nil {
			s.Send(m)
		}
	}
}

// finish tells the controllers how the step ended; a step that was broken off
// was killed.
func (r *stepRun) finish() {
	if r.grant.Hidden || r.grant.Attach {
		return
	}
	if len(r.over) < int(r.grant.Tasks) && r.end.ExitCode == 0 {
		r.end.Signal = 9
	}
	r.c.change(api.MethodStepEnd, &r.end)
}

// change makes a change in the name of the connection's user, whether the
// client is still there or not.
func (c *conn) change(method string, m wire.Message) {
	ctx, cancel := context.WithTimeout(context.Background(), endFor)
	defer cancel()
	defer context.AfterFunc(c.life, func() { time.AfterFunc(lastWords, cancel) })()
	caller, told := c.name(ctx, false)
	if told != nil {
		c.agent.config.Log.Error("agent: not told to the controllers", "method", method, "uid", c.caller.UID, "err", told)
		return
	}
	call := api.Call{Method: method, Body: wire.Encode(nil, m), RequestID: api.NewRequestID(), FirstTry: time.Now().UnixMilli(), Version: api.Version}
	for ctx.Err() == nil {
		call.AgeMS = uint64(max(0, time.Now().UnixMilli()-call.FirstTry))
		end, err := c.agent.up.ask(ctx, &pb.CallRequest{Call: wire.Encode(nil, &call), Caller: caller}, method, true, func([]byte) error { return nil })
		if err == nil && (end.Err == nil || !end.Err.Retry()) {
			if end.Err == nil {
				c.who.note(end.Index, time.Now())
			}
			return
		}
	}
	c.agent.config.Log.Error("agent: not told to the controllers", "method", method, "uid", c.caller.UID)
}

// answered notes what a client has got that ends with its connection: the
// allocation, or the step that it does not run yet.
func (c *conn) answered(method string, payload, chunk []byte) {
	switch method {
	case api.MethodAllocate:
		var call api.Call
		var request api.SubmitRequest
		var reply api.SubmitReply
		if wire.Decode(payload, &call) == nil && wire.Decode(call.Body, &request) == nil && !request.Keep &&
			wire.Decode(chunk, &reply) == nil {
			c.held = append(c.held, reply.Jobs...)
		}
	case api.MethodStep:
		var reply api.StepReply
		var g api.Grant
		if wire.Decode(chunk, &reply) != nil || wire.Decode(reply.Grant, &g) != nil {
			return
		}
		c.grant = reply.Grant
		if !g.Hidden && !g.Attach {
			c.begun = append(c.begun, api.StepEndRequest{Job: g.Job, Attempt: g.Attempt, Step: g.Step})
		}
	}
}

// completed forgets an allocation that the client itself has ended.
func (c *conn) completed(payload []byte) {
	var call api.Call
	var req api.CompleteRequest
	if wire.Decode(payload, &call) != nil || wire.Decode(call.Body, &req) != nil {
		return
	}
	var left []job.ID
	for _, id := range c.held {
		if id != req.Job {
			left = append(left, id)
		}
	}
	c.held = left
}

// letGo ends what a client has left that is gone. When it is the agent that ends,
// allocations stay: salloc ends its own over the next agent.
func (c *conn) letGo() {
	for _, e := range c.begun {
		if c.life.Err() == nil {
			e.Signal = 9
			c.change(api.MethodStepEnd, &e)
		}
	}
	for _, id := range c.held {
		if c.life.Err() == nil {
			c.change(api.MethodComplete, &api.CompleteRequest{Job: id, Signal: 9})
		}
	}
}
