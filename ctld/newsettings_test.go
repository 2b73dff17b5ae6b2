package ctld

import (
	"context"
	"errors"
	"strings"
	"testing"

	"muster/api/pb"
	"muster/state"
)

// withRecentSetting is the controller's cluster file with a setting of generation 3 of state.Fields, or without.
func withRecentSetting(c *running, on bool) state.Envelope {
	cluster := c.file.Cluster
	cluster.Policy.Priority.UserTop = on
	return state.NewEnvelope(&state.Configure{Cluster: cluster}, c.daemon(), state.RequestID{})
}

func TestRecentSettingsNeedAllControllers(t *testing.T) {
	cs := newControllers(t, 3)
	cs.start("c1", "c2")
	leader, _ := cs.leader()
	refused := func(why string) {
		t.Helper()
		before := leader.Snapshot().Configuration().Serial
		_, _, err := leader.Propose(t.Context(), withRecentSetting(leader, true))
		if err == nil || !strings.Contains(err.Error(), "upgrade or start all controllers") || leader.Snapshot().Configuration().Serial != before {
			t.Fatalf("%s: want a refusal that changes nothing, got %v", why, err)
		}
	}
	applied := func(on bool) {
		t.Helper()
		r, index, err := leader.Propose(t.Context(), withRecentSetting(leader, on))
		if err != nil || r.Code != state.OK {
			t.Fatalf("setting %v: %+v, %v", on, r, err)
		}
		for name, c := range cs.up {
			if snap, err := c.WaitIndex(t.Context(), index); err != nil || snap.Cluster().Policy.Priority.UserTop != on {
				t.Fatalf("%s does not have the setting as %v (%v)", name, on, err)
			}
		}
	}
	refused("c3 has never answered")
	leader.peers.heard("c3", &pb.HashesReply{Fields: 2})
	refused("c3 is older")
	applied(false)

	// The first configuration of a new cluster waits instead.
	for _, relicense := range []bool{false, true} {
		update := state.NewEnvelope(&state.Update{Relicense: relicense}, state.Actor{User: "root"}, state.RequestID{})
		if err := leader.checkSettingsKnown(t.Context(), update); (err != nil) != relicense {
			t.Errorf("an update that changes the licences of a running job (%v): %v", relicense, err)
		}
	}
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if err := leader.awaitSettingsKnown(over, withRecentSetting(leader, true)); !errors.Is(err, context.Canceled) {
		t.Fatalf("waiting for c3 ended with %v", err)
	}
	cs.start("c3")
	cs.wait("c3 answers", func() bool { return leader.checkSettingsKnown(t.Context(), withRecentSetting(leader, true)) == nil })
	leader.peers.heard("c3", &pb.HashesReply{Fields: 2}) // what it said before its upgrade does not count
	applied(true)
}
