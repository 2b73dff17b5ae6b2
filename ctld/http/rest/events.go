package rest

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"reflect"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"muster/api"
	"muster/api/eventformat"
	v1 "muster/api/v1"
	"muster/ctld/http/httprpc"
	"muster/event"
	"muster/job"
)

// EventFilter holds the parameters that correspond to the options of muster events. It is exported because
// huma ignores unexported embedded structs.
type EventFilter struct {
	After uint64   `query:"after" doc:"Return the events after this cursor. The default starts with the oldest retained event."`
	Types []string `query:"type" doc:"Types, such as job.ended, or categories: job, node, health, controller."`
	Jobs  string   `query:"job" doc:"Comma-separated job or array IDs, or array tasks such as 12_[0-9]."`
	Nodes string   `query:"node" doc:"A hostlist. It selects the events of these nodes and of the jobs on them."`
	Since int64    `query:"since" minimum:"0" doc:"The earliest time of an event, in Unix milliseconds."`
}

func (f *EventFilter) toQuery() (*api.EventQuery, error) {
	query := &api.EventQuery{After: f.After, Filter: event.Filter{Types: f.Types, Nodes: f.Nodes, Since: job.Time(f.Since)}}
	if f.Jobs == "" {
		return query, nil
	}
	jobs, err := eventformat.ParseJobs(f.Jobs)
	if err != nil {
		return nil, api.Errorf(api.ErrInvalid, "parameter job %v", err)
	}
	query.Filter.Jobs = jobs
	return query, nil
}

type eventPageRequest struct {
	EventFilter
	Limit int `query:"limit" minimum:"1" maximum:"10000" default:"1000"`
}

type eventPageResponse struct{ Body *v1.EventPage }

type eventStreamRequest struct {
	EventFilter
	LastEventID uint64 `header:"Last-Event-ID" doc:"Overrides the parameter \"after\"."`
}

func registerEvents(spec huma.API) {
	register(spec, huma.Operation{
		OperationID: "listEvents", Method: http.MethodGet, Path: "/events", Summary: "List job, node, health and controller events",
	}, listEvents)
	register(spec, huma.Operation{
		OperationID: "followEvents", Method: http.MethodGet, Path: "/events/stream", Summary: "Follow the events",
		Responses: streamResponses(spec, `Server-sent events. "message" holds an event as in listEvents, and "ping" is sent while `+
			`no event matches. Their ID is a cursor, which is valid on every controller. "renew" asks the client to reconnect.`),
	}, followEvents)
}

// nameSchema prefixes the names of package eventformat, such as Job, which would collide with other types.
func nameSchema(t reflect.Type, hint string) string {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.PkgPath() == reflect.TypeFor[eventformat.Record]().PkgPath() {
		return "Event" + t.Name()
	}
	return huma.DefaultSchemaNamer(t, hint)
}

func listEvents(ctx context.Context, in *eventPageRequest) (*eventPageResponse, error) {
	query, err := in.toQuery()
	if err != nil {
		return nil, err
	}
	page, err := fetchEvents(ctx, query)
	if err != nil {
		return nil, err
	}
	if len(page.Events) > in.Limit {
		page.Events = page.Events[:in.Limit]
		page.Next = page.Events[in.Limit-1].Cursor
		page.More = true
	}
	return &eventPageResponse{page}, nil
}

func followEvents(ctx context.Context, in *eventStreamRequest) (*huma.StreamResponse, error) {
	query, err := in.toQuery()
	if err != nil {
		return nil, err
	}
	query.After = cmp.Or(in.LastEventID, in.After)
	// Only the first page can report an invalid filter or cursor with an HTTP status.
	page, err := fetchEvents(ctx, query)
	if err != nil {
		return nil, err
	}
	query.Wait = true
	return streamResponse(func(ctx context.Context, stream eventStream) {
		// An error ends the stream. The client then resumes it, possibly on another controller.
		for sendEvents(stream, page) == nil {
			query.After = page.Next
			page = nil
			stream.idle()
			page, err = fetchEvents(ctx, query)
			if err != nil {
				return
			}
		}
	}), nil
}

// sendEvents sends the events of a page. For an empty page, it sends a ping that advances the client's
// cursor past the events that did not match.
func sendEvents(stream eventStream, page *v1.EventPage) error {
	if len(page.Events) == 0 {
		return stream.send("ping", strconv.FormatUint(page.Next, 10), struct{}{})
	}
	for i := range page.Events {
		if err := stream.send("message", strconv.FormatUint(page.Events[i].Cursor, 10), &page.Events[i]); err != nil {
			return err
		}
	}
	return nil
}

func fetchEvents(ctx context.Context, query *api.EventQuery) (*v1.EventPage, error) {
	var list api.EventList
	if err := httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodEvents, query, &list); err != nil {
		return nil, err
	}
	zone, err := time.LoadLocation(list.Zone)
	if err != nil {
		return nil, fmt.Errorf("load the cluster's time zone: %w", err)
	}
	page := &v1.EventPage{Events: make([]eventformat.Record, len(list.Events)), Next: list.Next, More: list.More}
	for i := range list.Events {
		page.Events[i] = eventformat.NewRecord(&list.Events[i], zone)
	}
	return page, nil
}
