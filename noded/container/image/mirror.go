package image

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	v1 "github.com/google/go-containerregistry/pkg/v1"

	"muster/internal/network"
	"muster/internal/retry"
)

// mirrorDialTimeout bounds the delay by a mirror whose host is down.
const mirrorDialTimeout = 5 * time.Second

// endpoints is a blobSource that reads from the first mirror that works, or else from the registry.
type endpoints struct {
	mirrors  []*mirror
	registry *client
	// patience is how long a mirror may throttle the pull. If all nodes left it at once, they would flood the registry.
	patience time.Duration
	retries  retry.Policy
	warn     func(string)
}

// mirror is the state of one mirror during one pull.
type mirror struct {
	*client
	firstThrottled func() time.Time // returns the time of its first call
	isSkipped      atomic.Bool
	warning        sync.Once
}

func newEndpoints(ctx context.Context, ref reference, opts Options) (*endpoints, error) {
	e := &endpoints{registry: newClient(ctx, ref, opts), patience: opts.retries.Patience / 2, retries: opts.retries, warn: opts.warn}
	hosts := network.System()
	for _, entry := range opts.Mirrors {
		registry, location, _ := strings.Cut(entry, "=")
		if canonicalRegistry(registry) != ref.repository.RegistryStr() {
			continue
		}
		host, prefix, _ := strings.Cut(location, "/")
		mirrored, err := parseReference(host+"#"+path.Join(prefix, ref.repository.RepositoryStr())+":"+ref.tag, opts.insecure())
		if err != nil {
			return nil, fmt.Errorf("mirror %s: %w", location, err)
		}
		c := newClient(ctx, mirrored, opts)
		// Even a lookup under the mirror's name could find the registry's login, because entries may omit the port.
		c.credentials = func() (authn.Authenticator, error) { return authn.Anonymous, nil }
		c.transport.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
			return hosts.DialTimeout(ctx, address, mirrorDialTimeout)
		}
		c.guard.isInternal = true // the administrator has listed it
		c.guard.next = mirrorTransport{next: c.transport, registry: registry}
		e.mirrors = append(e.mirrors, &mirror{client: c, firstThrottled: sync.OnceValue(time.Now)})
	}
	return e, nil
}

func (e *endpoints) close() {
	e.registry.transport.CloseIdleConnections()
	for _, m := range e.mirrors {
		m.transport.CloseIdleConnections()
	}
}

// try calls request for each endpoint until it succeeds. It returns the mirror that has served it, if any. Only the
// registry can fail a pull for good.
func (e *endpoints) try(ctx context.Context, request func(*client) error) (*mirror, error) {
	var refusal error
	for _, m := range e.mirrors {
		if m.isSkipped.Load() {
			continue
		}
		err := request(m.client)
		if err == nil {
			return m, nil
		}
		isBusy := errors.Is(err, errThrottled) || retry.IsTransient(err) && m.guard.retryAfter() > 0
		if ctx.Err() != nil || isBusy && time.Since(m.firstThrottled())+m.guard.retryAfter() < e.patience {
			return nil, err
		}
		if !retry.IsTransient(err) {
			refusal = err
		}
		e.skip(m, err)
	}
	err := request(e.registry)
	if failure, ok := errors.AsType[*retry.TransientError](err); ok {
		// Where nodes reach only the mirrors, those must get the retries, and only they can tell a wrong name.
		for _, m := range e.mirrors {
			m.isSkipped.Store(false)
		}
		if len(e.mirrors) > 0 && !e.registry.guard.exists.Load() {
			failure.Doubtful = refusal != nil
		}
		if refusal != nil {
			err = fmt.Errorf("%w; from its mirror: %v", err, refusal)
		}
	}
	return nil, err
}

// skip stops using a mirror. It is normal for a mirror to refuse an image, such as a private one.
func (e *endpoints) skip(m *mirror, cause error) {
	m.isSkipped.Store(true)
	if _, isDenied := errors.AsType[deniedError](cause); !isDenied {
		m.warning.Do(func() { e.warn(fmt.Sprintf("skipping a mirror: %v", cause)) })
	}
}

// openManifest implements blobSource. If a mirror sends wrong contents, the retry goes to the next endpoint.
func (e *endpoints) openManifest(ctx context.Context, digest v1.Hash) (io.ReadCloser, error) {
	var body io.ReadCloser
	m, err := e.try(ctx, func(c *client) (err error) {
		body, err = c.openManifest(ctx, digest)
		return err
	})
	if m == nil {
		return body, err
	}
	return &checkedReader{source: body, limit: math.MaxInt64, explain: func(err error) error {
		err = &retry.TransientError{Err: err}
		if ctx.Err() == nil {
			e.skip(m, err)
		}
		return err
	}}, nil
}

// mirrorTransport names the registry in the parameter ns, as containerd does, for a mirror that serves several.
type mirrorTransport struct {
	next     http.RoundTripper
	registry string
}

func (t mirrorTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	isRedirect := req.Response != nil // its URL may be signed
	if !isRedirect && req.URL.RawQuery == "" {
		req = req.Clone(req.Context())
		req.URL.RawQuery = url.Values{"ns": {t.registry}}.Encode()
	}
	return t.next.RoundTrip(req)
}
