package members

import (
	"context"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/internal/naming"
	"muster/internal/nss"
	"muster/state"
)

// maxEnrollTries bounds how often Enroll starts over because the registry has changed meanwhile.
const maxEnrollTries = 8

// Enroll adds the caller to the accounts of the caller's groups, if a job for the named account would otherwise find no association.
// An account of "" is the default one. It returns the snapshot in which to admit the job. If the lookup fails, it adds nobody.
func Enroll(ctx context.Context, core service.State, snap *state.Snapshot, r *service.Request, account string) (*state.Snapshot, error) {
	user := r.Caller.User
	if !lacksGroupAccount(snap.Registry(), user, strings.ToLower(account)) || naming.Check(naming.User, user) != nil {
		return snap, nil
	}
	groups, _ := r.Names.GroupNames(ctx, r.Caller.UID, user, nss.ShortWait) // admission says that the association is missing
	for range maxEnrollTries {
		var joined []accounting.Member
		for _, a := range snap.Registry().GroupAccounts() {
			isInGroup := slices.ContainsFunc(a.Groups, func(name string) bool { return slices.Contains(groups, name) })
			if isInGroup && !snap.Registry().IsMember(user, a.Account) {
				joined = append(joined, accounting.Member{Account: a.Account, User: user})
			}
		}
		if len(joined) == 0 {
			break
		}
		var err error
		if snap, err = changeMembers(ctx, core, snap.Registry(), joined, nil); err != nil {
			return nil, err
		}
	}
	return snap, nil
}

// lacksGroupAccount reports whether a user's groups could provide an association that the user lacks.
func lacksGroupAccount(registry *accounting.Registry, user, account string) bool {
	if !registry.HasGroups() {
		return false
	}
	if account == "" {
		u := registry.User(user)
		return u == nil || u.DefaultAccount == ""
	}
	a := registry.Assoc(account, "", "")
	return a != nil && len(a.Groups) > 0 && !registry.IsMember(user, account)
}

// changeMembers commits changes to a registry in the controller's name, and returns a snapshot from after that. If the registry
// is out of date, nothing changes, which is no error.
func changeMembers(ctx context.Context, core service.State, registry *accounting.Registry, joined, left []accounting.Member) (*state.Snapshot, error) {
	e := state.NewEnvelope(&state.UpdateRegistry{BaseSerial: registry.Serial, Changes: registry.ChangeMembers(joined, left)}, state.Actor{User: "controller"}, state.RequestID{})
	e.AuditText = "follow the Unix groups of accounts"
	result, index, err := core.Propose(ctx, e)
	if err != nil {
		return nil, err
	}
	if result.Code != state.OK && result.Code != state.Conflict {
		return nil, api.Errorf(api.ErrInternal, "update the users of accounts: %s", result.Text)
	}
	return core.WaitIndex(ctx, index)
}
