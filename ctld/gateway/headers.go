package gateway

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"muster/internal/httpserver"
)

// removeCredentials removes everything from a request's header that identifies the caller to Muster.
func removeCredentials(h http.Header, to *target, c *caller) {
	h.Del("Authorization")
	h.Del("X-Slurm-User-Token")
	if !strings.EqualFold(h.Get("Upgrade"), "websocket") { // after h2c, later requests would pass with their credentials
		h.Del("Upgrade")
		h.Del("Connection")
	}
	var kept []string
	for _, line := range h.Values("Cookie") {
		for pair := range strings.SplitSeq(line, ";") {
			if to.hasOrigin() && !isReservedCookie(pair) {
				kept = append(kept, strings.TrimSpace(pair))
			}
		}
	}
	h.Del("Cookie")
	if len(kept) > 0 {
		h.Set("Cookie", strings.Join(kept, "; "))
	}
	for name, values := range h { // some clients repeat their key in X-Api-Key
		if slices.ContainsFunc(values, func(value string) bool { return strings.Contains(value, c.credential) }) {
			delete(h, name)
		}
	}
}

// isReservedCookie reports whether a NAME=VALUE pair is one of Muster's. That includes a cookie without a name, whose
// value browsers send in the place of the pair.
func isReservedCookie(pair string) bool {
	name, _, hasValue := strings.Cut(pair, "=")
	name = strings.TrimPrefix(strings.ToLower(strings.TrimSpace(name)), "__host-")
	return !hasValue || name == "" || strings.HasPrefix(name, cookiePrefix)
}

// confineResponse edits the header of a replica's response so that it affects no other service and no cookie of Muster.
func (e *exchange) confineResponse(h http.Header, r *http.Request) {
	to := e.to
	h.Del("Clear-Site-Data") // clears the cookies of the whole site
	h.Del("Alt-Svc")
	h.Del("Strict-Transport-Security") // see finishSignIn
	if to.hostKey != "" && h.Get("Referrer-Policy") != "no-referrer" {
		h.Set("Referrer-Policy", "same-origin") // a link must not reveal the key
	}
	if location := h.Get("Location"); location != "" {
		h.Del("Location")
		confined, ok := confineLocation(location, to)
		// Another host could redirect to one of the guest's services on this one, where curl repeats the token.
		mayLeave := to.hasOrigin() || !e.isGuest
		if ok && (mayLeave || strings.HasPrefix(confined, to.address)) {
			h.Set("Location", confined)
		}
	}
	cookies := h.Values("Set-Cookie")
	h.Del("Set-Cookie")
	if !to.hasOrigin() {
		for _, name := range []string{"Service-Worker-Allowed", "Nel"} { // apply to the whole host
			h.Del(name)
		}
		h.Add("Content-Security-Policy", "sandbox")
		h.Set("X-Content-Type-Options", "nosniff")
		return
	}
	if e.caller.grant != nil {
		httpserver.Isolate(h, r)
	}
	for _, cookie := range cookies {
		pair, attributes, _ := strings.Cut(cookie, ";")
		if isReservedCookie(pair) {
			continue
		}
		for attribute := range strings.SplitSeq(attributes, ";") {
			name, _, _ := strings.Cut(attribute, "=")
			if name != "" && !strings.EqualFold(strings.TrimSpace(name), "Domain") {
				pair += ";" + attribute
			}
		}
		h.Add("Set-Cookie", pair)
	}
}

// confineLocation turns a redirect to the service's host into one within its address. Clients repeat their credential
// there, often whatever the scheme and port, so a replica could otherwise collect it at another port or have it used at
// another service's path. ok is false for a location that clients could read in different ways.
func confineLocation(location string, to *target) (confined string, ok bool) {
	own, ownErr := url.Parse(to.address)
	next, err := url.Parse(location)
	if err != nil || ownErr != nil {
		return "", false
	}
	switch host := strings.TrimSuffix(hostname(next.Host), "."); {
	case next.Scheme != "" && next.Scheme != "http" && next.Scheme != "https":
		return next.String(), true
	case host == "" && next.Scheme != "", strings.ContainsFunc(host, func(r rune) bool { return r > unicode.MaxASCII }):
		return "", false
	case host != "" && !strings.HasSuffix("."+host, "."+own.Hostname()):
		return next.String(), true
	}
	next = (&url.URL{Path: to.prefix() + to.path}).ResolveReference(next)
	if slices.Contains(strings.Split(next.Path, "/"), "..") { // it was escaped
		return "", false
	}
	if !strings.HasPrefix(next.Path+"/", to.prefix()+"/") { // the replica has ignored X-Forwarded-Prefix
		next.RawPath = to.prefix() + next.EscapedPath()
		next.Path = to.prefix() + next.Path
	}
	next.Scheme = own.Scheme
	next.Host = own.Host
	next.User = nil
	return next.String(), true
}
