// Package divergence detects controllers whose replicated state differs.
//
// Every controller runs a Checker, which compares its recent state hashes with those
// of the other voters about once a second. A controller that a quorum contradicts
// shuts down. If hashes differ and none has a quorum, writes are suspended until
// one does.
package divergence

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"muster/api/pb"
	"muster/ctld/store"
	"muster/ctld/store/peers"
	"muster/internal/clock"
	"muster/state"
)

// checkInterval is the mean time between two comparisons.
const checkInterval = time.Second

// Checker compares this controller's state hashes with those of its peers.
type Checker struct {
	Store   *store.Store
	Members *peers.Membership
	Clock   clock.Clock
	Log     *slog.Logger
}

// Run compares hashes until ctx is canceled or this controller's state is found to
// have diverged, in which case it fails the store.
func (c *Checker) Run(ctx context.Context) {
	var previous outcome
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.Clock.After(clock.UntilTick(c.Clock.Now(), checkInterval)):
		}
		marks := c.Store.SampleHashes()
		if len(c.Members.Pool.Names()) == 0 || len(marks) == 0 {
			continue
		}
		result, at := decisiveOutcome(c.collect(ctx, marks), c.Members.Voters())
		if result == inconclusive {
			continue // the previous outcome stays in effect
		}
		c.apply(result, previous, at)
		if result == selfDiverged {
			return
		}
		previous = result
	}
}

// collect fetches the other voters' hashes at the indexes of marks. Controllers
// that do not respond in time are left out.
func (c *Checker) collect(ctx context.Context, marks []store.IndexHash) []comparison {
	ctx, cancel := context.WithTimeout(ctx, peers.ProbeTimeout)
	defer cancel()
	req := &pb.HashesRequest{}
	comparisons := make([]comparison, len(marks))
	for i, m := range marks {
		req.Indexes = append(req.Indexes, m.Index)
		comparisons[i] = comparison{index: m.Index, local: m.Hash, remote: map[string]state.Hash{}}
	}
	names := c.Members.Pool.Names()
	replies := make([]*pb.HashesReply, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		if client, ok := c.Members.Pool.Client(name); ok {
			wg.Go(func() { replies[i], _ = c.Members.Probe(ctx, name, client, req) })
		}
	}
	wg.Wait()
	for i, reply := range replies {
		if m, ok := c.Members.Lookup(names[i]); !ok || !m.Votes {
			continue // only voters count toward a quorum
		}
		for _, h := range reply.GetHashes() {
			for k := range comparisons {
				if comparisons[k].index == h.Index && len(h.Hash) == len(state.Hash{}) {
					comparisons[k].remote[names[i]] = state.Hash(h.Hash)
				}
			}
		}
	}
	return comparisons
}

// apply fails the store, suspends writes or resumes them according to result. It
// logs only when the outcome differs from the previous one.
func (c *Checker) apply(result, previous outcome, at *comparison) {
	differing := strings.Join(at.differing(c.Members.Pool.Names()), ", ")
	switch result {
	case selfDiverged:
		c.Store.FailDiverged(fmt.Sprintf("at index %d its hash is %x, but a majority of the controllers has a different one (%s)",
			at.index, at.local, differing))
	case noQuorum:
		reason := fmt.Sprintf("at index %d its state differs from that of %s, and neither state is known to have a majority",
			at.index, differing)
		c.Store.BlockWrites(reason)
		if previous != noQuorum {
			c.Log.Error("writes suspended", "reason", reason, "index", at.index, "hash", fmt.Sprintf("%x", at.local))
		}
	case peerDiverged, agreed:
		c.Store.BlockWrites("")
		if previous == noQuorum {
			c.Log.Info("writes resumed: a majority shares this controller's state", "index", at.index)
		}
		if result == peerDiverged && previous != peerDiverged {
			c.Log.Error("another controller's state has diverged from the majority", "peer", differing, "index", at.index)
		}
	}
}
