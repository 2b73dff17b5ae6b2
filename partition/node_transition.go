package partition

import "muster/job"

// The methods in this file and its siblings for reboots, rolling updates and power are the only code that changes the
// State and Flags of a configured node. Call them on a copy of the stored node.

// SetDown takes the node out of service until an administrator resumes it.
func (n *Node) SetDown() {
	n.State = NodeDown
	n.Flags &^= NodeLost | rolloutFlags // a rolling update must not return the node to service
	if n.Reboot.Repair {
		n.Reboot.Down = true // the end of the reboot must not undo this
	}
}

// SetFuture marks the node as not yet present.
func (n *Node) SetFuture() { n.State = NodeFuture }

// Arrive makes a FUTURE node an ordinary one that has yet to register.
func (n *Node) Arrive() {
	if n.State == NodeFuture {
		n.State = NodeUnknown
	}
}

// Drain keeps new jobs off the node.
func (n *Node) Drain() {
	// This drain must outlast the temporary ones.
	n.EndUpgradeDrain()
	n.Flags &^= rolloutFlags
	n.Flags |= NodeDrain
}

// DrainForUpgrade drains the node until EndUpgradeDrain. It leaves a node alone that is drained, down or off.
func (n *Node) DrainForUpgrade(by string, now job.Time) {
	if n.IsDisabled() || n.IsOff() {
		return
	}
	n.Flags |= NodeDrain | NodeUpgradeDrain
	n.setDefaultReason(CauseUpgrade, "Finishing upgrade", by, now)
}

// EndUpgradeDrain undoes DrainForUpgrade, and no other drain.
func (n *Node) EndUpgradeDrain() {
	if n.Flags&NodeUpgradeDrain != 0 {
		n.Flags &^= NodeDrain | NodeUpgradeDrain
		n.withdrawReason(CauseUpgrade)
	}
}

// HasLastingDrain reports whether Drain, rather than DrainForUpgrade or DrainForRollout, is in effect.
func (n *Node) HasLastingDrain() bool {
	return n.Flags&(NodeDrain|NodeUpgradeDrain|rolloutFlags) == NodeDrain
}

// Fail is like Drain for a node that is expected to fail soon.
func (n *Node) Fail() { n.Flags = n.Flags&^rolloutFlags | NodeFail }

// Undrain undoes Drain and Fail. A node that is down keeps its reason.
func (n *Node) Undrain() {
	n.Flags &^= NodeDrain | NodeUpgradeDrain | rolloutFlags | NodeFail
	if n.State != NodeDown {
		n.ClearReason()
	}
}

// WithoutDrain returns a copy of the node that is not drained. It must not be stored.
func (n Node) WithoutDrain() *Node {
	n.Flags &^= NodeDrain
	return &n
}

// Resume returns the node to service and withdraws any reboot. hasPowerSaving tells whether the cluster
// can power nodes up.
func (n *Node) Resume(hasPowerSaving bool) {
	n.Flags &^= NodeDrain | NodeUpgradeDrain | rolloutFlags | NodeFail | NodeLost | NodeRebootRequested | NodeRebootIssued
	n.Reboot = Reboot{}
	if n.State == NodeDown || n.State == NodeFuture {
		n.State = NodeUp
		canPowerUp := n.IsOff() && hasPowerSaving
		if (n.BootID == "" || n.IsOff()) && !canPowerUp {
			n.State = NodeUnknown
		}
	}
	if n.ReasonCause != CauseProblem {
		n.ClearReason()
	}
}

// SetProblem takes the node out of service while it reports a problem; "" means none. Problems come
// and go by themselves, so the reason for which the node was drained or set down is left alone.
func (n *Node) SetProblem(problem string, now job.Time) {
	wasInvalid := n.Flags&NodeInvalidReg != 0
	n.Flags &^= NodeInvalidReg
	n.AwaitsReadiness = false
	if problem != "" {
		n.Flags |= NodeInvalidReg
	}
	hasOtherReason := n.IsDisabled() && n.Reason != "" && n.ReasonCause != CauseProblem
	// A problem during a rolling update is probably its result, and says more than the update's own reason.
	if (wasInvalid || problem != "") && (!hasOtherReason || n.IsDrainedForRollout()) {
		n.setReason(CauseProblem, problem, "", now)
	}
	if n.IsDrainedForRollout() {
		n.setDefaultReason(CauseRollout, reasonRollout, ControllerUser, now)
	}
}

// MarkNotResponding records that the node's heartbeats have stopped.
func (n *Node) MarkNotResponding() {
	n.Flags |= NodeNotResponding
	n.withdrawReason(CauseStaleConfig) // a consequence of the silence, not its cause
}

// MarkLost sets a silent node down until it responds again. It does nothing and returns false if the
// node is already down or is a FUTURE node.
func (n *Node) MarkLost(now job.Time) bool {
	if n.State == NodeDown || n.State == NodeFuture {
		return false
	}
	n.State = NodeDown
	n.Flags |= NodeLost
	reason := "Not responding"
	if n.Stop != nil {
		reason = ReasonStopped
	}
	n.setDefaultReason(CauseNotResponding, reason, ControllerUser, now)
	return true
}

// MarkResponding returns a responding node to service, unless an administrator took it down or it
// still has attempts from before a restore.
func (n *Node) MarkResponding(now job.Time) {
	if n.PendingRestore != 0 {
		return
	}
	n.Flags &^= NodeNotResponding
	n.LastHeartbeat = 0
	switch {
	case n.State == NodeUnknown:
		n.State = NodeUp
	case n.State == NodeDown && n.Flags&NodeLost != 0:
		n.State = NodeUp
		n.Flags &^= NodeLost
		if !n.IsDrained() || n.ReasonCause == CauseNotResponding {
			n.ClearReason()
		}
	}
	if n.Flags&NodeConfigStale != 0 {
		n.MarkConfigStale(now)
	}
}

// MarkConfigStale keeps jobs off a node that runs an outdated configuration.
func (n *Node) MarkConfigStale(now job.Time) {
	n.Flags |= NodeConfigStale
	if n.Flags&NodeNotResponding == 0 {
		n.setDefaultReason(CauseStaleConfig, "Configuration not applied", ControllerUser, now)
	}
}

// MarkConfigCurrent undoes MarkConfigStale.
func (n *Node) MarkConfigCurrent() {
	n.Flags &^= NodeConfigStale
	n.withdrawReason(CauseStaleConfig)
}
