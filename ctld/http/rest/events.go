package rest

import (
	"cmp"
	"context"
	"net/http"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	"muster/api"
	"muster/api/convert"
	"muster/api/eventformat"
	v1 "muster/api/v1"
	"muster/ctld/http/httprpc"
	"muster/event"
)

func newEventQuery(f *v1.EventFilter) (*api.EventQuery, error) {
	query := &api.EventQuery{After: f.After, Filter: event.Filter{Types: f.Types, Nodes: f.Nodes, Since: convert.StateTime(f.Since)}}
	if f.Jobs == "" {
		return query, nil
	}
	jobs, err := eventformat.ParseJobs(f.Jobs)
	if err != nil {
		return nil, invalidField("query.job", "%v", err)
	}
	query.Filter.Jobs = jobs
	return query, nil
}

type eventPageRequest struct {
	v1.EventFilter
	Limit  int    `query:"limit" minimum:"1" maximum:"10000" default:"1000"`
	Cursor string `query:"cursor" maxLength:"512" doc:"The next_cursor of the previous page. The other parameters must be unchanged."`
}

type eventPageResponse struct{ Body *v1.EventList }

type eventStreamRequest struct {
	v1.EventFilter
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

func listEvents(ctx context.Context, in *eventPageRequest) (*eventPageResponse, error) {
	query, err := newEventQuery(&in.EventFilter)
	if err != nil {
		return nil, err
	}
	if in.Cursor != "" {
		if query.After, err = strconv.ParseUint(in.Cursor, 10, 64); err != nil {
			return nil, invalidField("query.cursor", "not the next_cursor of a page of events")
		}
	}
	page, err := fetchEvents(ctx, query)
	if err != nil {
		return nil, err
	}
	if len(page.Items) > in.Limit {
		page.Items = page.Items[:in.Limit]
		page.LastCursor = page.Items[in.Limit-1].Cursor
		page.NextCursor = strconv.FormatUint(page.LastCursor, 10)
	}
	return &eventPageResponse{page}, nil
}

func followEvents(ctx context.Context, in *eventStreamRequest) (*huma.StreamResponse, error) {
	query, err := newEventQuery(&in.EventFilter)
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
			query.After = page.LastCursor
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
func sendEvents(stream eventStream, page *v1.EventList) error {
	if len(page.Items) == 0 {
		return stream.send("ping", strconv.FormatUint(page.LastCursor, 10), struct{}{})
	}
	for i := range page.Items {
		if err := stream.send("message", strconv.FormatUint(page.Items[i].Cursor, 10), &page.Items[i]); err != nil {
			return err
		}
	}
	return nil
}

func fetchEvents(ctx context.Context, query *api.EventQuery) (*v1.EventList, error) {
	var list api.EventList
	if err := httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodEvents, query, &list); err != nil {
		return nil, err
	}
	page := &v1.EventList{List: v1.NewList(make([]v1.Event, len(list.Events))), LastCursor: list.Next}
	for i := range list.Events {
		page.Items[i] = convert.Event(&list.Events[i])
	}
	if list.More {
		page.NextCursor = strconv.FormatUint(list.Next, 10)
	}
	return page, nil
}
