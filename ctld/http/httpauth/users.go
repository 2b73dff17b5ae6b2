package httpauth

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"muster/api"
	"muster/internal/nss"
	"muster/job"
)

const nobodyUID = 65_534

// lookUpExternal returns the user for whom a portal or an identity provider acts. That may be a system
// account only if named lists it. It is never root or the controller's own system account, whose jobs
// could read the CA key on a host that also runs jobs.
func (a *Authenticator) lookUpExternal(ctx context.Context, name string, origin job.Origin, named []string) (api.Caller, error) {
	caller, err := a.cfg.LookUpCaller(ctx, name, origin)
	isSystem := caller.UID < nss.FirstRegularUID || caller.UID == nobodyUID || caller.User == "nobody"
	switch {
	case err != nil:
		return api.Caller{}, err
	case caller.User != name: // limits and revocations apply to one name
		return api.Caller{}, fmt.Errorf("%q is another name of the user %s; use that name", name, caller.User)
	case caller.UID == 0 || name == "root":
		return api.Caller{}, errors.New("portals and identity providers cannot act for root")
	case caller.UID == a.ownUID && caller.UID < nss.FirstRegularUID:
		return api.Caller{}, fmt.Errorf("portals and identity providers cannot act for %s, the controller's own account", name)
	case isSystem && !slices.Contains(named, name):
		return api.Caller{}, fmt.Errorf("%s is a system account; name it with --user in a portal token, or in web.oidc_system_users", name)
	}
	return caller, nil
}
