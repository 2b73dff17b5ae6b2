package gateway

import (
	"context"
	"crypto/sha256"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/internal/httpserver"
	"muster/internal/nss"
	"muster/job"
)

const (
	// recheckInterval is how long a verified signature and user are remembered, and how often the credential of an open
	// request is checked again. Revocations apply to new requests at once.
	recheckInterval = 5 * time.Second
	maxVerified     = 4096
)

// caller is the holder of a credential: a user's token, a browser's cookie or a key. It is immutable.
type caller struct {
	credential string
	isKey      bool
	hash       [32]byte          // of a key
	user       job.Owner         // unless isKey
	grant      *api.GatewayGrant // for a browser
	verifiedAt time.Time
}

// budgetOwner returns whom to charge for a request. The keys of a service cannot use up the share of its owner, and an
// owner gains little from having many services. A service's pages control the browsers that visit them, and can obtain
// a visitor's grant for that service, so such a grant spends nothing of the visitor's own share.
func (c *caller) budgetOwner(route *api.Route) (client, group string) {
	switch {
	case c.isKey:
		return "service " + route.Label, route.Owner
	case c.grant != nil && c.user.UID != route.OwnerUID:
		return "user " + c.user.User + " at service " + route.Label, route.Owner
	}
	return "user " + c.user.User, c.user.User
}

// authorize returns the route of a label if the caller may use it. No refusal reveals whether the label exists.
func (t *table) authorize(c *caller, label string, now time.Time) (*api.Route, *refusal) {
	route := t.lookUp(label)
	switch {
	case !c.isKey && t.hasEnded(c, now):
		return nil, refuse(http.StatusUnauthorized, "the credential has been revoked")
	case route != nil && c.mayUse(route, now):
		return route, nil
	case c.isKey:
		return nil, refuse(http.StatusUnauthorized, "the key is not valid for this address, or has expired")
	}
	return nil, refuse(http.StatusNotFound, "%s does not exist, or is not shared with user %s", label, c.user.User)
}

func (c *caller) mayUse(route *api.Route, now time.Time) bool {
	if c.isKey {
		return slices.ContainsFunc(route.Keys, func(k api.RouteKey) bool { return k.Hash == c.hash && now.Before(k.Expires.Std()) })
	}
	_, isShared := slices.BinarySearch(route.Users, c.user.User)
	return isShared || c.user.UID == route.OwnerUID
}

// authenticator identifies callers. It is safe for concurrent use.
type authenticator struct {
	identity   *identity.Identity
	lookUpUser func(context.Context, string) (nss.User, error)
	table      *table

	mu       sync.Mutex
	verified map[credentialKey]*caller
	redeemed map[string]time.Time // challenges of the codes that were used within codeLifetime
	sweptAt  time.Time
}

type credentialKey struct {
	text     string
	isCookie bool
}

func newAuthenticator(cfg Config, t *table) *authenticator {
	return &authenticator{identity: cfg.Identity, lookUpUser: cfg.LookUpUser, table: t, verified: map[credentialKey]*caller{}, redeemed: map[string]time.Time{}}
}

// authenticate returns the caller of a request. A valid cookie comes first, because pages such as JupyterLab's send an
// Authorization header of their own.
func (a *authenticator) authenticate(r *http.Request, to *target) (*caller, *refusal) {
	if cookie := readCookie(r, to, sessionCookie); cookie != "" {
		c, refused := a.verify(r.Context(), credentialKey{text: cookie, isCookie: true})
		switch {
		case refused != nil && refused.status != http.StatusUnauthorized:
			return nil, refused
		case refused != nil || c.grant.Label != to.label || a.table.hasEnded(c, time.Now()):
		case httpserver.IsCrossOrigin(r, to.origin):
			return nil, refuse(http.StatusForbidden, "a page of another origin may not use this service's cookie")
		default:
			return c, nil
		}
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	token = strings.TrimSpace(token)
	switch {
	case !strings.EqualFold(scheme, "Bearer") || token == "":
		return nil, refuse(http.StatusUnauthorized, "send a key of the service, or a token from `scontrol token`, in the header Authorization: Bearer")
	case strings.HasPrefix(token, api.ServiceKeyPrefix):
		return &caller{credential: token, isKey: true, hash: sha256.Sum256([]byte(token))}, nil
	}
	return a.verify(r.Context(), credentialKey{text: token})
}

// verify checks the signature and the user of a token or cookie.
func (a *authenticator) verify(ctx context.Context, key credentialKey) (*caller, *refusal) {
	now := time.Now()
	a.mu.Lock()
	c := a.verified[key]
	a.mu.Unlock()
	if c != nil && now.Sub(c.verifiedAt) < recheckInterval {
		return c, nil
	}
	c = &caller{credential: key.text, verifiedAt: now}
	parse := a.parseToken
	if key.isCookie {
		parse = a.parseCookie
	}
	if err := parse(c); err != nil {
		return nil, refuse(http.StatusUnauthorized, "the bearer token is neither a key of this service nor a valid token from `scontrol token`: %.200v", err)
	}
	if refused := a.checkUser(ctx, c.user.User, c.user.UID); refused != nil {
		return nil, refused
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.verified) >= maxVerified {
		clear(a.verified)
	}
	a.verified[key] = c
	return c, nil
}

// checkUser refuses the credentials of a user who no longer exists. The keys of a service are its owner's.
func (a *authenticator) checkUser(ctx context.Context, name string, uid uint32) *refusal {
	switch user, err := a.lookUpUser(ctx, name); {
	case errors.Is(err, nss.ErrUnknown) || err == nil && user.UID != uid:
		return refuse(http.StatusUnauthorized, "the gateway's name service has no user %s with UID %d", name, uid)
	case err != nil:
		return refuse(http.StatusServiceUnavailable, "look up user %s: %v", name, err)
	}
	return nil
}

func (a *authenticator) parseToken(c *caller) error {
	user, err := a.identity.VerifyUserToken(c.credential, c.verifiedAt)
	c.user = job.Owner{UID: user.UID, User: user.Name}
	for _, from := range user.Origin {
		c.user.Origin = append(c.user.Origin, job.Credential{Role: from.Role, Name: from.Name, Issued: job.Time(from.Issued)})
	}
	return err
}

// isStillAllowed reports whether an open request may continue. It may finish after its service has been deleted, and
// while the name service is unavailable.
func (a *authenticator) isStillAllowed(ctx context.Context, c *caller, label string) bool {
	route := a.table.lookUp(label)
	var refused *refusal
	switch {
	case !c.isKey:
		_, refused = a.verify(ctx, credentialKey{text: c.credential, isCookie: c.grant != nil})
	case route != nil:
		refused = a.checkUser(ctx, route.Owner, route.OwnerUID)
	}
	if refused != nil && refused.status == http.StatusUnauthorized || a.table.hasEnded(c, time.Now()) {
		return false
	}
	return route == nil || c.mayUse(route, time.Now())
}

// cancelWhenRefused calls cancel once the caller has lost access. It returns when ctx is done.
func (a *authenticator) cancelWhenRefused(ctx context.Context, cancel context.CancelFunc, c *caller, label string) {
	for a.isStillAllowed(ctx, c, label) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(recheckInterval):
		}
	}
	cancel()
}
