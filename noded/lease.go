package noded

import (
	"context"
	"time"

	"muster/api/pb"
	"muster/noded/shepherd"
)

// hasLease reports whether the attempt may run only while the leader keeps answering heartbeats.
func (a *attempt) hasLease() bool { return a.launch.LeaseS != 0 }

// shepherdLease returns the lease parameters that the shepherd needs to freeze an attempt.
func shepherdLease(l *pb.Launch, tracker procTracker) shepherd.Lease {
	return shepherd.Lease{Duration: time.Duration(l.LeaseS) * time.Second, FreezerFile: tracker.FreezerFile()}
}

// reasonNoLeaseSupport is the drain reason when the running shepherd, which survives noded
// upgrades, predates leases.
const reasonNoLeaseSupport = "the node's shepherd is too old to support leases; reboot the node to replace it"

// isLeaseExpired reports whether an attempt's lease has expired, so that the shepherd has frozen
// it or is about to.
func (n *Node) isLeaseExpired(a *attempt) bool {
	return a.hasLease() && (n.lease.renewed == 0 || shepherd.SinceBoot() >= n.lease.renewed+int64(a.launch.LeaseS)*int64(time.Second))
}

// leaseTimestamp returns the send time to put in a heartbeat, in nanoseconds since boot, or 0 if
// no attempt needs a lease renewal.
func (n *Node) leaseTimestamp() int64 {
	for _, a := range n.attempts {
		if a.hasLease() || a.pendingLease != 0 {
			return shepherd.SinceBoot()
		}
	}
	return 0
}

// startLease requests the first renewal at once, so that the attempt need not wait for the next
// heartbeat.
func (n *Node) startLease(a *attempt) {
	if n.isLeaseExpired(a) {
		n.link.send(&pb.FromNode{Heartbeat: n.heartbeatMessage(extraHeartbeatSeq)})
	}
}

// renewLease extends the lease from the send time of the heartbeat that m answers. Answers from an
// earlier term are ignored: that leader did not know the current leader's decisions.
func (n *Node) renewLease(ctx context.Context, m *pb.ToNode) {
	if m.Term < n.term || m.LeaseNs <= n.lease.renewed || m.LeaseNs > shepherd.SinceBoot() {
		return
	}
	n.lease.renewed = m.LeaseNs
	r := &shepherd.Renewal{From: m.LeaseNs}
	var resume []*attempt
	for k, a := range n.attempts {
		if !a.hasLease() {
			continue
		}
		if a.resumePending && !n.isLeaseExpired(a) {
			a.resumePending = false
			resume = append(resume, a)
		}
		if a.suspended || a.ending != nil && a.ending.Immediate {
			r.KeepFrozen = append(r.KeepFrozen, k)
		}
	}
	n.shepherd.Renew(r)
	for _, a := range resume {
		n.resume(ctx, a)
	}
	for _, a := range n.attempts {
		if a.pendingLease != 0 && a.isActive() {
			n.installLease(ctx, a)
		}
	}
}

// requestLease begins to put a running attempt under a lease. It only requests a renewal, and
// installLease runs when the renewal arrives, because the shepherd would otherwise freeze the attempt
// at once.
func (n *Node) requestLease(a *attempt, seconds uint32) {
	a.pendingLease = seconds
	n.link.send(&pb.FromNode{Heartbeat: n.heartbeatMessage(extraHeartbeatSeq)})
}

// installLease stores an attempt's pending lease in its launch record, so that a restarted noded keeps
// renewing it, and then passes it to the shepherd. Each renewal repeats this until it has succeeded.
func (n *Node) installLease(ctx context.Context, a *attempt) {
	seconds := a.pendingLease
	n.runBackground(ctx, a, func() { // the disk may be slow
		if err := n.records.SetLease(a.launch.Attempt, seconds); err != nil {
			n.log.Error("failed to add lease to launch record; retrying", "job", a.key.Job, "err", err)
			return
		}
		n.postFor(ctx, a, func() {
			if a.isActive() && a.tracker != nil {
				a.launch.LeaseS = seconds
				n.shepherd.AddLease(&shepherd.AttemptLease{Key: a.key, Lease: shepherdLease(a.launch, a.tracker)})
			}
		})
	})
}

// confirmLease reports to the leader that the shepherd enforces an attempt's pending lease.
func (n *Node) confirmLease(ctx context.Context, k shepherd.Key) {
	a := n.attempts[k]
	if a == nil || a.pendingLease == 0 || !a.isActive() {
		return
	}
	a.pendingLease = 0
	n.queueReport(ctx, a, &pb.Report{Attempt: toPBAttempt(k), LeaseHeld: true})
	n.journal.FlushSoon() // a step is waiting
}
