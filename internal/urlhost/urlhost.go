// Package urlhost decides whether a URL is on a host that an administrator has allowed.
package urlhost

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
)

// Pattern matches the URLs with one scheme and port, on one host or on all below a domain.
type Pattern struct {
	scheme, host, port string
	isDomain           bool
}

// plainHost matches names and IP addresses in ASCII. HTTP clients map other characters, so that they would connect to
// another name than the one that was checked.
var plainHost = regexp.MustCompile(`^[a-zA-Z0-9_:-]+(\.[a-zA-Z0-9_-]+)*$`)

// Parse parses HOST, HOST:PORT or *.DOMAIN, which stand for HTTPS unless they begin with http://.
func Parse(entry string) (Pattern, error) {
	scheme := "https"
	rest, isPlain := strings.CutPrefix(entry, "http://")
	if isPlain {
		scheme = "http"
	} else {
		rest = strings.TrimPrefix(entry, "https://")
	}
	rest, isDomain := strings.CutPrefix(rest, "*.")
	u, err := url.Parse(scheme + "://" + rest)
	switch {
	case err != nil || u.Host != rest || !plainHost.MatchString(u.Hostname()):
		return Pattern{}, errors.New("want HOST, HOST:PORT or *.DOMAIN, without a path")
	case isDomain && isPlain: // without a certificate, whoever controls one such name could point it at any host
		return Pattern{}, errors.New("want one host after http://, because *.DOMAIN needs HTTPS")
	}
	p := patternOf(u)
	p.isDomain = isDomain
	return p, nil
}

func patternOf(u *url.URL) Pattern {
	port := "443"
	if u.Scheme == "http" {
		port = "80"
	}
	return Pattern{scheme: u.Scheme, host: strings.ToLower(u.Hostname()), port: cmp.Or(u.Port(), port)}
}

func (p Pattern) matches(other Pattern) bool {
	if p.scheme != other.scheme || p.port != other.port {
		return false
	}
	if p.isDomain {
		return strings.HasSuffix(other.host, "."+p.host)
	}
	return other.host == p.host
}

// Origin returns the scheme, host and port of a URL, which hold none of its secrets, or "" if it is not one for HTTP or HTTPS.
func Origin(address string) string {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || !plainHost.MatchString(u.Hostname()) {
		return ""
	}
	return u.Scheme + "://" + u.Host
}

// Check returns an error unless one of the entries allows the URL. The error names at most its Origin.
func Check(entries []string, address string) error {
	origin := Origin(address)
	u, err := url.Parse(origin)
	if origin == "" || err != nil {
		return errors.New("the address is not a URL that begins with https:// or http:// and names a host")
	}
	for _, entry := range entries {
		if p, err := Parse(entry); err == nil && p.matches(patternOf(u)) {
			return nil
		}
	}
	return fmt.Errorf("webhooks on %s are not allowed in this cluster", origin)
}
