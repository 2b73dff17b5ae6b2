package rest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"muster/ctld/flowcontrol"
	"muster/ctld/http/httprpc"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

const eventStreamType = "text/event-stream"

const (
	// streamLifetime bounds a stream of server-sent events, so that its client must authenticate again.
	streamLifetime = 5 * time.Minute
	// streamWriteTimeout is how long a client may leave an event unread.
	streamWriteTimeout = 30 * time.Second
)

// eventStream sends server-sent events.
type eventStream struct {
	w      http.ResponseWriter
	memory flowcontrol.Lease
}

// send sends an event with JSON data. id is the client's Last-Event-ID after a reconnect, or "".
func (s eventStream) send(name, id string, data any) error {
	encoded, err := json.Marshal(data)
	if err != nil {
		return err
	}
	control := http.NewResponseController(s.w)
	control.SetWriteDeadline(time.Now().Add(streamWriteTimeout))
	if id != "" {
		fmt.Fprintf(s.w, "id: %s\n", id)
	}
	fmt.Fprintf(s.w, "event: %s\ndata: %s\n\n", name, encoded)
	return control.Flush() // also reports errors of the writes
}

// idle releases the memory of the responses so far, before the stream waits for more.
func (s eventStream) idle() { s.memory.ReleaseResponse() }

// pause waits for d without a CPU slot. It returns the error of ctx if that ends first.
func pause(ctx context.Context, d time.Duration) error {
	resume := flowcontrol.Yield(ctx)
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	resume()
	return ctx.Err()
}

// streamResponse returns a response that runs produce until it returns or streamLifetime has passed. In
// the latter case, the last event is "renew". produce holds a CPU slot, so it must wait only in pause or an RPC.
func streamResponse(produce func(context.Context, eventStream)) *huma.StreamResponse {
	return &huma.StreamResponse{Body: func(hc huma.Context) {
		_, w := humago.Unwrap(hc)
		w.Header().Set("Content-Type", eventStreamType)
		w.Header().Set("X-Accel-Buffering", "no") // for nginx
		http.NewResponseController(w).SetReadDeadline(time.Time{})
		ctx, cancel := context.WithTimeout(hc.Context(), streamLifetime)
		defer cancel()
		stream := eventStream{w, httprpc.FromContext(ctx).Memory}
		produce(ctx, stream)
		if ctx.Err() == context.DeadlineExceeded {
			stream.send("renew", "", struct{}{})
		}
	}}
}

// streamResponses describes the responses of an operation that returns a streamResponse.
func streamResponses(spec huma.API, description string) map[string]*huma.Response {
	text := &huma.MediaType{Schema: &huma.Schema{Type: huma.TypeString}}
	return map[string]*huma.Response{
		"200":     {Description: description, Content: map[string]*huma.MediaType{eventStreamType: text}},
		"default": problemResponse(spec),
	}
}
