package admin

import (
	"context"
	"fmt"
	"time"

	"muster/api"
	"muster/ctld/service"
)

// longestUserToken bounds how long a token speaks for a user.
const longestUserToken = 366 * 24 * time.Hour

// userToken makes a token that speaks for the caller: user.token. Nothing is kept of
// it; it runs out, or all tokens of the user are revoked.
func userToken(_ context.Context, core service.Core, r *service.Request) error {
	var q api.UserTokenRequest
	if err := r.Decode(&q); err != nil {
		return err
	}
	if q.Lifetime == 0 {
		q.Lifetime = api.DefaultUserToken
	}
	life := time.Duration(q.Lifetime) * time.Second
	switch {
	case r.Caller.UID == 0:
		return api.Denied("root gets no token: whoever finds it would have all rights everywhere; use one of an administrator (policy.administrators)")
	case life > longestUserToken:
		return api.Invalid(fmt.Sprintf("a token for %d seconds: want at most %d", q.Lifetime, longestUserToken/time.Second))
	}
	text, err := core.Authority().UserToken(&r.Caller, life)
	if err != nil {
		return api.Errorf(api.ErrInternal, "%v", err)
	}
	return r.Answer(&api.UserTokenReply{Token: text})
}
