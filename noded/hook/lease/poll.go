package lease

import (
	"context"
	"io"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/retry"
	"muster/noded/loop"
)

// maxPollPause lets a change of the timers take effect.
const maxPollPause = 5 * time.Second

// Poller connects a Provider with the other nodes, as a client and as a server of pb.Witness.
type Poller struct {
	pb.UnimplementedWitnessServer
	Provider *Provider
	Loop     *loop.Loop
	// Dial connects to the named node at one of its addresses.
	Dial func(name, addr string) (pb.WitnessClient, io.Closer, error)
}

// Vouch implements pb.WitnessServer.
func (p *Poller) Vouch(ctx context.Context, _ *pb.Empty) (*pb.VouchReply, error) {
	if peer, _ := rpc.PeerFromContext(ctx); peer.Role != identity.Compute {
		return nil, status.Errorf(codes.PermissionDenied, "%s is not a compute node", peer)
	}
	reply := &pb.VouchReply{}
	if !p.Loop.Call(ctx, func() { reply.HasLostLeader = p.Provider.vouch() }) {
		return nil, status.Error(codes.Unavailable, "the node daemon is stopping")
	}
	return reply, nil
}

// Run renews the witnessed leases for as long as half of the witnesses have lost the leader too, until ctx is canceled.
func (p *Poller) Run(ctx context.Context) {
	var nextPoll time.Time
	for {
		var plan poll
		if !p.Loop.Call(ctx, func() { plan = p.Provider.planPoll() }) {
			return
		}
		if plan.witnesses != nil && time.Now().After(nextPoll) {
			if p.ask(ctx, plan) {
				p.Loop.Post(ctx, func() { p.Provider.Shepherd.Vouch(plan.from) })
			} else {
				p.Provider.Log.Warn("this node has lost the leader, but fewer than half of its witnesses say the same; jobs that can be requeued will be frozen")
			}
			nextPoll = time.Now().Add(plan.tick)
		}
		if !retry.Wait(ctx, retry.Jitter(min(plan.tick, maxPollPause))) {
			return
		}
	}
}

// ask reports whether enough witnesses have lost the leader. This node has, if it is one.
func (p *Poller) ask(ctx context.Context, plan poll) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*plan.tick)
	var questions sync.WaitGroup
	defer questions.Wait()
	defer cancel()
	var mu sync.Mutex
	lost := map[string]bool{p.Provider.Node: true}
	if isHalf(plan.witnesses, lost) {
		return true
	}
	asked := map[string]bool{p.Provider.Node: true}
	for _, w := range slices.Concat(plan.witnesses.Current, plan.witnesses.Next) {
		if asked[w.Name] {
			continue
		}
		asked[w.Name] = true
		for _, addr := range w.Addresses {
			questions.Go(func() {
				if !p.hasLostLeader(ctx, w.Name, addr) {
					return
				}
				mu.Lock()
				defer mu.Unlock()
				if lost[w.Name] = true; isHalf(plan.witnesses, lost) {
					cancel()
				}
			})
		}
	}
	questions.Wait()
	return isHalf(plan.witnesses, lost)
}

// hasLostLeader is false for a witness that cannot be asked, because the leader may be hearing it.
func (p *Poller) hasLostLeader(ctx context.Context, name, addr string) bool {
	client, closer, err := p.Dial(name, addr)
	if err != nil {
		return false
	}
	defer closer.Close()
	reply, err := client.Vouch(ctx, &pb.Empty{})
	return err == nil && reply.HasLostLeader
}

// isHalf reports whether lost has at least half of the current witnesses, and of the next ones.
func isHalf(w *pb.Witnesses, lost map[string]bool) bool {
	for _, list := range [][]*pb.WitnessAddress{w.Current, w.Next} {
		count := 0
		for _, witness := range list {
			if lost[witness.Name] {
				count++
			}
		}
		if 2*count < len(list) {
			return false
		}
	}
	return true
}
