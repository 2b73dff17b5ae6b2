package httpauth

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"muster/api"
	"muster/conf/settings"
	"muster/internal/coalesce"
)

const (
	// providerTimeout bounds each request to the provider, with the 5 s that each dead name server adds.
	providerTimeout = 15 * time.Second
	// minFetchInterval separates the fetches of one document, which any client can trigger.
	minFetchInterval = 5 * time.Second
	// discoveryLifetime bounds how long a key is trusted after the provider has withdrawn it.
	discoveryLifetime = 5 * time.Minute
	maxDocumentBytes  = 1 << 20
)

// providerCache discovers the provider on first use, so that a controller starts without it. It is safe
// for concurrent use.
type providerCache struct {
	log      *slog.Logger
	now      func() time.Time
	metadata pacedFetcher
	keys     pacedFetcher
	latest   atomic.Pointer[discovery]
}

// discovery is a provider with the keys that were fetched for it.
type discovery struct {
	issuer, clientID string
	provider         *oidc.Provider
	verifier         *oidc.IDTokenVerifier
	at               time.Time
}

func newProviderCache(log *slog.Logger, now func() time.Time) *providerCache {
	return &providerCache{log: log, now: now, metadata: pacedFetcher{now: now}, keys: pacedFetcher{now: now}}
}

// discover returns the configured provider. It logs the cause of a failure, which is not for clients.
func (c *providerCache) discover(ctx context.Context, cfg *settings.OIDC) (*discovery, error) {
	d := c.latest.Load()
	if d != nil && d.issuer == cfg.Issuer && d.clientID == cfg.ClientID && c.now().Sub(d.at) < discoveryLifetime {
		return d, nil
	}
	provider, err := oidc.NewProvider(oidc.ClientContext(ctx, &http.Client{Transport: &c.metadata}), cfg.Issuer)
	if err != nil {
		return nil, c.unavailable(err)
	}
	keyContext := oidc.ClientContext(context.Background(), &http.Client{Transport: &c.keys})
	d = &discovery{issuer: cfg.Issuer, clientID: cfg.ClientID, provider: provider, at: c.now()}
	d.verifier = provider.VerifierContext(keyContext, &oidc.Config{ClientID: cfg.ClientID})
	c.latest.Store(d)
	return d, nil
}

// verify checks an ID token's signature, issuer, audience and expiry.
func (c *providerCache) verify(ctx context.Context, cfg *settings.OIDC, text string) (*oidc.IDToken, error) {
	d, err := c.discover(ctx, cfg)
	if err != nil {
		return nil, err
	}
	token, err := d.verifier.Verify(ctx, text)
	if _, isExpired := errors.AsType[*oidc.TokenExpiredError](err); err == nil || isExpired {
		return token, err
	}
	if keys := c.keys.latest.Load(); keys != nil && keys.err != nil && c.keys.isRecent(keys) {
		return nil, c.unavailable(keys.err)
	}
	c.log.Debug("refused an ID token", "err", err)
	return nil, fmt.Errorf("the ID token lacks a valid signature of the provider, or the audience %q", cfg.ClientID)
}

// userInfo returns the claims of the provider's UserInfo endpoint, or none if it has no such endpoint.
func (c *providerCache) userInfo(ctx context.Context, cfg *settings.OIDC, tokens *oauth2.Token) (claimSet, error) {
	d, err := c.discover(ctx, cfg)
	if err != nil || d.provider.UserInfoEndpoint() == "" {
		return nil, err
	}
	info, err := d.provider.UserInfo(withProviderClient(ctx), oauth2.StaticTokenSource(tokens))
	if _, isUnreachable := errors.AsType[*url.Error](err); isUnreachable {
		return nil, c.unavailable(err)
	}
	if err != nil {
		return nil, fmt.Errorf("the ID token lacks a claim, and the request for UserInfo failed: %.300v", err)
	}
	var claims claimSet
	err = info.Claims(&claims)
	return claims, err
}

func (c *providerCache) unavailable(cause error) error {
	c.log.Warn("failed to reach the OpenID Connect provider", "err", cause)
	return api.Errorf(api.ErrUnavailable, "the identity provider is unavailable; the controller's log has the cause")
}

func withProviderClient(ctx context.Context) context.Context {
	return oidc.ClientContext(ctx, &http.Client{Timeout: providerTimeout, Transport: boundedTransport{}})
}

// boundedTransport is an http.RoundTripper that limits responses to maxDocumentBytes.
type boundedTransport struct{}

// RoundTrip implements http.RoundTripper.
func (boundedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := http.DefaultTransport.RoundTrip(r)
	if err == nil {
		response.Body = http.MaxBytesReader(nil, response.Body, maxDocumentBytes)
	}
	return response, err
}

// pacedFetcher is an http.RoundTripper for GET requests of one document. It repeats its latest response
// or error until minFetchInterval has passed.
type pacedFetcher struct {
	now     func() time.Time
	latest  atomic.Pointer[document]
	fetches coalesce.Group[*document]
}

type document struct {
	url  string
	body []byte
	err  error
	at   time.Time
}

func (f *pacedFetcher) isRecent(d *document) bool { return f.now().Sub(d.at) < minFetchInterval }

// RoundTrip implements http.RoundTripper.
func (f *pacedFetcher) RoundTrip(r *http.Request) (*http.Response, error) {
	url := r.URL.String()
	d, err := f.fetches.Do(r.Context(), func() (*document, error) {
		d := f.latest.Load()
		if d == nil || d.url != url || !f.isRecent(d) {
			body, err := fetch(url)
			d = &document{url: url, body: body, err: err, at: f.now()}
			f.latest.Store(d)
		}
		return d, d.err
	})
	switch {
	case err != nil:
		return nil, err
	case d.url != url:
		return nil, errors.New("the provider's settings changed during the request")
	}
	header := http.Header{"Content-Type": {"application/json"}}
	return &http.Response{StatusCode: http.StatusOK, Header: header, Body: io.NopCloser(bytes.NewReader(d.body)), Request: r}, nil
}

func fetch(url string) ([]byte, error) {
	response, err := (&http.Client{Timeout: providerTimeout, Transport: boundedTransport{}}).Get(url)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("get %s: %s", url, response.Status)
	}
	return io.ReadAll(response.Body)
}
