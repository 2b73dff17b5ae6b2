// Package liveness detects unresponsive nodes. It runs only on the leader.
//
// Monitor marks a node as not responding when its heartbeats stop, sets it down after NodeTimeout,
// and requeues the jobs that it must have frozen by then. When many nodes go silent at once, the network
// is the likely cause, so it waits much longer, except for jobs that have replacement nodes.
// Monitor also chooses the witnesses, and flags nodes that have
// not acknowledged the active configuration. HostMonitor applies the same timeouts to the hosts of srun and salloc.
package liveness

import (
	"context"
	"slices"
	"time"

	"muster/ctld/leader/task"
	"muster/ctld/nodes/nodecmd"
	"muster/job"
	"muster/partition"
	"muster/state"
)

const (
	// checkInterval is how often the nodes that are overdue are checked.
	checkInterval = 250 * time.Millisecond
	// massOutagePercent is the threshold for a mass outage: if more than this share of the nodes,
	// and more than one, go silent together, the fault is attributed to the network.
	massOutagePercent = 5
	// massOutageWindow is how far apart nodes may go silent and still count as going silent
	// together. A failing switch takes them down over several seconds.
	massOutageWindow = 15 * time.Second
	// massOutageFactor multiplies the timeouts for nodes in a mass outage.
	massOutageFactor = 10
)

// Nodes provides the leader's view of the node daemons. dispatch.Dispatcher implements it.
type Nodes interface {
	nodecmd.Sender
	// LastHeard returns when the node last sent a message.
	LastHeard(node string) time.Time
	// ConfigSerial returns the serial number of the configuration that the node reports using, or
	// false if it has reported none.
	ConfigSerial(node string) (serial uint64, heard bool)
	// WitnessSerial returns the serial of the witnesses that the node has confirmed, or 0.
	WitnessSerial(node string) uint64
	// RevokeLease revokes the node's leases of up to the given duration, provided that the node
	// has been silent for at least silence, and reports whether it did. The node gets no renewals
	// until RestoreLease.
	RevokeLease(node string, seconds uint32, silence time.Duration) bool
	// RevokedLease returns the duration in seconds up to which the node's leases are revoked, or 0
	// if none is.
	RevokedLease(node string) uint32
	// RestoreLease resumes renewals. index is a Raft index that includes the revocation.
	RestoreLease(node string, index uint64)
}

// Monitor watches the nodes during one term of leadership.
type Monitor struct {
	Env   *task.Env
	Nodes Nodes
}

// WatchHeartbeats marks nodes as not responding, responding again or down, and revokes expired
// leases, until ctx is canceled.
func (m *Monitor) WatchHeartbeats(ctx context.Context) {
	var lastMove, lastFenceCheck time.Time
	watch := newWatch(m.Nodes, m.Env.Clock.Now())
	m.Env.Every(ctx, checkInterval, func(snap, previous *state.Snapshot) {
		now := m.Env.Clock.Now()
		sv := watch.survey(snap, previous, now)
		if list := sv.commands(); len(list) > 0 {
			m.Env.Log.Warn("node liveness changed", "unresponsive", len(sv.toMark), "recovered", len(sv.toClear), "down", len(sv.nodesToSetDown()))
			m.Env.Propose(ctx, "node liveness", list...)
		}
		m.revokeLeases(ctx, sv)
		if len(sv.leases) > 0 && now.Sub(lastMove) >= moveInterval {
			m.moveJobs(ctx, sv)
			lastMove = m.Env.Clock.Now()
		}
		if len(sv.fences) > 0 && now.Sub(lastFenceCheck) >= fenceCheckInterval {
			m.releaseFenced(ctx, snap, sv.fences)
			lastFenceCheck = m.Env.Clock.Now()
		}
	})
}

// survey classifies the nodes by how long they have been silent, for one pass of the monitor.
type survey struct {
	unresponsiveAfter time.Duration // silence after which a node is marked not responding
	downAfter         time.Duration // silence after which a node is set down

	countUp       func() int   // counts the nodes that must send heartbeats; only an outage needs that
	unresponsive  []silentNode // nodes silent for longer than unresponsiveAfter
	toMark        []job.NodeID // nodes to mark as not responding
	silentMS      []uint64     // silence of each of toMark
	toClear       []job.NodeID // nodes whose mark is to be cleared
	leases        []expiredLease
	fences        []expiredFence
	leaseSilences []time.Duration // silence of each up node that has reached minLeaseSilence, and returned
	returned      []time.Duration // see returns.current
}

// addReturned completes the survey with the silences of the nodes that have returned from an outage.
func (sv *survey) addReturned(silences []time.Duration) {
	sv.returned = silences
	sv.leaseSilences = append(sv.leaseSilences, silences...)
	slices.Sort(sv.leaseSilences)
}

// isReconnecting reports whether nodes that went silent with the given one are still coming back.
func (sv *survey) isReconnecting(lease expiredLease) bool {
	return slices.ContainsFunc(sv.returned, func(d time.Duration) bool { return d >= lease.silence/2 && d <= lease.silence+massOutageWindow })
}

type silentNode struct {
	id      job.NodeID
	silence time.Duration
}

// mustRespond reports whether a node is expected to send heartbeats.
func mustRespond(n *partition.Node) bool {
	return n.State == partition.NodeUp && !n.IsOff() && n.Flags&partition.NodeRebootIssued == 0
}

// add classifies a node that has been silent for the given time.
func (sv *survey) add(n *partition.Node, silence time.Duration) {
	if !mustRespond(n) {
		return
	}
	marked := n.Flags&partition.NodeNotResponding != 0
	switch {
	case silence > sv.unresponsiveAfter:
		sv.unresponsive = append(sv.unresponsive, silentNode{n.ID, silence})
		if !marked {
			sv.toMark = append(sv.toMark, n.ID)
			sv.silentMS = append(sv.silentMS, uint64(silence.Milliseconds()))
		}
	case marked:
		sv.toClear = append(sv.toClear, n.ID)
	}
}

// addDown classifies a node that an administrator has set down while it had jobs. If it is dead, it
// cannot report their end, and only the mark releases them.
func (sv *survey) addDown(n *partition.Node, silence time.Duration) {
	isExempt := n.IsOff() || n.Flags&(partition.NodeNotResponding|partition.NodeRebootIssued) != 0
	if !isExempt && silence > sv.unresponsiveAfter {
		sv.toMark = append(sv.toMark, n.ID)
		sv.silentMS = append(sv.silentMS, uint64(silence.Milliseconds()))
	}
}

// nodesToSetDown returns the nodes whose timeout has expired. Nodes in a mass outage stay marked
// as not responding for much longer (invariant 11 in docs/internals/architecture.md).
func (sv *survey) nodesToSetDown() []job.NodeID {
	var out []job.NodeID
	var silences []time.Duration // ascending
	for _, q := range sv.unresponsive {
		if q.silence <= sv.downAfter {
			continue
		}
		if silences == nil {
			silences = sv.sortedSilences()
		}
		timeout := sv.downAfter
		if sv.isMassOutage(silences, q.silence) {
			timeout *= massOutageFactor
		}
		if q.silence > timeout {
			out = append(out, q.id)
		}
	}
	return out
}

// sortedSilences returns the silence of each node that is unresponsive or has just returned, shortest first.
func (sv *survey) sortedSilences() []time.Duration {
	out := slices.DeleteFunc(slices.Clone(sv.returned), func(d time.Duration) bool { return d < sv.downAfter/2 })
	for _, q := range sv.unresponsive {
		out = append(out, q.silence)
	}
	slices.Sort(out)
	return out
}

// isMassOutage reports whether too many nodes went silent at about the same time as
// a node with the given silence. silences must be sorted in ascending order.
func (sv *survey) isMassOutage(silences []time.Duration, silence time.Duration) bool {
	window := max(sv.unresponsiveAfter, massOutageWindow)
	first, _ := slices.BinarySearch(silences, silence-window)
	last, _ := slices.BinarySearch(silences, silence+window+1)
	count := last - first
	return count > 1 && count*100 > sv.countUp()*massOutagePercent
}

// commands returns the state changes that follow from the survey.
func (sv *survey) commands() []state.Command {
	var list []state.Command
	if len(sv.toMark) > 0 {
		list = append(list, &state.NodeUnresponsive{Nodes: sv.toMark, SilentMS: sv.silentMS})
	}
	if len(sv.toClear) > 0 {
		list = append(list, &state.NodeUnresponsive{Nodes: sv.toClear, Responding: true})
	}
	if down := sv.nodesToSetDown(); len(down) > 0 {
		list = append(list, &state.NodeUnresponsive{Nodes: down, Down: true})
	}
	return list
}
