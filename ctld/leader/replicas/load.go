package replicas

import (
	"maps"
	"sync"
	"time"

	"muster/api"
	"muster/job"
	"muster/state"
)

const (
	// gatewayTimeout is how long a gateway counts after its latest report, and how long a new leader waits for the first.
	gatewayTimeout = 15 * time.Second
	// routeDelay allows for a gateway that learns only after a replica's retirement that it had been ready.
	routeDelay = time.Second
	// maxGateways bounds the memory of the reports.
	maxGateways = 256
)

// report is the latest load of one gateway. It is immutable.
type report struct {
	at       job.Time
	replicas map[job.ID]api.ReplicaLoad
	usedKeys []api.UsedKey
	wanted   []string
}

// Gateways collects the gateways' reports during one term of leadership. It is safe for concurrent use, and its zero
// value is ready to use.
type Gateways struct {
	mu      sync.Mutex
	reports map[string]report
}

// Record stores a report. It returns an error if there are too many gateways.
func (g *Gateways) Record(r *api.LoadReport, now job.Time) error {
	next := report{at: now, replicas: make(map[job.ID]api.ReplicaLoad, len(r.Replicas)), usedKeys: r.UsedKeys, wanted: r.Wanted}
	for _, replica := range r.Replicas {
		next.replicas[replica.Job] = replica
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, isKnown := g.reports[r.Gateway]; !isKnown && len(g.reports) >= maxGateways {
		return api.Errorf(api.ErrBusy, "more than %d gateways report their load", maxGateways)
	}
	if g.reports == nil {
		g.reports = map[string]report{}
	}
	g.reports[r.Gateway] = next
	return nil
}

// load forgets the silent gateways and returns the load of the others. since is when the term began.
func (g *Gateways) load(since, now job.Time) *load {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.reports, func(_ string, r report) bool { return now.Sub(r.at) > gatewayTimeout })
	l := &load{isComplete: now.Sub(since) >= gatewayTimeout, usedKeys: map[api.UsedKey]bool{}, wanted: map[string]bool{}}
	for _, r := range g.reports {
		l.reports = append(l.reports, r)
		for _, key := range r.usedKeys {
			l.usedKeys[key] = true
		}
		for _, label := range r.wanted {
			l.wanted[label] = true
		}
	}
	return l
}

// AreMissing reports whether the cluster is set up for gateways and has services, but no gateway reports. since is when
// the term began, and isKnown is false until the gateways have had time to find this leader.
func (g *Gateways) AreMissing(snap *state.Snapshot, since, now job.Time) (areMissing, isKnown bool) {
	l := g.load(since, now)
	if len(l.reports) > 0 || snap.Cluster().Gateway.URL == "" {
		return false, true
	}
	for v := range snap.Services() {
		if now.Sub(v.Created) >= gatewayTimeout { // gateways report only while there are services
			return l.isComplete, l.isComplete
		}
	}
	return false, true
}

// load is what the leader knows of the gateways.
type load struct {
	reports  []report
	usedKeys map[api.UsedKey]bool
	wanted   map[string]bool // see api.LoadReport.Wanted
	// isComplete is set once the gateways and nodes have had time to report to this leader.
	isComplete bool
}

// isDrained reports whether no gateway uses a retired replica any more.
func (l *load) isDrained(j *job.Job) bool {
	for _, r := range l.reports {
		if use := r.replicas[j.ID]; use.IsRouted || use.Open > 0 || r.at.Sub(j.RetiredAt) < routeDelay {
			return false
		}
	}
	return l.isComplete
}

// requests returns the recent peak of the open requests on the given replicas.
func (l *load) requests(replicas []job.ID) (sum uint64) {
	for _, r := range l.reports {
		for _, id := range replicas {
			sum += uint64(max(r.replicas[id].Open, r.replicas[id].Peak))
		}
	}
	return sum
}

// keysToRenew returns the names of a service's keys that are in use and due for renewal.
func (l *load) keysToRenew(snap *state.Snapshot, v *state.Service, now job.Time) (names []string) {
	if len(l.usedKeys) == 0 {
		return nil
	}
	label := v.Label()
	for i := range v.Keys {
		if k := &v.Keys[i]; l.usedKeys[api.UsedKey{Label: label, Hash: k.Hash}] && snap.IsDueForRenewal(k, now) {
			names = append(names, k.Name)
		}
	}
	return names
}
