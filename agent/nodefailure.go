package agent

import (
	"context"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/internal/setof"
	"muster/internal/wire"
	"muster/job"
)

// watchDelay is how long a step runs before the agent watches it for node failures. Shorter steps
// thus cost the controllers nothing; they learn of a failure when they report their end.
const watchDelay = 500 * time.Millisecond

// failedNodeGrace is how long a failed node may still deliver events. A node that an administrator
// has set down is alive, and reports how its tasks ended.
const failedNodeGrace = time.Second

// nodeFailures tracks the failed nodes of one step. Nodes are indexes into the grant.
type nodeFailures struct {
	noKill bool        // the step continues without a failed node
	killed atomic.Bool // the step's tasks must be killed

	mu        sync.Mutex
	abandoned map[int]bool
	cancel    map[int]context.CancelFunc // closes a node's latest stream
}

// streamContext returns the context for a stream to node i, which is canceled once the node is abandoned.
func (f *nodeFailures) streamContext(parent context.Context, i int) (context.Context, context.CancelFunc) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.cancel == nil {
		f.cancel = map[int]context.CancelFunc{}
	}
	ctx, cancel := context.WithCancel(parent)
	f.cancel[i] = cancel
	if f.abandoned[i] {
		cancel()
	}
	return ctx, cancel
}

// isAbandoned reports whether abandon was called for a node.
func (f *nodeFailures) isAbandoned(i int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.abandoned[i]
}

// abandon stops waiting for a node.
func (f *nodeFailures) abandon(i int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.abandoned == nil {
		f.abandoned = map[int]bool{}
	}
	f.abandoned[i] = true
	if cancel := f.cancel[i]; cancel != nil {
		cancel()
	}
}

// watchNodes handles the failures of the step's nodes until stop is called. Only the controllers
// know of them: a hung node leaves its connection open.
func (r *stepRun) watchNodes() (stop func()) {
	isLocal := len(r.grant.Nodes) == 1 && r.grant.Nodes[0].Name == r.c.agent.config.Host
	if isLocal || r.grant.Hidden {
		return func() {}
	}
	ctx, cancel := context.WithCancel(r.ctx)
	done := make(chan struct{})
	timer := time.AfterFunc(watchDelay, func() {
		defer close(done)
		r.c.guard(func() { r.pollFailures(ctx) })
	})
	return func() {
		cancel()
		if !timer.Stop() {
			<-done
		}
	}
}

// pollFailures asks the controllers for the step's next node failure until ctx is canceled.
func (r *stepRun) pollFailures(ctx context.Context) {
	watch := &api.FailureWatch{Attempt: r.grant.Attempt, Step: r.grant.Step}
	for backoff := newBackoff(); ctx.Err() == nil; {
		reply := r.awaitFailure(ctx, watch)
		if len(reply.FailedNodes) <= int(watch.Known) {
			backoff.Wait(ctx)
			continue
		}
		r.handleFailures(r.nodeIndexes(reply.FailedNodes[watch.Known:]), reply.State)
		watch.Known = uint32(len(reply.FailedNodes))
	}
}

// awaitFailure sends one request for node failures. The reply is empty if the request fails.
func (r *stepRun) awaitFailure(ctx context.Context, watch *api.FailureWatch) *api.WaitReply {
	reply := new(api.WaitReply)
	caller, apiErr := r.c.encodedCaller(ctx, true)
	if apiErr != nil {
		return reply
	}
	// The callers ask again, so a stale answer is better than none during an election.
	call := api.MethodWaitJob.At(api.ReadLocal).NewCall(&api.WaitRequest{Job: r.grant.Job, Failures: watch})
	call.History = r.grant.History
	decode := func(chunk []byte) error { return wire.Decode(chunk, reply) }
	if _, err := r.c.agent.upstream.forward(ctx, &pb.CallRequest{Call: wire.Encode(nil, call), Caller: caller}, api.MethodWaitJob.Info(), toLastUsed, decode); err != nil {
		return new(api.WaitReply)
	}
	return reply
}

// isEnding reports whether the step's tasks are known to be terminated or killed.
func (r *stepRun) isEnding() bool {
	return r.ending.Load() || r.failures.killed.Load() || r.clientGone.Load()
}

// endCheckTimeout is how long a repeated launch waits for the controllers. It goes ahead without them.
const endCheckTimeout = 2 * time.Second

// checkEnding is like isEnding, but also asks the controllers, because a node has missed their signals while its daemon
// was down. Concurrent calls share a request.
func (r *stepRun) checkEnding() bool {
	if r.isEnding() || r.grant.Hidden {
		return r.isEnding()
	}
	isEnding, _ := r.endChecks.Do(r.ctx, func() (bool, error) { // fails only if the step's streams are closed
		ctx, cancel := context.WithTimeout(r.ctx, endCheckTimeout)
		defer cancel()
		return r.awaitFailure(ctx, &api.FailureWatch{Attempt: r.grant.Attempt, Step: r.grant.Step, AsksIfEnding: true}).IsStepEnding, nil
	})
	if isEnding {
		r.ending.Store(true)
	}
	return r.isEnding()
}

// handleFailures stops waiting for failed nodes and, as srun(1) describes for --no-kill, kills the
// step. If the failure has ended the job, its nodes terminate the step with the usual grace.
func (r *stepRun) handleFailures(nodes []int, jobState job.State) {
	time.AfterFunc(failedNodeGrace, func() {
		for _, i := range nodes {
			if !r.hasFinished(i) {
				r.failures.abandon(i)
			}
		}
	})
	if jobState.IsActive() && !r.failures.noKill && !r.grant.Attach {
		r.failures.killed.Store(true)
		r.broadcast(&api.StepInput{Signal: uint8(syscall.SIGKILL)})
	}
	r.announceFailures(nodes)
}

// hasFinished reports whether node i has delivered its final event.
func (r *stepRun) hasFinished(i int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.nodes[i].Done
}

// announceFailures tells the client that nodes have failed. The client ignores repetitions.
func (r *stepRun) announceFailures(nodes []int) {
	for _, i := range nodes {
		r.forwardEvent(i, &api.StepEvent{NodeFailed: true})
	}
}

// nodeIndexes returns the positions of the named nodes in the grant.
func (r *stepRun) nodeIndexes(names []string) []int {
	if len(names) == 0 {
		return nil
	}
	named := setof.List(names)
	var indexes []int
	for i := range r.grant.Nodes {
		if named[r.grant.Nodes[i].Name] {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// noteTermination records if an encoded api.StepInput terminates or kills the tasks, for the nodes that are not
// connected.
func (r *stepRun) noteTermination(input []byte) {
	const maxBytes = 64 // spares decoding the standard input
	var in api.StepInput
	switch {
	case len(input) > maxBytes || wire.DecodeUntrusted(input, &in) != nil:
	case in.Signal == uint8(syscall.SIGKILL):
		r.failures.killed.Store(true)
	case in.EndReason != 0:
		r.ending.Store(true)
	}
}
