package gateway

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/textproto"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"muster/api"
)

const (
	dialTimeout = 5 * time.Second
	// briefDialTimeout replaces dialTimeout while a request has other replicas to try.
	briefDialTimeout = time.Second
	// idleTimeout is below the keep-alive timeouts of common servers, of which Gunicorn's 2 seconds is the shortest. A
	// request that crosses the server's close cannot be retried, because it may have been received.
	idleTimeout = time.Second
	// maxTries bounds the replicas that a request is offered to.
	maxTries               = 4
	maxIdleConnections     = 64 // to each replica
	maxResponseHeaderBytes = 32 << 10
	copyBufferBytes        = 8 << 10
)

// hasAlternativeKey is the key of a context value, which is true if the request can go to another replica.
type hasAlternativeKey struct{}

// newTransport returns the pool of connections to one replica.
func newTransport(dial dialer) *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			timeout := dialTimeout
			if ctx.Value(hasAlternativeKey{}) == true {
				timeout = briefDialTimeout
			}
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			return dial(ctx)
		},
		DisableCompression:     true,
		IdleConnTimeout:        idleTimeout,
		MaxIdleConnsPerHost:    maxIdleConnections,
		MaxResponseHeaderBytes: maxResponseHeaderBytes,
	}
}

// exchange is one authorized request on its way to a replica and back.
type exchange struct {
	server *server
	to     *target
	caller *caller
	// isGuest is set if the caller is a user other than the service's owner.
	isGuest bool
	isProbe bool
	// waitUntil ends the wait for a service that starts on request. It is zero if the request may not wait.
	waitUntil time.Time

	replica *replica // the one that the request counts against, or nil
	status  int
}

func (e *exchange) run(w http.ResponseWriter, r *http.Request, route *api.Route) {
	// Uploads and streams take any time. The budget bounds those that stall.
	controller := http.NewResponseController(w)
	controller.SetReadDeadline(time.Time{})
	controller.SetWriteDeadline(time.Time{})

	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	recheck := time.AfterFunc(recheckInterval, func() { e.server.auth.cancelWhenRefused(ctx, cancel, e.caller, e.to.label) })
	defer recheck.Stop()
	start := time.Now()
	e.isProbe = isProbe(r, e.to.path, route)
	if route.IsService && !e.isProbe {
		if e.server.table.beginDemand(route) <= maxWaiting {
			e.waitUntil = start.Add(e.server.replicaWait)
		}
		defer func() { e.server.table.endDemand(route.Label, time.Now()) }()
	}
	defer func() { // the proxy panics to abort a response
		e.release()
		e.server.metrics.observe(e.to.label, e.status, time.Since(start))
	}()
	proxy := httputil.ReverseProxy{
		Rewrite:    e.rewrite,
		Transport:  e,
		BufferPool: &e.server.buffers,
		ErrorLog:   log.New(io.Discard, "", 0), // clients and jobs cause these errors
		ModifyResponse: func(response *http.Response) error {
			e.status = response.StatusCode
			e.confineResponse(response.Header, r)
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) { e.fail(w, r, err) },
		// A response of unknown length is always flushed at once. For the others, this saves a write for the header.
		FlushInterval: 10 * time.Millisecond,
	}
	proxy.ServeHTTP(w, r.WithContext(ctx))
}

func (e *exchange) rewrite(p *httputil.ProxyRequest) {
	p.Out.URL.Scheme = "http"
	p.Out.URL.Host = "replica" // each has a transport of its own
	p.Out.URL.RawQuery = p.In.URL.RawQuery
	removeCredentials(p.Out.Header, e.to, e.caller)
	p.SetXForwarded()
	if e.to.isHTTPS {
		p.Out.Header.Set("X-Forwarded-Proto", "https")
	}
	p.Out.Header.Del("X-Forwarded-Prefix")
	if prefix := e.to.prefix(); prefix != "" {
		p.Out.Header.Set("X-Forwarded-Prefix", prefix)
		p.Out.URL.Path = e.to.path
		p.Out.URL.RawPath = strings.TrimPrefix(p.Out.URL.RawPath, prefix)
	}
}

// RoundTrip implements http.RoundTripper. It moves on to another replica only if it got no connection to the last, or if
// that one's node has gone silent and the request is safe to repeat.
func (e *exchange) RoundTrip(r *http.Request) (*http.Response, error) {
	var isConnected atomic.Bool
	r = r.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{
		GetConn: func(string) { isConnected.Store(false) }, // the transport tries again only if that is safe
		GotConn: func(httptrace.GotConnInfo) { isConnected.Store(true) },
		Got1xxResponse: func(_ int, h textproto.MIMEHeader) error { // the proxy passes these on unmodified
			clear(h)
			return nil
		},
	}))
	if r.Body != nil {
		r.Body = &requestBody{reader: r.Body}
	}
	table := e.server.table
	var tried []*replica
	var failure *refusal
	for len(tried) < maxTries {
		route := table.lookUp(e.to.label) // first, so that awaitReplica misses no update
		replica, reason := table.acquire(e.to.label, e.caller, tried, time.Now())
		switch {
		case replica == nil && reason == "" && failure != nil:
			return nil, failure
		case replica == nil:
			if err := e.awaitReplica(r.Context(), route, reason); err != nil {
				return nil, err
			}
			continue
		}
		e.replica = replica
		r.Header.Set("Authorization", "Bearer "+replica.spec.Secret)
		hasAlternative := route != nil && len(tried)+1 < min(len(route.Replicas), maxTries)
		response, err := e.send(r.WithContext(context.WithValue(r.Context(), hasAlternativeKey{}, hasAlternative)))
		if err == nil || isConnected.Load() && err != errSilenced || r.Context().Err() != nil {
			return response, err
		}
		table.avoid(replica, time.Now())
		e.release()
		tried = append(tried, replica)
		failure = refuse(http.StatusServiceUnavailable, "%s has no reachable replica: job %d on %s: %v", e.to.label, replica.spec.Job, replica.spec.Node, err)
	}
	return nil, failure
}

var errSilenced = errors.New("its node does not respond")

// send sends r to e.replica. If r is safe to repeat (RFC 9110, section 9.2.1), it gives up with errSilenced when the
// replica's node goes silent before the response begins. The connection would take much longer to fail.
func (e *exchange) send(r *http.Request) (*http.Response, error) {
	if r.Body != nil || r.Method != http.MethodGet && r.Method != http.MethodHead {
		return e.replica.transport.RoundTrip(r)
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	silenced := e.server.table.whenSilenced(e.replica)
	answered := make(chan struct{})
	var watcher sync.WaitGroup
	watcher.Go(func() {
		select {
		case <-silenced:
			cancel(errSilenced)
		case <-answered:
		}
	})
	response, err := e.replica.transport.RoundTrip(r.WithContext(ctx))
	close(answered)
	watcher.Wait()
	if context.Cause(ctx) != errSilenced {
		return response, err
	}
	if err == nil {
		response.Body.Close()
	}
	return nil, errSilenced
}

func (e *exchange) release() {
	if e.replica != nil {
		e.server.table.release(e.replica)
		e.replica = nil
	}
}

// statusClientClosed counts the requests whose client left before the response began, as nginx does.
const statusClientClosed = 499

func (e *exchange) fail(w http.ResponseWriter, r *http.Request, err error) {
	if e.status == http.StatusSwitchingProtocols && r.Context().Err() != nil {
		return
	}
	refused, ok := errors.AsType[*refusal](err)
	switch {
	case r.Context().Err() != nil:
		refused = refuse(statusClientClosed, "the client has closed its connection")
	case ok:
	case errors.Is(err, context.Canceled):
		refused = refuse(http.StatusUnauthorized, "the credential no longer gives access to %s", e.to.label)
	default:
		refused = refuse(http.StatusBadGateway, "the replica did not answer, and may have received the request: %.200v", err)
	}
	e.status = refused.status
	refused.write(w, r)
}

// requestBody survives the transport's Close after a failed dial, so that the next replica can read it. It also keeps
// returning io.EOF: the server closes the body when the response begins, and the transport would abort that response if
// its final read failed.
type requestBody struct {
	reader io.Reader
	isDone bool
}

func (b *requestBody) Read(p []byte) (int, error) {
	if b.isDone {
		return 0, io.EOF
	}
	n, err := b.reader.Read(p)
	b.isDone = err == io.EOF
	return n, err
}

func (b *requestBody) Close() error { return nil }

// bufferPool is an httputil.BufferPool. Each open stream holds one buffer.
type bufferPool struct{ pool sync.Pool }

// Get implements httputil.BufferPool.
func (p *bufferPool) Get() []byte {
	if buffer, ok := p.pool.Get().(*[copyBufferBytes]byte); ok {
		return buffer[:]
	}
	return make([]byte, copyBufferBytes)
}

// Put implements httputil.BufferPool.
func (p *bufferPool) Put(buffer []byte) { p.pool.Put((*[copyBufferBytes]byte)(buffer)) }
