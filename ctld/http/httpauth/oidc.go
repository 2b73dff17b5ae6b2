package httpauth

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"muster/api"
	"muster/api/pages"
	"muster/conf/settings"
	"muster/internal/httpserver"
	"muster/internal/textfile"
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
	return decodeJSON(parts[1], &claims) == nil &&
		(claims.Issuer == issuer || issuer == googleIssuer && "https://"+claims.Issuer == issuer) // Google uses both forms
}

// decodeJSON decodes a JSON document in unpadded base64url.
func decodeJSON(text string, into any) error {
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

// verifyIDToken returns the user of a bearer token from the provider.
func (a *Authenticator) verifyIDToken(ctx context.Context, text string) (api.Caller, error) {
	cfg := a.settings().OIDC
	token, claims, err := a.readIDToken(ctx, &cfg, text)
	if err != nil {
		return api.Caller{}, err
	}
	return a.lookUpClaimed(ctx, &cfg, token, claims)
}

// readIDToken verifies that the provider has issued a token to this client.
func (a *Authenticator) readIDToken(ctx context.Context, cfg *settings.OIDC, text string) (*oidc.IDToken, claimSet, error) {
	token, err := a.providers.verify(ctx, cfg, text)
	if err != nil {
		return nil, nil, err
	}
	var claims claimSet
	if err := token.Claims(&claims); err != nil {
		return nil, nil, err
	}
	if party, hasParty := claims["azp"]; party != cfg.ClientID && (hasParty || len(token.Audience) > 1) { // OpenID Connect Core, section 3.1.3.7
		return nil, nil, fmt.Errorf("the ID token was issued to another client: its azp claim must be %q", cfg.ClientID)
	}
	return token, claims, nil
}

// lookUpClaimed returns the user whom the claims of a verified token name.
func (a *Authenticator) lookUpClaimed(ctx context.Context, cfg *settings.OIDC, token *oidc.IDToken, claims claimSet) (api.Caller, error) {
	name, err := claims.userName(cfg)
	if err != nil {
		return api.Caller{}, err
	}
	issued := job.Time(max(token.IssuedAt.UnixMilli(), 0))
	origin := job.Origin{{Role: job.RoleProvider, Name: cfg.Issuer}, {Role: job.RoleUser, Name: name, Issued: issued}}
	return a.lookUpExternal(ctx, name, origin, cfg.SystemUsers)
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
		secret, err := textfile.ReadFile(file, maxDocumentBytes)
		if err != nil {
			return nil, api.Errorf(api.ErrUnavailable, "read web.oidc_client_secret_file: %v", err)
		}
		config.ClientSecret = strings.TrimSpace(string(secret))
	} else {
		// RFC 6749, section 4.1.3. The library would first try an empty password, which may use up the code.
		config.Endpoint.AuthStyle = oauth2.AuthStyleInParams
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
		return api.Caller{}, fmt.Errorf("the provider refused: %.100q %.300q", reason, callback.Get("error_description"))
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
	cfg := a.settings().OIDC
	token, claims, err := a.readIDToken(r.Context(), &cfg, text)
	if err != nil {
		return api.Caller{}, err
	}
	if token.Nonce != derive("nonce", req.Verifier) {
		return api.Caller{}, errors.New("the ID token belongs to another sign-in")
	}
	if !claims.isComplete(&cfg) {
		info, err := a.providers.userInfo(r.Context(), &cfg, tokens)
		if err != nil {
			return api.Caller{}, err
		}
		if err := claims.complete(&cfg, info); err != nil {
			return api.Caller{}, err
		}
	}
	return a.lookUpClaimed(r.Context(), &cfg, token, claims)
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
