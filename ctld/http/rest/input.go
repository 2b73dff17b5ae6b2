package rest

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"muster/ctld/http/httprpc"
)

// refuseIgnoredInput is a middleware that refuses the input which huma would silently drop.
func refuseIgnoredInput(ctx huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(ctx)
	query, err := mergeRepeatedParameters(ctx.Operation(), r.URL.RawQuery)
	if err == nil && ctx.Operation().RequestBody == nil {
		err = checkNoFields(r.Body)
	}
	if err != nil {
		writeProblem(w, toProblem(err))
		return
	}
	r.URL.RawQuery = query
	next(ctx)
}

// mergeRepeatedParameters rewrites type=a&type=b, which many clients send for a list, as type=a,b. It fails for a malformed
// query, and if another kind of parameter is repeated.
func mergeRepeatedParameters(op *huma.Operation, rawQuery string) (string, error) {
	query, err := url.ParseQuery(rawQuery)
	if err != nil {
		return "", invalidField("query", "%v", err)
	}
	for _, p := range op.Parameters {
		values := query[p.Name]
		if p.In != "query" || len(values) < 2 {
			continue
		}
		if p.Schema.Type != huma.TypeArray {
			return "", invalidField("query."+p.Name, "given more than once")
		}
		query.Set(p.Name, strings.Join(values, ","))
	}
	return query.Encode(), nil
}

// checkNoFields accepts only an empty body or an empty object.
func checkNoFields(body io.Reader) error {
	const message = "this operation takes no body"
	var fields map[string]json.RawMessage
	if err := json.NewDecoder(body).Decode(&fields); err != nil && err != io.EOF {
		return invalidField("body", message)
	}
	if len(fields) > 0 {
		return invalidField("body."+slices.Min(slices.Collect(maps.Keys(fields))), message)
	}
	return nil
}

// Repeatable is a part of the input of an operation that a client can safely repeat. It is exported because huma ignores
// unexported embedded structs.
type Repeatable struct {
	IdempotencyKey string `header:"Idempotency-Key" maxLength:"256" doc:"A unique text, such as a UUID. A request that repeats it within 15 minutes, on any controller, is not carried out again. A different request of the same kind with the same key is refused."`
}

// client returns the request's client, whose writes are deduplicated by the key.
func (r Repeatable) client(ctx context.Context) *httprpc.Client {
	client := *httprpc.FromContext(ctx)
	client.IdempotencyKey = r.IdempotencyKey
	return &client
}
