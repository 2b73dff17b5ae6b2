package agent

import (
	"cmp"
	"context"
	"sync"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/internal/retry"
	"muster/internal/wire"
)

// waitNoticeDelay is how long a step waits for a node before the user is told.
const waitNoticeDelay = 5 * time.Second

// stepCheckInterval is the average time between two questions to the controllers about a step's unreachable nodes.
const stepCheckInterval = 3 * time.Second

// unreachableNodes holds the nodes of one step, as indexes into the grant, to which the agent is trying to connect. The zero
// value is ready for concurrent use.
type unreachableNodes struct {
	mu         sync.Mutex
	nodes      map[int]*unreachableNode
	routes     map[string]string // by node name; newer than those of the grant
	isReported bool              // the user has been told since nodes was last empty
	isChecked  bool              // checkNodes is running
}

type unreachableNode struct {
	since    time.Time
	isLaunch bool
	verdict  string // why the controllers have given it up, or ""
}

func (u *unreachableNodes) remove(i int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.nodes, i)
	u.isReported = u.isReported && len(u.nodes) > 0
}

// route returns the addresses at which to try a node.
func (u *unreachableNodes) route(n *api.GrantNode) string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return cmp.Or(u.routes[n.Name], n.Route())
}

// awaitNode records that a try to reach node i has failed with err. It returns "" if the controllers want another.
func (r *stepRun) awaitNode(i int, err error) (lost string) {
	isLaunch := r.isLaunching(i)
	u := &r.unreachable
	u.mu.Lock()
	n, isKnown := u.nodes[i]
	if !isKnown {
		n = &unreachableNode{since: time.Now(), isLaunch: isLaunch}
		if u.nodes == nil {
			u.nodes = map[int]*unreachableNode{}
			u.routes = map[string]string{}
		}
		u.nodes[i] = n
	}
	if !u.isChecked {
		u.isChecked = true
		go r.c.guard(r.checkNodes)
	}
	verdict := n.verdict
	mustReport := !u.isReported && time.Since(n.since) > waitNoticeDelay
	u.isReported = u.isReported || mustReport
	u.mu.Unlock()

	cause := err.Error()
	switch {
	case verdict != "":
		return verdict + ": " + cause
	case !isKnown:
		r.forwardEvent(i, &api.StepEvent{Unreachable: true})
	case mustReport:
		r.forwardEvent(i, &api.StepEvent{Notice: "waiting for node " + r.grant.Nodes[i].Name + ": " + cause})
	}
	return ""
}

// checkNodes asks the controllers about the unreachable nodes until there are none.
func (r *stepRun) checkNodes() {
	u := &r.unreachable
	for retry.Wait(r.ctx, stepCheckInterval) {
		request := &api.StepCheckRequest{Job: r.grant.Job, Attempt: r.grant.Attempt, Step: r.grant.Step, History: r.grant.History}
		asked := map[string]*unreachableNode{}
		u.mu.Lock()
		for i, n := range u.nodes {
			name := r.grant.Nodes[i].Name
			asked[name] = n
			request.Nodes = append(request.Nodes, api.Disconnection{Node: name, AgeMS: uint64(time.Since(n.since).Milliseconds()), IsLaunch: n.isLaunch})
		}
		u.isChecked = len(asked) > 0
		u.mu.Unlock()
		if len(asked) == 0 {
			return
		}
		reply := r.c.agent.checkStep(r.ctx, request)
		u.mu.Lock()
		for _, l := range reply.Lost {
			if n := asked[l.Node]; n != nil {
				n.verdict = l.Reason
			}
		}
		for _, n := range reply.Routes {
			u.routes[n.Node] = n.Route
		}
		u.mu.Unlock()
	}
}

// CheckStep returns those of a step's lost connections that the controllers have given up: none if they do not answer, and
// all if they no longer trust this host.
func (a *Agent) CheckStep(ctx context.Context, request *api.StepCheckRequest) []api.LostNode {
	return a.checkStep(ctx, request).Lost
}

func (a *Agent) checkStep(ctx context.Context, request *api.StepCheckRequest) *api.StepCheckReply {
	reply := new(api.StepCheckReply)
	end, err := a.callAsHost(ctx, api.MethodCheckStep.NewCall(request), reply)
	if err == nil && end.Err.IsDenial() {
		for _, d := range request.Nodes {
			reply.Lost = append(reply.Lost, api.LostNode{Node: d.Node, Reason: end.Err.Text})
		}
	}
	return reply
}

// sendHeartbeats tells the leader that this host is alive and which allocations it holds, until ctx is canceled. Any others end.
func (a *Agent) sendHeartbeats(ctx context.Context) {
	for {
		end, err := a.callAsHost(ctx, api.MethodHostHeartbeat.NewCall(a.Holds()), &api.Empty{})
		if err == nil && end.Err != nil {
			a.config.Log.Debug("agent: heartbeat failed", "err", end.Err)
		}
		if !retry.Wait(ctx, api.HostHeartbeatInterval) {
			return
		}
	}
}

// callAsHost makes one of the agent's own calls. The results are those of upstream.forward.
func (a *Agent) callAsHost(ctx context.Context, call *api.Call, reply wire.Message) (*api.End, error) {
	caller := &api.Caller{UID: nobodyUID, GID: nobodyUID, User: "nobody", Host: a.config.Host, BootID: a.config.BootID, Sender: api.SenderAgent}
	request := &pb.CallRequest{Call: wire.Encode(nil, call), Caller: wire.Encode(nil, caller)}
	return a.upstream.forward(ctx, request, api.LookUpMethod(call.Method), toLeader, func(chunk []byte) error { return wire.Decode(chunk, reply) })
}
