package noded

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/api/rpc"
	"muster/noded/shepherd"
	"muster/noded/steps"
)

// stepHost adapts Node to the steps.Host interface.
type stepHost struct{ n *Node }

// newStepRunner creates the step runner. The node's cgroups and directories must already be open.
func newStepRunner(n *Node) *steps.Runner {
	return steps.New(steps.Config{
		Node: n.cfg.Name, BootID: n.bootID, Socket: n.cfg.Socket, SpoolDir: n.spoolDir(), Shepherd: n.cfg.Shepherd,
		HasCgroups: n.tree != nil, RestrictsDevices: n.restrictsDevices(), Verify: n.cfg.Verify, DialNode: n.cfg.DialNode,
		Inventory: n.inventory, GPUUsage: n.taskGPUUsage, LeaderNow: n.leaderNow, Log: n.log, Panics: n.cfg.Panics,
	}, stepHost{n})
}

// stepFlushTimeout is how long noded keeps sending task output during shutdown.
const stepFlushTimeout = time.Second

// serveSteps serves step connections until ctx is canceled.
func (n *Node) serveSteps(ctx context.Context) {
	server := rpc.NewServer()
	pb.RegisterNodeServer(server, n.steps.Handler(ctx))
	// On shutdown, give in-flight output time to be sent.
	defer context.AfterFunc(ctx, func() {
		defer time.AfterFunc(stepFlushTimeout, server.Stop).Stop()
		server.GracefulStop()
	})()
	if err := server.Serve(n.cfg.Steps); err != nil && ctx.Err() == nil {
		n.log.Error("step server stopped", "err", err)
	}
}

// Post implements steps.Host.
func (h stepHost) Post(ctx context.Context, f func()) { h.n.post(ctx, f) }

// RunWorker implements steps.Host.
func (h stepHost) RunWorker(ctx context.Context, f func()) { h.n.runWorker(ctx, f) }

// Shepherd implements steps.Host.
func (h stepHost) Shepherd() *shepherd.Client { return h.n.shepherd }

// Job implements steps.Host.
func (h stepHost) Job(k shepherd.Key, uid uint32) (*steps.Job, error) {
	n := h.n
	a := n.attempts[k]
	isEnding := a != nil && (a.ending != nil || a.state == finishing)
	switch {
	case n.done.has(k), isEnding:
		reason := n.done.reasons[k]
		if a != nil {
			reason = a.failure
		}
		if reason == "" {
			reason = fmt.Sprintf("job %d is ending on node %s", k.Job, n.cfg.Name)
		}
		return nil, errors.New(reason)
	case a == nil:
		return nil, steps.ErrJobNotStarted
	case !a.isActive():
		return nil, steps.ErrJobStarting
	case a.tracker == nil || a.launch.User == "" || a.launch.Uid != uid:
		return nil, fmt.Errorf("job %d on node %s does not accept steps", k.Job, n.cfg.Name)
	}
	return &steps.Job{Launch: a.launch, Tracker: a.tracker, Env: slices.Concat(n.nodeEnv(a), n.notifyEnv(a.launch), n.nodeListEnv(a.launch)), Progress: a.progress,
		Hooks: a.hooks, Lease: shepherdLease(a.launch, a.tracker)}, nil
}

// Script implements steps.Host.
func (h stepHost) Script(k shepherd.Key, uid uint32) (j *steps.Job, pid int) {
	if a := h.n.attempts[k]; a != nil && a.state == running && a.launch.Uid == uid {
		return &steps.Job{Launch: a.launch, Tracker: a.tracker}, a.pid
	}
	return nil, 0
}

// InKillWait implements steps.Host.
func (h stepHost) InKillWait(k shepherd.Key) bool {
	a := h.n.attempts[k]
	return a != nil && a.ending != nil && !a.ending.Immediate
}

// SignalStep implements steps.Host. srun sends SIGTERM only to end a step after a task has failed.
// If the job's own SIGTERM caused that, another one could interrupt tasks that are saving their work.
func (h stepHost) SignalStep(k shepherd.Key, step uint32, sig unix.Signal) {
	switch a := h.n.attempts[k]; {
	case a == nil:
	case sig != unix.SIGTERM:
		h.n.signal(a, routeSrun, sig, &step)
	case a.ending == nil && a.killDeadline.Load() == nil:
		h.n.signal(a, routeStepEnd, sig, &step)
	}
}

// LaunchFailed implements steps.Host.
func (h stepHost) LaunchFailed(l *pb.Launch) { h.n.requestProbe(l) }

// TaskExited implements steps.Host.
func (h stepHost) TaskExited(e *shepherd.Exit) {
	if a := h.n.attempts[e.Key.AttemptKey()]; a != nil {
		a.stepUsage.UserUs += e.UserUS
		a.stepUsage.SystemUs += e.SystemUS
		a.stepUsage.ReadKb += e.ReadKB
		a.stepUsage.WrittenKb += e.WrittenKB
	}
}

// TasksEnded implements steps.Host. A terminating attempt may have been waiting for its last task.
func (h stepHost) TasksEnded(ctx context.Context, k shepherd.Key) {
	if a := h.n.attempts[k]; a != nil {
		h.n.finishIfIdle(ctx, a)
	}
}
