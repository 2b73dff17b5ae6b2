package agent

import (
	"testing"

	"muster/api"
)

func TestMergePings_AnEmptyControllerDoesNotHideTheOthers(t *testing.T) {
	empty := &api.PingReply{Controllers: []api.ControllerRecord{{Name: "c1", Voter: true}}}
	informed := &api.PingReply{Controllers: []api.ControllerRecord{{Name: "c1", Voter: true}, {Name: "c2", Voter: true}, {Name: "c3", Voter: true, Index: 9}}}
	got := mergePings([]pingResult{{name: "c1", reply: empty}, {name: "c2"}, {name: "c3", reply: informed}})
	if len(got.Controllers) != 3 {
		t.Errorf("got %+v, want all three members", got.Controllers)
	}
}

// followOutage would ping without a pause if a ping returned at once during an outage.
func TestPing_IsNotSettledByAStalledLeader(t *testing.T) {
	for state, want := range map[api.ControllerState]bool{api.ControllerLeading: true, api.ControllerCannotCommit: false} {
		reply := &api.PingReply{Controllers: []api.ControllerRecord{{Name: "c1", Voter: true, Up: true, Leader: true, State: state}}}
		if got := isSettled([]pingResult{{name: "c1", reply: reply}}); got != want {
			t.Errorf("%s: isSettled = %v, want %v", state, got, want)
		}
	}
}
