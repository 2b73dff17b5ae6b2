package web

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"muster/conf/settings"
)

func TestIsTrusted(t *testing.T) {
	cluster := &settings.Cluster{HTTP: settings.HTTP{PublicURL: "https://muster.example", TrustedNetworks: []string{"10.1.0.0/24"}}}
	for _, test := range []struct {
		client, url string
		want        bool
	}{
		{"127.0.0.1:1", "http://localhost:6820", true},
		{"127.0.0.1:1", "http://127.0.0.1:6820", true},
		{"[::1]:1", "http://[::1]:6820", true},
		{"127.0.0.1:1", "http://muster.example", true},
		{"127.0.0.1:1", "http://rebound.example:6820", false},
		{"127.0.0.1:1", "https://alias.example:6820", true},
		{"10.1.0.7:1", "http://alias.example:6820", true},
		{"10.2.0.7:1", "http://localhost:6820", false},
	} {
		r := httptest.NewRequest(http.MethodGet, test.url+"/metrics", nil)
		r.RemoteAddr = test.client
		if got := isTrusted(r, cluster); got != test.want {
			t.Errorf("%s from %s: trusted = %v, want %v", test.url, test.client, got, test.want)
		}
	}
}
