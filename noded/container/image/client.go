package image

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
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
	// credentials is evaluated on first use, which a cached image may not need.
	credentials func() (authn.Authenticator, error)

	mu         sync.Mutex
	authorized http.RoundTripper // nil until the registry has answered
}

func newClient(ctx context.Context, ref reference, opts Options) *client {
	c := &client{ref: ref, transport: http.DefaultTransport.(*http.Transport).Clone()}
	host := ref.repository.RegistryStr()
	c.guard = &guardedTransport{
		next: c.transport, registry: &url.URL{Host: host}, plainHTTP: ref.plainHTTP, stallTimeout: opts.stallTimeout,
		isInternal: isListed(host, opts.InternalRegistries) || isListed(host, opts.InsecureRegistries),
	}
	c.transport.ResponseHeaderTimeout = opts.stallTimeout
	c.transport.DialContext = (&net.Dialer{Timeout: dialTimeout, ControlContext: c.guard.checkDial}).DialContext
	c.credentials = sync.OnceValues(func() (authn.Authenticator, error) {
		return findCredentials(ctx, ref, opts.Notify)
	})
	return c
}

// dialTimeout is that of http.DefaultTransport.
const dialTimeout = 30 * time.Second

// signIn returns a transport that authenticates to the repository, and renews its token when that expires.
func (c *client) signIn(ctx context.Context) (http.RoundTripper, error) {
	auth, err := c.credentials()
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.authorized == nil {
		repository := c.ref.repository
		c.authorized, err = transport.NewWithContext(ctx, repository.Registry, auth, transport.NewUserAgent(c.guard, "muster"),
			[]string{repository.Scope(transport.PullScope)})
		if err != nil {
			return nil, c.explain(err)
		}
	}
	return c.authorized, nil
}

// puller returns a reader of manifests. The library adds no retries to a transport that it has authorized.
func (c *client) puller(ctx context.Context) (*remote.Puller, error) {
	authorized, err := c.signIn(ctx)
	if err != nil {
		return nil, err
	}
	return remote.NewPuller(remote.WithTransport(authorized))
}

// resolve returns the digest of a manifest, which also proves that the user may pull it. The manifest is
// that of digest or, if that is "", of the reference's tag.
func (c *client) resolve(ctx context.Context, digest string) (string, error) {
	var ref name.Reference = c.ref.repository.Tag(c.ref.tag)
	if digest != "" {
		ref = c.ref.repository.Digest(digest)
	}
	puller, err := c.puller(ctx)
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

// openManifest is as in blobSource.
func (c *client) openManifest(ctx context.Context, digest v1.Hash) (io.ReadCloser, error) {
	puller, err := c.puller(ctx)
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

// openBlob returns the unverified contents of a blob from offset on. It never follows the URLs of a foreign layer, with
// which an image could make the node send requests to any address.
func (c *client) openBlob(ctx context.Context, digest v1.Hash, offset int64) (*blobBody, error) {
	resp, err := c.requestBlob(ctx, digest, offset)
	if err != nil {
		return nil, err
	}
	var first int64
	_, rangeErr := fmt.Sscanf(resp.Header.Get("Content-Range"), "bytes %d-", &first)
	switch status := resp.StatusCode; {
	case status == http.StatusPartialContent && rangeErr == nil && first == offset:
		return &blobBody{ReadCloser: resp.Body}, nil
	case offset > 0 && slices.Contains(rangeFailures, status):
		resp.Body.Close()
		if resp, err = c.requestBlob(ctx, digest, 0); err != nil {
			return nil, err
		}
	}
	if resp.StatusCode == http.StatusOK {
		return &blobBody{ReadCloser: resp.Body, skip: offset, isWhole: resp.ContentLength >= 0}, nil
	}
	resp.Body.Close()
	if resp.StatusCode == http.StatusNotFound {
		return nil, errors.New("the registry lacks this part of the image, and external URLs are not followed; " +
			"push the image again with all its layers")
	}
	if host := resp.Request.URL.Host; resp.StatusCode == http.StatusForbidden && !c.guard.isRegistry(resp.Request.URL) {
		return nil, fmt.Errorf("registry %s redirects to %s, which refuses the download (403 Forbidden); check that the node's proxy "+
			"permits that host, or ask the registry's operator", c.ref.repository.RegistryStr(), host)
	}
	return nil, c.explain(&transport.Error{StatusCode: resp.StatusCode})
}

// rangeFailures are the statuses with which servers refuse a range, or send another one.
var rangeFailures = []int{http.StatusPartialContent, http.StatusBadRequest, http.StatusRequestedRangeNotSatisfiable, http.StatusNotImplemented}

// requestBlob always asks the registry, because the signed URL of an earlier redirect may have expired.
func (c *client) requestBlob(ctx context.Context, digest v1.Hash, offset int64) (*http.Response, error) {
	authorized, err := c.signIn(ctx)
	if err != nil {
		return nil, err
	}
	repository := c.ref.repository
	location := url.URL{Scheme: repository.Scheme(), Host: repository.RegistryStr(), Path: "/v2/" + repository.RepositoryStr() + "/blobs/" + digest.String()}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, location.String(), nil)
	if err != nil {
		return nil, err
	}
	if offset > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	follow := func(*http.Request, []*http.Request) error { return nil } // guardedTransport judges redirects
	resp, err := (&http.Client{Transport: authorized, CheckRedirect: follow}).Do(req)
	if err != nil {
		return nil, c.explain(err)
	}
	return resp, nil
}

// blobBody is a response with the rest of a blob, or with a part of that.
type blobBody struct {
	io.ReadCloser
	skip    int64 // bytes to drop, if the server has ignored the range
	isWhole bool  // io.EOF is the end of the blob as the server has it
}

func (r *blobBody) Read(p []byte) (int, error) {
	if r.skip > 0 {
		skipped, err := io.CopyN(io.Discard, r.ReadCloser, r.skip)
		if r.skip -= skipped; err != nil {
			return 0, err
		}
	}
	return r.ReadCloser.Read(p)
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
	if refusal, ok := errors.AsType[referralError](err); ok {
		return refusal
	}
	host := "registry " + registry
	referred, isReferred := errors.AsType[*referredError](err)
	if isReferred {
		host = fmt.Sprintf("%s, to which registry %s refers,", referred.host, registry)
	}
	if invalid, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("cannot verify the certificate of %s: %w; install its certificate authority on "+
			"the node, or name it in SSL_CERT_FILE", strings.TrimSuffix(host, ","), invalid.Err)
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); isReferred && (ok || errors.Is(err, http.ErrSchemeMismatch)) {
		return fmt.Errorf("%s does not speak TLS; ask the registry's operator to correct the URL", host)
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
	exists := c.guard.exists.Load()
	if isReferred {
		exists = referred.exists
	}
	return &retry.TransientError{
		Err:      fmt.Errorf("%s is unreachable: %w; check its name, the node's network and HTTPS_PROXY", host, err),
		Doubtful: !exists && !suggestsOverload(err),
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
	case status == http.StatusNotImplemented || status == http.StatusHTTPVersionNotSupported:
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

// referredError is a failure to reach a host to which the registry has referred.
type referredError struct {
	error
	host   string
	exists bool // it has responded before
}

func (e *referredError) Unwrap() error { return e.error }

// Timeout lets os.IsTimeout see the cause.
func (e *referredError) Timeout() bool { return os.IsTimeout(e.error) }

// guardedTransport enforces TLS, the policy for referrals, the size limit of manifests and the stall timeout. The library alone
// would fall back to plain HTTP for every private address, and its errors omit the response's headers.
type guardedTransport struct {
	next         http.RoundTripper
	registry     *url.URL // has only a host
	plainHTTP    bool
	isInternal   bool // the registry may refer to private addresses
	stallTimeout time.Duration

	exists      atomic.Bool  // the host has responded, to this node or another
	referred    sync.Map     // has the hosts that have responded as keys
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
	ctx, cancel := context.WithCancelCause(req.Context())
	req, err := t.admit(ctx, req)
	if err != nil {
		cancel(nil)
		return nil, err
	}
	resp, err := t.next.RoundTrip(req)
	if err != nil {
		cancel(nil)
		if !t.isRegistry(req.URL) {
			_, exists := t.referred.Load(req.URL.Host)
			err = &referredError{error: err, host: req.URL.Host, exists: exists}
		}
		return nil, err
	}
	t.exists.Store(true)
	t.referred.Store(req.URL.Host, true)
	t.hideAddresses(resp.Header)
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
