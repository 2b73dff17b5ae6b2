package store

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"muster/api"
)

// Member is one controller of the cluster.
type Member struct {
	Name    string // Raft server ID
	Address string // host:port of the controller's single port
	Votes   bool   // a non-voter replicates and serves reads but is not part of any quorum
}

// Members returns the controllers in the latest Raft configuration known to this replica, sorted
// by name. It is empty on a replica that is waiting to join. addressBook explains their addresses.
func (s *Store) Members() []Member {
	r := s.running.Load()
	if r == nil {
		return nil
	}
	return s.membersFrom(r.GetConfiguration().Configuration())
}

func (s *Store) membersFrom(c raft.Configuration) []Member {
	var out []Member
	for _, v := range c.Servers {
		name := string(v.ID)
		out = append(out, Member{Name: name, Address: s.addresses.choose(name, string(v.Address)), Votes: v.Suffrage == raft.Voter})
	}
	slices.SortFunc(out, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	return out
}

func memberIndex(list []Member, name string) int {
	return slices.IndexFunc(list, func(m Member) bool { return m.Name == name })
}

// raftConfiguration converts members to a Raft configuration.
func raftConfiguration(list []Member) raft.Configuration {
	var c raft.Configuration
	for _, m := range list {
		v := raft.Server{ID: raft.ServerID(m.Name), Address: raft.ServerAddress(m.Address), Suffrage: raft.Nonvoter}
		if m.Votes {
			v.Suffrage = raft.Voter
		}
		c.Servers = append(c.Servers, v)
	}
	return c
}

// addressProvider resolves member names to addresses for Raft.
type addressProvider struct{ store *Store }

// ServerAddr implements raft.ServerAddressProvider.
func (a addressProvider) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	known := a.store.Members()
	i := memberIndex(known, string(id))
	if i < 0 {
		known = a.store.cfg.Members
		i = memberIndex(known, string(id))
	}
	if i < 0 {
		return "", fmt.Errorf("controller %q is neither in the cluster file nor a Raft member", id)
	}
	return raft.ServerAddress(known[i].Address), nil
}

// SetMember adds a controller, changes its address, or promotes or demotes it. It must be called
// on the leader, and returns once a quorum of the new configuration has the change.
func (s *Store) SetMember(m Member) error {
	if m.Name == s.cfg.Name && !m.Votes {
		return s.transferFirstError()
	}
	id := raft.ServerID(m.Name)
	address := raft.ServerAddress(m.Address)
	list := s.Members()
	i := memberIndex(list, m.Name)
	return s.change("change controller "+m.Name, func() raft.Future {
		switch {
		case m.Votes:
			return s.raft.AddVoter(id, address, 0, 0)
		case i >= 0 && list[i].Votes:
			return s.raft.DemoteVoter(id, 0, 0)
		}
		return s.raft.AddNonvoter(id, address, 0, 0)
	})
}

// RemoveMember removes a controller. It must be called on the leader, which cannot remove itself:
// it would have to keep leading as a non-member until the others learn of the change.
func (s *Store) RemoveMember(name string) error {
	if name == s.cfg.Name {
		return s.transferFirstError()
	}
	return s.change("remove controller "+name, func() raft.Future { return s.raft.RemoveServer(raft.ServerID(name), 0, 0) })
}

func (s *Store) transferFirstError() error {
	return fmt.Errorf("controller %s is the leader; run \"muster controllers transfer\" first", s.cfg.Name)
}

// TransferLeadership transfers leadership to the named voter, or to the most up-to-date one if
// name is "". Naming this controller does nothing.
func (s *Store) TransferLeadership(name string) error {
	if name == "" {
		return s.change("transfer leadership", s.raft.LeadershipTransfer)
	}
	list := s.Members()
	i := memberIndex(list, name)
	if i < 0 || !list[i].Votes {
		return fmt.Errorf("controller %s is not a voter and cannot become leader", name)
	}
	if name == s.cfg.Name {
		return nil
	}
	return s.change("transfer leadership to "+name, func() raft.Future {
		return s.raft.LeadershipTransferToServer(raft.ServerID(name), raft.ServerAddress(list[i].Address))
	})
}

// change makes a request that changes the members or the leader, and waits for its result.
func (s *Store) change(op string, request func() raft.Future) error {
	p := s.measureProgress()
	if stall := p.stall(stallTimeout); (stall == StallDisk || stall == StallApply) && !p.isReplaceable() {
		return &api.Error{Kind: api.ErrState, Hint: "run muster doctor",
			Text: fmt.Sprintf("cannot %s: the leader %s is stalled (%s), and the other controllers cannot form a quorum", op, s.cfg.Name, stall)}
	}
	err := s.awaitAsLeader(request)
	notLeader := errors.Is(err, raft.ErrNotLeader) ||
		errors.Is(err, raft.ErrLeadershipLost) ||
		errors.Is(err, raft.ErrLeadershipTransferInProgress)
	if notLeader {
		return s.notLeaderError()
	}
	if err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	return nil
}

// countVoters returns the number of voting members.
func (s *Store) countVoters() int {
	n := 0
	for _, m := range s.Members() {
		if m.Votes {
			n++
		}
	}
	return n
}
