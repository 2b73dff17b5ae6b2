package authz

import (
	"context"
	"errors"
	"testing"

	"muster/api"
	"muster/api/identity"
	"muster/ctld/service"
	"muster/ctld/store"
	"muster/internal/nss"
	"muster/state"
)

func TestJobCredentials_RestrictConfirmsThePrimaryGroup(t *testing.T) {
	creds := &jobCredentials{jobs: 1, userNames: map[string]bool{"alice": true}, primaryGroups: map[uint32]string{5: "phys"}}
	for _, tt := range []struct {
		user      string
		gid       uint32
		lookupErr error
		want      string // the caller's group; "" if it is rejected
	}{
		{"alice", 5, nil, "phys"},
		{"alice", 7, nil, "7"},
		{"alice", 0, nil, ""},
		{"alice", 0, nss.ErrUnavailable, "phys"},
		{"carol", 5, nil, ""},
	} {
		caller := api.Caller{UID: 1, GID: tt.gid, User: tt.user, Group: "wheel"}
		err := creds.restrict(&caller, "n1", func() (nss.Account, error) { return nss.Account{GIDs: []uint32{7}}, tt.lookupErr })
		if (err != nil) != (tt.want == "") || err == nil && (caller.Group != tt.want || caller.GID == 0) {
			t.Errorf("%+v: got %+v, %v", tt, caller, err)
		}
	}
}

func TestCredentialsOnNode_UnknownNode(t *testing.T) {
	if creds := credentialsOnNode(state.New().Snapshot(), "n1", 1); creds.jobs != 0 {
		t.Errorf("got %+v, want no jobs", creds)
	}
}

// emptyStore is the Store of a controller that knows of no job.
type emptyStore struct{}

func (emptyStore) Snapshot() *state.Snapshot { return state.New().Snapshot() }
func (emptyStore) Members() []store.Member   { return nil }

func TestAuthorize_DeniesANodeOnlyOnCurrentState(t *testing.T) {
	node := identity.Peer{Role: identity.Compute, Name: "n1"}
	step := service.Method{MethodInfo: api.MethodStep.Info()}
	for _, caller := range []api.Caller{{UID: 1000, User: "alice"}, {User: rootName}} {
		for _, catchUpErr := range []error{nil, errors.New("no longer the leader")} {
			want := api.ErrDenied
			if catchUpErr != nil {
				want = api.ErrUnavailable
			}
			a := &Authorizer{Store: emptyStore{}, CatchUp: func(context.Context) error { return catchUpErr }}
			r := &service.Request{Call: api.Call{Method: step.Name}, Caller: caller}
			if err := a.Authorize(t.Context(), node, 0, r, step); err == nil || err.Kind != want {
				t.Errorf("%s, with the catch-up error %v: got %+v, want kind %v", caller.User, catchUpErr, err, want)
			}
		}
	}
}
