package liveness

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/ctld/leader/task"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/service"
	"muster/job"
	"muster/partition"
	"muster/state"
)

const (
	// hostCheckInterval is how often login hosts are judged.
	hostCheckInterval = 2 * time.Second
	// hostSilentAfter is the silence after which a login host is no longer healthy.
	hostSilentAfter = 3 * api.HostHeartbeatInterval
	// minHostTimeout is the shortest silence after which a login host is dead, even if it seems to have rebooted. It also
	// protects a new allocation, which can overtake the first heartbeat of its host.
	minHostTimeout = 6 * api.HostHeartbeatInterval
	// maxBootsPerHost bounds the boots that a host can make the leader remember.
	maxBootsPerHost = 16
	// unlistedTimeout is for how long consecutive heartbeats must omit an allocation before it is canceled.
	unlistedTimeout = time.Minute
	// minReconnectTimeout is the least time that commands get to return to a restarted agent. They may be stopped.
	minReconnectTimeout = 5 * time.Minute
)

// HostMonitor implements service.HostMonitor, and ends the allocations of dead hosts and commands. A compute node is judged by its
// record, and asked for its allocations. Any other host counts as a login host, and is judged by the heartbeats of its agent.
type HostMonitor struct {
	env       *task.Env
	nodes     Nodes
	isStalled func() bool
	start     time.Time

	mu    sync.Mutex
	hosts map[hostName]map[string]*boot // by boot ID

	// Only Run uses these.
	lastPass  time.Time
	lastAsked time.Time // see askNodes
	deafUntil time.Time // when the leader last could not have heard a heartbeat
}

// hostName identifies a host across its boots.
type hostName struct{ role, name string }

// boot is what the leader has heard from one boot of a login host.
type boot struct {
	first        time.Time // its first heartbeat; zero if there was none
	last         time.Time // its latest heartbeat, or else when the leader learned of it
	healthySince time.Time
	excusedAt    time.Time // when it was last part of a mass outage
	isDead       bool
	agentStart   time.Time                // of its latest agent
	unlisted     map[job.ID]unlistedSince // its allocations, each until the next heartbeat that lists it
}

type unlistedSince struct {
	time  time.Time
	owner uint32
}

// NewHostMonitor returns the monitor for a term that begins now. isStalled reports whether the leader cannot commit, in
// which case heartbeats may be stuck behind writes.
func NewHostMonitor(env *task.Env, nodes Nodes, isStalled func() bool) *HostMonitor {
	return &HostMonitor{env: env, nodes: nodes, isStalled: isStalled, start: env.Clock.Now(), hosts: map[hostName]map[string]*boot{}, lastPass: env.Clock.Now()}
}

// RecordHeartbeat implements service.HostMonitor.
func (m *HostMonitor) RecordHeartbeat(host job.Host, heartbeat *api.HostHeartbeat) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.env.Clock.Now()
	b := m.track(host, now)
	if b.first.IsZero() || now.Sub(b.last) > hostSilentAfter {
		b.healthySince = now
	}
	if b.first.IsZero() {
		b.first = now
	}
	b.last = now
	b.isDead = false
	b.agentStart = laterOf(b.agentStart, now.Add(-time.Duration(min(heartbeat.UptimeMS, 1<<40))*time.Millisecond))
	for _, id := range heartbeat.Allocations {
		delete(b.unlisted, id)
	}
	slices.Sort(heartbeat.Users)
	maps.DeleteFunc(b.unlisted, func(_ job.ID, u unlistedSince) bool {
		_, isListed := slices.BinarySearch(heartbeat.Users, u.owner)
		return isListed
	})
}

func laterOf(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Presence implements service.HostMonitor.
func (m *HostMonitor) Presence(snap *state.Snapshot, host job.Host) service.Presence {
	now := m.env.Clock.Now()
	if host.Role == string(identity.Compute) {
		p := nodePresence(snap.NodeByName(host.Name), host.BootID, m.env.Core.Now())
		p.HealthyFor = min(p.HealthyFor, now.Sub(m.start))
		return p
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	b := m.track(host, now)
	if b.first.IsZero() || now.Sub(b.last) > hostSilentAfter {
		return service.Presence{IsDead: b.isDead}
	}
	return service.Presence{HealthyFor: b.last.Sub(b.healthySince)}
}

// nodePresence describes a boot of node n, which may be nil.
func nodePresence(n *partition.Node, bootID string, now job.Time) service.Presence {
	if n == nil || n.IsOff() || bootID != "" && bootID != n.BootID {
		return service.Presence{IsDead: true}
	}
	if n.Flags&partition.NodeNotResponding != 0 || n.IsAbsent() {
		return service.Presence{IsDead: n.State == partition.NodeDown}
	}
	return service.Presence{HealthyFor: now.Sub(max(n.LastSeen, n.LastSilence.To))}
}

// track returns the record of a boot, which it creates if necessary. If the host has too many, the record is not kept, so
// the boot is never found dead. The caller must hold m.mu.
func (m *HostMonitor) track(host job.Host, now time.Time) *boot {
	name := hostName{host.Role, host.Name}
	if m.hosts[name] == nil {
		m.hosts[name] = map[string]*boot{}
	}
	boots := m.hosts[name]
	b := boots[host.BootID]
	if b == nil {
		b = &boot{last: now}
		if len(boots) < maxBootsPerHost {
			boots[host.BootID] = b
		}
	}
	return b
}

// Run cancels the allocations whose salloc or srun has gone, alone or with its host, until ctx is canceled.
func (m *HostMonitor) Run(ctx context.Context) {
	var watchlist task.JobWatchlist
	m.env.Every(ctx, hostCheckInterval, func(snap, _ *state.Snapshot) {
		now := m.env.Clock.Now()
		if now.Sub(m.lastPass) > hostSilentAfter || m.isStalled() { // the leader's own pause is no silence of a host
			m.deafUntil = now
		}
		m.lastPass = now
		m.judge(snap, now)
		allocations := watchlist.Select(snap, isHeldByHost)
		m.askNodes(ctx, snap, allocations)
		abandoned := m.findAbandoned(snap, allocations, now)
		var list []state.Command
		for _, j := range allocations {
			host := *j.Request.Holder
			var detail string
			switch {
			case abandoned[j.ID]:
				detail = "its salloc or srun is no longer connected to the agent of host " + host.Name
			case m.Presence(snap, host).IsDead && m.env.Core.Now().Sub(j.Times.Submit) > minHostTimeout:
				detail = "host " + host.Name + ", which ran its salloc or srun, has rebooted or stopped responding"
			default:
				continue
			}
			m.env.Log.Warn("canceling an abandoned allocation", "job", j.ID, "host", host.Name, "reason", detail)
			list = append(list, &state.Terminate{Targets: []state.Target{service.TargetOfRecord(j)}, FinalState: job.Cancelled, Detail: detail})
		}
		m.env.Propose(ctx, "abandoned allocations", list...)
	})
}

// askNodes gets a heartbeat from each compute node whose commands hold any of the allocations. Their agents send none, because
// few nodes ever run such a command.
func (m *HostMonitor) askNodes(ctx context.Context, snap *state.Snapshot, allocations []*job.Job) {
	if m.env.Clock.Now().Sub(m.lastAsked) < api.HostHeartbeatInterval {
		return
	}
	m.lastAsked = m.env.Clock.Now()
	holders := map[string]job.Host{}
	for _, j := range allocations {
		host := *j.Request.Holder
		if n := snap.NodeByName(host.Name); host.Role == string(identity.Compute) && n.IsResponsive() && n.BootID == host.BootID {
			holders[host.Name] = host
		}
	}
	names := slices.Collect(maps.Keys(holders))
	for i, reply := range nodecmd.ListHolds().AskAll(ctx, m.nodes, names, hostCheckInterval) {
		if reply.Err == nil {
			m.RecordHeartbeat(holders[names[i]], reply.Result)
		}
	}
}

// findAbandoned returns those of the allocations that the heartbeats of their hosts have omitted for too long.
func (m *HostMonitor) findAbandoned(snap *state.Snapshot, allocations []*job.Job, now time.Time) map[job.ID]bool {
	reconnectTimeout := max(time.Duration(snap.Cluster().Timers.NodeTimeout)*time.Second, minReconnectTimeout)
	stateTime := m.env.Core.Now()
	abandoned := map[job.ID]bool{}
	m.mu.Lock()
	defer m.mu.Unlock()
	unlisted := map[*boot]map[job.ID]unlistedSince{}
	for _, j := range allocations {
		host := j.Request.Holder
		b := m.hosts[hostName{host.Role, host.Name}][host.BootID]
		if b == nil || b.first.IsZero() {
			continue
		}
		since, ok := b.unlisted[j.ID]
		if !ok {
			since = unlistedSince{now, j.Owner.UID}
		}
		if unlisted[b] == nil {
			unlisted[b] = map[job.ID]unlistedSince{}
		}
		unlisted[b][j.ID] = since
		// State time has a resolution of one second.
		isFromEarlierAgent := stateTime.Sub(j.Times.Submit)+time.Second > now.Sub(b.agentStart)
		mayReconnect := isFromEarlierAgent && b.last.Sub(b.agentStart) < reconnectTimeout
		if !mayReconnect && b.last.Sub(laterOf(since.time, b.healthySince)) >= unlistedTimeout {
			abandoned[j.ID] = true
		}
	}
	for _, boots := range m.hosts {
		for _, b := range boots {
			b.unlisted = unlisted[b]
		}
	}
	return abandoned
}

func isHeldByHost(j *job.Job) bool {
	return j.Request.Holder != nil && (j.State == job.Pending || j.State.IsActive() && j.Attempt.Cancel == nil)
}

// judge decides which of the silent login hosts are dead.
func (m *HostMonitor) judge(snap *state.Snapshot, now time.Time) {
	timeout := max(time.Duration(snap.Cluster().Timers.NodeTimeout)*time.Second, minHostTimeout)
	isMassOutage := m.massOutageTest(snap, now)
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, boots := range m.hosts {
		for id, b := range boots {
			silence := now.Sub(laterOf(b.last, m.deafUntil))
			switch {
			case silence > (massOutageFactor+1)*timeout:
				delete(boots, id)
			case b.isDead || silence <= hostSilentAfter:
			case silence > massOutageFactor*timeout, silence > minHostTimeout && b.hasSuccessor(boots):
				b.isDead = true
			case isMassOutage(now.Sub(b.last)):
				b.excusedAt = now
			default: // after a mass outage, it gets the whole timeout to follow the others
				b.isDead = silence > timeout && now.Sub(b.excusedAt) > timeout
			}
		}
		if len(boots) == 0 {
			delete(m.hosts, name)
		}
	}
}

// hasSuccessor reports whether one of the host's boots has followed b. Two machines that share a certificate overlap in
// time, unlike two boots of one.
func (b *boot) hasSuccessor(boots map[string]*boot) bool {
	for _, next := range boots {
		if !next.first.IsZero() && (b.first.IsZero() || next.first.After(b.last)) {
			return true
		}
	}
	return false
}

// massOutageTest returns a function that reports whether a login host with the given silence went silent together with
// many nodes, or with many of its own kind (invariant 11 in docs/internals/architecture.md).
func (m *HostMonitor) massOutageTest(snap *state.Snapshot, now time.Time) func(time.Duration) bool {
	var hosts []time.Duration
	m.mu.Lock()
	numHosts := 0
	for name, boots := range m.hosts { // a host counts once, by the boot that was heard last
		if name.role == string(identity.Compute) { // it falls silent when nobody asks it
			continue
		}
		numHosts++
		latest := slices.MaxFunc(slices.Collect(maps.Values(boots)), func(a, b *boot) int { return a.last.Compare(b.last) })
		if silence := now.Sub(latest.last); silence > hostSilentAfter && !latest.isDead {
			hosts = append(hosts, silence)
		}
	}
	m.mu.Unlock()
	if len(hosts) == 0 {
		return func(time.Duration) bool { return false }
	}
	all := slices.Clone(hosts)
	numAll := numHosts
	for n := range snap.Nodes() {
		if !mustRespond(n) {
			continue
		}
		numAll++
		if n.Flags&partition.NodeNotResponding != 0 {
			all = append(all, now.Sub(m.nodes.LastHeard(n.Name)))
		}
	}
	slices.Sort(hosts)
	slices.Sort(all)
	amongHosts := &survey{countUp: func() int { return numHosts }}
	amongAll := &survey{countUp: func() int { return numAll }}
	return func(silence time.Duration) bool {
		return amongHosts.isMassOutage(hosts, silence) || amongAll.isMassOutage(all, silence)
	}
}
