package admin

import (
	"context"
	"fmt"
	"time"

	"muster/api"
	"muster/ctld/service"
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
	if req.Lifetime == 0 {
		req.Lifetime = api.DefaultUserTokenLifetime
	}
	lifetime := time.Duration(req.Lifetime) * time.Second
	switch {
	case r.Caller.UID == 0:
		return api.Denied("tokens are not issued to root, because a leaked one would grant full access everywhere; use an administrator account (policy.administrators)")
	case lifetime > maxUserTokenLifetime:
		return api.Invalid(fmt.Sprintf("token lifetime of %d seconds exceeds the maximum of %d", req.Lifetime, maxUserTokenLifetime/time.Second))
	}
	text, err := core.Authority().NewUserToken(&r.Caller, lifetime)
	if err != nil {
		return api.Errorf(api.ErrInternal, "%v", err)
	}
	return r.Reply(&api.UserTokenReply{Token: text})
}
