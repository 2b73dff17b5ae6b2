package steps

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// connectTimeout is how long two healthy hosts may take to connect when no running task depends on it: to launch tasks, or
// to hand over the last output of a job that has ended.
const connectTimeout = 45 * time.Second

// recordHeartbeat handles host.heartbeat.
func recordHeartbeat(_ context.Context, core service.Core, r *service.Request, req *api.HostHeartbeat) (*api.Empty, error) {
	hosts, err := core.HostMonitor()
	if boot := r.Caller.Boot(); err == nil && boot != nil {
		hosts.RecordHeartbeat(*boot, req)
	}
	return nil, err
}

// checkStep handles step.check. srun's agent ends a step itself once it has lost a node. A node that is to kill its tasks
// cannot count on any srun for that, so the step is ended here.
func checkStep(ctx context.Context, core service.Core, r *service.Request, req *api.StepCheckRequest) (*api.StepCheckReply, error) {
	if req.FromNode && (len(req.Nodes) != 1 || !r.Caller.Origin.Includes(string(identity.Compute), req.Nodes[0].Node)) {
		return nil, api.Reject(api.ErrDenied, api.CodeDenied).WithHint("a node may report only its own connections")
	}
	hosts, err := core.HostMonitor()
	if err != nil {
		return nil, err
	}
	snap := core.Snapshot()
	c := newStepCheck(snap, req, core.Now())
	holder := r.Caller.Boot()
	if req.FromNode {
		holder = nil
		if c.step != nil {
			holder = c.step.Holder
		}
	}
	c.srun = service.Presence{HealthyFor: c.nodeTimeout} // if it is unknown, only the node's health counts
	if holder != nil {
		c.srun = hosts.Presence(snap, *holder)
	}
	reply := new(api.StepCheckReply)
	for _, d := range req.Nodes {
		if reason := c.whyLost(d, hosts.Presence(snap, job.Host{Role: string(identity.Compute), Name: d.Node})); reason != "" {
			reply.Lost = append(reply.Lost, api.LostNode{Node: d.Node, Reason: reason})
		} else if addresses := service.NodeAddresses(snap.NodeByName(d.Node)); !req.FromNode && len(addresses) > 0 {
			reply.Routes = append(reply.Routes, api.NodeRoute{Node: d.Node, Route: strings.Join(addresses, ",")})
		}
	}
	if len(reply.Lost) == 0 || !c.endsStep() {
		return reply, nil
	}
	end := &state.StepEnd{Job: req.Job, Attempt: req.Attempt, Step: req.Step, Signal: uint8(syscall.SIGKILL), At: core.Now()}
	_, r.Index, err = core.Propose(ctx, state.NewEnvelope(end, state.Actor{Host: r.Caller.Host}, state.RequestID{}))
	return reply, err
}

// stepCheck holds the facts that decide about the lost connections of one step.
type stepCheck struct {
	snap        *state.Snapshot
	req         *api.StepCheckRequest
	now         job.Time
	nodeTimeout time.Duration
	srun        service.Presence // of srun's host

	job     *job.Job        // nil unless the attempt is the job's current one
	step    *job.Step       // nil also for a hidden step
	working map[string]bool // names of the working nodes of an active job
}

func newStepCheck(snap *state.Snapshot, req *api.StepCheckRequest, now job.Time) *stepCheck {
	c := &stepCheck{snap: snap, req: req, now: now, nodeTimeout: time.Duration(snap.Cluster().Timers.NodeTimeout) * time.Second}
	j := snap.Job(req.Job)
	if j == nil || j.Attempt.Number != req.Attempt || c.isRestored() {
		return c
	}
	c.job = j
	c.step = snap.FindStep(j, req.Step)
	if j.State.IsActive() {
		c.working = map[string]bool{}
		for i := range j.Alloc.Nodes {
			c.working[j.Alloc.Nodes[i].Name] = j.Alloc.Nodes[i].IsWorking()
		}
	}
	return c
}

func (c *stepCheck) isRestored() bool { return c.req.History != 0 && c.req.History != c.snap.History() }

func (c *stepCheck) isJobActive() bool { return c.job != nil && c.job.State.IsActive() }

// whyLost returns why the connection to a node is given up, or "" if both ends must keep waiting.
//
// Only the time in which both hosts were healthy counts. A silent host is for the liveness monitor to judge, which takes
// mass outages into account.
func (c *stepCheck) whyLost(d api.Disconnection, node service.Presence) string {
	age := time.Duration(min(d.AgeMS, 1<<40)) * time.Millisecond
	healthy := min(age, c.srun.HealthyFor, node.HealthyFor)
	switch {
	case c.isRestored():
		return "the cluster has been restored from a backup"
	case c.req.FromNode && c.srun.IsDead && age >= connectTimeout:
		return "the host of srun has failed"
	case !c.isJobActive():
		if n := c.snap.NodeByName(d.Node); !c.req.FromNode && node.HealthyFor == 0 && (n == nil || !n.IsAbsent()) {
			healthy = age // srun does not outlive its job to wait for a silent node
		}
		if healthy >= min(connectTimeout, c.nodeTimeout) {
			return "the job has ended"
		}
	case c.step != nil && c.step.State.HasEnded():
		return "the controllers have ended the step"
	case !c.working[d.Node]:
		return "the node has left the job"
	case c.job.State == job.Suspended || c.job.Flags&job.Stopped != 0: // so is an srun that it runs
	case d.IsLaunch && healthy >= min(connectTimeout, c.nodeTimeout):
		return "the launch has not reached the node, although the controllers reach both hosts"
	case min(healthy, c.now.Sub(c.job.Times.Suspend)) >= c.nodeTimeout:
		return fmt.Sprintf("no connection for %v (node_timeout), although the controllers reach both hosts", c.nodeTimeout)
	}
	return ""
}

// endsStep reports whether a lost connection ends the step's record.
func (c *stepCheck) endsStep() bool {
	if !c.req.FromNode || !c.isJobActive() || c.step == nil || !c.step.IsActive() {
		return false
	}
	name := c.req.Nodes[0].Node
	isMember := c.working[name] && slices.Contains(c.step.Nodes, c.snap.NodeByName(name).ID)
	mayRunElsewhere := c.req.HasFinished && len(c.step.Nodes) > 1 && !c.srun.IsDead
	return isMember && !mayRunElsewhere
}
