package admin

import (
	"context"
	"fmt"
	"time"

	"muster/api"
	"muster/ctld/service"
	"muster/state"
)

// maxUserTokenLifetime is the maximum lifetime of a user token.
const maxUserTokenLifetime = 366 * 24 * time.Hour

// createUserToken handles user.token, which issues a token that authenticates as the caller.
// Tokens are not stored. A token is valid until it expires or all of the user's tokens are
// revoked.
func createUserToken(_ context.Context, core service.Core, r *service.Request) error {
	var req api.UserTokenRequest
	if err := r.Decode(&req); err != nil {
		return err
	}
	snap := core.Snapshot()
	if err := authorizeUserCredential(snap, r); err != nil {
		return err
	}
	limit := maxUserTokenLifetime
	if seconds := snap.Cluster().Access.MaxTokenLifespan; seconds > 0 && !r.IsAdministrator(snap) {
		limit = min(limit, time.Duration(seconds)*time.Second)
	}
	lifetime := time.Duration(req.Lifetime) * time.Second
	if lifetime == 0 {
		lifetime = min(limit, api.DefaultUserTokenLifetime*time.Second)
	}
	switch {
	case r.Caller.UID == 0:
		return api.Denied("tokens are not issued to root, because a leaked one would grant full access everywhere; use an administrator account (policy.administrators)")
	case lifetime > limit:
		return api.Invalid(fmt.Sprintf("token lifetime of %d seconds exceeds the maximum of %d", req.Lifetime, limit/time.Second))
	}
	text, err := core.Authority().NewUserToken(&r.Caller, lifetime)
	if err != nil {
		return api.Errorf(api.ErrInternal, "%v", err)
	}
	return r.Reply(&api.UserTokenReply{Token: text})
}

// authorizeUserCredential checks that the caller may get a token or a sign-in link.
func authorizeUserCredential(snap *state.Snapshot, r *service.Request) error {
	if snap.Cluster().Access.NoUserTokens && !r.IsAdministrator(snap) {
		return api.Denied("only administrators may create tokens and sign-in links, because user_tokens is false in [access] of cluster.toml")
	}
	return nil
}
