package gateway

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/internal/wire"
)

// A browser signs in to each service's origin separately:
//
//  1. startSignIn keeps a random verifier in the flow cookie, and sends the browser to the web interface with its hash.
//  2. The web interface sends it back with a code: a signed api.GatewayGrant that names the user, the origin and that hash.
//  3. finishSignIn puts the verifier and the code into the session cookie.
//
// A code is therefore useless in any other browser, whether it was stolen or planted. Any gateway can check the cookie.
//
// Browsers send cookies to all ports of a host. With HTTPS, a server on another port lacks the certificate. Below localhost
// it needs none, so there the web interface first moves the browser to a host name that derives from its session's secret.
const (
	cookiePrefix  = "muster_"
	sessionCookie = cookiePrefix + "gateway"
	flowCookie    = cookiePrefix + "gateway_flow"

	flowLifetime = 30 * time.Minute
	// codeLifetime includes the difference between the clocks of controllers and gateways.
	codeLifetime = 2 * time.Minute
	// maxNextBytes keeps the flow cookie within what browsers store.
	maxNextBytes = 2048
)

func (a *authenticator) startSignIn(w http.ResponseWriter, r *http.Request, to *target) *refusal {
	web := a.table.currentSettings().WebURL
	if web == "" {
		return refuse(http.StatusServiceUnavailable, "browsers sign in at the web interface, but no controller serves it")
	}
	verifier, _ := readFlow(r, to) // another tab may be signing in
	verifier = cmp.Or(verifier, rand.Text())
	next := r.URL.RequestURI()
	if len(next) > maxNextBytes {
		next = "/"
	}
	writeCookie(w, to, flowCookie, verifier+"."+base64.RawURLEncoding.EncodeToString([]byte(next)), flowLifetime)
	location := web + "/gateway/" + to.label + "/" + challengeOf(verifier)
	if to.needsHostKey {
		location += "?" + url.Values{"host_key": {to.hostKey}, "next": {next}}.Encode()
	}
	redirect(w, location)
	return nil
}

func (a *authenticator) finishSignIn(w http.ResponseWriter, r *http.Request, to *target) *refusal {
	verifier, next := readFlow(r, to)
	cookie := verifier + "." + r.URL.Query().Get("code")
	c, refused := a.verify(r.Context(), credentialKey{text: cookie, isCookie: true})
	if refused != nil && refused.status != http.StatusUnauthorized {
		return refused
	}
	now := time.Now()
	if refused != nil || c.grant.Label != to.label || !a.redeem(c.grant, now) {
		if current, _ := a.authenticate(r, to); current == nil { // otherwise another tab was faster
			return refuse(http.StatusForbidden, "the sign-in has expired or was started in another browser; open %s again", to.origin)
		}
		redirect(w, to.origin+"/")
		return nil
	}
	writeCookie(w, to, flowCookie, "", -time.Second)
	lifetime := time.UnixMilli(int64(c.grant.Expires)).Sub(now)
	writeCookie(w, to, sessionCookie, cookie, lifetime)
	if to.isHTTPS { // so that the user cannot accept the false certificate of another port
		w.Header().Set("Strict-Transport-Security", fmt.Sprintf("max-age=%d", lifetime/time.Second))
	}
	redirect(w, to.origin+next)
	return nil
}

// redeem reports whether the code of a grant is recent and is used for the first time.
func (a *authenticator) redeem(grant *api.GatewayGrant, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now.Sub(a.sweptAt) > codeLifetime {
		a.sweptAt = now
		maps.DeleteFunc(a.redeemed, func(_ string, expires time.Time) bool { return now.After(expires) })
	}
	expires := time.UnixMilli(int64(grant.Issued)).Add(codeLifetime)
	if _, isUsed := a.redeemed[grant.Challenge]; isUsed || now.After(expires) {
		return false
	}
	a.redeemed[grant.Challenge] = expires
	return true
}

func (a *authenticator) parseCookie(c *caller) error {
	verifier, code, _ := strings.Cut(c.credential, ".")
	message, err := a.identity.VerifyStatement(identity.GatewayGrant, code)
	if err != nil {
		return err
	}
	c.grant = new(api.GatewayGrant)
	if err := wire.Decode(message, c.grant); err != nil {
		return err
	}
	if verifier == "" || challengeOf(verifier) != c.grant.Challenge {
		return errors.New("the grant is for another browser")
	}
	c.user = c.grant.User
	return nil
}

func challengeOf(verifier string) string {
	sum := sha256.Sum256([]byte(verifier))
	return hex.EncodeToString(sum[:])
}

// readFlow returns the verifier of a sign-in in progress, or "", and the path to return to.
func readFlow(r *http.Request, to *target) (verifier, next string) {
	verifier, encoded, _ := strings.Cut(readCookie(r, to, flowCookie), ".")
	path, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || !strings.HasPrefix(string(path), "/") { // anything else could extend the origin's host
		return verifier, "/"
	}
	return verifier, string(path)
}

// cookieName adds the __Host- prefix, which keeps the pages of other services from setting the cookie.
func cookieName(to *target, name string) string {
	if to.isHTTPS {
		return "__Host-" + name
	}
	return name
}

// readCookie returns the value of a cookie, or "".
func readCookie(r *http.Request, to *target, name string) string {
	cookie, err := r.Cookie(cookieName(to, name))
	if err != nil || !to.hasCookies() {
		return ""
	}
	return cookie.Value
}

// writeCookie sets a cookie for the target's host only, or deletes it if lifetime is negative.
func writeCookie(w http.ResponseWriter, to *target, name, value string, lifetime time.Duration) {
	if !to.hasCookies() {
		return
	}
	http.SetCookie(w, &http.Cookie{
		Name: cookieName(to, name), Value: value, Path: "/", MaxAge: int(lifetime / time.Second),
		HttpOnly: true, Secure: to.isHTTPS, SameSite: http.SameSiteLaxMode,
	})
}
