package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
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

// credentialIssuer creates user tokens, service keys, sign-in links and sessions. It is safe for concurrent use.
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

// createUserToken handles user.token, which issues a token that authenticates as the caller, or a key that opens one of
// the caller's services. Either is valid until it expires or its origin is revoked. Tokens are audited but not stored.
func (i *credentialIssuer) createUserToken(ctx context.Context, core service.Core, r *service.Request, req *api.UserTokenRequest) (*api.UserTokenReply, error) {
	snap := core.Snapshot()
	if err := authorizeUserCredential(snap, r); err != nil {
		return nil, err
	}
	limit := credentialLifespan(snap, r, maxUserTokenLifetime)
	lifetime := time.Duration(req.Lifetime) * time.Second
	if req.Key != nil {
		lifetime = cmp.Or(lifetime, limit)
	}
	lifetime = cmp.Or(lifetime, min(limit, api.DefaultUserTokenLifetime*time.Second))
	switch {
	case r.Caller.UID == 0 && req.Key == nil:
		return nil, api.Denied("tokens are not issued to root, because a leaked one would grant full access everywhere; use an administrator account (policy.administrators)")
	case lifetime > limit:
		return nil, api.Invalid(fmt.Sprintf("token lifetime of %d seconds exceeds the maximum of %d", req.Lifetime, limit/time.Second))
	}
	if err := i.admit(r.Caller.UID, core.Now().Std()); err != nil {
		return nil, err
	}
	owner := &job.Owner{UID: r.Caller.UID, User: r.Caller.User, Origin: r.NewOrigin(core)}
	expires := core.Now().Add(lifetime)
	if req.Key != nil {
		isRenewable := req.Lifetime == 0 && snap.RenewsKeys()
		return &api.UserTokenReply{Expires: expires}, storeServiceKey(ctx, core, r, req.Key, owner, expires, isRenewable)
	}
	r.RequestID = state.RequestID{} // a retry yields another token, which needs its own record
	if err := r.RecordAudit(ctx, core, "scontrol token", 0, state.UserCredentialPart("user token", owner, expires)); err != nil {
		return nil, err
	}
	text, err := core.Authority().NewUserToken(owner, lifetime, snap.Version())
	if err != nil {
		return nil, api.Errorf(api.ErrInternal, "%v", err)
	}
	return &api.UserTokenReply{Token: text, Expires: expires}, nil
}

var keyName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$`)

// storeServiceKey adds a key to its service, so that it can also be revoked by itself.
func storeServiceKey(ctx context.Context, core service.Core, r *service.Request, req *api.ServiceKeyRequest, owner *job.Owner, expires job.Time, isRenewable bool) error {
	if !keyName.MatchString(req.Name) {
		return api.Invalid(fmt.Sprintf("invalid key name %.64q: want up to 64 letters, digits and any of ._@-", req.Name))
	}
	if core.Snapshot().ServiceByName(owner.UID, req.Service) == nil {
		return api.Errorf(api.ErrNotFound, "user %.64s has no service named %.64q; see muster service list", owner.User, req.Service)
	}
	key := &state.ServiceKey{Name: req.Name, Hash: req.Hash, Origin: owner.Origin, Expires: expires, IsRenewable: isRenewable}
	line := new(service.CommandLine).Add("muster", "service", "key", "create", req.Service, req.Name).String()
	result, err := r.Propose(ctx, core, r.NewAuditedEnvelope(core, &state.ChangeService{UID: owner.UID, Name: req.Service, AddKey: key}, line))
	if err := cmp.Or(err, service.ResultError(result)); err != nil {
		return err
	}
	part := state.UserCredentialPart("service key", owner, expires)
	if isRenewable {
		part.AddChange("RenewedByUse", "", "true")
	}
	return r.RecordAudit(ctx, core, line, 1, part)
}

// authorizeUserCredential checks that the caller may get a token, a service key or a sign-in link.
func authorizeUserCredential(snap *state.Snapshot, r *service.Request) error {
	if len(r.Caller.User) > service.MaxTextLen {
		return api.Invalid(fmt.Sprintf("the user name exceeds the limit of %d bytes", service.MaxTextLen))
	}
	if snap.Cluster().Access.NoUserTokens && !r.IsAdministrator(snap) {
		return api.Denied("only administrators may create tokens, service keys and sign-in links, because user_tokens is false in [access] of cluster.toml")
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
