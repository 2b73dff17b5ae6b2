package service

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"muster/api"
	"muster/api/viewrpc"
	"muster/internal/version"
	"muster/internal/wire"
)

// Method binds the declaration of an RPC to its handler. Build one with Unary, Stream or View.
type Method struct {
	api.MethodInfo
	// Handle decodes the request, runs the handler and sends the response.
	Handle func(ctx context.Context, core Core, r *Request) error
	// NewRequest returns an empty request. It is nil for a view.
	NewRequest func() wire.Message
}

// message constrains P to be a *T that is a wire.Message.
type message[T any] interface {
	*T
	wire.Message
}

// Unary binds m to a handler that returns one reply, or nil for an empty one. The request is untrusted
// input.
func Unary[T, U any, Req message[T], Reply message[U]](m api.Method[Req, Reply], handle func(context.Context, Core, *Request, Req) (Reply, error)) Method {
	return Stream(m, func(ctx context.Context, core Core, r *Request, req Req, send func(Reply) error) error {
		reply, err := handle(ctx, core, r, req)
		if err != nil || reply == nil {
			return err
		}
		return send(reply)
	})
}

// Stream is like Unary for a handler that sends any number of replies. send does not retain its argument.
func Stream[T any, Req message[T], Reply wire.Message](m api.Method[Req, Reply], handle func(ctx context.Context, core Core, r *Request, req Req, send func(Reply) error) error) Method {
	method := newMethod(m, func(ctx context.Context, core Core, r *Request) error {
		req := Req(new(T))
		if err := r.decode(req); err != nil {
			return err
		}
		return handle(ctx, core, r, req, func(reply Reply) error {
			if partial, ok := any(reply).(api.PartialReply); ok && partial.HasDenial() {
				r.IsPartlyDenied = true
			}
			return r.Send(wire.Encode(nil, reply))
		})
	})
	method.NewRequest = func() wire.Message { return Req(new(T)) }
	return method
}

// decode decodes the request body and charges for the result.
func (r *Request) decode(into wire.Message) error {
	size, err := wire.DecodeRequest(r.Body, into)
	if unknown, ok := errors.AsType[*wire.UnknownFieldError](err); ok && r.Version > version.Newest {
		return r.newFeatureError(unknown)
	}
	if err != nil {
		return api.Errorf(api.ErrInvalid, "%s: %v", r.Method, err)
	}
	return r.Memory.Charge(size - len(r.Body))
}

func (r *Request) newFeatureError(cause error) error {
	return &api.Error{
		Kind: api.ErrInvalid,
		Text: fmt.Sprintf("the command supports cluster version %d, and has used a feature that the controller lacks: %v", r.Version, cause),
		Hint: "leave out the new option until the controllers are upgraded",
	}
}

// decodeQuery decodes the request body as JSON. It refuses the new fields of a newer command.
func (r *Request) decodeQuery(into any) error {
	if err := json.Unmarshal(r.Body, into); err != nil {
		return api.Errorf(api.ErrInvalid, "%s: %v", r.Method, err)
	}
	if r.Version > version.Newest {
		strict := json.NewDecoder(bytes.NewReader(r.Body))
		strict.DisallowUnknownFields()
		if err := strict.Decode(into); err != nil {
			return r.newFeatureError(fmt.Errorf("%.100v in Muster %s", err, version.String()))
		}
	}
	return nil
}

// viewChunkBytes is the size of the chunks of a view's reply.
const viewChunkBytes = 256 << 10

// View binds a view to its handler. The query is untrusted, because clients can send the RPC without
// passing through the REST API's validation.
func View[Query, Reply any](view viewrpc.View[Query, Reply], handle func(context.Context, Core, *Request, *Query) (*Reply, error)) Method {
	return ViewStream(view, func(ctx context.Context, core Core, r *Request, query *Query) error {
		reply, err := handle(ctx, core, r, query)
		if err != nil {
			return err
		}
		data, err := json.Marshal(reply)
		if err != nil {
			return err
		}
		if err := r.Memory.ChargeResponse(cap(data)); err != nil {
			return err
		}
		for chunk := range slices.Chunk(data, viewChunkBytes) {
			if err := r.Send(chunk); err != nil {
				return err
			}
		}
		return nil
	})
}

// ViewStream is like View for a handler that sends the chunks of its reply itself.
func ViewStream[Query, Reply any](view viewrpc.View[Query, Reply], handle func(context.Context, Core, *Request, *Query) error) Method {
	return newMethod(view, func(ctx context.Context, core Core, r *Request) error {
		query := new(Query)
		if err := r.decodeQuery(query); err != nil {
			return err
		}
		return handle(ctx, core, r, query)
	})
}

// newMethod binds m to handle, which sees only requests within the declared size.
func newMethod(m api.AnyMethod, handle func(context.Context, Core, *Request) error) Method {
	info := m.Info()
	return Method{MethodInfo: info, Handle: func(ctx context.Context, core Core, r *Request) error {
		if limit := info.MaxRequestBytes; limit > 0 && len(r.Body) > limit {
			return api.Errorf(api.ErrInvalid, "%s: the request has %d bytes, which exceeds the limit of %d", info.Name, len(r.Body), limit)
		}
		return handle(ctx, core, r)
	}}
}

// OneAtATime serializes the calls of a handler that reads a record, changes some fields and proposes the whole. Two
// concurrent updates would otherwise undo each other.
func OneAtATime[Req, Reply any](handle func(context.Context, Core, *Request, Req) (Reply, error)) func(context.Context, Core, *Request, Req) (Reply, error) {
	turn := make(chan struct{}, 1)
	return func(ctx context.Context, core Core, r *Request, req Req) (reply Reply, err error) {
		select {
		case turn <- struct{}{}:
		case <-ctx.Done():
			return reply, ctx.Err()
		}
		defer func() { <-turn }()
		return handle(ctx, core, r, req)
	}
}
