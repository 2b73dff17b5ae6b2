package httpserver

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestIsConfidential_NeedsPortThatUsersCannotTake(t *testing.T) {
	if isPrivileged(&net.TCPAddr{Port: 6820}) {
		t.Error("port 6820 counts as privileged")
	}
	for _, c := range []struct {
		scheme, peer string
		isPrivileged bool
		ownURL       string
		want         bool
	}{
		{"https", "192.0.2.1", false, "", true},
		{"http", "127.0.0.1", true, "https://example.org", true},
		{"http", "127.0.0.1", false, "https://example.org", false},
		{"http", "127.0.0.1", false, "", false},
		{"http", "127.0.0.1", false, "http://localhost:6820", true},
		{"http", "192.0.2.1", true, "http://localhost:6820", false},
	} {
		ctx := contextWithConn(t.Context(), &conn{isOnPrivilegedPort: c.isPrivileged})
		r := httptest.NewRequestWithContext(ctx, http.MethodGet, c.scheme+"://localhost/", nil)
		r.RemoteAddr = c.peer + ":40000"
		if IsConfidential(r, c.ownURL) != c.want {
			t.Errorf("got %t for %+v", !c.want, c)
		}
	}
}
