// Package httprpc lets HTTP handlers make RPCs as the authenticated user of a request. The RPCs take the
// same path as the RPCs of the commands, so they are admitted, authorized, limited and forwarded to the
// leader in the same way.
package httprpc

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	"muster/api"
	"muster/api/viewrpc"
	"muster/ctld/flowcontrol"
	"muster/internal/retry"
	"muster/internal/version"
	"muster/internal/wire"
)

// Transport makes one try of an RPC and passes each chunk of the response to onChunk.
type Transport func(ctx context.Context, caller api.Caller, call *api.Call, onChunk func([]byte) error) (*api.End, error)

// Client makes RPCs for one user. It is safe for concurrent use.
type Client struct {
	Caller    api.Caller
	Transport Transport
	// Memory belongs to the HTTP request. It is charged for large calls, and by Invoke and View for the
	// responses that they return.
	Memory flowcontrol.Lease
	// IdempotencyKey, if set, makes a call a retry of the user's earlier call of the same method with that key.
	IdempotencyKey string
}

type clientKey struct{}

// NewContext returns a context that carries c.
func NewContext(ctx context.Context, c *Client) context.Context {
	return context.WithValue(ctx, clientKey{}, c)
}

// FromContext returns the client of an authenticated request. It panics for any other context, so that a
// handler can never run without a user.
func FromContext(ctx context.Context) *Client { return ctx.Value(clientKey{}).(*Client) }

// retryTimeout is long enough for a leader election and shorter than common HTTP client timeouts.
const (
	retryTimeout = 10 * time.Second
	retryDelay   = 200 * time.Millisecond
)

// unknownAgeMS exceeds the age of any stored result, even after a long outage.
const unknownAgeMS = uint64(365 * 24 * time.Hour / time.Millisecond)

// decodedCopies estimates the memory of a response, decoded and as JSON, as a multiple of its encoded size.
const decodedCopies = 8

// Do sends a call and passes each chunk of the response to onChunk, which must not retain it. It retries
// while the cluster has no leader, unless a chunk has arrived. A write is applied at most once. If the
// cluster rejects the call, the error is an *api.Error.
func (c *Client) Do(ctx context.Context, call *api.Call, onChunk func([]byte) error) (*api.End, error) {
	if len(call.Body) > api.MaxFrame {
		return nil, api.Errorf(api.ErrTooLarge, "the request expands to more than the limit of %d MiB", api.MaxFrame>>20)
	}
	// A short URL or body can expand to a large call, which the handler holds while it waits for a CPU slot.
	if len(call.Body) > flowcontrol.RequestCost {
		if err := c.Memory.Charge(flowcontrol.Copies * len(call.Body)); err != nil {
			return nil, err
		}
	}
	resume := flowcontrol.Yield(ctx) // the RPC takes a CPU slot of its own
	defer resume()
	start := time.Now()
	call.Version = version.Newest
	call.RequestID = api.NewRequestID()
	call.FirstTry = start.UnixMilli()
	if c.IdempotencyKey != "" {
		sum := sha256.Sum256([]byte(c.Caller.User + "\x00" + c.IdempotencyKey))
		call.RequestID = [16]byte(sum[:])
		// The age of the first try is unknown. Handlers must search all stored results, and never find the call too old.
		call.UnappliedMS = unknownAgeMS
	}
	mayBeApplied := false
	for {
		isDelivered := false
		call.AgeMS = call.UnappliedMS + uint64(time.Since(start).Milliseconds())
		end, err := c.Transport(ctx, c.Caller, call, func(chunk []byte) error {
			isDelivered = true
			resume()
			defer func() { flowcontrol.Yield(ctx) }() // until the next chunk
			if err := ctx.Err(); err != nil {         // resume has not obtained a slot
				return err
			}
			return onChunk(chunk)
		})
		if err != nil || end.Err == nil {
			return end, err
		}
		mayBeApplied = mayBeApplied || end.MayBeApplied
		mayRetry := end.Err.Kind == api.ErrUnavailable && !isDelivered && time.Since(start) <= retryTimeout
		switch {
		case mayRetry && retry.Wait(ctx, retryDelay):
		case mayBeApplied:
			return end, api.WithUnknownOutcome(call, end.Err)
		default:
			return end, end.Err
		}
	}
}

// Invoke makes an RPC and decodes all chunks of the response into reply, like api.Method.Invoke.
func Invoke[Request, Reply wire.Message](ctx context.Context, c *Client, m api.Method[Request, Reply], request Request, reply Reply) error {
	_, err := c.Do(ctx, m.NewCall(request), func(chunk []byte) error {
		if m.ReadOnly { // a committed write must be answered
			if err := c.Memory.ChargeResponse(decodedCopies * len(chunk)); err != nil {
				return err
			}
		}
		return m.DecodeReply(reply, bytes.Clone(chunk))
	})
	return err
}

// View makes a view RPC and returns its reply.
func View[Query, Reply any](ctx context.Context, c *Client, view viewrpc.View[Query, Reply], query *Query) (*Reply, error) {
	encoded, err := ViewJSON(ctx, c, view, query)
	if err != nil {
		return nil, err
	}
	reply := new(Reply)
	if err := json.Unmarshal(encoded, reply); err != nil {
		return nil, fmt.Errorf("decode response to %s: %w", view.Name, err)
	}
	return reply, nil
}

// ViewJSON is like View but does not decode the reply.
func ViewJSON[Query, Reply any](ctx context.Context, c *Client, view viewrpc.View[Query, Reply], query *Query) ([]byte, error) {
	body, err := json.Marshal(query)
	if err != nil {
		return nil, err
	}
	var reply []byte
	_, err = c.Do(ctx, &api.Call{Method: view.Name, Read: view.Read, Body: body}, func(chunk []byte) error {
		reply = append(reply, chunk...)
		return c.Memory.ChargeResponse(2 * len(chunk)) // append leaves spare capacity
	})
	return reply, err
}
