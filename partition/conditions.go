package partition

import (
	"slices"
	"strings"

	"muster/gres"
	"muster/health"
	"muster/job"
)

// HealthUser is shown as the author of a reason that comes from a health condition.
const HealthUser = "muster"

// BlockedByHealth reports whether the node's health keeps all new jobs off it, because a condition
// concerns the whole node or because faults cover all of its GPUs.
func (n *Node) BlockedByHealth() bool {
	return n.Health.BlocksNode() || n.hasOnlyBlockedGPUs()
}

// hasOnlyBlockedGPUs reports whether the node has GPUs, and faults cover all of them.
func (n *Node) hasOnlyBlockedGPUs() bool {
	if n.Health == nil || n.Health.Any((*health.Condition).AwaitsDevice) || n.Health.Any((*health.Condition).IsOutsideUse) {
		return false
	}
	blocked := false
	for i := range n.GRES.Devices {
		d := &n.GRES.Devices[i]
		if !d.IsLinked() {
			continue
		}
		if !n.Health.BlocksDevice(d.Name, d.Index) {
			return false
		}
		blocked = true
	}
	return blocked
}

// WithHealth returns the node as commands and accounting show it: drained if it is BlockedByHealth or
// IsStopping, and with the cause as its reason unless it is out of service for a reason of its own. The result
// is n itself if nothing of that applies. It must not be stored.
func (n *Node) WithHealth() *Node {
	if n.IsStopping() && !n.IsDisabled() {
		shown := *n
		shown.Flags |= NodeDrain
		shown.SetReason(ReasonStopping, ControllerUser, n.Stop.Since)
		return &shown
	}
	reason, since := n.healthReason()
	if reason == "" {
		return n
	}
	shown := *n
	if n.BlockedByHealth() {
		shown.Flags |= NodeDrain
	}
	isDisabled := n.IsDisabled() || n.Flags&NodeInvalidReg != 0
	if !isDisabled || n.Reason == "" {
		shown.SetReason(reason, HealthUser, since)
	}
	return &shown
}

// healthReason returns the worst blocking condition, or else the node's repair, its pending tests or its
// container fault, or "" if there is none of these.
func (n *Node) healthReason() (reason string, since job.Time) {
	if worst := n.Health.Worst(); worst != nil && worst.Blocks() {
		return worst.Finding.String(), worst.First
	}
	if repair := n.Health.NodeRepair(); repair != nil {
		return repair.String(), repair.Since
	}
	if n.Health != nil && len(n.Health.PendingTests) > 0 {
		return "testing after repair: " + strings.Join(n.Health.PendingTests, ", "), n.Health.RepairedAt
	}
	if fault := n.Health.ContainerFault(); fault != nil {
		return fault.Finding.String(), fault.First
	}
	return "", 0
}

// WithLastingConditions returns the node as it will be once its transient conditions have cleared, which are
// those that block but are not lasting. It returns n itself if there are none.
func (n *Node) WithLastingConditions() *Node {
	isTransient := func(c health.Condition) bool { return c.Blocks() && !c.IsLasting() }
	if n.Health == nil || !slices.ContainsFunc(n.Health.Conditions, isTransient) {
		return n
	}
	settled := *n
	settled.Health = new(*n.Health)
	settled.Health.Conditions = slices.DeleteFunc(slices.Clone(n.Health.Conditions), isTransient)
	return &settled
}

// Settled is like WithLastingConditions, and also assumes that a restart of the node's daemon is over.
func (n *Node) Settled() *Node {
	if !n.IsAbsent() && !n.HealthCheckPending {
		return n.WithLastingConditions()
	}
	settled := *n.WithLastingConditions()
	settled.HealthCheckPending = false
	if n.IsAbsent() {
		settled.Absence = nil
		settled.Flags &^= NodeNotResponding
	}
	return &settled
}

// IsFitFor reports whether the node, and the devices of a share of it, could run tasks at once.
func (n *Node) IsFitFor(share *job.Share) bool {
	for _, d := range share.GRES {
		if gres.IsShard(d.Name) {
			shards := n.GRES.Shards()
			d.Name, d.Index = shards.Blocked(d.Name, d.Index)
		}
		for index := range d.Index.All {
			if n.Health.BlocksDevice(d.Name, index) {
				return false
			}
		}
	}
	return n.IsReady()
}

// IsBrieflyUnfitFor reports whether only transient conditions or a restart of the daemon keep IsFitFor from holding.
func (n *Node) IsBrieflyUnfitFor(share *job.Share) bool {
	return !n.IsFitFor(share) && n.Settled().IsFitFor(share)
}
