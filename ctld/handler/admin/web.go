package admin

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"regexp"
	"slices"
	"time"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// createWebLink handles web.link, which registers a one-time sign-in link for the caller.
func (i *credentialIssuer) createWebLink(ctx context.Context, core service.Core, r *service.Request, req *api.WebLinkRequest) (*api.WebLinkReply, error) {
	if err := authorizeUserCredential(core.Snapshot(), r); err != nil {
		return nil, err
	}
	link := &state.WebSession{Ticket: req.Ticket, Expires: core.Now().Add(api.WebLinkLifetime)}
	link.Owner = job.Owner{UID: r.Caller.UID, User: r.Caller.User, Origin: r.NewOrigin(core)}
	if err := i.startSession(ctx, core, r, &state.WebSessionChange{Start: link}, "muster web"); err != nil {
		return nil, err
	}
	cfg := &core.Snapshot().Cluster().HTTP
	reply := &api.WebLinkReply{URL: service.SignInURL(cfg, core.Controllers())}
	for _, c := range core.Controllers() {
		if !c.Up {
			reply.Down = append(reply.Down, service.WebURL(cfg, c))
		}
	}
	return reply, nil
}

// changeWebSession handles web.session. The calling controller has authenticated the browser.
func (i *credentialIssuer) changeWebSession(ctx context.Context, core service.Core, r *service.Request, req *api.WebSessionRequest) (*api.WebSessionReply, error) {
	if req.End != (state.SecretHash{}) {
		return nil, commitTrust(ctx, core, r, &state.ChangeTrust{Session: &state.WebSessionChange{End: req.End}}, "")
	}
	snap := core.Snapshot()
	lifetime := time.Duration(snap.Cluster().HTTP.SessionLifetime) * time.Second
	if !r.Caller.Origin.Includes(job.RoleProvider, snap.Cluster().HTTP.OIDC.Issuer) {
		if req.Redeem == (state.SecretHash{}) {
			return nil, api.Denied("the identity provider has changed; sign in again")
		}
		lifetime = credentialLifespan(snap, r, lifetime)
	}
	session := &state.WebSession{Secret: req.Secret, Ticket: req.Ticket, Expires: core.Now().Add(lifetime)}
	session.Owner = job.Owner{UID: r.Caller.UID, User: r.Caller.User, Origin: r.Caller.Origin}
	if err := i.startSession(ctx, core, r, &state.WebSessionChange{Start: session, Redeem: req.Redeem}, "sign in"); err != nil {
		return nil, err
	}
	return &api.WebSessionReply{Lifetime: uint32(lifetime / time.Second)}, nil
}

// startSession commits a change that starts a session or creates a link.
func (i *credentialIssuer) startSession(ctx context.Context, core service.Core, r *service.Request, change *state.WebSessionChange, commandLine string) error {
	if err := i.admit(r.Caller.UID, core.Now().Std()); err != nil {
		return err
	}
	return commitTrust(ctx, core, r, &state.ChangeTrust{Session: change}, commandLine)
}

var portalNamePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// newPortalToken validates a request for a portal token, and returns the token's text and record.
func newPortalToken(req *api.TokenRequest, expires job.Time) (string, *state.JoinToken, error) {
	switch {
	case !portalNamePattern.MatchString(req.Portal):
		return "", nil, api.Invalid(fmt.Sprintf("portal name %q: want --name with up to 64 letters, digits, '.', '_' or '-'", req.Portal))
	case req.Names != "" || req.Uses != 0:
		return "", nil, api.Invalid("--names and --uses apply only to join tokens; restrict a portal token with --user and --subnet")
	case slices.Contains(req.Users, "root") || slices.Contains(req.Users, ""):
		return "", nil, api.Invalid("a portal can act only for named users other than root")
	case req.Privileged && len(req.Users) == 0:
		return "", nil, api.Invalid("--privileged needs --user, or the portal could act as any administrator")
	}
	var id [8]byte
	rand.Read(id[:])
	text := api.NewPortalToken(expires.Std())
	hash := sha256.Sum256([]byte(text))
	return text, &state.JoinToken{
		ID: binary.BigEndian.Uint64(id[:]), Hash: hash[:], Role: api.PortalRole, Subnets: req.Subnets, Expires: expires,
		Portal: req.Portal, Users: req.Users, Privileged: req.Privileged,
	}, nil
}
