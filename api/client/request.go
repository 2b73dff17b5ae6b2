package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"reflect"
	"strings"
	"sync/atomic"
	"time"

	v1 "muster/api/v1"
)

// silenceTimeout is how long a controller may send nothing. It waits up to 10 seconds for a leader, and pings a stream every 5.
const silenceTimeout = 20 * time.Second

// request is the part of an HTTP request that all tries share.
type request struct {
	method, path string
	query        any // nil, or a struct whose fields have query tags
	body         []byte
	key          string // for v1.IdempotencyKeyHeader

	mayBeApplied bool // some try has had an unknown outcome
}

// get fetches a document.
func get[T any](ctx context.Context, c *Client, path string, query any) (*T, error) {
	document := new(T)
	r := &request{method: http.MethodGet, path: path, query: query}
	if err := c.retry(ctx, func(url string) error { return c.exchange(ctx, url, r, document) }); err != nil {
		return nil, err
	}
	return document, nil
}

// list returns the items of all pages from cursor on. query returns the parameters for one page.
func list[T any](ctx context.Context, c *Client, path, cursor string, query func(cursor string) any) iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		for next := cursor; ; {
			page, err := get[v1.List[T]](ctx, c, path, query(next))
			if err != nil {
				yield(nil, err)
				return
			}
			for i := range page.Items {
				if !yield(&page.Items[i], nil) {
					return
				}
			}
			if next = page.NextCursor; next == "" {
				return
			}
		}
	}
}

// post makes a change at most once, and decodes the response into reply unless that is nil.
func (c *Client) post(ctx context.Context, path, key string, body, reply any) error {
	encoded, err := json.Marshal(body)
	if err != nil {
		return err
	}
	r := &request{method: http.MethodPost, path: path, body: encoded, key: key}
	err = c.retry(ctx, func(url string) error { return c.exchange(ctx, url, r, reply) })
	if err == nil || !r.mayBeApplied || Code(err) == v1.CodeOutcomeUnknown {
		return err
	}
	// Even a refusal settles nothing: the token may have expired since the earlier try, or the policy may have changed.
	return withCode(v1.CodeOutcomeUnknown, "the request may have been carried out, so check before you repeat it", err)
}

// exchange makes one try, and decodes the response into reply unless that is nil.
func (c *Client) exchange(ctx context.Context, url string, r *request, reply any) error {
	body, err := c.open(ctx, url, r)
	if err != nil {
		return err
	}
	defer body.Close()
	if reply == nil {
		return nil
	}
	r.mayBeApplied = true
	document, err := io.ReadAll(body)
	if err != nil {
		return withCode(v1.CodeUnavailable, "read the response of "+url, err)
	}
	if err := json.Unmarshal(document, reply); err != nil {
		return fmt.Errorf("decode the response of %s%s%s: %w", url, v1.Prefix, r.path, err)
	}
	return nil
}

// open makes one try, and returns the body of a successful response. It follows no redirect, which could turn a POST into a GET.
func (c *Client) open(ctx context.Context, url string, r *request) (io.ReadCloser, error) {
	// Only a failure to connect proves that nothing was sent, and net/http may have tried an idle connection before that.
	var isConnecting, isConnected atomic.Bool
	ctx, cancel := context.WithCancelCause(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { isConnecting.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { isConnected.Store(true) },
	}))
	req, err := c.newHTTPRequest(ctx, url, r)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		cancel(nil)
		return nil, err
	}
	silence := time.AfterFunc(silenceTimeout, func() { cancel(fmt.Errorf("no response for %s", silenceTimeout)) })
	response, err := c.transport.RoundTrip(req)
	silence.Stop()
	if err != nil {
		cancel(nil)
		r.mayBeApplied = r.mayBeApplied || isConnected.Load() || !isConnecting.Load()
		return nil, withCode(v1.CodeUnavailable, "cannot reach "+url, err)
	}
	body := &watchedBody{body: response.Body, silence: silence, cancel: cancel}
	if response.StatusCode < http.StatusMultipleChoices {
		return body, nil
	}
	defer body.Close()
	refusal, isCertain := readError(url, response, body)
	r.mayBeApplied = r.mayBeApplied || !isCertain
	return nil, refusal
}

func (c *Client) newHTTPRequest(ctx context.Context, base string, r *request) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, r.method, base+v1.Prefix+r.path, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	if r.query != nil {
		req.URL.RawQuery = encodeQuery(r.query)
	}
	if r.body != nil {
		req.Header.Set("Content-Type", "application/json")
		req.Header.Set(v1.IdempotencyKeyHeader, r.key)
	}
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	if c.user != nil {
		if strings.TrimSpace(*c.user) == "" { // the server would take the token's own user
			return nil, errors.New("the user name given to Client.As is empty")
		}
		req.Header.Set("X-SLURM-USER-NAME", *c.user)
	}
	return req, nil
}

// encodeQuery encodes the fields of a struct that have a query tag and are not zero.
func encodeQuery(query any) string {
	values := url.Values{}
	for _, field := range reflect.VisibleFields(reflect.TypeOf(query)) {
		name := field.Tag.Get("query")
		value := reflect.ValueOf(query).FieldByIndex(field.Index)
		if name == "" || value.IsZero() {
			continue
		}
		switch v := reflect.Indirect(value).Interface().(type) {
		case v1.Time:
			values.Set(name, v.UTC().Format(time.RFC3339Nano))
		case []string:
			values[name] = v
		default:
			values.Set(name, fmt.Sprint(v))
		}
	}
	return values.Encode()
}

// readError returns the error in a response, which may be a proxy's, and whether it proves that nothing was changed.
func readError(url string, response *http.Response, body io.Reader) (e *v1.Error, isCertain bool) {
	e = new(v1.Error)
	if json.NewDecoder(io.LimitReader(body, 1<<20)).Decode(e) == nil && e.Code != "" && e.Status == response.StatusCode {
		return e, e.Code != v1.CodeOutcomeUnknown && e.Code != v1.CodeInternal
	}
	e = &v1.Error{Status: response.StatusCode, Title: http.StatusText(response.StatusCode), Detail: url + " has answered with status " + response.Status}
	switch {
	case e.Status == http.StatusTooManyRequests:
		e.Code = v1.CodeBusy
	case e.Status >= http.StatusInternalServerError:
		e.Code = v1.CodeUnavailable
	default:
		e.Code = v1.CodeInternal
		e.Hint = "check that this is the address of a controller"
	}
	return e, e.Status < http.StatusInternalServerError
}

// withCode returns an error that has a code, and also wraps its cause.
func withCode(code, detail string, cause error) error {
	return fmt.Errorf("%w: %w", &v1.Error{Code: code, Detail: detail}, cause)
}

// watchedBody is the body of a response, whose reads fail after silenceTimeout. The time between reads does not count.
type watchedBody struct {
	body    io.ReadCloser
	silence *time.Timer // cancels the request
	cancel  context.CancelCauseFunc
}

// Read implements io.Reader.
func (b *watchedBody) Read(p []byte) (int, error) {
	b.silence.Reset(silenceTimeout)
	defer b.silence.Stop()
	return b.body.Read(p)
}

// Close implements io.Closer.
func (b *watchedBody) Close() error {
	defer b.cancel(nil)
	return b.body.Close()
}
