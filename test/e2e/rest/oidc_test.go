package rest

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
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

	"muster/api/pages"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

type claims map[string]any

// profile holds the claims of a user. Providers differ in which they put in the ID token, and which they leave to UserInfo.
type profile struct{ idToken, userInfo claims }

// provider is an OpenID Connect provider. Its authorization codes are the query of the authorization request.
type provider struct {
	oidctest.Server
	key    *ecdsa.PrivateKey
	issuer string
	user   string
	isDown atomic.Bool
	// profile, if set, decides what a sign-in reveals about the user.
	profile atomic.Pointer[profile]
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
	if query := r.URL.Query(); query.Has("redirect_uri") {
		http.Redirect(w, r, query.Get("redirect_uri")+"?"+url.Values{"state": {query.Get("state")}, "code": {r.URL.RawQuery}}.Encode(), http.StatusFound)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	shown := cmp.Or(p.profile.Load(), &profile{})
	switch {
	case r.URL.Path == "/.well-known/openid-configuration":
		json.NewEncoder(w).Encode(claims{
			"issuer": p.issuer, "authorization_endpoint": p.issuer + "/auth", "token_endpoint": p.issuer + "/token", "jwks_uri": p.issuer + "/keys",
			"userinfo_endpoint": p.issuer + "/userinfo", "id_token_signing_alg_values_supported": p.Algorithms,
		})
		return
	case r.URL.Path == "/userinfo" && (r.Header.Get("Authorization") != "Bearer x" || shown.userInfo == nil):
		http.Error(w, "invalid_token", http.StatusUnauthorized)
		return
	case r.URL.Path == "/userinfo":
		json.NewEncoder(w).Encode(shown.userInfo)
		return
	case r.Method != http.MethodPost:
		p.Server.ServeHTTP(w, r)
		return
	}
	request, _ := url.ParseQuery(r.FormValue("code"))
	_, secret, _ := r.BasicAuth()
	if secret != "hunter2" || request.Get("code_challenge") != oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")) {
		http.Error(w, "invalid_grant", http.StatusBadRequest)
		return
	}
	own := claims{"nonce": request.Get("nonce")}
	maps.Copy(own, shown.idToken)
	json.NewEncoder(w).Encode(claims{"access_token": "x", "token_type": "bearer", "id_token": p.idToken(own)})
}

func newOIDCSite(t *testing.T, p *provider) *site {
	return newOIDCSiteWith(t, p, "oidc_user_claim = 'preferred_username'")
}

func newOIDCSiteWith(t *testing.T, p *provider, keys string) *site {
	secretFile := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secretFile, []byte("hunter2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return newSite(t, fmt.Sprintf("[web]\noidc_issuer = %q\noidc_client_id = 'muster'\noidc_client_secret_file = %q\n"+
		"oidc_system_users = [%q]\n%s\n", p.issuer, secretFile, p.user, keys))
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
	user.token = p.idToken(claims{"iat": time.Now().Unix() + 60})
	user.expect(200, "GET", "/api/v1/session", nil)
	if os.Getuid() == 0 { // nobody can disable themselves
		s.MustRun(s.dir, "muster", "certs", "revoke", "--role", "user", "--disable", p.user)
		user.expect(401, "GET", "/api/v1/session", nil)
	}
}

func TestOIDC_BrowserSignIn(t *testing.T) {
	t.Parallel()
	s := newOIDCSite(t, newProvider(t))
	for tampered, want := range map[string]int{"nothing": 200, "state": 401, "nonce": 401, "code_challenge": 401} {
		t.Run(tampered, func(t *testing.T) {
			var flow pages.SingleSignOn
			response, body := s.send(t, 200, "POST", "/api/v1/session/sso", nil, nil)
			if err := json.Unmarshal([]byte(body), &flow); err != nil || len(response.Cookies()) > 0 {
				t.Fatalf("got %s with the cookies %v, want no cookie", body, response.Cookies())
			}
			authorization, err := url.Parse(flow.URL)
			if err != nil {
				t.Fatal(err)
			}
			request := authorization.Query()
			request.Set(tampered, "forged")
			callback := url.Values{"state": {request.Get("state")}, "code": {request.Encode()}}.Encode()
			s.send(t, 401, "POST", "/api/v1/session", nil, pages.SignInRequest{Verifier: oauth2.GenerateVerifier(), Callback: callback})
			signIn := pages.SignInRequest{Verifier: flow.Verifier, Callback: callback}
			if want != 200 {
				s.send(t, want, "POST", "/api/v1/session", nil, signIn)
				return
			}
			s.send(t, 200, "GET", "/api/v1/session", s.signIn(t, signIn), nil)
		})
	}
}

func TestOIDC_SignsInOnlyVerifiedAddresses(t *testing.T) {
	t.Parallel()
	p := newProvider(t)
	s := newOIDCSiteWith(t, p, "oidc_user_claim = 'email'\noidc_user_suffix = '@example.org'")
	address := p.user + "@example.org"
	thin := claims{"email": address}
	for name, c := range map[string]struct {
		profile
		want int
	}{
		"complete ID token":        {profile{claims{"email": address, "email_verified": true}, nil}, 200},
		"string and capitals":      {profile{claims{"email": p.user + "@Example.ORG", "email_verified": "true"}, nil}, 200},
		"thin ID token":            {profile{thin, claims{"sub": "1", "email": address, "email_verified": true}}, 200},
		"ID token without address": {profile{nil, claims{"sub": "1", "email": address, "email_verified": "true"}}, 200},
		"never verified":           {profile{thin, claims{"sub": "1", "email": address}}, 401},
		"UserInfo of another user": {profile{thin, claims{"sub": "2", "email": address, "email_verified": true}}, 401},
		"UserInfo refuses":         {profile{thin, nil}, 401},
	} {
		t.Run(name, func(t *testing.T) {
			p.profile.Store(&c.profile)
			var flow pages.SingleSignOn
			_, body := s.send(t, 200, "POST", "/api/v1/session/sso", nil, nil)
			if err := json.Unmarshal([]byte(body), &flow); err != nil {
				t.Fatal(err)
			}
			authorization, err := url.Parse(flow.URL)
			if err != nil {
				t.Fatal(err)
			}
			callback := url.Values{"state": {authorization.Query().Get("state")}, "code": {authorization.RawQuery}}
			s.send(t, c.want, "POST", "/api/v1/session", nil, pages.SignInRequest{Verifier: flow.Verifier, Callback: callback.Encode()})
		})
	}
	s.send(t, 401, "GET", "/api/v1/session", headers{"Authorization": "Bearer " + p.idToken(thin)}, nil)
}
