package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	v1 "muster/api/v1"
)

// maxRetryTimeout leaves the last try ample time to arrive while the controllers remember the first.
const maxRetryTimeout = v1.IdempotencyWindow - 5*time.Minute

// Bounds on the delays of a backoff.
const (
	minDelay = 50 * time.Millisecond
	maxDelay = 3 * time.Second
)

// backoff spaces out tries or polls. The zero value starts with minDelay.
type backoff struct{ delay time.Duration }

// wait sleeps for about twice as long as the previous call, or returns the error of ctx.
func (b *backoff) wait(ctx context.Context) error {
	b.delay = min(max(2*b.delay, minDelay), maxDelay)
	select {
	case <-time.After(b.delay/2 + rand.N(b.delay/2)):
	case <-ctx.Done():
	}
	return ctx.Err()
}

// isTransient reports whether a later try, or another controller, may succeed.
func isTransient(err error) bool {
	code := Code(err)
	return code == v1.CodeUnavailable || code == v1.CodeBusy || code == v1.CodeOutcomeUnknown
}

// retry calls try with the URL of one controller after another, until it succeeds or fails for good, or the retry timeout
// has passed.
func (c *Client) retry(ctx context.Context, try func(url string) error) error {
	start := time.Now()
	var delays backoff
	untrusted := map[string]bool{}
	for {
		url, isAsked := c.controllers.pick()
		var err error
		if !isAsked {
			err = c.discover(ctx, url)
		}
		if err == nil {
			err = try(url)
		}
		if !isTransient(err) {
			return err
		}
		// A deadline counts against the controller, or else a caller with short ones would never leave one that hangs.
		if Code(err) != v1.CodeBusy && ctx.Err() != context.Canceled {
			c.controllers.leave(url)
		}
		if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
			untrusted[url] = true
			if len(untrusted) >= c.controllers.count() {
				return fmt.Errorf("%w; name the cluster's CA certificate in MUSTER_CA_FILE or Config.CAFile", err)
			}
		}
		if delays.wait(ctx) != nil {
			return fmt.Errorf("%w; last error: %w", ctx.Err(), err)
		}
		// Only the wall clock runs while a laptop sleeps, and the controllers forget the first try meanwhile.
		if max(time.Since(start), time.Since(start.Round(0))) > c.retryTimeout {
			return err
		}
	}
}

func (c *Client) discover(ctx context.Context, url string) error {
	var list v1.ControllerList
	if err := c.exchange(ctx, url, &request{method: http.MethodGet, path: "/controllers"}, &list); err != nil {
		return err
	}
	c.controllers.learn(url, list.Items)
	return nil
}
