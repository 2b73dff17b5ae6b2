package ctld

import (
	"errors"
	"strings"
	"testing"

	"muster/api"
	"muster/api/pb"
	"muster/ctld/service"
)

// What is refused of changes of the members, with the word that says why.
func TestMembersThatMayNotBeChanged(t *testing.T) {
	cs := newControllers(t, 3)
	cs.start("c1", "c2", "c3")
	leader, followers := cs.leader()
	gone := followers[0].cfg.Name
	left := followers[1].cfg.Name
	if err := leader.ChangeMember(t.Context(), service.MemberChange{What: service.AddMember, Name: "c4", Address: "127.0.0.1:1"}); err != nil {
		t.Fatal(err)
	}
	cs.stop(gone)
	cs.wait(gone+" is seen to be gone", func() bool {
		return !leader.peers.Status(gone).Connected
	})
	for _, c := range []struct {
		change service.MemberChange
		want   string
	}{
		{service.MemberChange{What: service.AddMember, Name: left, Address: "127.0.0.1:1"}, "already a member"},
		{service.MemberChange{What: service.Promote, Name: "c9"}, "c9 is not a member"},
		{service.MemberChange{What: service.Promote, Name: "c4"}, "not responding"},
		{service.MemberChange{What: service.RemoveMember, Name: left}, "would not form a quorum"},
		{service.MemberChange{What: service.Demote, Name: left}, "would not form a quorum"},
		{service.MemberChange{What: service.RemoveMember, Name: leader.cfg.Name, Force: true}, "transfer"},
		{service.MemberChange{What: service.Transfer, Name: "c4"}, "no vote"},
	} {
		before := leader.store.Members()
		err := leader.ChangeMember(t.Context(), c.change)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: error %v, want one with %q", c.change, err, c.want)
		}
		if after := leader.store.Members(); len(after) != len(before) {
			t.Errorf("%+v was refused and done: %v", c.change, after)
		}
	}
	var refused *api.Error
	if err := cs.up[left].ChangeMember(t.Context(), service.MemberChange{What: service.Transfer}); !errors.As(err, &refused) || refused.Kind != api.ErrUnavailable {
		t.Errorf("a follower took a change: %v", err)
	}
}

// Whether a controller has caught up is asked when it is to get its vote: what it said before may
// be from another life.
func TestAVoteGoesByWhatIsSaidNow(t *testing.T) {
	cs := newControllers(t, 3)
	cs.start("c1", "c2", "c3")
	leader, followers := cs.leader()
	name := followers[0].cfg.Name
	cs.wait(name+" is caught up", func() bool { return followers[0].store.Lacks() == 0 && followers[0].Snapshot().Index() > 0 })
	if err := leader.ChangeMember(t.Context(), service.MemberChange{What: service.Demote, Name: name}); err != nil {
		t.Fatal(err)
	}
	leader.peers.RecordStatus(name, &pb.HashesReply{Lacks: 7})
	if err := leader.ChangeMember(t.Context(), service.MemberChange{What: service.Promote, Name: name}); err != nil {
		t.Error(err)
	}
}

// The connections, the addresses that nodes hear of, and what counts as a majority
// follow the members, on followers too.
func TestTheOthersFollowTheMembers(t *testing.T) {
	cs := newControllers(t, 3)
	cs.start("c1", "c2", "c3")
	leader, followers := cs.leader()
	if err := leader.ChangeMember(t.Context(), service.MemberChange{What: service.AddMember, Name: "c4", Address: "127.0.0.1:1"}); err != nil {
		t.Fatal(err)
	}
	for _, c := range append(followers, leader) {
		cs.wait(c.cfg.Name+" knows c4", func() bool {
			_, ok := c.peers.Client("c4")
			return ok
		})
		if n := c.members.Voters(); n != 3 {
			t.Errorf("%s counts %d voters, want 3: c4 has no vote", c.cfg.Name, n)
		}
	}
	if err := leader.ChangeMember(t.Context(), service.MemberChange{What: service.RemoveMember, Name: "c4"}); err != nil {
		t.Fatal(err)
	}
	for _, c := range append(followers, leader) {
		cs.wait(c.cfg.Name+" has forgotten c4", func() bool {
			_, ok := c.peers.Client("c4")
			return !ok
		})
	}
}
