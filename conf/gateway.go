package conf

import (
	"cmp"
	"net/url"
	"strconv"
	"strings"
)

func (b *builder) buildGateway() {
	t := &b.file.Cluster.Gateway
	b.checkCertificateFiles("gateway", t.CertFile, t.KeyFile)
	t.URL = strings.TrimSuffix(t.URL, "/")
	u := b.secureURL("gateway", "url", strings.ToLower(t.URL))
	if u == nil {
		return
	}
	domain := strings.TrimPrefix(u.Hostname(), "*.")
	switch {
	case u.Path != "":
		b.fail("gateway.url", "url: %s has a path; the gateway must be served at the root of its host", describe(t.URL))
	case domain == "" || strings.Contains(domain, "*"):
		b.fail("gateway.url", "url: %s: * must be the first label of a domain, as in https://*.svc.example.org", describe(t.URL))
	case b.overlapsWebInterface(u):
		b.fail("gateway.url", "url: %s includes the address of the web interface, whose sessions users' content could then use; "+
			"give the gateway a domain of its own", describe(t.URL))
	}
	// Browsers omit the default port from the Origin header.
	t.URL = u.Scheme + "://" + strings.TrimSuffix(u.Host, ":"+defaultPort(u))
}

// overlapsWebInterface reports whether the gateway's URL has the origin of the web interface or, with a wildcard, could
// match its host. Browsers share cookies between the ports of a host.
func (b *builder) overlapsWebInterface(gateway *url.URL) bool {
	overlaps := func(host, port string) bool {
		host = strings.ToLower(host)
		if suffix, isWildcard := strings.CutPrefix(gateway.Hostname(), "*"); isWildcard {
			label, isInside := strings.CutSuffix(host, suffix)
			return isInside && !strings.Contains(label, ".")
		}
		return host == gateway.Hostname() && port == cmp.Or(gateway.Port(), defaultPort(gateway))
	}
	if web, err := url.Parse(b.file.Cluster.HTTP.PublicURL); err == nil && overlaps(web.Hostname(), cmp.Or(web.Port(), defaultPort(web))) {
		return true
	}
	for _, c := range b.file.Controllers {
		for _, host := range c.Addresses {
			if c.HTTPPort != 0 && overlaps(host, strconv.Itoa(int(c.HTTPPort))) {
				return true
			}
		}
	}
	return false
}

func defaultPort(u *url.URL) string {
	if u.Scheme == "http" {
		return "80"
	}
	return "443"
}
