package image

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"syscall"
)

// A registry refers its clients to other hosts: by redirects, and by naming a token service. The library refuses most
// referrals to private IP addresses, with errors that have no type, and has no option to allow any. So guardedTransport
// shows it each such address as a host name, and applies the site's policy when the request is made.

// aliasSuffix ends the name that stands for an IP address. RFC 2606 reserves the domain.
const aliasSuffix = ".address.invalid"

// maxRedirects is the default of net/http, which the library turns off.
const maxRedirects = 10

var (
	realmParameter = regexp.MustCompile(`(?i)\brealm="[^"]*"`)
	// numericHost also matches the forms of inet_aton(3), such as 127.1 and 0x7f000001.
	numericHost = regexp.MustCompile(`(?i):|(^|\.)(\d+|0x[0-9a-f]*)\.?$`)
	// metadataNetworks hold the credentials of cloud instances, and are not link-local.
	metadataNetworks = []netip.Prefix{netip.MustParsePrefix("fd00:ec2::/32"), netip.MustParsePrefix("fd20:ce::254/128"), netip.MustParsePrefix("100.100.100.200/32")}
)

// referralError says that a registry has referred to a place where the node does not go. A retry cannot help.
type referralError struct{ error }

func (t *guardedTransport) refuse(format string, args ...any) error {
	return referralError{fmt.Errorf("registry %s %s", t.registry.Host, fmt.Sprintf(format, args...))}
}

// hideAddresses replaces the IP addresses to which a response refers with aliases.
func (t *guardedTransport) hideAddresses(header http.Header) {
	if location := header.Get("Location"); location != "" {
		header.Set("Location", t.alias(location))
	}
	challenges := header.Values("WWW-Authenticate")
	for i, challenge := range challenges {
		challenges[i] = realmParameter.ReplaceAllStringFunc(challenge, func(parameter string) string {
			return `realm="` + t.alias(parameter[len(`realm="`):len(parameter)-1]) + `"`
		})
	}
}

func (t *guardedTransport) alias(location string) string {
	u, err := url.Parse(location)
	if err != nil || t.isRegistry(u) || !numericHost.MatchString(u.Hostname()) {
		return location
	}
	u.Host = hex.EncodeToString([]byte(u.Host)) + aliasSuffix
	return u.String()
}

func (t *guardedTransport) isRegistry(u *url.URL) bool {
	port := map[string]string{"http": "80", "https": "443"}[u.Scheme]
	return strings.EqualFold(u.Hostname(), t.registry.Hostname()) && cmp.Or(u.Port(), port) == cmp.Or(t.registry.Port(), port)
}

// admit returns the request to send in place of req, or the reason to send none.
func (t *guardedTransport) admit(ctx context.Context, req *http.Request) (*http.Request, error) {
	req = req.Clone(ctx)
	if encoded, ok := strings.CutSuffix(req.URL.Host, aliasSuffix); ok {
		if host, err := hex.DecodeString(encoded); err == nil {
			req.URL.Host, req.Host = string(host), ""
		}
	}
	redirects := 0
	for r := req; r != nil && r.Response != nil; r = r.Response.Request {
		redirects++
	}
	host := req.URL.Hostname()
	switch {
	case redirects > maxRedirects:
		return nil, t.refuse("redirects more than %d times; ask its operator to check its proxy", maxRedirects)
	case req.URL.Scheme != "https" && req.URL.Scheme != "http" || host == "":
		return nil, t.refuse("refers to a location that is not an HTTP URL; ask its operator to correct that")
	case t.isRegistry(req.URL), redirects > 0 && strings.EqualFold(host, t.registry.Hostname()):
		// The user has chosen this host.
	case numericHost.MatchString(host):
		address, err := netip.ParseAddr(host)
		if err != nil {
			return nil, t.refuse("refers to the malformed address %.100q; ask its operator to correct that", host)
		}
		if err := t.checkAddress(address, req.URL.Host, false); err != nil {
			return nil, err
		}
	case !strings.EqualFold(host, t.registry.Hostname()):
		if proxy, _ := http.ProxyFromEnvironment(req); proxy == nil { // or else the connection is to the proxy
			req = req.WithContext(context.WithValue(ctx, referredHost{}, req.URL.Host))
		}
	}
	if req.URL.Scheme == "https" || t.plainHTTP {
		return req, nil
	}
	if t.isRegistry(req.URL) {
		return nil, errPlainHTTP
	}
	return nil, t.refuse("refers to %.100s over plain HTTP; enable TLS there, or ask the administrator to add %s to insecure_registries", req.URL.Host, t.registry.Host)
}

// referredHost is the key of a context value: the name of a host to which a registry has referred.
type referredHost struct{}

// checkDial is a net.Dialer's ControlContext. It checks the address behind a name.
func (t *guardedTransport) checkDial(ctx context.Context, _, address string, _ syscall.RawConn) error {
	name, isReferred := ctx.Value(referredHost{}).(string)
	if !isReferred {
		return nil
	}
	host, _, _ := net.SplitHostPort(address)
	parsed, err := netip.ParseAddr(host)
	if err != nil {
		return err
	}
	return t.checkAddress(parsed, name, true)
}

// checkAddress applies the policy to a referral. Any registry may use a name for a private network, as those of clouds do
// with private endpoints, but only a listed one may lead to the node itself.
func (t *guardedTransport) checkAddress(address netip.Addr, shown string, isNamed bool) error {
	address = address.WithZone("").Unmap()
	isForbidden := !address.IsGlobalUnicast() && !address.IsLoopback()
	for _, network := range metadataNetworks {
		isForbidden = isForbidden || network.Contains(address)
	}
	switch {
	case isForbidden:
		return t.refuse("refers to %.100s, a link-local or special address that no registry may use; ask its operator to correct that", shown)
	case !t.isInternal && (address.IsLoopback() || address.IsPrivate() && !isNamed):
		return t.refuse("refers to the private address %.100s; ask the administrator to add %s to internal_registries", shown, t.registry.Host)
	}
	return nil
}
