package dispatch

import (
	"context"
	"time"
)

// Leases. A node with jobs that have one freezes them when no leader has answered its
// heartbeats for so long (Launch.LeaseS). Two things make it safe to start such a job
// elsewhere after that time:
//
//   - An answer counts from when the node sent the heartbeat, which is before this
//     leader heard it, and is given only when a majority has confirmed the lead since.
//     So a leader that waits for the whole lease, from when it last heard of the node or
//     from its own election, waits long enough whoever answered last.
//   - From the moment at which this leader decides that a lease is over (Revoke) it does
//     not answer the node until the decision is in the state and the node has been told
//     what follows from it (Restore): both go through one mailbox, in order.

// grant is what is known of a node's lease.
type grant struct {
	over uint32 // leases of up to so many seconds are revoked; 0: none
	from uint64 // answers come only when sessions were brought up to this index
}

// beat is a heartbeat that waits for an answer.
type beat struct {
	s    *Session
	sent int64
}

// acknowledge answers heartbeats until ctx ends. While one confirmation of the lead is
// under way, heartbeats gather for the next.
func (d *Dispatcher) acknowledge(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.beating:
		}
		d.mu.Lock()
		list := d.beats
		d.beats = nil
		d.mu.Unlock()
		if err := d.cfg.Core.Verify(ctx); err != nil {
			d.cfg.Log.Debug("heartbeats are not answered", "err", err)
			continue
		}
		d.answer(list)
	}
}

// beatFrom queues a heartbeat for an answer; the caller holds the lock.
func (d *Dispatcher) beatFrom(s *Session, sent int64) {
	d.beats = append(d.beats, beat{s, sent})
	select {
	case d.beating <- struct{}{}:
	default:
	}
}

// answer sends answers to those whose lease stands.
func (d *Dispatcher) answer(list []beat) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, b := range list {
		g := d.grants[b.s.name]
		if d.sessions[b.s.name] != b.s || !b.s.synced || g.over != 0 || d.snap == nil || d.snap.Index() < g.from {
			continue
		}
		m := d.message(d.snap)
		m.LeaseNs = b.sent
		b.s.out.Send(m)
	}
}

// Revoke ends a node's leases of up to so many seconds, if nothing was heard of it for
// at least that silence: no heartbeat of it is answered until Restore. It tells
// whether it did.
func (d *Dispatcher) Revoke(node string, seconds uint32, silence time.Duration) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.since(node) < silence {
		return false
	}
	d.grants[node] = grant{over: seconds}
	return true
}

// since is how long ago a node was heard; the caller holds the lock.
func (d *Dispatcher) since(node string) time.Duration {
	at := d.start
	if l, ok := d.live[node]; ok {
		at = l.lastHeard
	}
	return d.cfg.Clock.Now().Sub(at)
}

// Revoked is up to how many seconds leases of a node were revoked and not restored; 0: none.
func (d *Dispatcher) Revoked(node string) uint32 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.grants[node].over
}

// Restore lets heartbeats of a node be answered again, once all sessions have been told
// what is in the state at an index, which includes that its lease was over.
func (d *Dispatcher) Restore(node string, index uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.grants[node] = grant{from: index}
}
