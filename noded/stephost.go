package noded

import (
	"context"
	"errors"
	"fmt"
	"time"

	"muster/api/pb"
	"muster/api/rpc"
	"muster/noded/shepherd"
	"muster/noded/steps"
)

// stepHost is the node as the steps on it see it.
type stepHost struct{ n *Node }

// newSteps makes what runs the steps of a node whose control groups and directories are open.
func newSteps(n *Node) *steps.Runner {
	return steps.New(steps.Config{
		Node: n.cfg.Name, BootID: n.boot, Socket: n.cfg.Socket, SpoolDir: n.cfg.SpoolDir, Shepherd: n.cfg.Shepherd,
		Groups: n.tree != nil, DeviceRules: n.deviceRules(), Verify: n.cfg.Verify, Reach: n.cfg.Reach,
		Inventory: n.inventory, LeaderNow: n.leaderNow, Log: n.log,
	}, stepHost{n})
}

// lastWords is how long a daemon that ends still sends what its tasks have written.
const lastWords = time.Second

// serveSteps serves steps to their srun until ctx ends.
func (n *Node) serveSteps(ctx context.Context) {
	server := rpc.NewServer()
	pb.RegisterNodeServer(server, n.steps.Handler(ctx))
	// What is under way still goes out.
	defer context.AfterFunc(ctx, func() {
		defer time.AfterFunc(lastWords, server.Stop).Stop()
		server.GracefulStop()
	})()
	if err := server.Serve(n.cfg.Steps); err != nil && ctx.Err() == nil {
		n.log.Error("steps are not served any more", "err", err)
	}
}

// Do implements steps.Node.
func (h stepHost) Do(ctx context.Context, f func()) { h.n.do(ctx, f) }

// Work implements steps.Node.
func (h stepHost) Work(ctx context.Context, f func()) { h.n.work(ctx, f) }

// Shepherd implements steps.Node.
func (h stepHost) Shepherd() *shepherd.Client { return h.n.client }

// Job implements steps.Node.
func (h stepHost) Job(k shepherd.Key, uid uint32) (*steps.Job, error) {
	n := h.n
	a := h.n.attempts[k]
	switch {
	case n.done.has(k), a != nil && (a.ending != nil && !a.inGrace() || a.state == finishing):
		why := n.done.in[k]
		if a != nil {
			why = a.failure
		}
		if why == "" {
			why = fmt.Sprintf("job %d is ending on node %s", k.Job, n.cfg.Name)
		}
		return nil, errors.New(why)
	case a == nil || a.state != running && a.state != holding:
		return nil, steps.ErrNotYet
	case a.box == nil || a.launch.User == "" || a.launch.Uid != uid:
		return nil, fmt.Errorf("job %d on node %s takes no steps", k.Job, n.cfg.Name)
	}
	return &steps.Job{Launch: a.launch, Box: a.box, Env: n.scratchVariable(a.launch), View: n.view(a.launch), Lease: lease(a.launch, a.box),
		InGrace: a.inGrace()}, nil
}

// Script implements steps.Node.
func (h stepHost) Script(k shepherd.Key, uid uint32) (b steps.Box, pid int) {
	if a := h.n.attempts[k]; a != nil && a.state == running && a.launch.Uid == uid {
		return a.box, a.pid
	}
	return nil, 0
}

// HasGrace implements steps.Node.
func (h stepHost) HasGrace(k shepherd.Key) bool {
	a := h.n.attempts[k]
	return a != nil && a.ending != nil && !a.ending.Now
}

// TaskExited implements steps.Node.
func (h stepHost) TaskExited(e *shepherd.Exit) {
	if a := h.n.attempts[e.Key.Attempted()]; a != nil {
		a.stepsUsed.UserUs += e.UserUS
		a.stepsUsed.SystemUs += e.SystemUS
	}
}

// TasksEnded implements steps.Node: an attempt that is to end may have waited for its last task.
func (h stepHost) TasksEnded(ctx context.Context, k shepherd.Key) {
	if a := h.n.attempts[k]; a != nil {
		h.n.finishIfIdle(ctx, a)
	}
}
