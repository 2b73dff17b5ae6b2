package authz

import (
	"slices"
	"testing"

	"muster/api"
	"muster/state"
)

func TestJobCredentials_RestrictDropsUnknownGroups(t *testing.T) {
	creds := &jobCredentials{
		jobs:       1,
		userNames:  map[string]bool{"alice": true},
		gids:       map[uint32]bool{5: true, 7: true},
		groupNames: map[string]bool{"phys": true},
	}
	caller := api.Caller{UID: 1, GID: 7, User: "alice", Groups: []uint32{5, 6, 7}, GroupNames: []string{"wheel"}}
	original := caller.Groups
	if err := creds.restrict(&caller, "n1"); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(caller.Groups, []uint32{5, 7}) || !slices.Equal(caller.GroupNames, []string{"phys"}) {
		t.Errorf("got caller %+v, want groups [5 7] and group names [phys]", caller)
	}
	if !slices.Equal(original, []uint32{5, 6, 7}) {
		t.Error("restrict modified the caller's original group slice")
	}
}

func TestCredentialsOnNode_UnknownNode(t *testing.T) {
	if creds := credentialsOnNode(state.New().Snapshot(), "n1", 1); creds.jobs != 0 {
		t.Errorf("got %+v, want no jobs", creds)
	}
}
