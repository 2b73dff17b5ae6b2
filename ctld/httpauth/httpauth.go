// Package httpauth authenticates the HTTP requests of the REST API and the web UI.
package httpauth

import (
	"cmp"
	"net/http"
	"strings"

	"muster/api"
	"muster/api/identity"
	"muster/ctld/gateway"
	"muster/internal/clock"
)

// Authenticator identifies the users of HTTP requests.
type Authenticator struct {
	Identity  *identity.Identity
	Clock     clock.Clock
	Transport gateway.Transport
}

// ErrorWriter writes an error response in the format of an API.
type ErrorWriter func(w http.ResponseWriter, r *http.Request, status int, err *api.Error)

// Require passes authenticated requests to next, with a gateway.Client in their context, and rejects all
// others.
func (a *Authenticator) Require(next http.Handler, reject ErrorWriter) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token := cmp.Or(r.Header.Get("X-SLURM-USER-TOKEN"), strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
		user, _, err := a.Identity.VerifyUserToken(token, a.Clock.Now())
		if err != nil {
			reject(w, r, http.StatusUnauthorized, &api.Error{Kind: api.ErrDenied, Text: "Authentication failure", Hint: err.Error()})
			return
		}
		caller := api.Caller{UID: user.UID, GID: user.GID, User: user.Name, Group: user.Group, Groups: user.Groups, GroupNames: user.GroupNames}
		next.ServeHTTP(w, r.WithContext(gateway.NewContext(r.Context(), &gateway.Client{Caller: caller, Transport: a.Transport})))
	})
}
