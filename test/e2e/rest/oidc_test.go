package rest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"golang.org/x/oauth2"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

type claims map[string]any

// provider is an OpenID Connect provider. Its authorization codes are the query of the authorization request.
type provider struct {
	oidctest.Server
	key    *ecdsa.PrivateKey
	issuer string
	user   string
	isDown atomic.Bool
}

func newProvider(t *testing.T) *provider {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	p := &provider{key: key, user: cluster.OrdinaryUser(t)}
	p.PublicKeys = []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "key", Algorithm: oidc.ES256}}
	p.Algorithms = []string{oidc.ES256}
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	p.issuer = server.URL
	p.SetIssuer(server.URL)
	return p
}

func (p *provider) idToken(changes claims) string {
	all := claims{"iss": p.issuer, "aud": "muster", "sub": "1", "preferred_username": p.user, "iat": time.Now().Unix(), "exp": time.Now().Unix() + 600}
	maps.Copy(all, changes)
	text, _ := json.Marshal(all)
	return oidctest.SignIDToken(p.key, "key", oidc.ES256, string(text))
}

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if p.isDown.Load() {
		http.Error(w, "down", http.StatusBadGateway)
		return
	}
	if r.Method != http.MethodPost {
		p.Server.ServeHTTP(w, r)
		return
	}
	request, _ := url.ParseQuery(r.FormValue("code"))
	_, secret, _ := r.BasicAuth()
	if secret != "hunter2" || request.Get("code_challenge") != oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")) {
		http.Error(w, "invalid_grant", http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(claims{"access_token": "x", "id_token": p.idToken(claims{"nonce": request.Get("nonce")})})
}

func newOIDCSite(t *testing.T, p *provider) *site {
	secretFile := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secretFile, []byte("hunter2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return newSite(t, fmt.Sprintf("[web]\noidc_issuer = %q\noidc_client_id = 'muster'\noidc_client_secret_file = %q\n"+
		"oidc_user_claim = 'preferred_username'\noidc_system_users = [%q]\n", p.issuer, secretFile, p.user))
}

func TestOIDC_BearerToken(t *testing.T) {
	t.Parallel()
	p := newProvider(t)
	p.isDown.Store(true)
	s := newOIDCSite(t, p)
	user := &client{site: s, t: t, user: p.user, token: p.idToken(nil)}
	user.expect(503, "GET", "/api/v1/session", nil)
	s.admin.expect(200, "GET", "/api/v1/session", nil)
	p.isDown.Store(false)
	poll.UntilWithin(t, eventTimeout, "the provider's discovery", func() bool {
		response, _ := do(t, user.newRequest(t.Context(), "GET", "/api/v1/session", nil))
		return response.StatusCode == http.StatusOK
	})

	impostor := newProvider(t)
	for _, token := range []string{
		p.idToken(claims{"aud": "other"}),
		p.idToken(claims{"azp": "other"}),
		p.idToken(claims{"aud": []string{"muster", "other"}}),
		p.idToken(claims{"preferred_username": "daemon"}),
		p.idToken(claims{"exp": time.Now().Unix() - 600}),
		p.idToken(claims{"preferred_username": "root"}),
		p.idToken(claims{"preferred_username": nil}),
		impostor.idToken(nil),
		impostor.idToken(claims{"iss": p.issuer}),
	} {
		s.send(t, 401, "GET", "/api/v1/session", headers{"Authorization": "Bearer " + token}, nil)
	}
	s.admin.run("muster", "certs", "revoke", "--role", "user", p.user)
	user.expect(401, "GET", "/api/v1/session", nil)
}

func TestOIDC_BrowserSignIn(t *testing.T) {
	t.Parallel()
	s := newOIDCSite(t, newProvider(t))
	for _, c := range []struct {
		name, next string
		tamper     string // parameter of the authorization request
		want       string // final location
	}{
		{"valid", "/jobs?user=x", "", "/jobs?user=x"},
		{"other site", "//evil.example", "", "/"},
		{"state", "/jobs", "state", "/login#next=%2F&problem=sso-refused"},
		{"nonce", "/jobs", "nonce", "/login#next=%2Fjobs&problem=sso-refused"},
		{"PKCE", "/jobs", "code_challenge", "/login#next=%2Fjobs&problem=sso-refused"},
	} {
		t.Run(c.name, func(t *testing.T) {
			jar, _ := cookiejar.New(nil)
			browser := &http.Client{Jar: jar, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
			visit := func(address string) *http.Response {
				response, err := browser.Get(address)
				if err != nil {
					t.Fatal(err)
				}
				response.Body.Close()
				return response
			}
			authorization, err := visit(s.url + "/auth/login?next=" + url.QueryEscape(c.next)).Location()
			if err != nil {
				t.Fatal(err)
			}
			request := authorization.Query()
			request.Set(c.tamper, "forged")
			callback := url.Values{"state": {request.Get("state")}, "code": {request.Encode()}}
			if got := visit(request.Get("redirect_uri") + "?" + callback.Encode()).Header.Get("Location"); got != c.want {
				t.Errorf("got a redirect to %q, want %q", got, c.want)
			}
			if status := visit(s.url + "/api/v1/session").StatusCode; (status == http.StatusOK) != (c.tamper == "") {
				t.Errorf("got status %d for the session", status)
			}
		})
	}
}
