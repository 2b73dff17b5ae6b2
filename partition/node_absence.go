package partition

import (
	"time"

	"muster/job"
)

// MaxAbsenceSeconds bounds Absence.Seconds.
const MaxAbsenceSeconds = 5 * 60

// Absence records that a node's daemon has announced that it is stopping or starting, while its jobs keep
// running. It lasts until the node registers again.
type Absence struct {
	// Seconds is how long after the node's last heartbeat its leases hold.
	Seconds uint32 `wire:"1"`
	// SentNS is when the latest announcement was sent, in nanoseconds since the node booted.
	SentNS int64 `wire:"2"`
}

// IsAbsent reports whether the node's silence was announced and has not lasted long enough to set it down.
func (n *Node) IsAbsent() bool { return n.Absence != nil && n.State == NodeUp && !n.IsOff() }

// EffectiveLease returns for how many seconds an attempt with the given lease may run on the node after its last
// heartbeat. 0 stands for no lease.
func (n *Node) EffectiveLease(seconds uint32) uint32 {
	if seconds == 0 || n.Absence == nil {
		return seconds
	}
	return max(seconds, n.Absence.Seconds)
}

// Silence is a period in which a node was marked as not responding.
type Silence struct {
	From job.Time `wire:"1"`
	To   job.Time `wire:"2"`
}

// leaseMarginDivisor sets the extra wait beyond a lease, here a tenth of it. The node's clock may
// run slower than the leader's, and freezing takes a moment.
const leaseMarginDivisor = 10

// LeaseTimeout returns how long after a node's last message a lease of the given duration has
// certainly expired.
func LeaseTimeout(seconds uint32) time.Duration {
	d := time.Duration(seconds) * time.Second
	return d + d/leaseMarginDivisor
}
