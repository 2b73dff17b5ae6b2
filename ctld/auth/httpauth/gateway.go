package httpauth

import (
	"net/http"
	"regexp"

	"muster/api"
	"muster/api/identity"
	"muster/internal/wire"
)

var (
	labelPattern     = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,62}$`)
	challengePattern = regexp.MustCompile(`^[0-9a-f]{64}$`)
)

// RegisterGateway adds the page that sends a signed-in browser to a service's origin with an api.GatewayGrant, which id
// signs. The destination comes from the configuration, so the page cannot redirect anywhere else.
func (a *Authenticator) RegisterGateway(mux *http.ServeMux, id *identity.Identity, reject ErrorWriter) {
	mux.Handle("GET /auth/gateway/{label}/{challenge}", a.Require(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		location, err := a.grantLocation(r, id)
		if err != nil {
			reject(w, r, http.StatusBadRequest, &api.Error{Kind: api.ErrInvalid, Text: err.Error()})
			return
		}
		http.Redirect(w, r, location, http.StatusSeeOther)
	}), reject))
}

func (a *Authenticator) grantLocation(r *http.Request, id *identity.Identity) (string, error) {
	session := a.session(a.credentialsOf(r).cookie)
	snap := a.cfg.Cluster.Snapshot() // at least as recent as the session
	gateway := &snap.Cluster().Gateway
	grant := &api.GatewayGrant{Label: r.PathValue("label"), Challenge: r.PathValue("challenge"), Index: snap.Index(), Issued: a.cfg.Cluster.Now()}
	switch {
	case session == nil:
		return "", api.Invalid("the request has no session cookie; programs send their token to the service itself")
	case !gateway.HasOrigins():
		return "", api.Invalid("browsers cannot use services, because gateway.url in cluster.toml has no wildcard")
	case !labelPattern.MatchString(grant.Label) || !challengePattern.MatchString(grant.Challenge):
		return "", api.Invalid("malformed link; open the service's address again")
	}
	grant.User = session.Owner
	grant.SignIn = api.SignInID(session.SignIn)
	grant.Expires = session.Expires
	code, err := id.SignStatement(identity.GatewayGrant, wire.Encode(nil, grant))
	return gateway.Address(grant.Label) + api.GatewaySignInPath + "?code=" + code, err
}
