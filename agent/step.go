package agent

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/semaphore"

	"muster/api"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/coalesce"
	"muster/internal/retry"
	"muster/internal/wire"
	"muster/job"
)

// leaveTimeout is how long the nodes may take to kill the tasks of a disconnected client.
const leaveTimeout = 10 * time.Second

// stepRun is the state of one step that a client runs through this agent.
type stepRun struct {
	c          *conn
	start      []byte // encoded api.StepStart, without Resume
	resumed    bool   // the client has reconnected to a running step
	grant      *api.Grant
	grantName  string // see api.StepReply.Fingerprint
	scope      stepScope
	ctx        context.Context
	cancel     context.CancelFunc // cancels ctx
	clientGone atomic.Bool        // the client has disconnected
	ending     atomic.Bool        // the tasks are being terminated, so no more may be launched
	ended      atomic.Bool        // the step's end has been reported to the controllers
	leave      func()             // tells the nodes that the client is gone; runs once

	queues     []atomic.Pointer[sendQueue] // of each node's latest stream
	reserve    *semaphore.Weighted         // see stepReserveBytes
	connecting chan struct{}               // see maxConnecting
	finished   sync.WaitGroup              // streams that stay open for dismissNodes

	mu        sync.Mutex // guards the fields below and writes to the client
	nodes     []api.NodeResume
	exited    map[uint32]bool // ranks of the tasks that have exited
	succeeded map[int]int     // number of tasks that exited with status 0, by node
	end       api.StepEndRequest
	// firstSuccess is the first task that has exited with status 0, at firstSuccessAt.
	firstSuccess   uint32
	firstSuccessAt time.Time
	flushTimer     *time.Timer // flushes buffered events; nil if there are none

	failures    nodeFailures
	endChecks   coalesce.Group[bool] // see checkEnding
	unreachable unreachableNodes
	scopeNotice sync.Once
}

// runStep handles step.run. It relays a step between the client and the nodes, and then reports
// its end to the controllers. The nodes verify the grant again.
func (c *conn) runStep(ctx context.Context, payload []byte) error {
	r, err := c.newStepRun(payload)
	if err != nil {
		return c.writeEnd(&api.End{Err: err})
	}
	c.pendingSteps = slices.DeleteFunc(c.pendingSteps, func(e api.StepEndRequest) bool {
		return e.Job == r.grant.Job && e.Attempt == r.grant.Attempt && e.Step == r.grant.Step
	})
	c.ranStep = true
	c.running.Store(true)
	defer c.running.Store(false)
	defer c.agent.trackStepClient(c.caller.PID)()
	defer c.recordGrant(r)()
	// If the agent stops, give in-flight events time to reach the client.
	relayCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(shutdownFlushDelay, cancel) })()
	r.ctx = relayCtx
	r.cancel = cancel
	r.leave = sync.OnceFunc(func() {
		if ctx.Err() != nil || relayCtx.Err() != nil || r.ended.Load() {
			return // the client will resume with the next agent, or is finished
		}
		r.clientGone.Store(true)
		r.broadcast(&api.StepInput{ClientGone: true})
		time.AfterFunc(leaveTimeout, cancel)
	})
	var relays sync.WaitGroup
	for i := range r.nodes {
		if r.nodes[i].Done {
			r.queues[i].Load().close()
			continue
		}
		relays.Go(func() { c.guard(func() { r.relayNode(i) }) })
	}
	go c.guard(r.forwardInput)
	stopWatching := r.watchNodes()
	relays.Wait()
	stopWatching()
	if ctx.Err() != nil {
		return io.ErrUnexpectedEOF
	}
	defer r.dismissNodes()
	gone := r.clientGone.Load()
	if gone { // the nodes have killed the tasks
		r.end.ExitCode = 0
		r.end.Signal = 9
	}
	r.reportEnd()
	r.ended.Store(true)
	if gone {
		return io.ErrUnexpectedEOF
	}
	// A goroutine may still be blocked reading the client's input, so the connection cannot carry
	// another request.
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := c.writeEnd(&api.End{}); err != nil {
		return err
	}
	return io.EOF
}

// newStepRun decodes and validates a client's step.run request.
func (c *conn) newStepRun(payload []byte) (*stepRun, *api.Error) {
	c.user.decodeMu.Lock()
	defer c.user.decodeMu.Unlock()
	var call api.Call
	var start api.StepStart
	r := &stepRun{c: c, grant: new(api.Grant), exited: map[uint32]bool{}}
	err := wire.Decode(payload, &call)
	if err == nil {
		_, err = wire.DecodeRequest(call.Body, &start) // encoding it again would drop the options of a newer srun
	}
	if err == nil {
		err = c.verifyGrant(&start)
	}
	if err == nil {
		err = wire.Decode(start.Grant, r.grant)
	}
	switch {
	case err == nil && r.grant.UID != c.caller.UID && (c.caller.UID != 0 || !r.grant.Attach):
		c.logDenial(call.Method)
		return nil, api.Reject(api.ErrDenied, api.CodeDenied)
	case err != nil:
		return nil, api.Errorf(api.ErrInvalid, "invalid step start request: %v", err)
	case len(r.grant.Nodes) == 0:
		return nil, api.Errorf(api.ErrInvalid, "the step's grant contains no nodes")
	}
	r.nodes = make([]api.NodeResume, len(r.grant.Nodes))
	r.queues = make([]atomic.Pointer[sendQueue], len(r.nodes))
	for i := range r.queues {
		r.queues[i].Store(newSendQueue())
	}
	r.reserve = semaphore.NewWeighted(stepReserveBytes + deliveryBytes*int64(len(r.nodes)))
	r.connecting = make(chan struct{}, maxConnecting)
	if resume := start.Resume; resume != nil {
		r.resumed = true
		copy(r.nodes, resume.Nodes)
		r.end = resume.End
		r.end.SucceededOn = slices.Clone(r.end.SucceededOn[:min(len(r.end.SucceededOn), len(r.nodes))])
		r.end.Failure = r.end.Failure.Bounded()
		r.end.Ranges = slices.Clone(r.end.Ranges[:min(len(r.end.Ranges), job.NumMetrics)]) // one per metric
		for _, rank := range resume.ExitedTasks {
			if rank < r.grant.Tasks {
				r.exited[rank] = true
			}
		}
	}
	r.grantName = start.Fingerprint()
	c.history = r.grant.History
	r.scope = newStepScope(&start, r.grant)
	start.Resume = nil
	r.start = wire.EncodeInstruction(nil, &start)
	r.failures.noKill = start.NoKill
	r.end.Job = r.grant.Job
	r.end.Attempt = r.grant.Attempt
	r.end.Step = r.grant.Step
	return r, nil
}

// A step connects to maxConnecting nodes at a time, because thousands of concurrent handshakes would all time out
// together. A node that takes longer than connectTurn no longer counts.
const (
	maxConnecting = 64
	connectTurn   = 250 * time.Millisecond
)

// openStream opens a stream to node i, which lasts until ctx is canceled, and sends the start message. If resume is set,
// it asks the node to resume a step it already has.
func (r *stepRun) openStream(ctx context.Context, i int, resume bool) (pb.Node_StepClient, error) {
	conn, release, err := r.c.agent.nodes.get(nodeAddr{r.grant.Nodes[i].Name, r.unreachable.route(&r.grant.Nodes[i])})
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, release)
	r.connecting <- struct{}{}
	turn := time.AfterFunc(connectTurn, func() { <-r.connecting })
	stream, err := pb.NewNodeClient(conn).Step(rpc.AnnounceUpload(ctx, r.c.caller.UID, len(r.start)), rpc.ShareStepInput())
	if turn.Stop() {
		<-r.connecting
	}
	if err != nil {
		return nil, err
	}
	first := &pb.StepStreamRequest{Start: r.start, Node: uint32(i)}
	if resume {
		r.mu.Lock()
		first.Resume = &pb.StepPosition{Ack: r.nodes[i].Ack, InputConsumed: r.nodes[i].InputConsumed}
		r.mu.Unlock()
		first.Resume.NoLaunch = r.isLaunching(i) && r.checkEnding()
	}
	if err := stream.Send(first); err != nil && err != io.EOF { // after io.EOF, Recv returns the cause
		return nil, err
	}
	return stream, nil
}

// relayNode relays the events of node i to the client, and reconnects until the controllers give the node up. Every stream
// but the first resumes the step, because only the node knows whether the launch reached it.
func (r *stepRun) relayNode(i int) {
	defer r.unreachable.remove(i)
	resume := r.resumed
	for backoff := (retry.Backoff{Min: 50 * time.Millisecond, Max: time.Second}); ; resume = true {
		responded, err := r.relayStream(i, resume)
		isLaunching := r.isLaunching(i)
		lost := ""
		switch {
		case err == nil || r.ctx.Err() != nil || r.c.agentCtx.Err() != nil:
			return
		case r.failures.isAbandoned(i), isLaunching && r.isEnding():
			r.forwardEvent(i, &api.StepEvent{Done: true})
			return
		case responded:
			backoff.Reset()
		case r.grant.Attach && !resume, isLaunching && transportErrorKind(err) != api.ErrUnavailable:
			lost = err.Error()
		default:
			lost = r.awaitNode(i, err)
		}
		if lost != "" {
			r.c.agent.config.Log.Warn("agent: lost connection to step node", "peer", r.grant.Nodes[i].Name, "job", r.grant.Job, "err", lost)
			r.forwardEvent(i, &api.StepEvent{Lost: "connection lost: " + lost})
			return
		}
		if !backoff.Wait(r.ctx) {
			return
		}
		r.queues[i].Store(newSendQueue())
		if r.clientGone.Load() {
			r.queues[i].Load().put(newDelivery(&api.StepInput{ClientGone: true}))
		}
		if r.failures.killed.Load() {
			r.queues[i].Load().put(newDelivery(&api.StepInput{Signal: uint8(syscall.SIGKILL)}))
		}
	}
}

// isLaunching reports whether node i is to launch tasks and has sent no event yet, to this agent or to an earlier one.
func (r *stepRun) isLaunching(i int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.nodes[i].Ack == 0 && !r.grant.Attach
}

// relayStream relays the input and the events of node i over one stream. It returns nil once the node is done, or an
// error if the stream breaks. responded reports whether the node sent any event.
func (r *stepRun) relayStream(i int, resume bool) (responded bool, err error) {
	ctx, cancel := r.failures.streamContext(r.ctx, i)
	queue := r.queues[i].Load()
	context.AfterFunc(ctx, queue.close)
	defer func() {
		if err != nil {
			cancel()
		}
	}()
	stream, err := r.openStream(ctx, i, resume)
	if err != nil {
		return false, err
	}
	go r.c.guard(func() { queue.sendTo(ctx, stream) })
	for done := false; !done; responded = true {
		m, err := stream.Recv()
		if err != nil {
			return responded, err
		}
		var e api.StepEvent
		if err := wire.DecodeUntrusted(m.Event, &e); err != nil {
			return responded, fmt.Errorf("malformed event from node: %w", err)
		}
		if resume && !responded && e.Lost == "" {
			r.unreachable.remove(i)
			r.forwardEvent(i, &api.StepEvent{Reconnected: true})
		}
		admitted, isWhole := r.scope.admit(i, &e)
		if !isWhole {
			r.reportOutOfScope(i)
		}
		r.forwardEvent(i, admitted)
		done = e.Done || e.Lost != ""
	}
	r.finished.Go(func() {
		defer cancel()
		for err := error(nil); err == nil; {
			_, err = stream.Recv()
		}
	})
	return true, nil
}

// reportOutOfScope tells the administrator and the user, once per step, that an event of node i was not admitted.
func (r *stepRun) reportOutOfScope(i int) {
	r.scopeNotice.Do(func() {
		name := r.grant.Nodes[i].Name
		r.c.agent.config.Log.Warn("agent: ignoring messages that a step did not ask for", "peer", name, "job", r.grant.Job, "step", r.grant.Step)
		r.forwardEvent(i, &api.StepEvent{Notice: "ignoring messages from node " + name + " that the step did not ask for"})
	})
}

// forwardEvent writes an event from node i to the client. It blocks while the client is slow,
// which applies backpressure to the node.
func (r *stepRun) forwardEvent(i int, e *api.StepEvent) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.Node = uint32(i)
	sanitizeTexts(e)
	if duplicate := r.recordEvent(i, e); duplicate || r.clientGone.Load() {
		return
	}
	isPMIReport := e.Fence != nil && e.Fence.Name == "" && e.Fence.Abort == ""
	canDefer := e.Started != nil || e.Exit != nil || e.Done || isPMIReport
	if r.c.writeMessage(e, !canDefer) != nil {
		go r.leave()
	}
	if canDefer && r.flushTimer == nil {
		r.flushTimer = time.AfterFunc(lazyFlushDelay, r.flush)
	}
}

// lazyFlushDelay is how long an event may be buffered if it is usually followed at once by another
// or by the step's end. Each wakeup of the client is a large share of a short step's cost.
const lazyFlushDelay = 20 * time.Millisecond

// flush writes buffered events to the client.
func (r *stepRun) flush() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.flushTimer = nil
	if len(r.c.out) > 0 && r.c.flush() != nil {
		go r.leave()
	}
}

// The nodes may take dismissTimeout, and dismissTimePerNode for each of them, to clean up a step.
const (
	dismissTimeout     = time.Second
	dismissTimePerNode = 5 * time.Millisecond
)

// dismissNodes acknowledges the nodes' final events and waits until they have cleaned up the step.
// It is called only after the controllers know how the step ended; until then a node holds on to a
// terminating job.
func (r *stepRun) dismissNodes() {
	r.broadcast(&api.StepInput{Ack: api.AckAll})
	defer time.AfterFunc(dismissTimeout+time.Duration(len(r.nodes))*dismissTimePerNode, r.cancel).Stop()
	r.finished.Wait()
}

// countSuccess records that a task on node i has exited with status 0.
func (r *stepRun) countSuccess(i int) {
	if r.succeeded == nil {
		r.succeeded = map[int]int{}
	}
	r.succeeded[i]++
	if r.succeeded[i] == len(r.grant.Nodes[i].Tasks) {
		r.end.SucceededOn = append(r.end.SucceededOn, uint32(i))
	}
}

// recordEvent updates the step's state with an event. It returns true for a duplicate task exit; a
// restarted noded resends them all.
func (r *stepRun) recordEvent(i int, e *api.StepEvent) (duplicate bool) {
	n := &r.nodes[i]
	n.Ack = max(n.Ack, e.Seq)
	n.InputConsumed = max(n.InputConsumed, e.InputConsumed)
	if !n.Done {
		r.end.Failure = job.FirstFailure(r.end.Failure, e.Failure)
	}
	n.Done = n.Done || e.Done || e.Lost != ""
	switch {
	case e.Terminating:
		r.ending.Store(true)
	case e.Lost != "":
		r.end.ExitCode = max(r.end.ExitCode, 1)
	case e.Exit != nil:
		if r.exited[e.Exit.Task] {
			return true
		}
		r.exited[e.Exit.Task] = true
		if e.Exit.Status == 0 && e.Exit.Signal == 0 {
			r.countSuccess(i)
			if r.firstSuccessAt.IsZero() {
				r.firstSuccess, r.firstSuccessAt = e.Exit.Task, time.Now()
			}
		}
		r.end.Add(uint32(i), e.Exit)
	}
	return false
}

// reportEnd reports the step's result to the controllers. A step with unfinished tasks and no
// other failure counts as killed.
func (r *stepRun) reportEnd() {
	if r.grant.Hidden || r.grant.Attach {
		return
	}
	if len(r.exited) < int(r.grant.Tasks) && r.end.ExitCode == 0 {
		r.end.Signal = max(r.end.Signal, 9)
	}
	r.end.EarlyExit = nil
	isStopped := r.ending.Load() || r.end.Signal != 0
	if seconds := time.Since(r.firstSuccessAt).Seconds(); r.grant.ReportsEarlyExit && isStopped && !r.firstSuccessAt.IsZero() && seconds >= job.MinEarlyExitSeconds {
		r.end.EarlyExit = &job.EarlyExit{Task: r.firstSuccess, Seconds: uint32(seconds)}
	}
	// The tasks may have been killed for a node failure that the watch has not reported yet.
	var reply api.StepEndReply
	if wire.Decode(r.c.writeAsCaller(api.MethodStepEnd.NewCall(&r.end), time.Now(), maxUserReports), &reply) == nil {
		r.announceFailures(r.nodeIndexes(reply.FailedNodes))
	}
}

// trackResponse records the resources in a response that must be released when the connection
// closes: an allocation, or a step that is not running yet.
func (c *conn) trackResponse(method string, payload, chunk []byte) {
	switch method {
	case api.MethodAllocate.Name:
		var call api.Call
		var request api.SubmitRequest
		var reply api.SubmitReply
		if wire.Decode(payload, &call) != nil || wire.Decode(call.Body, &request) != nil {
			return
		}
		if !request.Keep && wire.Decode(chunk, &reply) == nil {
			for _, id := range reply.Jobs {
				c.allocations = append(c.allocations, allocation{end: api.CompleteRequest{Job: id, Signal: 9}})
			}
		}
	case api.MethodStep.Name:
		var reply api.StepReply
		var g api.Grant
		if wire.Decode(chunk, &reply) != nil || wire.Decode(reply.Grant, &g) != nil {
			return
		}
		c.grant = reply.Grant
		if !g.Hidden && !g.Attach {
			c.pendingSteps = append(c.pendingSteps, api.StepEndRequest{Job: g.Job, Attempt: g.Attempt, Step: g.Step})
		}
	}
}

// allocation is an interactive job that the agent ends if its client disconnects.
type allocation struct {
	end       api.CompleteRequest // the client's own request if it sent one, otherwise a kill
	ended     time.Time           // when the client first sent its request; zero if it has not
	isClaimed bool                // only the client says that it exists
}

// maxAdoptedAllocations bounds what a client can make the agent do when it disconnects. It exceeds the components of a
// heterogeneous job.
const maxAdoptedAllocations = 256

// adoptAllocations tracks the allocations that the client has obtained on another connection. The controllers check
// that they are its user's.
func (c *conn) adoptAllocations(ids []job.ID) {
	for _, id := range ids[:min(len(ids), maxAdoptedAllocations)] {
		isTracked := slices.ContainsFunc(c.allocations, func(a allocation) bool { return a.end.Job == id })
		if !isTracked && len(c.allocations) < maxAdoptedAllocations {
			c.allocations = append(c.allocations, allocation{end: api.CompleteRequest{Job: id, Signal: 9}, isClaimed: true})
		}
	}
}

// trackCompletion records a client's request to complete an allocation, which was sent at the
// given time. If it succeeded, the allocation is no longer tracked. Otherwise the agent repeats it
// once the client is gone.
func (c *conn) trackCompletion(payload []byte, sent time.Time, succeeded bool) {
	var call api.Call
	var req api.CompleteRequest
	if wire.Decode(payload, &call) != nil || wire.Decode(call.Body, &req) != nil {
		return
	}
	i := slices.IndexFunc(c.allocations, func(a allocation) bool { return a.end.Job == req.Job })
	switch {
	case i < 0:
	case succeeded:
		c.allocations = slices.Delete(c.allocations, i, i+1)
	case c.allocations[i].ended.IsZero():
		c.allocations[i] = allocation{end: req, ended: sent}
	}
}

// releaseResources ends the steps and allocations of a disconnected client. If the agent itself is
// stopping, they are kept: salloc will end its allocation through the next agent.
func (c *conn) releaseResources() {
	now := time.Now()
	for _, e := range c.pendingSteps {
		if c.agentCtx.Err() == nil {
			e.Signal = 9
			c.writeAsCaller(api.MethodStepEnd.NewCall(&e), now, maxUserReports)
		}
	}
	for _, a := range c.allocations {
		limit := maxUserReports
		if a.isClaimed {
			limit = maxUserClaimedReports
			if c.agent.dropIfFull(c.caller.UID, api.MethodComplete.Name, limit) { // without a try, which is long in an outage
				continue
			}
		}
		if c.agentCtx.Err() == nil {
			c.writeAsCaller(api.MethodComplete.NewCall(&a.end), cmp.Or(a.ended, now), limit)
		}
	}
}
