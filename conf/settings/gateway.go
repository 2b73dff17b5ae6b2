package settings

import "strings"

// Gateway holds the settings of the gateways, through which clients reach services and exposed jobs.
type Gateway struct {
	URL      string `wire:"1" toml:"gateway.url" doc:"Public URL of the gateways, such as https://*.svc.example.org. The * stands for the host name of each service. Without it, services have paths under one host, and browsers cannot use them."`
	CertFile string `wire:"2" toml:"gateway.cert_file" type:"path" doc:"PEM file on every gateway's host with the certificate chain for url. It is reloaded when it changes. Omit it if a proxy on the same host terminates TLS."`
	KeyFile  string `wire:"3" toml:"gateway.key_file" type:"path" doc:"PEM file with the private key of cert_file. The user muster-gateway must be able to read both."`
}

// HasOrigins reports whether each service has its own host name, which browsers need.
func (g *Gateway) HasOrigins() bool { return strings.Contains(g.URL, "://*.") }

// NeedsHostKey reports whether services have names below localhost. Browsers send the cookies of such a name, even secure
// ones, to any local port. They therefore use a service at KeyedAddress, whose name other servers do not know.
func (g *Gateway) NeedsHostKey() bool {
	_, domain, _ := strings.Cut(g.URL, "://*")
	domain, _, _ = strings.Cut(domain, ":")
	return strings.HasSuffix(strings.TrimSuffix(domain, "."), ".localhost")
}

// KeyedAddress is like Address for the browser with the given host key, which may be "".
func (g *Gateway) KeyedAddress(label, hostKey string) string {
	return g.Address(strings.TrimSuffix(label+"."+hostKey, "."))
}

// Address returns the URL, without a trailing slash, for a job.HostLabel. It returns "" if the cluster has no gateway.
func (g *Gateway) Address(label string) string {
	switch {
	case g.URL == "":
		return ""
	case g.HasOrigins():
		return strings.Replace(g.URL, "*", label, 1)
	}
	return g.URL + "/" + label
}

// Template is a batch script that starts a web application, such as a notebook.
type Template struct {
	Name   string `wire:"1" toml:"name" doc:"Name of the template and its jobs, of lowercase letters, digits and hyphens. The names jupyter, editor and tensorboard replace a built-in template. Required."`
	Path   string `wire:"2" toml:"script" doc:"Path of a batch script with #SBATCH --expose, relative to this file. Its content becomes part of the configuration when this file is applied, and all users can read it. Required."`
	Script string `wire:"3" toml:"embedded" doc:"The content of script at the time when this file was applied. Muster writes this key."`
}
