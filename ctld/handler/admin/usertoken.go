package admin

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// maxUserTokenLifetime is the maximum lifetime of a user token.
const maxUserTokenLifetime = 366 * 24 * time.Hour

// Each user may create credentials at this rate, which bounds the audit records that the user can cause.
const (
	credentialsPerSecond = 1
	credentialBurst      = 100
)

// credentialIssuer creates user tokens, sign-in links and sessions. It is safe for concurrent use.
type credentialIssuer struct {
	mu      sync.Mutex
	buckets map[uint32]*rate.Limiter // by UID
}

// admit returns an api.ErrBusy error if the user creates credentials too quickly.
func (i *credentialIssuer) admit(uid uint32, now time.Time) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.buckets == nil {
		i.buckets = map[uint32]*rate.Limiter{}
	}
	if i.buckets[uid] == nil {
		maps.DeleteFunc(i.buckets, func(_ uint32, b *rate.Limiter) bool { return b.TokensAt(now) >= credentialBurst })
		i.buckets[uid] = rate.NewLimiter(credentialsPerSecond, credentialBurst)
	}
	if !i.buckets[uid].AllowN(now, 1) {
		return api.Errorf(api.ErrBusy, "a user may create %d token or sign-in a second, after a burst of %d; reuse a token until it expires",
			credentialsPerSecond, credentialBurst)
	}
	return nil
}

// createUserToken handles user.token, which issues a token that authenticates as the caller.
// Tokens are audited but not stored. A token is valid until it expires or its origin is revoked.
func (i *credentialIssuer) createUserToken(ctx context.Context, core service.Core, r *service.Request, req *api.UserTokenRequest) (*api.UserTokenReply, error) {
	snap := core.Snapshot()
	if err := authorizeUserCredential(snap, r); err != nil {
		return nil, err
	}
	limit := credentialLifespan(snap, r, maxUserTokenLifetime)
	lifetime := time.Duration(req.Lifetime) * time.Second
	if lifetime == 0 {
		lifetime = min(limit, api.DefaultUserTokenLifetime*time.Second)
	}
	switch {
	case r.Caller.UID == 0:
		return nil, api.Denied("tokens are not issued to root, because a leaked one would grant full access everywhere; use an administrator account (policy.administrators)")
	case lifetime > limit:
		return nil, api.Invalid(fmt.Sprintf("token lifetime of %d seconds exceeds the maximum of %d", req.Lifetime, limit/time.Second))
	}
	if err := i.admit(r.Caller.UID, core.Now().Std()); err != nil {
		return nil, err
	}
	owner := &job.Owner{UID: r.Caller.UID, User: r.Caller.User, Origin: newOrigin(core, r)}
	r.RequestID = state.RequestID{} // a retry yields another token, which needs its own record
	if err := r.RecordAudit(ctx, core, "scontrol token", 0, state.UserCredentialPart("user token", owner, core.Now().Add(lifetime))); err != nil {
		return nil, err
	}
	text, err := core.Authority().NewUserToken(owner, lifetime)
	if err != nil {
		return nil, api.Errorf(api.ErrInternal, "%v", err)
	}
	return &api.UserTokenReply{Token: text}, nil
}

// authorizeUserCredential checks that the caller may get a token or a sign-in link.
func authorizeUserCredential(snap *state.Snapshot, r *service.Request) error {
	if len(r.Caller.User) > service.MaxTextLen {
		return api.Invalid(fmt.Sprintf("the user name exceeds the limit of %d bytes", service.MaxTextLen))
	}
	if snap.Cluster().Access.NoUserTokens && !r.IsAdministrator(snap) {
		return api.Denied("only administrators may create tokens and sign-in links, because user_tokens is false in [access] of cluster.toml")
	}
	return nil
}

// credentialLifespan returns limit, or max_token_lifespan if that is shorter and applies to the caller.
func credentialLifespan(snap *state.Snapshot, r *service.Request, limit time.Duration) time.Duration {
	if seconds := snap.Cluster().Access.MaxTokenLifespan; seconds > 0 && !r.IsAdministrator(snap) {
		return min(limit, time.Duration(seconds)*time.Second)
	}
	return limit
}

// newOrigin returns the origin of a credential that the caller creates now.
func newOrigin(core service.Core, r *service.Request) job.Origin {
	name := r.Caller.User
	issued := max(core.Authority().WallClock(), core.Snapshot().Trust().RevokedThrough(job.RoleUser, name)+1)
	return r.Caller.Origin.With(job.Credential{Role: job.RoleUser, Name: name, Issued: issued})
}
