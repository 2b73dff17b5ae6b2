package admin

import (
	"cmp"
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
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// maxSessionBytes bounds the size of a session, which is mostly its user's groups.
const maxSessionBytes = 16 << 10

// createWebLink handles web.link, which registers a one-time sign-in link for the caller.
func createWebLink(ctx context.Context, core service.Core, r *service.Request) error {
	var req api.WebLinkRequest
	if err := r.Decode(&req); err != nil {
		return err
	}
	if err := authorizeUserCredential(core.Snapshot(), r); err != nil {
		return err
	}
	link := &state.WebSession{Ticket: req.Ticket, Expires: core.Now().Add(api.WebLinkLifetime)}
	if err := startSession(ctx, core, r, &state.WebSessionChange{Start: link}); err != nil {
		return err
	}
	cfg := &core.Snapshot().Cluster().HTTP
	reply := &api.WebLinkReply{URL: cfg.PublicURL}
	for _, c := range core.Controllers() {
		if c.Up {
			reply.URL = cmp.Or(reply.URL, service.WebURL(cfg, c))
		} else {
			reply.Down = append(reply.Down, service.WebURL(cfg, c))
		}
	}
	return r.Reply(reply)
}

// changeWebSession handles web.session. The calling controller has authenticated the browser.
func changeWebSession(ctx context.Context, core service.Core, r *service.Request) error {
	var req api.WebSessionRequest
	if err := r.Decode(&req); err != nil {
		return err
	}
	if req.End != (state.SecretHash{}) {
		return commitSession(ctx, core, r, &state.WebSessionChange{End: req.End})
	}
	lifetime := time.Duration(core.Snapshot().Cluster().HTTP.SessionLifetime) * time.Second
	session := &state.WebSession{Cookie: req.Cookie, Ticket: req.Ticket, Expires: core.Now().Add(lifetime)}
	return startSession(ctx, core, r, &state.WebSessionChange{Start: session, Redeem: req.Redeem})
}

// startSession commits a change that starts a session for the caller.
func startSession(ctx context.Context, core service.Core, r *service.Request, change *state.WebSessionChange) error {
	c := &r.Caller
	change.Start.Owner = job.Owner{UID: c.UID, GID: c.GID, User: c.User, Group: c.Group, Groups: c.Groups, GroupNames: c.GroupNames}
	if size := len(wire.Encode(nil, change.Start)); size > maxSessionBytes {
		return api.Errorf(api.ErrInvalid, "the user's name and groups take %d bytes, which exceeds the limit of %d for a session", size, maxSessionBytes)
	}
	return commitSession(ctx, core, r, change)
}

func commitSession(ctx context.Context, core service.Core, r *service.Request, change *state.WebSessionChange) error {
	result, err := r.Propose(ctx, core, r.NewEnvelope(core, &state.ChangeTrust{Session: change}))
	if err != nil {
		return err
	}
	return service.ResultError(result)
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
