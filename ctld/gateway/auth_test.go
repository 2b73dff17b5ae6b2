package gateway

import (
	"encoding/base64"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/job"
)

func TestAuth_Credentials(t *testing.T) {
	f := newFixture(t, echo)
	f.update(&api.RouteUpdate{Routes: []api.Route{{Label: "7-1000", OwnerUID: 1000, Owner: "alice", Reason: "job 7 is pending"}}})
	const bearer, other = "Authorization: Bearer ", "https://7-1000.svc.example.org"
	now := time.Now()
	for _, c := range []struct {
		name, url, header string
		want              int
	}{
		{"owner", chatOrigin, f.bearer("alice"), 200},
		{"shared user", chatOrigin, f.bearer("carol"), 200},
		{"key", chatOrigin, withKey, 200},
		{"browser", chatOrigin, f.cookie(nil), 200},
		{"owner of a pending job", other, f.bearer("alice"), 503},
		{"nothing", chatOrigin, "Accept: */*", 401},
		{"other user", chatOrigin, f.bearer("bob"), 404},
		{"user of another service", other, f.bearer("carol"), 404},
		{"key of another service", other, withKey, 401},
		{"wrong key", chatOrigin, withKey + "x", 401},
		{"replica's secret", chatOrigin, bearer + "secret1", 401},
		{"expired token", chatOrigin, bearer + f.tokenFrom(f.controller, "alice", 1000, now.Add(-2*time.Hour)), 401},
		{"token from a login host's key", chatOrigin, bearer + f.tokenFrom(f.login, "alice", 1000, now), 401},
		{"deleted user", chatOrigin, bearer + f.tokenFrom(f.controller, "gone", 1000, now), 401},
		{"reused name", chatOrigin, bearer + f.tokenFrom(f.controller, "carol", 2002, now), 401},
		{"failed lookup", chatOrigin, bearer + f.tokenFrom(f.controller, "slow", 1000, now), 503},
		{"cookie of another origin", other, f.cookie(nil), 401},
		{"cookie as a token", other, bearer + "V." + f.code(f.controller, challengeOf("V"), nil), 401},
		{"cookie without its prefix", chatOrigin, strings.Replace(f.cookie(nil), "__Host-", "", 1), 401},
		{"code without its verifier", chatOrigin, strings.Replace(f.cookie(nil), "=V.", "=W.", 1), 401},
		{"cookie from a login host's key", chatOrigin, "Cookie: __Host-muster_gateway=V." + f.code(f.login, challengeOf("V"), nil), 401},
		{"expired cookie", chatOrigin, f.cookie(func(g *api.GatewayGrant) { g.Expires = g.Issued - 1 }), 401},
		{"signed out", chatOrigin, f.cookie(func(g *api.GatewayGrant) { g.SignIn++ }), 401},
		{"sign-in newer than the table", chatOrigin, f.cookie(func(g *api.GatewayGrant) { g.SignIn, g.Index = 78, 11 }), 200},
		{"other user's browser", chatOrigin, f.cookie(func(g *api.GatewayGrant) { g.User = job.Owner{UID: 1001, User: "bob"} }), 404},
		{"other domain", "https://chat-1000.svc.example.org.evil.example", withKey, 404},
		{"nested host", "https://chat-1000.x.svc.example.org", withKey, 404},
	} {
		if got := f.status(c.url, c.header); got != c.want {
			t.Errorf("%s: got status %d, want %d", c.name, got, c.want)
		}
	}
}

func TestAuth_RefusalsDoNotRevealServices(t *testing.T) {
	f := newFixture(t, echo)
	for _, header := range []string{"Accept: */*", "Accept: text/html", f.bearer("bob"), withKey + "x"} {
		for _, path := range []string{"/", "/.muster/endpoints"} {
			existing, a := f.do("GET", chatOrigin+path, "", header)
			missing, b := f.do("GET", "https://none-1000.svc.example.org"+path, "", header)
			if existing.StatusCode != missing.StatusCode || strings.ReplaceAll(a, "chat", "none") != b {
				t.Errorf("%.30s: got %s %s and %s %s", header, existing.Status, a, missing.Status, b)
			}
		}
	}
}

func TestAuth_RevocationAppliesAtOnce(t *testing.T) {
	f := newFixture(t, echo)
	credentials := []string{f.bearer("alice"), f.cookie(nil)}
	for i, want := range []int{200, 401} { // the credentials were issued at 5
		f.update(&api.RouteUpdate{Revocations: &api.Revocations{Through: []job.Credential{{Role: job.RoleUser, Name: "alice", Issued: job.Time(4 + i)}}}})
		for _, credential := range credentials {
			if got := f.status(chatOrigin, credential); got != want {
				t.Errorf("%.20s: got status %d, want %d", credential, got, want)
			}
		}
	}
}

func TestAuth_NeedsTLSOnPortThatUsersCanTake(t *testing.T) {
	f := newFixture(t, echo)
	if got := f.status("http://chat-1000.svc.example.org/", f.bearer("alice")); got != http.StatusForbidden {
		t.Errorf("plain HTTP from the gateway's host got status %d", got)
	}
}

func TestAuth_NeedsTLSFromOtherHosts(t *testing.T) {
	f := newFixture(t, echo)
	for header, want := range map[string]int{"Authorization": 403, "Accept": 303} {
		r := httptest.NewRequest("GET", "http://chat-1000.svc.example.org/", nil)
		r.Header.Set(header, map[string]string{"Authorization": "Bearer " + chatKey, "Accept": "text/html"}[header])
		w := httptest.NewRecorder()
		f.server.ServeHTTP(w, r)
		if w.Code != want || w.Header().Get("Set-Cookie") != "" {
			t.Errorf("%s: got %d, %v", header, w.Code, w.Header())
		}
	}
}

func TestBrowser_SiblingOriginsCanOnlyLink(t *testing.T) {
	f := newFixture(t, echo)
	const sibling = "Origin: https://evil-1001.svc.example.org"
	for _, c := range []struct {
		name, method, headers string
		want                  int
	}{
		{"own request", "POST", "Sec-Fetch-Site: same-origin|Origin: " + chatOrigin, 200},
		{"link", "GET", "Sec-Fetch-Site: cross-site|Sec-Fetch-Mode: navigate|Sec-Fetch-Dest: document", 200},
		{"form", "POST", "Sec-Fetch-Site: same-site|Sec-Fetch-Mode: navigate|Sec-Fetch-Dest: document", 403},
		{"frame", "GET", "Sec-Fetch-Site: same-site|Sec-Fetch-Mode: navigate|Sec-Fetch-Dest: iframe", 403},
		{"script", "GET", "Sec-Fetch-Site: same-site|Sec-Fetch-Mode: no-cors|Sec-Fetch-Dest: script", 403},
		{"fetch", "POST", sibling, 403},
		{"sandboxed frame", "POST", "Origin: null", 403},
		{"WebSocket", "GET", sibling + "|Connection: Upgrade|Upgrade: websocket", 403},
	} {
		if response, _ := f.do(c.method, chatOrigin, "", append(strings.Split(c.headers, "|"), f.cookie(nil))...); response.StatusCode != c.want {
			t.Errorf("%s: got %s, want %d", c.name, response.Status, c.want)
		}
	}
}

func TestBrowser_SignIn(t *testing.T) {
	f := newFixture(t, echo)
	start, _ := f.do("GET", chatOrigin+"//evil.example/lab?x=1", "", "Sec-Fetch-Dest: document")
	challenge, ok := strings.CutPrefix(start.Header.Get("Location"), "https://muster.example.org/gateway/chat-1000/")
	if !ok {
		t.Fatalf("got %s, %v", start.Status, start.Header)
	}
	flow := "Cookie: __Host-muster_gateway_flow=" + start.Cookies()[0].Value
	callback := chatOrigin + api.GatewaySignInPath + "?code="
	code := f.code(f.controller, challenge, nil)
	refused := func(name, code, header string) {
		if response, _ := f.do("GET", callback+code, "", header); response.StatusCode != 403 || len(response.Cookies()) > 0 {
			t.Errorf("%s: got %s, %v", name, response.Status, response.Cookies())
		}
	}
	refused("stolen code", code, "Accept: text/html")
	refused("planted code", f.code(f.controller, challengeOf("attacker"), nil), flow)
	refused("code for no verifier", f.code(f.controller, challengeOf(""), nil), "Accept: text/html")
	refused("old code", f.code(f.controller, challenge, func(g *api.GatewayGrant) { g.Issued = g.Issued.Add(-time.Hour) }), flow)
	refused("code for another origin", f.code(f.controller, challenge, func(g *api.GatewayGrant) { g.Label = "evil-1001" }), flow)

	finish, _ := f.do("GET", callback+code, "", flow)
	if got := finish.Header.Get("Location"); got != chatOrigin+"//evil.example/lab?x=1" {
		t.Fatalf("got %s to %s", finish.Status, got)
	}
	if finish.Header.Get("Strict-Transport-Security") == "" {
		t.Error("the browser may accept a false certificate on another port")
	}
	session := finish.Cookies()[1]
	if !session.HttpOnly || !session.Secure || session.Domain != "" || session.SameSite != http.SameSiteLaxMode {
		t.Errorf("got cookie %v", session)
	}
	if got := f.status(chatOrigin, "Cookie: "+session.Name+"="+session.Value); got != 200 {
		t.Errorf("with the cookie: got status %d", got)
	}
	refused("used code", code, flow)

	planted := "Cookie: __Host-muster_gateway_flow=P." + base64.RawURLEncoding.EncodeToString([]byte("@evil.example"))
	if response, _ := f.do("GET", callback+f.code(f.controller, challengeOf("P"), nil), "", planted); response.Header.Get("Location") != chatOrigin+"/" {
		t.Errorf("got a redirect to %s", response.Header.Get("Location"))
	}
}

func TestAuth_KeysEndWithTheirOwner(t *testing.T) {
	f := newFixture(t, echo)
	key := &caller{isKey: true, hash: f.route.Keys[0].Hash}
	for owner, want := range map[string]int{"alice": http.StatusOK, "deleted": http.StatusUnauthorized, "bob": http.StatusUnauthorized, "slow": http.StatusServiceUnavailable} {
		f.route.Owner = owner
		f.update(&api.RouteUpdate{})
		if got := f.status(chatOrigin, withKey); got != want {
			t.Errorf("owned by %s: got status %d, want %d", owner, got, want)
		}
		if got := f.server.auth.isStillAllowed(t.Context(), key, f.route.Label); got != (want != http.StatusUnauthorized) {
			t.Errorf("owned by %s: an open request is allowed: %t", owner, got)
		}
	}
}
