package agent

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"muster/api"
	"muster/job"
)

// holdTable tells the heartbeat what the open connections hold. The zero value is ready for concurrent use.
type holdTable struct {
	mu    sync.Mutex
	conns map[*conn]hold
}

// hold is what one connection holds.
type hold struct {
	uid          uint32
	allocations  []job.ID
	isAllocating bool // it may have an allocation whose ID the agent has yet to learn
}

// Holds accounts for the allocations of this host's commands. The agent of a compute node sends no heartbeats, so the
// leader asks noded for this.
func (a *Agent) Holds() *api.HostHeartbeat {
	heartbeat := a.holds.heartbeat(api.MaxHeartbeatAllocations)
	heartbeat.Users = append(heartbeat.Users, a.reports.users()...)
	heartbeat.UptimeMS = uint64(time.Since(a.started).Milliseconds())
	return heartbeat
}

// publishHolds enters the connection's allocations in the agent's table.
func (c *conn) publishHolds(isAllocating bool) {
	h := hold{uid: c.caller.UID, isAllocating: isAllocating}
	for _, a := range c.allocations {
		h.allocations = append(h.allocations, a.end.Job)
	}
	c.agent.holds.set(c, h)
}

func (t *holdTable) set(c *conn, h hold) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(h.allocations) == 0 && !h.isAllocating {
		delete(t.conns, c)
		return
	}
	if t.conns == nil {
		t.conns = map[*conn]hold{}
	}
	t.conns[c] = h
}

func (t *holdTable) has(c *conn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.conns[c].allocations) > 0
}

// heartbeat lists up to limit allocations. The users with the most give way first, and are listed in their place.
func (t *holdTable) heartbeat(limit int) *api.HostHeartbeat {
	t.mu.Lock()
	holds := slices.Collect(maps.Values(t.conns))
	t.mu.Unlock()
	byUser := map[uint32]hold{}
	for _, h := range holds {
		sum := byUser[h.uid]
		byUser[h.uid] = hold{h.uid, append(sum.allocations, h.allocations...), sum.isAllocating || h.isAllocating}
	}
	heartbeat := new(api.HostHeartbeat)
	fewestFirst := func(a, b hold) int { return cmp.Compare(len(a.allocations), len(b.allocations)) }
	for _, h := range slices.SortedFunc(maps.Values(byUser), fewestFirst) {
		if h.isAllocating || len(heartbeat.Allocations)+len(h.allocations) > limit {
			heartbeat.Users = append(heartbeat.Users, h.uid)
		} else {
			heartbeat.Allocations = append(heartbeat.Allocations, h.allocations...)
		}
	}
	return heartbeat
}
