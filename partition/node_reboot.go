package partition

import "muster/job"

// Reboot describes a pending `scontrol reboot`. It is meaningful while the node IsRebooting.
type Reboot struct {
	Issued  job.Time `wire:"1"`  // when the reboot command was issued; 0 if not yet
	Drained bool     `wire:"2"`  // the request drained the node, until the reboot completes
	Resume  bool     `wire:"3"`  // resume the node afterwards, even if it was already drained
	Down    bool     `wire:"4"`  // keep the node down afterwards
	Repair  bool     `wire:"43"` // the reboot is a step of the repair ladder
	// KeepsReason is set if the request has spared the node's drain, whose reason then says nothing of the reboot.
	KeepsReason bool `wire:"44,since=2"`
}

// IsRebooting reports whether a reboot is requested or issued.
func (n *Node) IsRebooting() bool { return n.Flags&(NodeRebootRequested|NodeRebootIssued) != 0 }

// RequestReboot marks the node to be rebooted once it is idle, and then treated as after says. With
// drain, it gets no jobs meanwhile. by is the author of the default reason.
func (n *Node) RequestReboot(after Reboot, drain bool, by string, now job.Time) {
	n.Flags = n.Flags&^NodeRebootIssued | NodeRebootRequested
	n.Reboot = Reboot{Resume: after.Resume, Down: after.Down, KeepsReason: after.KeepsReason, Drained: n.Reboot.Drained}
	if drain && !n.IsDrainedForRollout() {
		n.Reboot.Drained = n.Reboot.Drained || !n.HasLastingDrain()
		n.Drain()
		n.setDefaultReason(CauseOther, "Reboot ASAP", by, now)
	}
	n.setDefaultReason(CauseOther, "reboot requested", by, now)
}

// IsDrainedApartFromReboot reports whether the node has a drain that no reboot request has made, and that does not end
// by itself.
func (n *Node) IsDrainedApartFromReboot() bool {
	return n.HasLastingDrain() && !n.Reboot.Drained || n.Flags&NodeFail != 0
}

// KeepDrainAfterReboot makes the node's drain outlast a reboot that was requested earlier.
func (n *Node) KeepDrainAfterReboot() {
	n.Reboot.Drained = false
	n.Reboot.Resume = false
}

// CancelReboot withdraws a reboot that is requested and not yet issued.
func (n *Node) CancelReboot() {
	n.Flags &^= NodeRebootRequested
	if n.Reboot.Drained {
		n.Flags &^= NodeDrain
		n.ClearReason()
	}
	n.Reboot = Reboot{}
}

// IssueReboot sets an idle node down and makes its daemon reboot it.
func (n *Node) IssueReboot(now job.Time) {
	n.IssueRebootForJob(now)
	n.Flags &^= NodeLost
	n.State = NodeDown
	if !n.Reboot.KeepsReason {
		n.appendReason(CauseRebootIssued, "reboot issued", now)
	}
}

// IssueRebootForJob makes the daemon reboot a node that stays allocated to a starting job.
func (n *Node) IssueRebootForJob(now job.Time) {
	n.Flags = n.Flags&^NodeRebootRequested | NodeRebootIssued
	n.Reboot.Issued = now
}

// FailReboot sets a node down that did not come back from a reboot in time.
func (n *Node) FailReboot(now job.Time) {
	n.Flags &^= NodeRebootIssued
	if n.Reboot.Repair && !n.Reboot.Down {
		n.Flags |= NodeLost // a later step of the repair may bring the node back
	}
	n.State = NodeDown
	n.Reboot = Reboot{}
	n.appendReason(CauseRebootTimedOut, "reboot timed out", now)
}

// CompleteReboot finishes any requested or issued reboot of a node that registers with a new boot ID.
func (n *Node) CompleteReboot(now job.Time) {
	if !n.IsRebooting() {
		return
	}
	request := n.Reboot
	n.Flags &^= NodeRebootRequested | NodeRebootIssued
	n.Reboot = Reboot{}
	if request.Drained || request.Resume || request.Down {
		n.Flags &^= NodeDrain | rolloutFlags
	}
	switch {
	case request.Down:
		n.State = NodeDown
		n.appendReason(CauseRebootComplete, "reboot complete", now)
		return
	case n.State == NodeDown:
		n.State = NodeUp
	}
	if !n.IsDrained() {
		n.ClearReason()
	}
}
