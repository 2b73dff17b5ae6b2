package authz

import (
	"testing"

	"muster/api"
	"muster/state"
)

func TestJobCredentials_RestrictTrustsOnlyTheJobsNames(t *testing.T) {
	creds := &jobCredentials{jobs: 1, userNames: map[string]bool{"alice": true}, primaryGroups: map[uint32]string{5: "phys"}}
	for gid, want := range map[uint32]string{5: "phys", 7: "7"} {
		caller := api.Caller{UID: 1, GID: gid, User: "alice", Group: "wheel"}
		if err := creds.restrict(&caller, "n1"); err != nil || caller.Group != want {
			t.Errorf("GID %d: got the group %q and %v, want %q", gid, caller.Group, err, want)
		}
	}
	if creds.restrict(&api.Caller{UID: 1, GID: 5, User: "carol"}, "n1") == nil {
		t.Error("another user name was accepted")
	}
}

func TestCredentialsOnNode_UnknownNode(t *testing.T) {
	if creds := credentialsOnNode(state.New().Snapshot(), "n1", 1); creds.jobs != 0 {
		t.Errorf("got %+v, want no jobs", creds)
	}
}
