package httpauth

import (
	"net/http"
	"regexp"
	"strings"

	"muster/api"
	"muster/api/identity"
	"muster/api/pages"
	"muster/internal/wire"
)

var (
	labelPattern     = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,62}$`)
	challengePattern = regexp.MustCompile(`^[0-9a-f]{64}$`)
)

// RegisterGateway adds the operation that sends a signed-in browser to a service's origin with an api.GatewayGrant, which id
// signs. The destination comes from the configuration, so it cannot lead anywhere else.
func (a *Authenticator) RegisterGateway(mux *http.ServeMux, id *identity.Identity, reject ErrorWriter) {
	mux.Handle("POST /api/v1/session/gateway", a.Require(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		location, err := a.grantLocation(r, id)
		if err != nil {
			reject(w, r, http.StatusBadRequest, &api.Error{Kind: api.ErrInvalid, Text: err.Error()})
			return
		}
		writeJSON(w, pages.GatewaySignIn{URL: location})
	}), reject))
}

func (a *Authenticator) grantLocation(r *http.Request, id *identity.Identity) (string, error) {
	var req pages.GatewaySignInRequest
	if err := readJSON(r, &req); err != nil {
		return "", err
	}
	secret := a.credentialsOf(r).session
	session := a.session(secret)
	snap := a.cfg.Cluster.Snapshot() // at least as recent as the session
	gateway := &snap.Cluster().Gateway
	grant := &api.GatewayGrant{Label: req.Label, Challenge: req.Challenge, Index: snap.Index(), Issued: a.cfg.Cluster.Now()}
	switch {
	case session == nil:
		return "", api.Invalid("the request has no session; programs send their token to the service itself")
	case !gateway.HasOrigins():
		return "", api.Invalid("browsers cannot use services, because gateway.url in cluster.toml has no wildcard")
	case !labelPattern.MatchString(grant.Label) || !challengePattern.MatchString(grant.Challenge):
		return "", api.Invalid("malformed link; open the service's address again")
	}
	hostKey := ""
	if gateway.NeedsHostKey() {
		hostKey = derive("host key "+grant.Label, secret)
	}
	origin := gateway.KeyedAddress(grant.Label, hostKey)
	if req.HostKey != hostKey { // others may know the name from which the browser came, so it starts again at its own
		return origin + "/" + strings.TrimPrefix(req.Next, "/"), nil
	}
	grant.User = session.Owner
	grant.SignIn = api.SignInID(session.SignIn)
	grant.Expires = session.Expires
	code, err := id.SignStatement(identity.GatewayGrant, wire.Encode(nil, grant))
	return origin + api.GatewaySignInPath + "?code=" + code, err
}
