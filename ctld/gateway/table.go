package gateway

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"muster/api"
	"muster/job"
)

// avoidTime is how long a replica that could not be reached is the last choice.
const avoidTime = 5 * time.Second

// table holds what the gateway has last heard from a controller, and the load of each replica. It is safe for concurrent use.
type table struct {
	connect connector
	loaded  chan struct{} // closed by the first update
	changed chan struct{} // receives a value when the set of routed replicas has changed, or a service has become wanted

	mu        sync.Mutex
	index     uint64
	updatedAt time.Time
	settings  *api.GatewaySettings
	revoked   []job.Credential // see api.Revocations
	signIns   []uint64         // sorted
	routes    map[string]*route
	replicas  map[api.RouteReplica]*replica // those that are routed or have open requests
	picks     uint64
	pins      map[pinKey]pin       // for routes with affinity
	usedKeys  map[api.UsedKey]bool // see api.LoadReport.UsedKeys
	demands   map[string]demand    // by label
	sweptAt   time.Time            // when expired pins were last removed
}

type route struct {
	spec     *api.Route // immutable
	replicas []*replica
	outdated chan struct{} // closed when an update replaces or removes the route
}

// replica is an attempt of a job that the gateway sends, or has sent, requests to.
type replica struct {
	spec      api.RouteReplica
	label     string
	isService bool
	transport *http.Transport
	close     func()

	// Guarded by table.mu.
	isRouted   bool
	open, peak uint32
	lastPick   uint64
	failedAt   time.Time
	silenced   chan struct{} // closed, and replaced, when the controllers report that its node does not respond
}

func newTable(connect connector) *table {
	return &table{
		connect:  connect,
		loaded:   make(chan struct{}),
		changed:  make(chan struct{}, 1),
		settings: new(api.GatewaySettings),
		routes:   map[string]*route{},
		replicas: map[api.RouteReplica]*replica{},
		pins:     map[pinKey]pin{},
		usedKeys: map[api.UsedKey]bool{},
		demands:  map[string]demand{},
	}
}

// apply applies a complete update. The first one of a stream replaces all routes.
func (t *table) apply(update *api.RouteUpdate, isFirst bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.updatedAt.IsZero() {
		defer close(t.loaded)
	}
	t.index = update.Index
	t.updatedAt = time.Now()
	t.settings = cmp.Or(update.Settings, t.settings)
	if update.Revocations != nil {
		t.revoked = update.Revocations.Through
	}
	if update.SignIns != nil {
		t.signIns = update.SignIns.IDs
	}
	outdated := update.Removed
	if isFirst {
		outdated = slices.Collect(maps.Keys(t.routes))
	}
	for i := range update.Routes {
		outdated = append(outdated, update.Routes[i].Label)
	}
	var previous []*replica
	for _, label := range outdated {
		if old := t.routes[label]; old != nil {
			previous = append(previous, old.replicas...)
			delete(t.routes, label)
			close(old.outdated)
		}
	}
	for _, r := range previous {
		r.isRouted = false
	}
	for _, spec := range update.Routes {
		t.addLocked(&spec)
	}
	for _, r := range previous {
		if route := t.routes[r.label]; route != nil && slices.Contains(route.spec.Silent, r.spec.Job) {
			close(r.silenced)
			r.silenced = make(chan struct{})
		}
		t.dropIfUnusedLocked(r)
	}
	if len(outdated) > 0 {
		t.notify()
	}
}

func (t *table) addLocked(spec *api.Route) {
	added := &route{spec: spec, outdated: make(chan struct{})}
	for _, at := range spec.Replicas {
		r := t.replicas[at]
		if r == nil {
			dial, release := t.connect(at)
			r = &replica{spec: at, label: spec.Label, isService: spec.IsService, transport: newTransport(dial), close: release, silenced: make(chan struct{})}
			t.replicas[at] = r
		}
		r.isRouted = true
		added.replicas = append(added.replicas, r)
	}
	t.routes[spec.Label] = added
}

func (t *table) dropIfUnusedLocked(r *replica) {
	if r.isRouted || r.open > 0 {
		return
	}
	delete(t.replicas, r.spec)
	r.transport.CloseIdleConnections()
	r.close()
	t.notify()
}

func (t *table) notify() {
	select {
	case t.changed <- struct{}{}:
	default:
	}
}

// awaitLoaded reports whether the table has had an update, after waiting up to limit for the first.
func (t *table) awaitLoaded(ctx context.Context, limit time.Duration) bool {
	if t.isLoaded() {
		return true
	}
	select {
	case <-t.loaded:
	case <-ctx.Done():
	case <-time.After(limit):
	}
	return t.isLoaded()
}

func (t *table) isLoaded() bool {
	select {
	case <-t.loaded:
		return true
	default:
		return false
	}
}

func (t *table) currentSettings() *api.GatewaySettings {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.settings
}

func (t *table) isRevoked(c job.Credential) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.isRevokedLocked(c)
}

func (t *table) isRevokedLocked(c job.Credential) bool {
	at, found := slices.BinarySearchFunc(t.revoked, c, func(a, b job.Credential) int {
		return cmp.Or(cmp.Compare(a.Role, b.Role), cmp.Compare(a.Name, b.Name))
	})
	return found && c.Issued <= t.revoked[at].Issued
}

// hasEnded reports whether a user's credential has been revoked or, for a browser, has expired or was signed out.
func (t *table) hasEnded(c *caller, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if g := c.grant; g != nil {
		_, isListed := slices.BinarySearch(t.signIns, g.SignIn)
		if now.UnixMilli() >= int64(g.Expires) || !isListed && t.index >= g.Index {
			return true
		}
	}
	return slices.ContainsFunc(c.user.Origin, t.isRevokedLocked)
}

// lookUp returns the route of a label, or nil.
func (t *table) lookUp(label string) *api.Route {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.routes[label]; r != nil {
		return r.spec
	}
	return nil
}

// acquire counts a request against the best replica of a label, other than those in tried. The caller must release it. If
// there is none, it returns nil and the controller's reason, which may be "".
func (t *table) acquire(label string, c *caller, tried []*replica, now time.Time) (best *replica, reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	route := t.routes[label]
	if route == nil {
		return nil, "it has ended"
	}
	compare := compareLoad
	key := pinKey{label: label, uid: c.user.UID, key: c.hash}
	if route.spec.HasAffinity {
		compare = t.preferenceLocked(key, now)
	}
	for _, r := range route.replicas {
		if !slices.Contains(tried, r) && (best == nil || r.isBetterThan(best, now, compare)) {
			best = r
		}
	}
	if best == nil {
		return nil, route.spec.Reason
	}
	if route.spec.HasAffinity {
		t.pins[key] = pin{job: best.spec.Job, usedAt: now}
	}
	t.picks++
	best.lastPick = t.picks
	best.open++
	best.peak = max(best.peak, best.open)
	return best, ""
}

// isBetterThan prefers a reachable replica, then the one that compare puts first.
func (r *replica) isBetterThan(other *replica, now time.Time, compare func(a, b *replica) int) bool {
	if isAvoided := now.Sub(r.failedAt) < avoidTime; isAvoided != (now.Sub(other.failedAt) < avoidTime) {
		return !isAvoided
	}
	return compare(r, other) < 0
}

// compareLoad puts the replica with fewer open requests first, then the one whose turn it is.
func compareLoad(a, b *replica) int {
	return cmp.Or(cmp.Compare(a.open, b.open), cmp.Compare(a.lastPick, b.lastPick))
}

func (t *table) release(r *replica) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.open--
	t.dropIfUnusedLocked(r)
}

// whenSilenced returns a channel that is closed when a replica's node is next reported not to respond.
func (t *table) whenSilenced(r *replica) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return r.silenced
}

// avoid makes a replica the last choice for a while. With no open requests, it would otherwise attract all new ones.
func (t *table) avoid(r *replica, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.failedAt = now
}

// takeLoad returns the load on the replicas of services, and starts a new period for their peaks. hasServices is
// false if the leader has no use for the report.
func (t *table) takeLoad() (loads []api.ReplicaLoad, hasServices bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	positions := map[job.ID]int{} // a job has several entries after a restart in place or a change of address
	for _, r := range t.replicas {
		if !r.isService {
			continue
		}
		at, ok := positions[r.spec.Job]
		if !ok {
			at = len(loads)
			positions[r.spec.Job] = at
			loads = append(loads, api.ReplicaLoad{Job: r.spec.Job})
		}
		loads[at].Open += r.open
		loads[at].Peak += r.peak
		loads[at].IsRouted = loads[at].IsRouted || r.isRouted
		r.peak = r.open
	}
	for _, r := range t.routes {
		if r.spec.IsService {
			return loads, true
		}
	}
	return loads, len(loads) > 0
}

// endpoint describes a ready replica to a router that connects to it directly.
type endpoint struct {
	Job          job.ID `json:"job_id"`
	Node         string `json:"node"`
	Port         uint16 `json:"port"`
	OpenRequests uint32 `json:"open_requests"`
}

func (t *table) endpoints(label string) map[string][]endpoint {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := []endpoint{}
	if route := t.routes[label]; route != nil {
		for _, r := range route.replicas {
			list = append(list, endpoint{Job: r.spec.Job, Node: r.spec.Node, Port: r.spec.Port, OpenRequests: r.open})
		}
	}
	return map[string][]endpoint{"endpoints": list}
}
