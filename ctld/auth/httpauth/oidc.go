package httpauth

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"muster/api"
	"muster/internal/httpserver"
	"muster/job"
	"muster/state"
)

const (
	callbackPath = "/auth/callback"
	// maxNextBytes keeps the cookie of a sign-in within what browsers store.
	maxNextBytes = 1024
	// flowLifetime is how long a user may take to sign in at the provider.
	flowLifetime = 10 * time.Minute
)

// RegisterOIDC adds the pages of single sign-on to mux.
func (a *Authenticator) RegisterOIDC(mux *http.ServeMux) {
	mux.HandleFunc("GET /auth/login", a.startOIDC)
	mux.HandleFunc("GET "+callbackPath, a.finishOIDC)
}

// isIssuedBy reports whether token is a JSON Web Token that claims to come from issuer.
func isIssuedBy(token, issuer string) bool {
	parts := strings.SplitN(token, ".", 3)
	if issuer == "" || len(parts) != 3 {
		return false
	}
	var claims struct {
		Issuer string `json:"iss"`
	}
	return decodeJSON(parts[1], &claims) == nil && claims.Issuer == issuer
}

// decodeJSON decodes a JSON document in unpadded base64url.
func decodeJSON(text string, into any) error {
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

// verifyIDToken returns the user and the nonce of a token from the provider.
func (a *Authenticator) verifyIDToken(ctx context.Context, text string) (caller api.Caller, nonce string, err error) {
	cfg := a.settings().OIDC
	token, err := a.providers.verify(ctx, &cfg, text)
	if err != nil {
		return api.Caller{}, "", err
	}
	var claims map[string]any
	if err := token.Claims(&claims); err != nil {
		return api.Caller{}, "", err
	}
	claim, _ := claims[cfg.UserClaim].(string)
	name, hasSuffix := strings.CutSuffix(claim, cfg.UserSuffix)
	party, hasParty := claims["azp"]
	switch {
	case party != cfg.ClientID && (hasParty || len(token.Audience) > 1): // OpenID Connect Core, section 3.1.3.7
		return api.Caller{}, "", fmt.Errorf("the ID token was issued to another client: its azp claim must be %q", cfg.ClientID)
	case name == "":
		return api.Caller{}, "", fmt.Errorf("the ID token has no user name in the claim %q", cfg.UserClaim)
	case !hasSuffix:
		return api.Caller{}, "", fmt.Errorf("user %q does not end with %q", claim, cfg.UserSuffix)
	case cfg.UserClaim == "email" && claims["email_verified"] != true:
		return api.Caller{}, "", fmt.Errorf("the provider has not verified the address %q", claim)
	}
	issued := job.Time(max(token.IssuedAt.UnixMilli(), 0))
	origin := job.Origin{{Role: job.RoleProvider, Name: cfg.Issuer}, {Role: job.RoleUser, Name: name, Issued: issued}}
	caller, err = a.lookUpExternal(ctx, name, origin, cfg.SystemUsers)
	return caller, token.Nonce, err
}

// flow is a sign-in in progress. The browser keeps it in a cookie, so any controller can finish it.
type flow struct {
	State    string
	Nonce    string
	Verifier string // for PKCE
	Next     string // path of the requested page
}

// oauthConfig returns the client's configuration. It reads the secret each time, so that it can be rotated.
func (a *Authenticator) oauthConfig(r *http.Request) (*oauth2.Config, error) {
	settings := a.settings()
	if settings.OIDC.Issuer == "" {
		return nil, errors.New("web.oidc_issuer is not set in cluster.toml")
	}
	found, err := a.providers.discover(r.Context(), &settings.OIDC)
	if err != nil {
		return nil, err
	}
	base := settings.PublicURL
	switch {
	case base != "":
	case a.isHTTPS(r):
		base = "https://" + r.Host
	default:
		base = "http://" + r.Host
	}
	config := &oauth2.Config{
		ClientID:    settings.OIDC.ClientID,
		Endpoint:    found.provider.Endpoint(),
		RedirectURL: base + callbackPath,
		Scopes:      []string{oidc.ScopeOpenID, "profile", "email"},
	}
	if file := settings.OIDC.ClientSecretFile; file != "" {
		secret, err := os.ReadFile(file)
		if err != nil {
			return nil, api.Errorf(api.ErrUnavailable, "read web.oidc_client_secret_file: %v", err)
		}
		config.ClientSecret = strings.TrimSpace(string(secret))
	}
	return config, nil
}

// startOIDC sends the browser to the provider.
func (a *Authenticator) startOIDC(w http.ResponseWriter, r *http.Request) {
	f := flow{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), Next: localPath(r.URL.Query().Get("next"))}
	config, err := a.oauthConfig(r)
	if err != nil {
		a.failOIDC(w, r, f.Next, err)
		return
	}
	encoded, _ := json.Marshal(f) // strings always encode
	a.writeCookie(w, r, flowCookie, base64.RawURLEncoding.EncodeToString(encoded), flowLifetime)
	http.Redirect(w, r, config.AuthCodeURL(f.State, oidc.Nonce(f.Nonce), oauth2.S256ChallengeOption(f.Verifier)), http.StatusFound)
}

// finishOIDC starts a session for a browser that returns from the provider.
func (a *Authenticator) finishOIDC(w http.ResponseWriter, r *http.Request) {
	var f flow
	if err := decodeJSON(a.readCookie(r, flowCookie), &f); err != nil || f.State == "" || f.State != r.URL.Query().Get("state") {
		a.failOIDC(w, r, "/", errors.New("the sign-in has expired or was started in another browser"))
		return
	}
	a.writeCookie(w, r, flowCookie, "", -time.Second)
	caller, err := a.exchangeCode(r, &f)
	if err == nil {
		err = a.startSession(w, r, caller, state.SecretHash{})
	}
	if err != nil {
		a.failOIDC(w, r, localPath(f.Next), err)
		return
	}
	http.Redirect(w, r, localPath(f.Next), http.StatusSeeOther)
}

// exchangeCode returns the user to whom the provider issued the authorization code in r.
func (a *Authenticator) exchangeCode(r *http.Request, f *flow) (api.Caller, error) {
	if reason := r.URL.Query().Get("error"); reason != "" {
		return api.Caller{}, fmt.Errorf("the provider refused: %.100q", reason)
	}
	config, err := a.oauthConfig(r)
	if err != nil {
		return api.Caller{}, err
	}
	tokens, err := config.Exchange(withProviderClient(r.Context()), r.URL.Query().Get("code"), oauth2.VerifierOption(f.Verifier))
	if err != nil {
		return api.Caller{}, fmt.Errorf("exchange the authorization code: %w", err)
	}
	text, _ := tokens.Extra("id_token").(string)
	caller, nonce, err := a.verifyIDToken(r.Context(), text)
	if err != nil {
		return api.Caller{}, err
	}
	if nonce == "" || nonce != f.Nonce {
		return api.Caller{}, errors.New("the ID token belongs to another sign-in")
	}
	return caller, nil
}

// failOIDC sends the browser to the sign-in page. The cause is only logged, because the page must not
// show text from a URL.
func (a *Authenticator) failOIDC(w http.ResponseWriter, r *http.Request, next string, err error) {
	if !a.failures.allow(httpserver.ClientAddress(r).String(), time.Now()) {
		w.Header().Set("Retry-After", "1")
		http.Error(w, "too many sign-ins from this address have failed", http.StatusTooManyRequests)
		return
	}
	a.cfg.Log.Warn("single sign-on failed", "address", httpserver.ClientAddress(r), "err", err)
	problem := "sso-refused"
	if isUnavailable(err) {
		problem = "sso-unavailable"
	}
	http.Redirect(w, r, "/login#"+url.Values{"problem": {problem}, "next": {next}}.Encode(), http.StatusSeeOther)
}

// localPath returns path if it is short and a browser resolves it on this site, and "/" otherwise.
func localPath(path string) string {
	_, err := url.Parse(path) // rejects control characters, which browsers ignore
	if err != nil || len(path) > maxNextBytes || !strings.HasPrefix(path, "/") || strings.HasPrefix(path, "//") || strings.Contains(path, `\`) {
		return "/"
	}
	return path
}
