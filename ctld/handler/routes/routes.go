// Package routes streams to each gateway the services and exposed jobs that it serves, and who may use them.
package routes

import (
	"context"
	"errors"
	"slices"
	"time"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/wire"
)

const (
	// minInterval batches the changes of a busy cluster.
	minInterval = 20 * time.Millisecond
	// maxPartBytes is the size beyond which an update continues in another message.
	maxPartBytes = 256 << 10
)

// Methods returns the handlers of the package's RPCs.
func Methods() []service.Method {
	return []service.Method{service.Stream(api.MethodWatchRoutes, watch)}
}

// watch handles gateway.routes. It fails once the controller knows no leader, so that the gateway turns to one whose
// state is current.
func watch(ctx context.Context, core service.Core, r *service.Request, _ *api.RouteRequest, send func(*api.RouteUpdate) error) error {
	feed := newFeed()
	var sentAt time.Time
	for {
		controllers := core.Controllers()
		if !slices.ContainsFunc(controllers, func(c service.Controller) bool { return c.Leader }) {
			return api.Errorf(api.ErrUnavailable, "this controller has lost contact with the leader")
		}
		snap := core.Snapshot()
		update := feed.advance(snap, controllers)
		if wire.Size(update) > 0 || time.Since(sentAt) >= api.RouteHeartbeat {
			update.Index = snap.Index()
			if err := sendInParts(update, send); err != nil {
				return err
			}
			r.Memory.ReleaseResponse()
			sentAt = time.Now()
		}
		if err := awaitChange(ctx, core.Changed(snap), sentAt.Add(api.RouteHeartbeat)); err != nil {
			return err
		}
	}
}

// awaitChange waits for changed to be closed, or until deadline.
func awaitChange(ctx context.Context, changed <-chan struct{}, deadline time.Time) error {
	limited, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if err := service.Await(limited, changed, minInterval); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return ctx.Err()
}

func sendInParts(update *api.RouteUpdate, send func(*api.RouteUpdate) error) error {
	start, size := 0, 0
	for i := range update.Routes {
		if size > maxPartBytes {
			if err := send(&api.RouteUpdate{Routes: update.Routes[start:i]}); err != nil {
				return err
			}
			start, size = i, 0
		}
		size += wire.Size(&update.Routes[i])
	}
	update.Routes = update.Routes[start:]
	return send(update)
}
