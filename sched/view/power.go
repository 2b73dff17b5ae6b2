package view

import (
	"muster/job"
	"muster/partition"
)

// PoweredDownAt returns when a node that is powering down can be powered up again.
func (n *Node) PoweredDownAt(now job.Time) job.Time {
	if n.Host.Node.Flags&partition.NodePoweringDown == 0 { // the suspend program has yet to run
		return AllocEnd(now+n.SuspendTimeout, now)
	}
	return AllocEnd(n.Host.Node.Power.Since+n.SuspendTimeout, now)
}

// ReadyAt returns the time by which the node is up if it is powered up as soon as possible. That is now
// for a node that is on.
func (n *Node) ReadyAt(now job.Time) job.Time {
	record := n.Host.Node
	switch {
	case record.IsPoweringDown():
		return n.PoweredDownAt(now) + n.ResumeTimeout
	case record.Flags&partition.NodePoweringUp != 0:
		return max(now, record.Power.Since+n.ResumeTimeout)
	case record.IsOff():
		return now + n.ResumeTimeout
	}
	return now
}
