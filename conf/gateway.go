package conf

import (
	"cmp"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"muster/conf/settings"
	"muster/slurm/opt"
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

func (b *builder) checkTemplates() {
	var site []opt.Flag
	for _, o := range b.schema.Cluster.Options {
		site = append(site, opt.SiteFlag(o.Name, o.TakesValue))
	}
	for i, t := range b.schema.Cluster.Templates {
		path := tablePath("template", i)
		if !b.checkName(path, "template", t.Name) || !b.define(path, "template", t.Name) {
			continue
		}
		if err := checkTemplate(t, site); err != nil {
			b.fail(path, "template %s: %v", t.Name, err)
		}
	}
}

func checkTemplate(t settings.Template, site []opt.Flag) error {
	switch {
	case !hasOnly(t.Name, "abcdefghijklmnopqrstuvwxyz0123456789-") || t.Name[0] == '-':
		return errors.New("the name may contain only lowercase letters, digits and inner hyphens")
	case t.Path == "" || t.Script == "":
		return errors.New("no script was read; put the key script on its own line below [[template]], and use muster conf apply")
	}
	if err := opt.CheckScript([]byte(t.Script)); err != nil {
		return err
	}
	directives, err := opt.ReadDirectives([]byte(t.Script), t.Path, false, site...)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(directives.Components[0], func(g opt.ParsedFlag) bool { return g.Flag.Name == "expose" }) {
		return errors.New("the script needs the line #SBATCH --expose, and must listen on $MUSTER_PORT")
	}
	return nil
}
