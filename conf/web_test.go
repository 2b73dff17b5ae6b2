package conf

import (
	"strings"
	"testing"
)

func TestWeb(t *testing.T) {
	const provider = "oidc_issuer = 'https://id.example.org'\noidc_client_id = 'm'\noidc_user_claim = 'email'\n"
	for table, want := range map[string]string{
		`url = "https://muster.example.org/"`:                          "",
		`url = "http://localhost:8080"`:                                "",
		`url = "http://muster.example.org"`:                            "want an https URL",
		`url = "https://example.org/muster"`:                           "has a path",
		`cert_file = "/etc/cert.pem"`:                                  "needs key_file",
		`session_lifetime = "0s"`:                                      "at least 1s",
		`oidc_client_id = "muster"`:                                    "need oidc_issuer",
		`oidc_issuer = "https://id.example.org"`:                       "needs oidc_client_id",
		"oidc_issuer = 'https://id.example.org'\noidc_client_id = 'm'": "oidc_user_claim",
		provider: "",
		provider + "oidc_system_users = ['root']": "cannot act for root",
	} {
		_, err := Parse("cluster.toml", []byte("[[node]]\nnames = 'n1'\ncpus = 1\nmemory = 100\n[web]\n"+table+"\n"))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got the error %v, want %q", table, err, want)
		}
	}
}
