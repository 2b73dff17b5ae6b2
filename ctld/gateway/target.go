package gateway

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"muster/conf/settings"
	"muster/internal/httpserver"
)

// labelPattern matches every job.HostLabel.
var labelPattern = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,60}-[0-9]{1,10}$`)

var hostKeyPattern = regexp.MustCompile(`^[0-9a-f]{32}$`)

// target is the service that a request addresses, which need not exist.
type target struct {
	label   string
	address string // see settings.Gateway.KeyedAddress
	origin  string // as browsers name it; "" if services share a host
	isHTTPS bool   // whether clients use TLS, to the gateway or to a proxy
	path    string // within the service

	needsHostKey bool   // see settings.Gateway.NeedsHostKey
	hostKey      string // from the host name, or ""
}

func (t *target) hasOrigin() bool { return t.origin != "" }

// hasCookies reports whether the host's cookies are closed to other services and to other users' servers.
func (t *target) hasCookies() bool { return t.hasOrigin() && (!t.needsHostKey || t.hostKey != "") }

// prefix returns the part of a request's path that names the service.
func (t *target) prefix() string {
	if t.hasOrigin() {
		return ""
	}
	return "/" + t.label
}

// parseTarget is the inverse of settings.Gateway.KeyedAddress.
func parseTarget(gatewayURL string, r *http.Request) (*target, *refusal) {
	gateway := settings.Gateway{URL: gatewayURL}
	if gateway.URL == "" {
		return nil, refuse(http.StatusServiceUnavailable, "gateway.url is not set in cluster.toml")
	}
	to := &target{isHTTPS: strings.HasPrefix(gateway.URL, "https:"), path: r.URL.Path, needsHostKey: gateway.NeedsHostKey()}
	if gateway.HasOrigins() {
		_, domain, _ := strings.Cut(gateway.URL, "*.")
		label, rest, _ := strings.Cut(hostname(r.Host), ".")
		if key, parent, _ := strings.Cut(rest, "."); to.needsHostKey && hostKeyPattern.MatchString(key) {
			to.hostKey = key
			rest = parent
		}
		if rest == hostname(domain) {
			to.label = label
			to.origin = gateway.KeyedAddress(label, to.hostKey)
		}
	} else {
		to.label, _, _ = strings.Cut(strings.TrimPrefix(r.URL.EscapedPath(), "/"), "/")
		to.path = "/" + strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, to.prefix()), "/")
	}
	if !labelPattern.MatchString(to.label) {
		return nil, refuse(http.StatusNotFound, "this is not the address of a service; it has the form %s", gateway.Address("NAME-UID"))
	}
	to.address = gateway.KeyedAddress(to.label, to.hostKey)
	return to, nil
}

func hostname(hostPort string) string { return strings.ToLower((&url.URL{Host: hostPort}).Hostname()) }

// isPageLoad reports whether r is a browser's request for the page of a window.
func isPageLoad(r *http.Request) bool {
	if r.Method != http.MethodGet || r.Header.Get("Authorization") != "" {
		return false
	}
	if destination := r.Header.Get("Sec-Fetch-Dest"); destination != "" {
		return destination == "document"
	}
	return strings.HasPrefix(r.Header.Get("Accept"), "text/html")
}

// refusal is a response of the gateway itself to a request that it cannot serve.
type refusal struct {
	status  int
	message string
}

func refuse(status int, format string, args ...any) *refusal {
	return &refusal{status: status, message: fmt.Sprintf(format, args...)}
}

// Error implements error.
func (e *refusal) Error() string { return e.message }

// write sends the refusal as text to a browser's window, and otherwise in the form of the OpenAI API, whose clients show it.
func (e *refusal) write(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	switch e.status {
	case http.StatusUnauthorized:
		w.Header().Set("WWW-Authenticate", "Bearer")
	case http.StatusServiceUnavailable, http.StatusTooManyRequests:
		w.Header().Set("Retry-After", "1")
	}
	if isPageLoad(r) {
		// The repeated request would count as the page's own, and so pass httpserver.InterceptLink.
		if e.status == http.StatusServiceUnavailable && !httpserver.IsFromOutside(r) {
			w.Header().Set("Refresh", "5") // until the notebook is ready
		}
		http.Error(w, e.message, e.status)
		return
	}
	code := strings.ToLower(strings.ReplaceAll(http.StatusText(e.status), " ", "_"))
	writeJSON(w, e.status, map[string]any{"error": map[string]string{"message": e.message, "type": "gateway_error", "code": code}})
}

func writeJSON(w http.ResponseWriter, status int, document any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(document)
}

func redirect(w http.ResponseWriter, location string) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.Header().Set("Location", location)
	w.WriteHeader(http.StatusSeeOther)
}
