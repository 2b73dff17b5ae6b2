// Package liveness notices, on the controller that leads, which nodes are silent or go by an old
// configuration, and gives up what silent ones had.
package liveness

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"muster/internal/clock"
	"muster/job"
	"muster/partition"
	"muster/state"
)

const (
	// watchEvery is the grain at which silence is noticed.
	watchEvery = 250 * time.Millisecond
	// massPercent: silence of more than so many of the nodes, and of more than
	// one, together is a fault of the network or of a switch, and no node's.
	massPercent = 5
	// massWithin is how far apart nodes may fall silent that count as fallen
	// silent together: a failing switch takes them down over some seconds.
	massWithin = 15 * time.Second
	// massPatience is by how much longer than NodeTimeout nodes that fell
	// silent together are waited for.
	massPatience = 10
)

// Core is what a watcher needs of the controller.
type Core interface {
	Snapshot() *state.Snapshot
}

// Nodes is what is known of the nodes' daemons by what they say.
type Nodes interface {
	// Heard is when a node was last heard of.
	Heard(node string) time.Time
	// Config is the serial of the configuration that a node says it goes by; false if it has
	// not said anything yet.
	Config(node string) (serial uint64, heard bool)
	// Revoke gives up the leases of a node that are no longer than some seconds, if it has been
	// silent for as long as is said: it gets no answer until Restore. Revoked is what was given
	// up, in seconds; 0: nothing.
	Revoke(node string, seconds uint32, silence time.Duration) bool
	Revoked(node string) uint32
	// Restore ends that: what was given up is in the state at an index.
	Restore(node string, index uint64)
}

// Monitor watches the nodes while its controller leads.
type Monitor struct {
	Core    Core
	Nodes   Nodes
	Clock   clock.Clock
	Log     *slog.Logger
	Propose func(ctx context.Context, what string, list ...state.Command) bool
}

// Silence marks nodes that fall silent, that answer again, and that are
// given up, until ctx ends.
func (w *Monitor) Silence(ctx context.Context) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		snap := w.Core.Snapshot()
		c := snap.Cluster()
		if c == nil {
			continue
		}
		v := view{silent: time.Duration(c.Timers.Silent) * time.Second, timeout: time.Duration(c.Timers.NodeTimeout) * time.Second}
		now := w.Clock.Now()
		for n := range snap.Nodes() {
			silence := now.Sub(w.Nodes.Heard(n.Name))
			v.add(n, silence)
			v.lease(snap, n, silence, w.Nodes.Revoked(n.Name))
		}
		if list := v.commands(); len(list) > 0 {
			w.Log.Warn("nodes changed", "silent", len(v.fell), "answer again", len(v.back), "given up", len(v.lost()))
			w.Propose(ctx, "silence of nodes", list...)
		}
		w.endLeases(ctx, &v)
	}
}

// view sorts the nodes by how long they have been silent.
type view struct {
	silent, timeout time.Duration
	total           int
	quiet           []quietNode  // silent for longer than silent
	fell, back      []job.NodeID // to be marked, to be unmarked
	leases          []quietLease
	hushed          []time.Duration // silences of nodes that are silent for longer than any heartbeat takes
}

type quietNode struct {
	id      job.NodeID
	silence time.Duration
}

// add takes one node and how long it has been silent.
func (v *view) add(n *partition.Node, silence time.Duration) {
	if n.State != partition.NodeUp || n.Admin&partition.NodeRebootIssued != 0 {
		return
	}
	v.total++
	marked := n.Admin&partition.NodeNotResponding != 0
	switch {
	case silence > v.silent:
		v.quiet = append(v.quiet, quietNode{n.ID, silence})
		if !marked {
			v.fell = append(v.fell, n.ID)
		}
	case marked:
		v.back = append(v.back, n.ID)
	}
}

// lost lists the nodes to be given up. Nodes that fell silent together with too
// many others are only shown as not responding, for a long time (invariant 11).
func (v *view) lost() []job.NodeID {
	var out []job.NodeID
	var silences []time.Duration // ascending
	for _, q := range v.quiet {
		if q.silence <= v.timeout {
			continue
		}
		if silences == nil {
			silences = v.silences()
		}
		patience := v.timeout
		if k := v.together(silences, q.silence); k > 1 && k*100 > v.total*massPercent {
			patience *= massPatience
		}
		if q.silence > patience {
			out = append(out, q.id)
		}
	}
	return out
}

// silences are those of the quiet nodes, shortest first.
func (v *view) silences() []time.Duration {
	out := make([]time.Duration, len(v.quiet))
	for i, q := range v.quiet {
		out[i] = q.silence
	}
	slices.Sort(out)
	return out
}

// together counts the nodes that fell silent at about the same time as one that has
// been silent for a time.
func (v *view) together(silences []time.Duration, silence time.Duration) int {
	within := max(v.silent, massWithin)
	first, _ := slices.BinarySearch(silences, silence-within)
	last, _ := slices.BinarySearch(silences, silence+within+1)
	return last - first
}

func (v *view) commands() []state.Command {
	var list []state.Command
	if len(v.fell) > 0 {
		list = append(list, &state.NodeUnresponsive{Nodes: v.fell, Reason: "Not responding"})
	}
	if len(v.back) > 0 {
		list = append(list, &state.NodeUnresponsive{Nodes: v.back, Heard: true})
	}
	if lost := v.lost(); len(lost) > 0 {
		list = append(list, &state.NodeUnresponsive{Nodes: lost, Down: true, Reason: "Not responding"})
	}
	return list
}
