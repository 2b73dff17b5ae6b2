package service

import (
	"context"
	"encoding/json"
	"slices"

	"muster/api"
)

// Bounds on the JSON of a view RPC, in bytes.
const (
	maxViewQueryBytes = 64 << 10
	viewChunkBytes    = 256 << 10
)

// View returns a read-only method whose request and reply are JSON; see api.ViewPrefix. The query is
// untrusted, because clients can send the RPC without passing through the REST API's validation.
func View[Query, Reply any](name string, handle func(context.Context, Core, *Request, *Query) (*Reply, error)) Method {
	return Method{Name: name, AllowsTokens: true, Handle: func(ctx context.Context, core Core, r *Request) error {
		if len(r.Body) > maxViewQueryBytes {
			return api.Errorf(api.ErrInvalid, "%s: the query has %d bytes, which exceeds the limit of %d", name, len(r.Body), maxViewQueryBytes)
		}
		query := new(Query)
		if err := json.Unmarshal(r.Body, query); err != nil {
			return api.Errorf(api.ErrInvalid, "%s: %v", name, err)
		}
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
	}}
}
