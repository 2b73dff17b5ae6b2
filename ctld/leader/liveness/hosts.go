package liveness

import (
	"context"
	"slices"
	"sync"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/ctld/handler/service"
	"muster/ctld/leader/task"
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
	// maxBootsPerHost bounds the boots that a host can make the leader remember with heartbeats alone.
	maxBootsPerHost = 16
)

// HostMonitor implements service.HostMonitor, and ends the allocations of dead hosts. A compute node is judged by its
// record. Any other host counts as a login host, and is judged by the heartbeats of its agent.
type HostMonitor struct {
	env   *task.Env
	nodes Nodes
	start time.Time

	mu    sync.Mutex
	boots map[job.Host]*boot
}

// boot is what the leader has heard from one boot of a login host.
type boot struct {
	first        time.Time // its first heartbeat; zero if there was none
	last         time.Time // its latest heartbeat, or else when the leader learned of it
	healthySince time.Time
	excusedAt    time.Time // when it was last part of a mass outage
	isDead       bool
}

// NewHostMonitor returns the monitor for a term that begins now.
func NewHostMonitor(env *task.Env, nodes Nodes) *HostMonitor {
	return &HostMonitor{env: env, nodes: nodes, start: env.Clock.Now(), boots: map[job.Host]*boot{}}
}

// RecordHeartbeat implements service.HostMonitor.
func (m *HostMonitor) RecordHeartbeat(host job.Host) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.env.Clock.Now()
	if m.boots[host] == nil && len(m.bootsOf(host)) >= maxBootsPerHost {
		return
	}
	b := m.track(host, now)
	if b.first.IsZero() || now.Sub(b.last) > hostSilentAfter {
		b.healthySince = now
	}
	if b.first.IsZero() {
		b.first = now
	}
	b.last = now
	b.isDead = false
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

// track returns the record of a boot, which it creates if necessary. The caller must hold m.mu.
func (m *HostMonitor) track(host job.Host, now time.Time) *boot {
	if m.boots[host] == nil {
		m.boots[host] = &boot{last: now}
	}
	return m.boots[host]
}

// bootsOf returns all known boots of a host. The caller must hold m.mu.
func (m *HostMonitor) bootsOf(host job.Host) []*boot {
	var list []*boot
	for other, b := range m.boots {
		if other.Role == host.Role && other.Name == host.Name {
			list = append(list, b)
		}
	}
	return list
}

// Run cancels the allocations whose salloc or srun has died with its host, until ctx is canceled.
func (m *HostMonitor) Run(ctx context.Context) {
	var allocations task.JobWatchlist
	m.env.Every(ctx, hostCheckInterval, func(snap, _ *state.Snapshot) {
		m.judge(snap, m.env.Clock.Now())
		var list []state.Command
		for _, j := range allocations.Select(snap, isHeldByHost) {
			host := *j.Request.Holder
			if m.Presence(snap, host).IsDead && m.env.Core.Now().Sub(j.Times.Submit) > minHostTimeout {
				m.env.Log.Warn("canceling the allocation of a dead host", "job", j.ID, "host", host.Name)
				list = append(list, &state.Terminate{Targets: []state.Target{service.TargetOfRecord(j)}, FinalState: job.Cancelled,
					Detail: "host " + host.Name + ", which ran its salloc or srun, has rebooted or stopped responding"})
			}
		}
		m.env.Propose(ctx, "allocations of dead hosts", list...)
	})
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
	for host, b := range m.boots {
		silence := now.Sub(b.last)
		// Two machines that share a certificate overlap in time, unlike two boots of one.
		isSuccessor := func(next *boot) bool { return !next.first.IsZero() && (b.first.IsZero() || next.first.After(b.last)) }
		switch {
		case silence > (massOutageFactor+1)*timeout:
			delete(m.boots, host)
		case b.isDead || silence <= hostSilentAfter:
		case silence > massOutageFactor*timeout, silence > minHostTimeout && slices.ContainsFunc(m.bootsOf(host), isSuccessor):
			b.isDead = true
		case isMassOutage(silence):
			b.excusedAt = now
		default: // after a mass outage, it gets the whole timeout to follow the others
			b.isDead = silence > timeout && now.Sub(b.excusedAt) > timeout
		}
	}
}

// massOutageTest returns a function that reports whether a login host with the given silence went silent together with
// many nodes, or with many of its own kind (invariant 11 in docs/internals/architecture.md).
func (m *HostMonitor) massOutageTest(snap *state.Snapshot, now time.Time) func(time.Duration) bool {
	var hosts []time.Duration
	m.mu.Lock()
	numHosts := len(m.boots)
	for _, b := range m.boots {
		if silence := now.Sub(b.last); silence > hostSilentAfter && !b.isDead {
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
