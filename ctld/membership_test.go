package ctld

import (
	"errors"
	"strings"
	"testing"

	"muster/api"
	"muster/api/pb"
	"muster/ctld/service"
)

// Invalid membership changes are rejected with an error that gives the reason.
func TestChangeMember_RejectsInvalidChanges(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start("c1", "c2", "c3")
	leader, followers := tc.waitLeader()
	stopped := followers[0].cfg.Name
	remaining := followers[1].cfg.Name
	if err := leader.ChangeMember(t.Context(), service.MemberChange{Op: service.AddMember, Name: "c4", Address: "127.0.0.1:1"}); err != nil {
		t.Fatal(err)
	}
	tc.stop(stopped)
	tc.waitFor(stopped+" is disconnected", func() bool {
		return !leader.peers.Status(stopped).Connected
	})
	for _, c := range []struct {
		change service.MemberChange
		want   string
	}{
		{service.MemberChange{Op: service.AddMember, Name: remaining, Address: "127.0.0.1:1"}, "already a member"},
		{service.MemberChange{Op: service.Promote, Name: "c9"}, "c9 is not a member"},
		{service.MemberChange{Op: service.Promote, Name: "c4"}, "not responding"},
		{service.MemberChange{Op: service.RemoveMember, Name: remaining}, "would not form a quorum"},
		{service.MemberChange{Op: service.Demote, Name: remaining}, "would not form a quorum"},
		{service.MemberChange{Op: service.RemoveMember, Name: leader.cfg.Name, Force: true}, "transfer"},
		{service.MemberChange{Op: service.Transfer, Name: "c4"}, "is not a voter"},
	} {
		before := leader.store.Members()
		err := leader.ChangeMember(t.Context(), c.change)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got error %v, want one containing %q", c.change, err, c.want)
		}
		if after := leader.store.Members(); len(after) != len(before) {
			t.Errorf("%+v was rejected but changed the members to %v", c.change, after)
		}
	}
	var refused *api.Error
	if err := tc.running[remaining].ChangeMember(t.Context(), service.MemberChange{Op: service.Transfer}); !errors.As(err, &refused) || refused.Kind != api.ErrUnavailable {
		t.Errorf("change on a follower: got %v, want ErrUnavailable", err)
	}
}

// A controller that has just started counts toward the quorum, although the leader has failed to dial it so far.
func TestChangeMember_CountsVoterThatJustStarted(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start("c1", "c2")
	leader, followers := tc.waitLeader()
	tc.start("c3")
	if err := leader.ChangeMember(t.Context(), service.MemberChange{Op: service.Demote, Name: followers[0].cfg.Name}); err != nil {
		t.Error(err)
	}
}

// A promotion probes the controller again, because its last report may predate a restart.
func TestChangeMember_PromoteProbesAgain(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start("c1", "c2", "c3")
	leader, followers := tc.waitLeader()
	name := followers[0].cfg.Name
	tc.waitFor(name+" is caught up", func() bool { return followers[0].store.CatchUpBacklog() == 0 && followers[0].Snapshot().Index() > 0 })
	if err := leader.ChangeMember(t.Context(), service.MemberChange{Op: service.Demote, Name: name}); err != nil {
		t.Fatal(err)
	}
	leader.peers.RecordStatus(name, &pb.HashesReply{Missing: 7})
	if err := leader.ChangeMember(t.Context(), service.MemberChange{Op: service.Promote, Name: name}); err != nil {
		t.Error(err)
	}
}

// Every controller, including followers, updates its connections and voter count when the members
// change.
func TestChangeMember_UpdatesAllControllers(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start("c1", "c2", "c3")
	leader, followers := tc.waitLeader()
	if err := leader.ChangeMember(t.Context(), service.MemberChange{Op: service.AddMember, Name: "c4", Address: "127.0.0.1:1"}); err != nil {
		t.Fatal(err)
	}
	for _, c := range append(followers, leader) {
		tc.waitFor(c.cfg.Name+" is connected to c4", func() bool {
			_, ok := c.peers.Client("c4")
			return ok
		})
		if n := c.members.Voters(); n != 3 {
			t.Errorf("%s counts %d voters, want 3 because c4 is a non-voter", c.cfg.Name, n)
		}
	}
	if err := leader.ChangeMember(t.Context(), service.MemberChange{Op: service.RemoveMember, Name: "c4"}); err != nil {
		t.Fatal(err)
	}
	for _, c := range append(followers, leader) {
		tc.waitFor(c.cfg.Name+" has dropped c4", func() bool {
			_, ok := c.peers.Client("c4")
			return !ok
		})
	}
}
