package dispatch

import (
	"context"
	"errors"
	"time"

	"muster/api/pb"
	"muster/partition"
	"muster/state"
)

// A node freezes its jobs that have a lease when no leader has acknowledged its heartbeats for the
// lease duration (Launch.LeaseS). Two rules make it safe to restart such a job elsewhere after
// that time:
//
//   - A renewal counts from when the node sent the heartbeat, which is before the leader received
//     it, and is granted only after a quorum has since confirmed the leader. A leader that waits
//     a full lease from the node's last message, or from its own election, has therefore
//     outwaited every renewal by any leader.
//   - Once the leader decides that a lease has expired (RevokeLease), it grants the node no
//     renewal until the decision is committed and its consequences have been sent to the node
//     (RestoreLease). Both travel through the same mailbox, in order.

// leaseState controls whether a node's leases may be renewed.
type leaseState struct {
	revokedSeconds uint32 // leases of up to this duration are revoked; 0 if none is
	resumeIndex    uint64 // withhold renewals until sessions are reconciled up to this index
}

// renewal is a heartbeat that is waiting for its lease to be renewed.
type renewal struct {
	session *Session
	sentNS  int64
}

// renewLeases acknowledges heartbeats until ctx is canceled. Heartbeats that arrive during one
// leadership check are batched for the next.
func (d *Dispatcher) renewLeases(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.renewalsReady:
		}
		d.mu.Lock()
		list := d.renewals
		d.renewals = nil
		d.mu.Unlock()
		if err := d.cfg.Core.Verify(ctx); err != nil {
			d.cfg.Log.Debug("failed to verify leadership; leases not renewed", "err", err)
			continue
		}
		d.grantRenewals(list)
	}
}

// queueRenewal queues a heartbeat for acknowledgment. The caller must hold d.mu.
func (d *Dispatcher) queueRenewal(s *Session, sentNS int64) {
	d.renewals = append(d.renewals, renewal{s, sentNS})
	select {
	case d.renewalsReady <- struct{}{}:
	default:
	}
}

// grantRenewals acknowledges the heartbeats of nodes whose leases may be renewed.
func (d *Dispatcher) grantRenewals(list []renewal) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range list {
		if !d.canRenew(r.session) {
			continue
		}
		m := d.newMessage(d.snap)
		m.LeaseNs = r.sentNS
		r.session.out.Send(m)
	}
}

// canRenew reports whether s is the node's current, synced session and its leases
// are not being withheld. The caller must hold d.mu.
func (d *Dispatcher) canRenew(s *Session) bool {
	if d.sessions[s.name] != s || !s.synced {
		return false
	}
	lease := d.leases[s.name]
	return lease.revokedSeconds == 0 && d.snap != nil && d.snap.Index() >= lease.resumeIndex
}

// RevokeLease revokes the node's leases of up to the given duration, provided that
// the node has been silent for at least silence, and reports whether it did. The
// node gets no renewals until RestoreLease.
func (d *Dispatcher) RevokeLease(node string, seconds uint32, silence time.Duration) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.silentFor(node) < silence {
		return false
	}
	d.leases[node] = leaseState{revokedSeconds: seconds}
	return true
}

// silentFor returns the time since the node's last message. The caller must hold d.mu.
func (d *Dispatcher) silentFor(node string) time.Duration {
	return d.cfg.Clock.Now().Sub(d.lastHeard(node))
}

// RevokedLease returns the duration in seconds up to which the node's leases are revoked, or 0 if
// none is.
func (d *Dispatcher) RevokedLease(node string) uint32 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.leases[node].revokedSeconds
}

// RestoreLease resumes renewals for a node once the sessions are reconciled up to index, which
// must include the command that recorded the lease's expiry.
func (d *Dispatcher) RestoreLease(node string, index uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.leases[node] = leaseState{resumeIndex: index}
}

// grantAbsence commits the absence that the session's hello announces, and then tells the node how long its leases
// hold. That time counts from the node's last message on a regular session, so a daemon that keeps restarting
// cannot prolong it. A later leader counts from its election, and therefore waits longer.
func (s *Session) grantAbsence() {
	d := s.d
	if n := d.cfg.Core.Snapshot().NodeByName(s.name); n != nil && s.hello.JournalId != "" && !s.isMachineOf(n) { // a clone may have the same boot ID
		s.out.Send(&pb.ToNode{Term: d.cfg.Term, Absence: &pb.Absence{}})
		return
	}
	command := &state.AnnounceAbsence{Node: s.name, BootID: sanitize(s.hello.BootId), SentNS: s.hello.SentNs, HasStopped: s.hello.HasStopped}
	if c := d.cfg.Core.Snapshot().Cluster(); c != nil {
		command.Seconds = min(c.Timers.NodeTimeout, partition.MaxAbsenceSeconds)
	}
	d.mu.Lock()
	remaining := time.Duration(command.Seconds)*time.Second - d.silentFor(s.name)
	d.mu.Unlock()
	err := s.submit(command, func(r state.Result, _ uint64, err error) {
		if err != nil {
			s.out.Close(err)
			return
		}
		reply := &pb.Absence{}
		if r.Code == state.OK {
			reply.GrantedNs = int64(max(remaining, 0))
		}
		s.out.Send(&pb.ToNode{Term: d.cfg.Term, Absence: reply})
	})
	if err != nil {
		s.out.Close(err)
	}
}

// errReturned closes the stream of a node for which hasReturned holds.
var errReturned = errors.New("the node is recorded as absent and must register again")

// hasReturned reports whether a delayed announcement was committed after the node had registered again. The caller
// must hold the dispatcher's mutex.
func (s *Session) hasReturned() bool {
	n := s.d.snap.Node(s.node)
	return n != nil && n.IsAbsent() && n.Absence.SentNS < s.hello.SentNs
}
