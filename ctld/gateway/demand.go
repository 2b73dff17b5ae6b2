package gateway

import (
	"context"
	"net/http"
	"slices"
	"time"

	"muster/api"
)

const (
	// replicaWait is how long a request waits for a service that starts on request. It is below the 60 seconds after
	// which common proxies and clients give up, so that the caller learns the reason.
	replicaWait = 50 * time.Second
	// maxWaiting bounds the requests that wait for one service.
	maxWaiting = 256
	// wantedTime is how long a service is reported as wanted after its last request. Repeating that makes up for a lost
	// report or leader.
	wantedTime = 15 * time.Second
)

// probePaths are the usual paths of health checks and metrics.
var probePaths = []string{"/health", "/healthz", "/livez", "/readyz", "/metrics"}

// isProbe reports whether a request for a path is a monitor's, which neither starts a service nor keeps it running.
// The root is never one, even as the ready path, because callers begin there.
func isProbe(r *http.Request, path string, route *api.Route) bool {
	if r.Method != http.MethodGet && r.Method != http.MethodHead || path == "/" {
		return false
	}
	return slices.Contains(probePaths, path) || path == route.ReadyPath && !isPageLoad(r)
}

// demand holds the requests of one service, other than probes. It is guarded by table.mu. Every service has one, because
// its minimum may become 0 while a request is open.
type demand struct {
	open    int // including those that wait
	endedAt time.Time
}

// beginDemand counts a request for a service until endDemand, and returns how many are open with it.
func (t *table) beginDemand(route *api.Route) (open int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	d, isKnown := t.demands[route.Label]
	d.open++
	t.demands[route.Label] = d
	if !isKnown && route.StartsOnRequest {
		t.notify()
	}
	return d.open
}

func (t *table) endDemand(label string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.demands[label] = demand{open: t.demands[label].open - 1, endedAt: now}
}

// wanted returns api.LoadReport.Wanted, and forgets the demands that are over.
func (t *table) wanted(now time.Time) (labels []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for label, d := range t.demands {
		r := t.routes[label]
		switch startsOnRequest := r != nil && r.spec.StartsOnRequest; {
		case d.open == 0 && (!startsOnRequest || now.Sub(d.endedAt) >= wantedTime):
			delete(t.demands, label)
		case startsOnRequest:
			labels = append(labels, label)
		}
	}
	return labels
}

// awaitChange waits until an update has replaced or removed a route. It returns false if ctx or the deadline comes first.
func (t *table) awaitChange(ctx context.Context, spec *api.Route, deadline time.Time) bool {
	t.mu.Lock()
	current := t.routes[spec.Label]
	t.mu.Unlock()
	if current == nil || current.spec != spec {
		return true
	}
	select {
	case <-current.outdated:
		return true
	case <-ctx.Done():
	case <-time.After(time.Until(deadline)):
	}
	return false
}

// awaitReplica is called when a route, which may be nil, has no replica for the given reason. It returns nil once it
// is worth looking again, and otherwise why the request fails.
func (e *exchange) awaitReplica(ctx context.Context, route *api.Route, reason string) error {
	table := e.server.table
	switch {
	case route == nil || !route.StartsOnRequest:
	case e.isProbe:
		reason += "; health checks and requests for metrics do not start one"
	case e.waitUntil.IsZero():
		reason += "; too many requests are waiting for one"
	case table.awaitChange(ctx, route, e.waitUntil):
		if table.lookUp(e.to.label) == nil {
			return refuse(http.StatusServiceUnavailable, "%s was deleted while the request waited for a replica", e.to.label)
		}
		// The caller may have lost access, or the label may now be that of another service.
		if _, refused := table.authorize(e.caller, e.to.label, time.Now()); refused != nil {
			return refused
		}
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return refuse(http.StatusServiceUnavailable, "%s has no ready replica: %s", e.to.label, reason)
}
