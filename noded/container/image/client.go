package image

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"muster/internal/retry"
)

// client reads from one repository of a registry or mirror. It does not retry, but returns a *retry.TransientError
// where that may help.
type client struct {
	ref       reference
	transport *http.Transport
	guard     *guardedTransport
	// credentials and puller are evaluated on first use, which a cached image may not need.
	credentials func() (authn.Authenticator, error)
	puller      func() (*remote.Puller, error)
}

func newClient(ctx context.Context, ref reference, opts Options) *client {
	c := &client{ref: ref, transport: http.DefaultTransport.(*http.Transport).Clone()}
	c.transport.ResponseHeaderTimeout = opts.stallTimeout
	c.guard = &guardedTransport{next: c.transport, plainHTTP: ref.plainHTTP, stallTimeout: opts.stallTimeout}
	c.credentials = sync.OnceValues(func() (authn.Authenticator, error) {
		return findCredentials(ctx, ref, opts.Notify)
	})
	c.puller = sync.OnceValues(func() (*remote.Puller, error) {
		auth, err := c.credentials()
		if err != nil {
			return nil, err
		}
		return remote.NewPuller(
			remote.WithAuth(auth),
			remote.WithTransport(c.guard),
			remote.WithUserAgent("muster"),
			remote.WithJobs(parallelLayers),
			remote.WithRetryPredicate(func(error) bool { return false }),
			remote.WithRetryStatusCodes(),
		)
	})
	return c
}

// resolve returns the digest of a manifest, which also proves that the user may pull it. The manifest is
// that of digest or, if that is "", of the reference's tag.
func (c *client) resolve(ctx context.Context, digest string) (string, error) {
	var ref name.Reference = c.ref.repository.Tag(c.ref.tag)
	if digest != "" {
		ref = c.ref.repository.Digest(digest)
	}
	puller, err := c.puller()
	if err != nil {
		return "", err
	}
	desc, err := puller.Head(ctx, ref)
	if err == nil {
		return desc.Digest.String(), nil
	}
	if explained := c.explain(err); retry.IsTransient(explained) || isDenial(err) {
		return "", explained
	}
	// Some registries reject HEAD or omit the digest from the response.
	manifest, err := puller.Get(ctx, ref)
	if err != nil {
		return "", c.explain(err)
	}
	return manifest.Digest.String(), nil
}

// openManifest implements blobSource.
func (c *client) openManifest(ctx context.Context, digest v1.Hash) (io.ReadCloser, error) {
	puller, err := c.puller()
	if err != nil {
		return nil, err
	}
	manifest, err := puller.Get(ctx, c.ref.repository.Digest(digest.String()))
	if err != nil {
		return nil, c.explain(err)
	}
	// The library skips verification if the registry labels the response as a signed schema 1 manifest.
	return verifyBlob(io.NopCloser(bytes.NewReader(manifest.Manifest)), digest, maxMetadataBytes, c.explain)
}

// openBlob implements blobSource. It never follows the URLs of a foreign layer, with which an image
// could make the node send requests to any address.
func (c *client) openBlob(ctx context.Context, desc v1.Descriptor) (io.ReadCloser, error) {
	puller, err := c.puller()
	if err != nil {
		return nil, err
	}
	layer, err := puller.Layer(ctx, c.ref.repository.Digest(desc.Digest.String()))
	if err != nil {
		return nil, c.explain(err)
	}
	body, err := layer.Compressed()
	if statusCode(err) == http.StatusNotFound {
		return nil, errors.New("the registry lacks this part of the image, and external URLs are not followed; " +
			"push the image again with all its layers")
	}
	if err != nil {
		return nil, c.explain(err)
	}
	// The library verifies the digest.
	return &checkedReader{source: body, limit: desc.Size, explain: func(err error) error {
		_, isInterrupted := errors.AsType[interruptedError](err) // or else the contents are wrong
		return &retry.TransientError{Doubtful: !isInterrupted, Err: fmt.Errorf("the download from %s failed: %w; "+
			"check the node's network and the registry, and try again", c.ref.repository.RegistryStr(), err)}
	}}, nil
}

// statusCode returns the HTTP status of a registry's error response, or 0 for other errors.
func statusCode(err error) int {
	if response, ok := errors.AsType[*transport.Error](err); ok {
		return response.StatusCode
	}
	return 0
}

// deniedError says that a host lacks an image or withholds it.
type deniedError struct{ error }

func isDenial(err error) bool {
	status := statusCode(err)
	return status == http.StatusUnauthorized || status == http.StatusForbidden || status == http.StatusNotFound
}

// explain converts an error of the library to a cause and a remedy. It omits URLs and response bodies,
// which may contain tokens.
func (c *client) explain(err error) error {
	registry := c.ref.repository.RegistryStr()
	if invalid, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("cannot verify the certificate of registry %s: %w; install its certificate authority on "+
			"the node, or name it in SSL_CERT_FILE", registry, invalid.Err)
	}
	if isDenial(err) {
		return deniedError{c.explainStatus(statusCode(err))}
	}
	if status := statusCode(err); status != 0 {
		return c.explainStatus(status)
	}
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return errMetadataTooLarge
	}
	_, isInterrupted := errors.AsType[interruptedError](err)
	request, isRequest := errors.AsType[*url.Error](err)
	switch {
	case isRequest && !c.ref.plainHTTP && (request.Err == http.ErrSchemeMismatch || request.Err == errPlainHTTP):
		return fmt.Errorf("registry %s uses plain HTTP; enable TLS, or ask the administrator to add it to "+
			"insecure_registries (for enroot import, set ENROOT_ALLOW_HTTP=y)", registry)
	case isRequest:
		err = request.Err
	case !isInterrupted && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("invalid response from registry %s: %w", registry, err)
	}
	return &retry.TransientError{
		Err:      fmt.Errorf("registry %s is unreachable: %w; check its name, the node's network and HTTPS_PROXY", registry, err),
		Doubtful: !c.guard.exists.Load() && !suggestsOverload(err),
	}
}

// suggestsOverload reports whether a connection has failed in the way of a busy host, and not of a mistyped one.
func suggestsOverload(err error) bool {
	return os.IsTimeout(err) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, io.EOF)
}

func (c *client) explainStatus(status int) error {
	registry := c.ref.repository.RegistryStr()
	response := fmt.Sprintf("%d %s", status, http.StatusText(status))
	switch {
	case status == http.StatusNotFound:
		return fmt.Errorf("not found in registry %s (%s); check the image's name and tag", registry, response)
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		// Many registries respond in this way to a repository that does not exist.
		if auth, _ := c.credentials(); auth == authn.Anonymous {
			return fmt.Errorf("registry %s requires authentication, or the image does not exist (%s); check the name, "+
				"or add credentials to %s or with \"docker login\"", registry, response, credentialsPath())
		}
		return fmt.Errorf("authentication to registry %s failed, or the image does not exist (%s); check the name "+
			"and your credentials in %s or ~/.docker/config.json", registry, response, credentialsPath())
	case status == http.StatusTooManyRequests:
		return &retry.TransientError{After: c.guard.retryAfter(), Err: fmt.Errorf("registry %s %w (%s); add credentials to %s, or try "+
			"again later", registry, errThrottled, response, credentialsPath())}
	case status == http.StatusRequestTimeout || status >= http.StatusInternalServerError:
		return &retry.TransientError{After: c.guard.retryAfter(), Err: fmt.Errorf("registry %s is unavailable (%s); try again later", registry, response)}
	}
	return fmt.Errorf("registry %s refused the request (%s); check the image's name", registry, response)
}

var (
	errPlainHTTP = errors.New("plain HTTP is not allowed")
	errStalled   = errors.New("the registry stopped sending data")
	errThrottled = errors.New("limits the rate of pulls")
)

// interruptedError is a failure to receive the rest of a response.
type interruptedError struct{ error }

func (e interruptedError) Unwrap() error { return e.error }

// guardedTransport enforces TLS, the size limit of manifests and the stall timeout. The library alone
// would fall back to plain HTTP for every private address, and its errors omit the response's headers.
type guardedTransport struct {
	next         http.RoundTripper
	plainHTTP    bool
	stallTimeout time.Duration

	exists      atomic.Bool  // the host has responded, to this node or another
	notBeforeMS atomic.Int64 // Unix time of the latest Retry-After
}

// retryAfter returns the rest of the wait that the host has asked for.
func (t *guardedTransport) retryAfter() time.Duration {
	return max(time.Until(time.UnixMilli(t.notBeforeMS.Load())), 0)
}

// parseRetryAfter returns the time that a Retry-After header names (RFC 9110, section 10.2.3).
func parseRetryAfter(value string, now time.Time) (time.Time, error) {
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return now.Add(time.Duration(seconds) * time.Second), nil
	}
	return http.ParseTime(value)
}

func (t *guardedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL.Scheme != "https" && !t.plainHTTP {
		return nil, errPlainHTTP
	}
	ctx, cancel := context.WithCancelCause(req.Context())
	resp, err := t.next.RoundTrip(req.WithContext(ctx))
	if err != nil {
		cancel(nil)
		return nil, err
	}
	t.exists.Store(true)
	if at, err := parseRetryAfter(resp.Header.Get("Retry-After"), time.Now()); err == nil {
		t.notBeforeMS.Store(at.UnixMilli())
	}
	resp.Body = &watchedBody{body: resp.Body, timeout: t.stallTimeout, cancel: cancel}
	if path.Base(path.Dir(req.URL.Path)) == "manifests" {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxMetadataBytes)
	}
	return resp, nil
}

// watchedBody cancels its request if a read blocks for too long.
type watchedBody struct {
	body    io.ReadCloser
	timeout time.Duration
	cancel  context.CancelCauseFunc
}

func (b *watchedBody) Read(p []byte) (int, error) {
	timer := time.AfterFunc(b.timeout, func() { b.cancel(errStalled) })
	n, err := b.body.Read(p)
	if !timer.Stop() {
		err = errStalled
	}
	if err != nil && err != io.EOF {
		return n, interruptedError{err}
	}
	return n, err
}

func (b *watchedBody) Close() error {
	defer b.cancel(nil)
	return b.body.Close()
}
