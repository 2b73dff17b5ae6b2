package httpauth

import (
	"context"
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
	"muster/api/pages"
	"muster/internal/httpserver"
	"muster/job"
)

const callbackPath = "/auth/callback"

// RegisterOIDC adds the address to which the provider sends a browser back. The sign-in page continues from there, because
// only it has the verifier.
func (a *Authenticator) RegisterOIDC(mux *http.ServeMux) {
	mux.HandleFunc("GET "+callbackPath, func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "/login#"+url.Values{"callback": {r.URL.RawQuery}}.Encode(), http.StatusSeeOther)
	})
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

// startOIDC begins a sign-in at the provider. Its state and nonce derive from the PKCE verifier, which the page keeps, so
// any controller can finish it.
func (a *Authenticator) startOIDC(w http.ResponseWriter, r *http.Request, reject ErrorWriter) {
	if r.ContentLength != 0 {
		if err := readJSON(r, &struct{}{}); err != nil {
			reject(w, r, http.StatusBadRequest, err)
			return
		}
	}
	config, err := a.oauthConfig(r)
	if err != nil {
		a.rejectCredentials(w, r, reject, a.concealOIDCError(r, err))
		return
	}
	verifier := oauth2.GenerateVerifier()
	address := config.AuthCodeURL(derive("state", verifier), oidc.Nonce(derive("nonce", verifier)), oauth2.S256ChallengeOption(verifier))
	writeJSON(w, pages.SingleSignOn{URL: address, Verifier: verifier})
}

// exchangeCode returns the user to whom the provider issued the authorization code in req.
func (a *Authenticator) exchangeCode(r *http.Request, req *pages.SignInRequest) (api.Caller, error) {
	callback, err := url.ParseQuery(req.Callback)
	if err != nil || callback.Get("state") != derive("state", req.Verifier) {
		return api.Caller{}, errors.New("the sign-in was started in another browser")
	}
	if reason := callback.Get("error"); reason != "" {
		return api.Caller{}, fmt.Errorf("the provider refused: %.100q", reason)
	}
	config, err := a.oauthConfig(r)
	if err != nil {
		return api.Caller{}, err
	}
	tokens, err := config.Exchange(withProviderClient(r.Context()), callback.Get("code"), oauth2.VerifierOption(req.Verifier))
	if err != nil {
		return api.Caller{}, fmt.Errorf("exchange the authorization code: %w", err)
	}
	text, _ := tokens.Extra("id_token").(string)
	caller, nonce, err := a.verifyIDToken(r.Context(), text)
	if err != nil {
		return api.Caller{}, err
	}
	if nonce != derive("nonce", req.Verifier) {
		return api.Caller{}, errors.New("the ID token belongs to another sign-in")
	}
	return caller, nil
}

// concealOIDCError logs why single sign-on has failed, and returns an error for the anonymous client. err may be nil.
func (a *Authenticator) concealOIDCError(r *http.Request, err error) error {
	if err == nil {
		return nil
	}
	if address := httpserver.ClientAddress(r); a.failures.allow(address.String(), time.Now()) {
		a.cfg.Log.Warn("single sign-on failed", "address", address, "err", err)
	}
	if isUnavailable(err) {
		return api.Errorf(api.ErrUnavailable, "single sign-on is unavailable; retry")
	}
	return errors.New("single sign-on failed; the controller's log has the reason")
}
