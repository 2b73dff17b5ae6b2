package authz

import (
	"context"
	"errors"
	"fmt"
	"time"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/nss"
	"muster/job"
)

// authorizeToken authorizes a request that carries a user token. The caller becomes
// the token's user, whatever the host claims.
func (a *Authorizer) authorizeToken(ctx context.Context, r *service.Request, m service.Method) *api.Error {
	caller, err := a.VerifyToken(ctx, r.Token)
	if unavailable, ok := errors.AsType[*api.Error](err); ok {
		return unavailable
	}
	if err != nil {
		return denied("SLURM_JWT: %v; unset it on a cluster host, where scontrol token prints a new one", err)
	}
	caller.Origin = caller.Origin.With(r.Caller.Origin...)
	caller.Host = r.Caller.Host
	caller.Authority = min(caller.Authority, r.Caller.Authority)
	r.Caller = caller
	return Permit(&r.Caller, m.MethodInfo)
}

// VerifyToken returns the user of a token from scontrol token, unless it is invalid, expired or revoked.
// Errors are as for LookUpCaller.
func (a *Authorizer) VerifyToken(ctx context.Context, token string) (api.Caller, error) {
	user, err := a.Identity.VerifyUserToken(token, a.Clock.Now())
	if err != nil {
		return api.Caller{}, err
	}
	owner := &job.Owner{UID: user.UID, User: user.Name}
	for _, c := range user.Origin {
		owner.Origin = append(owner.Origin, job.Credential{Role: c.Role, Name: c.Name, Issued: job.Time(c.Issued)})
	}
	return a.LookUpOwner(ctx, owner)
}

// LookUpOwner is like LookUpCaller for a user whom a host has identified. The name must have the same
// UID on the controller, because credentials are revoked by name but jobs run by UID.
func (a *Authorizer) LookUpOwner(ctx context.Context, owner *job.Owner) (api.Caller, error) {
	caller, err := a.LookUpCaller(ctx, owner.User, owner.Origin)
	if err == nil && (caller.UID != owner.UID || caller.User != owner.User) {
		return api.Caller{}, fmt.Errorf("the credential is for %s with UID %d, but the controller knows that name as %s with UID %d",
			owner.User, owner.UID, caller.User, caller.UID)
	}
	return caller, err
}

// LookUpCaller returns the named user, according to the controller's name service, as the
// holder of a token or session with the given origin. It fails if the origin is revoked or the user is
// unknown. The error is an *api.Error only if the name service is unavailable.
func (a *Authorizer) LookUpCaller(ctx context.Context, name string, origin job.Origin) (api.Caller, error) {
	if err := a.Store.Snapshot().Trust().CheckOrigin(origin); err != nil {
		return api.Caller{}, err
	}
	user, err := a.Names.UserByName(ctx, name)
	switch {
	case errors.Is(err, nss.ErrUnknown):
		return api.Caller{}, fmt.Errorf("the controller's name service has no user %q", name)
	case err != nil:
		return api.Caller{}, api.Errorf(api.ErrUnavailable, "look up user %q: %v", name, err)
	}
	return api.Caller{
		UID: user.UID, GID: user.GID, User: user.Name, Group: a.Names.GroupLabel(ctx, user.GID),
		Authority: api.AuthorityRole, Origin: origin, ByToken: true,
	}, nil
}

// recheckInterval bounds how long a stream outlives its credentials.
const recheckInterval = 5 * time.Second

// WhileValid returns a context that is canceled once a credential of origin is revoked, or token, which may be "", has
// expired. The caller must cancel it when the request ends.
func (a *Authorizer) WhileValid(ctx context.Context, origin job.Origin, token string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for {
			select {
			case <-ctx.Done():
				return
			case <-a.Clock.After(recheckInterval):
			}
			if a.Store.Snapshot().Trust().CheckOrigin(origin) != nil {
				return
			}
			if token == "" {
				continue
			}
			_, err := a.VerifyToken(ctx, token)
			if _, isUnavailable := errors.AsType[*api.Error](err); err != nil && !isUnavailable {
				return
			}
		}
	}()
	return ctx, cancel
}
