package web

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"

	"muster/api"
	"muster/api/convert"
	"muster/ctld/flowcontrol"
	"muster/ctld/http/httpauth"
	"muster/ctld/http/httprpc"
	"muster/internal/httpserver"
)

// Limits on the body of a request. They leave room for a job's script and environment.
const (
	maxBodyBytes  = 8 << 20
	maxBodyValues = 100_000 // keys and values, at any depth
)

// valueCost estimates the memory of a decoded JSON value, with the validation error that it may cause, in
// bytes.
const valueCost = 256

// bodyChunkBytes is the unit in which a body is read and charged.
const bodyChunkBytes = 64 << 10

// admit runs an authenticated request within its user's share of the controller. It reads the body before
// next sees it, so that no parser runs on input whose cost is unknown.
func admit(next http.Handler, cfg Config, reject httpauth.ErrorWriter) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		refuse := func(err error) {
			rejection, ok := errors.AsType[*api.Error](err)
			if !ok {
				rejection = api.Errorf(api.ErrInvalid, "read the request: %v", err)
			}
			reject(w, r, convert.HTTPStatus(rejection), rejection)
		}
		client := httprpc.FromContext(r.Context())
		httpserver.SetUser(r, client.Caller.User)
		client.Memory = cfg.Memory.Open(&client.Caller)
		defer client.Memory.Close()
		body, err := readBody(r, client.Memory)
		if err != nil {
			refuse(err)
			return
		}
		ctx, leave, err := cfg.CPU.Enter(r.Context(), &client.Caller, false)
		if err != nil {
			refuse(err)
			return
		}
		defer leave()
		if err := client.Memory.ChargeResponse(compressorCost); err != nil {
			flowcontrol.Yield(ctx)
			refuse(err)
			return
		}
		admitted := r.WithContext(ctx)
		admitted.Body = io.NopCloser(bytes.NewReader(body))
		next.ServeHTTP(&yieldingWriter{ResponseWriter: w, request: admitted}, admitted)
	})
}

// readBody returns the body of r, and charges for the request and for decoding the body as JSON.
func readBody(r *http.Request, memory flowcontrol.Lease) ([]byte, error) {
	// Parameters take more room once they are split into lists.
	if err := memory.Charge(2*flowcontrol.RequestCost + 16*len(r.RequestURI)); err != nil {
		return nil, err
	}
	if r.ContentLength > maxBodyBytes {
		return nil, bodyTooLarge(maxBodyBytes, "bytes")
	}
	if r.ContentLength == 0 {
		return nil, nil
	}
	// Charging a known length at once keeps concurrent uploads from all failing halfway.
	charged := max(int(r.ContentLength), 0)
	if err := memory.Charge(flowcontrol.Copies * charged); err != nil {
		return nil, err
	}
	body := bytes.NewBuffer(make([]byte, 0, charged+bytes.MinRead))
	for {
		_, err := io.CopyN(body, r.Body, bodyChunkBytes)
		if err != nil && err != io.EOF {
			return nil, err
		}
		if body.Len() > maxBodyBytes {
			return nil, bodyTooLarge(maxBodyBytes, "bytes")
		}
		if body.Len() > charged {
			if err := memory.Charge(flowcontrol.Copies * (body.Len() - charged)); err != nil {
				return nil, err
			}
			charged = body.Len()
		}
		if err == io.EOF {
			break
		}
	}
	values := countValues(body.Bytes())
	if values > maxBodyValues {
		return nil, bodyTooLarge(maxBodyValues, "JSON keys and values")
	}
	return body.Bytes(), memory.Charge(values * valueCost)
}

func bodyTooLarge(limit int, unit string) error {
	return &api.Error{Kind: api.ErrTooLarge, Text: "Request body is too large", Hint: fmt.Sprintf("the limit is %d %s", limit, unit)}
}

// countValues returns an upper bound on the keys and values within a JSON document, which need not be valid.
func countValues(document []byte) (count int) {
	isInString := false
	for i := 0; i < len(document); i++ {
		switch c := document[i]; {
		case c == '"':
			isInString = !isInString
		case isInString && c == '\\':
			i++
		case !isInString && (c == ',' || c == ':' || c == '[' || c == '{'):
			count++
		}
	}
	return count
}

// yieldingWriter frees the CPU slot of a request while it writes, because the client may be slow.
type yieldingWriter struct {
	http.ResponseWriter
	request *http.Request
}

// Write implements io.Writer.
func (w *yieldingWriter) Write(p []byte) (int, error) {
	defer flowcontrol.Yield(w.request.Context())()
	return w.ResponseWriter.Write(p)
}

// Flush implements http.Flusher, because the compressor does not use http.ResponseController.
func (w *yieldingWriter) Flush() {
	defer flowcontrol.Yield(w.request.Context())()
	http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap lets http.ResponseController set deadlines.
func (w *yieldingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
