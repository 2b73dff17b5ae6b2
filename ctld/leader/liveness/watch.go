package liveness

import (
	"slices"
	"sync"
	"time"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// watch selects the nodes for each survey. It looks at a healthy node only when the heartbeat after the last one
// that it has seen is due, so its work is bounded by the rate of heartbeats.
type watch struct {
	nodes   Nodes
	start   time.Time
	agenda  agenda
	returns returns

	// When the heartbeat interval is lowered, the former timeout holds until the nodes have learned of that.
	formerTimeout time.Duration
	formerUntil   time.Time
}

func newWatch(nodes Nodes, now time.Time) *watch {
	return &watch{nodes: nodes, start: now, agenda: agenda{}, returns: returns{silences: map[job.NodeID]time.Duration{}}}
}

// survey classifies the nodes that are overdue, or have changed since the previous survey. previous may be nil.
func (w *watch) survey(snap, previous *state.Snapshot, now time.Time) *survey {
	timers := &snap.Cluster().Timers
	sv := &survey{
		unresponsiveAfter: w.unresponsiveAfter(snap, previous, now),
		downAfter:         time.Duration(timers.NodeTimeout) * time.Second,
		countUp:           sync.OnceValue(func() int { return countUp(snap) }),
	}
	elapsed := now.Sub(w.start)
	due := w.agenda.takeDue(elapsed)
	for id := range snap.DiffNodes(previous) {
		due.Add(int(id))
	}
	for id := range due.All {
		n := snap.Node(job.NodeID(id))
		if n == nil {
			delete(w.returns.silences, job.NodeID(id))
			continue
		}
		silence := now.Sub(w.nodes.LastHeard(n.Name))
		revoked := w.nodes.RevokedLease(n.Name)
		hasJobs := snap.NodeUse(n.ID) != nil
		interval := overdueAfter(snap, n)
		w.returns.observe(n.ID, silence, 2*interval, now)
		sv.add(n, silence)
		if n.State == partition.NodeDown && hasJobs {
			sv.addDown(n, silence)
			sv.checkFences(snap, n, silence)
		}
		sv.checkLeases(snap, n, silence, revoked)

		// Any other node needs no attention until its record changes.
		switch isInService := n.State == partition.NodeUp && !n.IsOff(); {
		case revoked != 0 || isInService && n.Flags&partition.NodeNotResponding != 0:
			w.agenda.add(n.ID, elapsed)
		case isInService || hasJobs:
			w.agenda.add(n.ID, elapsed+max(0, interval-silence))
		}
	}
	// A node's timeouts begin anew with the term, but only a message shows that it is back.
	sv.toClear = slices.DeleteFunc(sv.toClear, func(id job.NodeID) bool { return !w.nodes.LastHeard(snap.Node(id).Name).After(w.start) })
	sv.addReturned(w.returns.current(now))
	return sv
}

// overdueAfter returns the time between a node's heartbeats. A node shortens it for a lease that dates from an earlier
// configuration. That lease, and a mass outage within it, must be noticed in time.
func overdueAfter(snap *state.Snapshot, n *partition.Node) time.Duration {
	interval := time.Duration(snap.Cluster().Timers.HeartbeatInterval) * time.Millisecond
	if interval <= minLeaseSilence {
		return minLeaseSilence
	}
	for j := range snap.JobsOnNode(n.ID) {
		if lease := j.Alloc.LeaseOn(n.ID); lease != 0 {
			interval = min(interval, time.Duration(lease)*time.Second/renewalsPerLease)
		}
	}
	return max(interval, minLeaseSilence)
}

// unresponsiveAfter returns the silence after which a node is marked as not responding.
func (w *watch) unresponsiveAfter(snap, previous *state.Snapshot, now time.Time) time.Duration {
	timers := &snap.Cluster().Timers
	if previous != nil && previous.Cluster().Timers.HeartbeatInterval > timers.HeartbeatInterval {
		w.formerTimeout = time.Duration(previous.Cluster().Timers.NotRespondingTimeout) * time.Second
		w.formerUntil = now.Add(configAckTimeout)
	}
	timeout := time.Duration(timers.NotRespondingTimeout) * time.Second
	if now.Before(w.formerUntil) {
		return max(timeout, w.formerTimeout)
	}
	return timeout
}

func countUp(snap *state.Snapshot) int {
	count := 0
	for n := range snap.Nodes() {
		if mustRespond(n) {
			count++
		}
	}
	return count
}

// agenda records when the monitor must look at each node again, as a timing wheel with one slot for each
// checkInterval. Keys are multiples of that interval since the start of the monitor.
type agenda map[time.Duration]*bitset.Set

// add makes a node due at the given time, or up to one checkInterval later.
func (a agenda) add(id job.NodeID, at time.Duration) {
	slot := (at + checkInterval - 1).Truncate(checkInterval)
	if a[slot] == nil {
		a[slot] = &bitset.Set{}
	}
	a[slot].Add(int(id))
}

// takeDue removes and returns the nodes that are due.
func (a agenda) takeDue(now time.Duration) *bitset.Set {
	due := &bitset.Set{}
	for slot, ids := range a {
		if slot <= now {
			due.Union(ids)
			delete(a, slot)
		}
	}
	return due
}
