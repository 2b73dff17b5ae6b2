package conf

import (
	"net/url"
	"slices"
	"strings"

	"muster/internal/loopback"
)

func (b *builder) buildWeb() {
	http := &b.file.Cluster.HTTP
	http.PublicURL = strings.TrimSuffix(http.PublicURL, "/")
	b.checkCertificateFiles("web", http.CertFile, http.KeyFile)
	if u := b.secureURL("web", "url", http.PublicURL); u != nil && u.Path != "" {
		b.fail("web.url", "url: %s has a path; Muster must be served at the root of its host", describe(http.PublicURL))
	}
	b.checkOIDC()
}

// checkCertificateFiles validates the cert_file and key_file of a table.
func (b *builder) checkCertificateFiles(table, certFile, keyFile string) {
	if certFile == "" && keyFile != "" {
		b.fail(table+".key_file", "key_file needs cert_file")
	}
	if certFile != "" && keyFile == "" {
		b.fail(table+".cert_file", "cert_file needs key_file")
	}
}

func (b *builder) checkOIDC() {
	t := &b.file.Cluster.HTTP.OIDC
	if t.Issuer == "" {
		if t.ClientID != "" || t.ClientSecretFile != "" || t.UserClaim != "" || t.UserSuffix != "" || len(t.SystemUsers) > 0 {
			b.fail("web", "the oidc_ settings need oidc_issuer")
		}
		return
	}
	b.secureURL("web", "oidc_issuer", t.Issuer)
	if t.ClientID == "" || t.UserClaim == "" {
		b.fail("web.oidc_issuer", "oidc_issuer needs oidc_client_id and oidc_user_claim")
	}
	if slices.Contains(t.SystemUsers, "root") {
		b.fail("web.oidc_system_users", "oidc_system_users: the provider cannot act for root")
	}
}

// secureURL parses a URL to which credentials are sent. It returns nil if text is empty or invalid.
func (b *builder) secureURL(table, key, text string) *url.URL {
	if text == "" {
		return nil
	}
	u, err := url.Parse(text)
	isPlain := err == nil && u.Host != "" && u.User == nil && u.RawQuery == "" && u.Fragment == ""
	if !isPlain || u.Scheme != "https" && (u.Scheme != "http" || !loopback.IsHost(strings.TrimPrefix(u.Hostname(), "*."))) {
		b.fail(table+"."+key, "%s: %s: want an https URL without a query; http is allowed only for localhost", key, describe(text))
		return nil
	}
	return u
}
