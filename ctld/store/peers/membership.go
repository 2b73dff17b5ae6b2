package peers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/conf"
	"muster/ctld/service"
	"muster/ctld/store"
	"muster/internal/clock"
)

const (
	// ProbeTimeout is the deadline that callers should give Probe.
	ProbeTimeout = 2 * time.Second
	// maxClockSampleRTT is the longest round trip that yields a usable sample of
	// another controller's clock. The sample's error is up to that long.
	maxClockSampleRTT = 500 * time.Millisecond
	// memberPollInterval is how often the member list is read. The read is local.
	memberPollInterval = 250 * time.Millisecond
	// maxPromotionLag is how many Raft entries a controller may trail the leader by
	// and still be promoted to voter.
	maxPromotionLag = 1000
)

// Membership lists and changes the members of the Raft group. It is safe for
// concurrent use.
type Membership struct {
	Self    string         // name of this controller
	Initial []store.Member // used until Raft has a configuration
	Store   *store.Store
	Pool    *Pool
	Clock   clock.Clock
	Log     *slog.Logger
}

// InitialMembers returns the controllers listed in cluster.toml.
func InitialMembers(file *conf.File) []store.Member {
	var members []store.Member
	for _, c := range file.Controllers {
		members = append(members, store.Member{Name: c.Name, Address: c.Endpoints()[0], Votes: c.Voter})
	}
	return members
}

// List returns all members, including this controller. The caller must not modify
// the result.
func (m *Membership) List() []store.Member {
	if members := m.Store.Members(); len(members) > 0 {
		return members
	}
	return m.Initial
}

// Lookup returns the member with the given name.
func (m *Membership) Lookup(name string) (store.Member, bool) {
	members := m.List()
	i := slices.IndexFunc(members, func(member store.Member) bool { return member.Name == name })
	if i < 0 {
		return store.Member{}, false
	}
	return members[i], true
}

// Voters returns the number of voting members.
func (m *Membership) Voters() int {
	n := 0
	for _, member := range m.List() {
		if member.Votes {
			n++
		}
	}
	return n
}

// Addresses returns the dial target of each member.
func (m *Membership) Addresses() []string {
	var addresses []string
	for _, member := range m.List() {
		addresses = append(addresses, m.Target(member))
	}
	return addresses
}

// Target returns the addresses of a member in the form that rpc.Transport.Dial accepts.
func (m *Membership) Target(member store.Member) string { return m.Pool.routes.target(member.Address) }

// Watch keeps the pool connected to all members until ctx is canceled. It calls
// onChange after each change of the member list.
func (m *Membership) Watch(ctx context.Context, onChange func()) {
	var connected []store.Member
	for {
		if members := m.List(); !slices.Equal(members, connected) {
			if err := m.Pool.SetMembers(members); err != nil {
				m.Log.Error("failed to update connections to the other controllers", "err", err)
			} else {
				m.Log.Info("controller membership updated", "members", members)
				connected = members
			}
			onChange()
		}
		select {
		case <-ctx.Done():
			return
		case <-m.Clock.After(clock.UntilTick(m.Clock.Now(), memberPollInterval)):
		}
	}
}

// Probe sends a Hashes request to the named controller through client. It also
// records that controller's progress and takes a sample of its clock.
func (m *Membership) Probe(ctx context.Context, name string, client pb.ControllerClient, req *pb.HashesRequest) (*pb.HashesReply, error) {
	start := m.Clock.Now()
	reply, err := client.Hashes(ctx, req)
	if err != nil {
		return nil, err
	}
	m.Pool.RecordStatus(name, reply)
	// The sample is timestamped on arrival, so network delay makes the peer's clock look behind,
	// never ahead. That is the safe error, because state time cannot step back.
	if end := m.Clock.Now(); end.Sub(start) <= maxClockSampleRTT && reply.WallMs > 0 {
		m.Store.ObservePeerClock(name, time.UnixMilli(reply.WallMs), end)
	}
	return reply, nil
}

// SampleClocks reads the wall clocks of the other controllers and passes them to the store. It
// skips a controller that does not respond within maxClockSampleRTT.
func (m *Membership) SampleClocks(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxClockSampleRTT)
	defer cancel()
	var wg sync.WaitGroup
	for _, name := range m.Pool.Names() {
		if client, ok := m.Pool.Client(name); ok {
			wg.Go(func() { m.Probe(ctx, name, client, &pb.HashesRequest{}) })
		}
	}
	wg.Wait()
}

// Change adds, promotes, demotes or removes a member, or transfers leadership. It
// fails unless this controller is the leader, and rejects changes that would put
// the quorum at risk.
func (m *Membership) Change(ctx context.Context, change service.MemberChange) error {
	if m.Store.LeaderTerm() == 0 {
		return api.Errorf(api.ErrUnavailable, "controller %s is not the leader", m.Self)
	}
	member, exists := m.Lookup(change.Name)
	switch change.Op {
	case service.Transfer:
		return m.Store.TransferLeadership(change.Name)
	case service.AddMember:
		if exists {
			return api.Errorf(api.ErrState, "controller %s is already a member, at %s", change.Name, member.Address)
		}
		return m.Store.SetMember(store.Member{Name: change.Name, Address: change.Address})
	}
	if !exists {
		return api.Errorf(api.ErrInvalid, "controller %s is not a member; see muster controllers list", change.Name)
	}
	member.Votes = change.Op == service.Promote
	if change.Op == service.Promote {
		if err := m.checkCaughtUp(ctx, change.Name); err != nil {
			return err
		}
		return m.Store.SetMember(member)
	}
	if err := m.checkQuorumWithout(ctx, change); err != nil {
		return err
	}
	if change.Op == service.Demote {
		return m.Store.SetMember(member)
	}
	return m.Store.RemoveMember(change.Name)
}

// AwaitResponse probes the named controller until it responds or ctx ends, and then returns the last error. The state
// of its connection is no substitute: after the controller has started, that may still wait for the next dial.
func (m *Membership) AwaitResponse(ctx context.Context, name string) error {
	for {
		err := errors.New("no connection yet")
		if client, ok := m.Pool.Client(name); ok {
			if _, err = m.Probe(ctx, name, client, &pb.HashesRequest{}); err == nil {
				return nil
			}
			m.Pool.redial(name)
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(memberPollInterval):
		}
	}
}

// checkCaughtUp returns an error if the named controller is unreachable or lagging.
// As a voter it would enlarge the quorum without contributing to it. The controller
// is probed again because it may have lost its disk since its last report.
func (m *Membership) checkCaughtUp(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	if err := m.AwaitResponse(ctx, name); err != nil {
		return api.Errorf(api.ErrState, "cannot promote controller %s: it is not responding (%v); start it", name, err)
	}
	status := m.Pool.Status(name)
	leaderIndex := m.Store.Snapshot().Index()
	switch {
	case status.AppliedIndex == 0 || status.AppliedIndex+maxPromotionLag < leaderIndex:
		return api.Errorf(api.ErrState, "cannot promote controller %s: it is at index %d and the leader at %d; retry when it has caught up",
			name, status.AppliedIndex, leaderIndex)
	case status.Missing > 0:
		return api.Errorf(api.ErrState, "cannot promote controller %s: it has yet to fetch %d finished jobs and scripts; retry when it has caught up",
			name, status.Missing)
	}
	return nil
}

// checkQuorumWithout returns an error if the reachable voters would not form a
// quorum once change.Name stops voting, unless the change is forced.
func (m *Membership) checkQuorumWithout(ctx context.Context, change service.MemberChange) error {
	if change.Force {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	voters := slices.DeleteFunc(slices.Clone(m.List()), func(member store.Member) bool {
		return !member.Votes || member.Name == change.Name
	})
	var reachable atomic.Int32
	var wg sync.WaitGroup
	for _, member := range voters {
		wg.Go(func() {
			if member.Name == m.Self || m.AwaitResponse(ctx, member.Name) == nil {
				reachable.Add(1)
			}
		})
	}
	wg.Wait()
	if 2*int(reachable.Load()) > len(voters) {
		return nil
	}
	return &api.Error{
		Kind: api.ErrState,
		Text: fmt.Sprintf("without %s the reachable voters would not form a quorum, and the cluster would accept no writes", change.Name),
		Hint: "start the other controllers, or use --force if they are permanently lost",
	}
}
