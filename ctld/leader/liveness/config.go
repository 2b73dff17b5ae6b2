package liveness

import (
	"context"
	"time"

	"muster/partition"
	"muster/state"
)

// configPatience is how long nodes may take to say that they go by a configuration
// before they are marked as behind. A node that is connected takes milliseconds.
const configPatience = 3 * time.Second

// Configuration marks the nodes that have not taken the configuration in force, and
// those that have it at last, until ctx ends. No launch comes before the configuration
// on a node's stream, so nothing goes wrong before a node is marked.
func (w *Monitor) Configuration(ctx context.Context) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	serial := w.Core.Snapshot().Configuration().Serial
	since := w.Clock.Now()
	first := serial
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		snap := w.Core.Snapshot()
		if now := snap.Configuration().Serial; now != serial {
			serial = now
			since = w.Clock.Now()
		}
		late := w.Clock.Now().Sub(since) > configPatience
		cmd := following(snap, w.Nodes.Config, late, late && serial != first)
		if cmd == nil {
			continue
		}
		w.Log.Warn("nodes and the configuration", "serial", serial, "behind", len(cmd.Behind), "follow again", len(cmd.Follow))
		w.Propose(ctx, "nodes that follow", cmd)
	}
}

// following sorts the nodes by the configuration that they said they go by; nil if
// nothing is new. late tells that one that names an older one is behind, unheard that
// one of which nothing was heard is, too: the configuration is newer than the lead.
func following(snap *state.Snapshot, has func(node string) (serial uint64, heard bool), late, unheard bool) *state.SetNodeConfigStatus {
	cmd := &state.SetNodeConfigStatus{Serial: snap.Configuration().Serial}
	for n := range snap.Nodes() {
		if n.BootID == "" {
			continue // it has never registered
		}
		serial, heard := has(n.Name)
		marked := n.Admin&partition.NodeConfigStale != 0
		switch {
		case serial == cmd.Serial && marked:
			cmd.Follow = append(cmd.Follow, n.ID)
		case serial == cmd.Serial || marked:
		case heard && late, !heard && unheard:
			cmd.Behind = append(cmd.Behind, n.ID)
		}
	}
	if len(cmd.Behind)+len(cmd.Follow) == 0 {
		return nil
	}
	return cmd
}
