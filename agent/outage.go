package agent

import (
	"context"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
)

// outageCheckDelay is how long a request may take before the agent checks whether the cluster has
// a leader. The check waits up to pingTimeout for one, so an ordinary failover goes unreported.
const outageCheckDelay = 2 * time.Second

// nobodyUID is Linux's overflow UID, under which the agent makes its own requests.
const nobodyUID = 65_534

// watchForOutage calls notify with the controllers' status if a request is still waiting after
// outageCheckDelay and the cluster has no working leader, and again whenever that status changes. stop ends
// the watch. It returns the last status, or nil if there was no outage or it has ended.
func (u *upstream) watchForOutage(ctx context.Context, notify func(*api.PingReply)) (stop func() *api.PingReply) {
	ctx, cancel := context.WithCancel(ctx)
	last := make(chan *api.PingReply, 1)
	timer := time.AfterFunc(outageCheckDelay, func() { last <- u.followOutage(ctx, notify) })
	return func() *api.PingReply {
		cancel()
		if timer.Stop() {
			return nil
		}
		return <-last
	}
}

// followOutage pings the controllers until there is a leader or ctx is canceled. In the second case
// it returns their last status.
func (u *upstream) followOutage(ctx context.Context, notify func(*api.PingReply)) (last *api.PingReply) {
	for {
		status, err := u.sharedPing.Do(ctx, u.pingAsNobody)
		switch {
		case ctx.Err() != nil:
			return last
		case err != nil || status.HasWorkingLeader():
			return nil
		case last == nil || last.Summary() != status.Summary():
			notify(status)
		}
		last = status
	}
}

func (u *upstream) pingAsNobody() (*api.PingReply, error) {
	call := api.MethodPing.NewCall(nil)
	caller := &api.Caller{UID: nobodyUID, GID: nobodyUID, User: "nobody", Host: u.transport.Identity.Name}
	status, apiErr := u.ping(context.Background(), &pb.CallRequest{Call: wire.Encode(nil, call), Caller: wire.Encode(nil, caller)})
	if apiErr != nil {
		return nil, apiErr
	}
	return status, nil
}

// notifyOutage tells the client why its request is waiting. It may run concurrently with the
// request: it bypasses the response buffer, and the socket serializes whole writes.
func (c *conn) notifyOutage(status *api.PingReply) {
	if c.sock.SetWriteDeadline(time.Now().Add(writeTimeout)) == nil {
		_ = api.WriteFrame(c.sock, api.FrameKeepalive, []byte(status.Summary())) // the response fails too
	}
}
