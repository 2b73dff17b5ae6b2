package httpauth

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"muster/api"
	"muster/conf/settings"
	"muster/job"
)

func TestLookUpExternal_RefusesSystemAccounts(t *testing.T) {
	uids := map[string]uint32{"root": 0, "toor": 0, "muster": 990, "daemon": 1, "nobody": 65_534, "alice": 1000}
	a := New(Config{LookUpCaller: func(_ context.Context, name string, _ job.Origin) (api.Caller, error) {
		return api.Caller{User: name, UID: uids[name]}, nil
	}})
	a.ownUID = uids["muster"]
	for name := range uids {
		if _, err := a.lookUpExternal(t.Context(), name, nil, nil); (err == nil) != (name == "alice") {
			t.Errorf("%s: got the error %v", name, err)
		}
		want := name == "alice" || name == "daemon" || name == "nobody"
		if _, err := a.lookUpExternal(t.Context(), name, nil, []string{name}); (err == nil) != want {
			t.Errorf("%s, if named: got the error %v", name, err)
		}
	}
}

func TestProviderCache_PacesFetchesAndForgetsKeys(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	provider := &oidctest.Server{Algorithms: []string{oidc.ES256}, PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "key", Algorithm: oidc.ES256}}}
	var requests, elapsed atomic.Int64
	var isWithdrawn atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if isWithdrawn.Load() && strings.HasSuffix(r.URL.Path, "/keys") {
			fmt.Fprint(w, `{"keys":[]}`)
			return
		}
		provider.ServeHTTP(w, r)
	}))
	defer server.Close()
	provider.SetIssuer(server.URL)
	cache := newProviderCache(slog.New(slog.DiscardHandler), func() time.Time { return time.Unix(0, elapsed.Load()) })
	verify := func(keyID string) error {
		claims := fmt.Sprintf(`{"iss":%q,"aud":"m","exp":%d}`, server.URL, time.Now().Unix()+600)
		_, err := cache.verify(t.Context(), &settings.OIDC{Issuer: server.URL, ClientID: "m"}, oidctest.SignIDToken(key, keyID, oidc.ES256, claims))
		return err
	}
	for range 20 {
		if verify("unknown") == nil {
			t.Fatal("accepted an unknown key ID")
		}
	}
	if err := verify("key"); err != nil || requests.Load() != 2 {
		t.Errorf("got the error %v after %d requests, want one discovery and one fetch of the keys", err, requests.Load())
	}
	isWithdrawn.Store(true)
	elapsed.Add(int64(discoveryLifetime))
	if verify("key") == nil {
		t.Error("accepted a withdrawn key")
	}
	server.Close()
	elapsed.Add(int64(discoveryLifetime))
	if err := verify("key"); !isUnavailable(err) || strings.Contains(err.Error(), "127.0.0.1") {
		t.Errorf("got %v, want an unavailable provider without details", err)
	}
}

func TestSignIn_NamesBadFields(t *testing.T) {
	a := New(Config{})
	mux := http.NewServeMux()
	a.RegisterSessions(mux, func(w http.ResponseWriter, _ *http.Request, status int, err *api.Error) {
		http.Error(w, err.Text, status)
	})
	for _, tt := range []struct{ path, body, want string }{
		{"/session", `{"tiket": "x"}`, `unknown field "tiket"`},
		{"/session", `{"ticket": 1}`, "body.ticket: expected string"},
		{"/session", `{"ticket": "x"} {}`, "after the object"},
		{"/session", `{"ticket": "` + strings.Repeat("x", maxSignInBytes) + `"}`, "too large"},
		{"/session/sso", `{"next": "/"}`, `unknown field "next"`},
	} {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/api/v1"+tt.path, strings.NewReader(tt.body)))
		if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), tt.want) {
			t.Errorf("%s %.40s: got %d %s, want %s", tt.path, tt.body, w.Code, w.Body, tt.want)
		}
	}
	_, err := a.grantLocation(httptest.NewRequest(http.MethodPost, "/", strings.NewReader(`{"lable": "x"}`)), nil)
	if err == nil || !strings.Contains(err.Error(), `"lable"`) {
		t.Errorf("gateway: got %v", err)
	}
}
