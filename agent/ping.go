package agent

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
)

const (
	// pingTimeout is how long a ping waits for silent controllers and for an election. It exceeds
	// Raft's leader lease, so a leader that has just lost its quorum steps down in the meantime.
	pingTimeout = 1200 * time.Millisecond
	// pingInterval is the pause between the requests to one controller during a ping.
	pingInterval = 100 * time.Millisecond
)

// pingResult is the latest outcome of pinging one controller.
type pingResult struct {
	address string
	name    string         // from its certificate; empty if the agent has never reached it
	reply   *api.PingReply // nil unless it responded
	err     *api.Error     // nil if it responded or is silent
}

// ping sends r, a MethodPing request, to every controller and combines the responses. It needs no
// quorum. It returns as soon as all controllers have responded or failed and a working leader has a quorum,
// and otherwise after pingTimeout. The error is a controller's rejection of the request, if no
// other controller accepted it.
func (u *upstream) ping(ctx context.Context, r *pb.CallRequest) (*api.PingReply, *api.Error) {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	conns := u.controllers()
	results := make([]pingResult, len(conns))
	for i, c := range conns {
		results[i] = pingResult{address: c.addr, name: c.knownName()}
	}
	var mu sync.Mutex // guards results
	record := func(i int, result pingResult) {
		mu.Lock()
		defer mu.Unlock()
		results[i] = result
		if isSettled(results) {
			cancel()
		}
	}
	var wg sync.WaitGroup
	for i, c := range conns {
		wg.Go(func() { c.pingRepeatedly(ctx, r, func(result pingResult) { record(i, result) }) })
	}
	wg.Wait()
	status := mergePings(results)
	if err := rejection(results); err != nil && status.UpCount() == 0 {
		return nil, err
	}
	return status, nil
}

// pingRepeatedly pings the controller and reports each result, until ctx is done.
func (c *controller) pingRepeatedly(ctx context.Context, r *pb.CallRequest, report func(pingResult)) {
	c.conn.ResetConnectBackoff() // the controller may have just started
	for first := true; ; first = false {
		reply := new(api.PingReply)
		decode := func(chunk []byte) error { return wire.Decode(chunk, reply) }
		end, _, err := forwardOnce(ctx, c, r, api.MethodPing.Info(), responseTimeout, decode)
		if err != nil || ctx.Err() != nil {
			return
		}
		result := pingResult{address: c.addr, name: c.knownName(), err: end.Err}
		if end.Err == nil {
			result.reply = reply
		}
		mayBeReconnecting := first && end.Err != nil && end.Err.IsRetryable()
		if !mayBeReconnecting {
			report(result)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pingInterval):
		}
	}
}

// isSettled reports whether there is no reason to wait for further results.
func isSettled(results []pingResult) bool {
	isSilent := func(r pingResult) bool { return r.reply == nil && r.err == nil }
	isCatchingUp := func(r pingResult) bool { // as for a moment after its start
		state := ownRecord(r).State
		return state == api.ControllerBehind || state == api.ControllerNoLeader
	}
	if slices.ContainsFunc(results, isSilent) || slices.ContainsFunc(results, isCatchingUp) {
		return false
	}
	status := mergePings(results)
	return slices.ContainsFunc(results, claimsLeadership) && status.HasQuorum() && status.HasWorkingLeader()
}

// claimsLeadership reports whether the controller responded that it is the leader.
func claimsLeadership(r pingResult) bool { return r.reply != nil && r.reply.Leader() == r.name }

// rejection returns the first error that a retry would not fix, or nil.
func rejection(results []pingResult) *api.Error {
	for _, r := range results {
		if r.err != nil && !r.err.IsRetryable() {
			return r.err
		}
	}
	return nil
}

// mergePings combines the controllers' responses. The members and the leader come from the
// best-informed response. A member is up if it responded; for one that the agent has no address
// of, that response decides. Without any response, the agent's own list is returned.
func mergePings(results []pingResult) *api.PingReply {
	best := slices.MaxFunc(results, func(a, b pingResult) int {
		return cmp.Or(cmp.Compare(authority(a), authority(b)), cmp.Compare(ownRecord(a).Index, ownRecord(b).Index))
	})
	for _, r := range results {
		if r.reply != nil && r.reply.ClockJump() != nil { // non-voters take it for a working leader
			best = r
		}
	}
	if best.reply == nil {
		status := new(api.PingReply)
		for _, r := range results {
			status.Controllers = append(status.Controllers, api.ControllerRecord{Name: r.name, Address: firstAddress(r.address), Voter: true, State: api.ControllerUnreachable})
		}
		return status
	}
	status := &api.PingReply{
		Cluster: best.reply.Cluster, Controllers: slices.Clone(best.reply.Controllers), MissingGateway: best.reply.MissingGateway,
		NoBackupSince: best.reply.NoBackupSince, HasBackup: best.reply.HasBackup,
	}
	for _, r := range results {
		if r.reply != nil {
			status.BrokenLinks = append(status.BrokenLinks, r.reply.BrokenLinks...)
		}
	}
	for i := range status.Controllers {
		member := &status.Controllers[i]
		isMember := func(r pingResult) bool { return r.name == member.Name || firstAddress(r.address) == member.Address }
		if slices.ContainsFunc(results, isMember) {
			member.Up = false
			if !member.State.IsStalled() { // otherwise that may be why it does not respond
				member.State = api.ControllerUnreachable
			}
		}
		for _, r := range results {
			if isMember(r) && r.reply != nil {
				member.Up = true
				member.Index = max(member.Index, ownRecord(r).Index)
				member.State = ownRecord(r).State
			}
		}
	}
	return status
}

// ownRecord returns what a responding controller reported about itself, or the zero value.
func ownRecord(r pingResult) api.ControllerRecord {
	if r.reply != nil {
		for _, c := range r.reply.Controllers {
			if c.Name == r.name {
				return c
			}
		}
	}
	return api.ControllerRecord{}
}

// authority ranks a result: the leader's response, then a follower's, then that of a controller
// without a leader, then one that waits to be added to the cluster, then none.
func authority(r pingResult) int {
	switch {
	case r.reply == nil:
		return 0
	case len(r.reply.Controllers) == 0:
		return 1
	case r.reply.Leader() == "":
		return 2
	case !claimsLeadership(r):
		return 3
	}
	return 4
}

// firstAddress returns the address that identifies a controller with several.
func firstAddress(addrs string) string {
	first, _, _ := strings.Cut(addrs, ",")
	return first
}

// ping answers a client's ping with the combined responses of all controllers.
func (c *conn) ping(ctx context.Context, r *pb.CallRequest) error {
	status, apiErr := c.agent.upstream.ping(ctx, r)
	if apiErr != nil {
		return c.writeEnd(&api.End{Err: apiErr})
	}
	if err := c.writeMessage(status, false); err != nil {
		return err
	}
	return c.writeEnd(&api.End{})
}
