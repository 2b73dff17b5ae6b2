package partition

import "muster/job"

// PowerDownMode says how a node gets rid of its jobs before it powers down (scontrol(1), power down).
type PowerDownMode uint8

// Modes of RequestPowerDown.
const (
	PowerDownWhenIdle PowerDownMode = iota
	PowerDownASAP                   // drain the node
	PowerDownForce                  // the caller evicts the node's jobs
)

// RequestPowerDown marks the node to be powered down once it is idle. by is the author of the default
// reason.
func (n *Node) RequestPowerDown(mode PowerDownMode, isIdle bool, by string, now job.Time) {
	n.Flags &^= NodePowerUp
	if n.Flags&NodePoweringDown != 0 {
		return
	}
	isForced := mode == PowerDownForce
	if n.Flags&NodePoweringUp != 0 && (isForced || n.State == NodeDown) {
		n.setPowerState(NodePoweredDown, now)
		n.Power.Pending = PowerNone
	}
	if n.IsRebooting() || isForced && n.State != NodeFuture {
		n.Resume(true)
	}
	if mode == PowerDownASAP {
		n.Drain()
		n.setDefaultReason(CausePowerDownASAP, "POWER_DOWN_ASAP", by, now)
	}
	n.PowerDownAfterJobs()
	n.Power.Undrain = true
	n.Power.DownDue = isForced || isIdle
}

// PowerDownAfterJobs marks a busy node to be powered down once it is idle, and changes nothing else.
func (n *Node) PowerDownAfterJobs() { n.Flags |= NodePowerDown }

// RequestPowerUp marks the node to be powered up (scontrol(1), power up). For a node that is on, it
// only withdraws a request to power down, unless force is set or the node does not respond. With force,
// the caller evicts the node's jobs.
func (n *Node) RequestPowerUp(force, isIdle bool, now job.Time) {
	n.clearPowerDownRequest()
	isAbsent := n.State == NodeUnknown || n.Flags&NodeNotResponding != 0 && isIdle
	if force || isAbsent || n.Flags&NodePoweringUp != 0 {
		n.forgetDaemon()
		tokens := n.Power.Tokens // a machine may be booting with one of them
		n.setPowerState(NodePoweredDown, now)
		n.Power.Tokens = tokens
	}
	if n.IsOff() {
		n.Flags |= NodePowerUp
	}
}

// BeginPowerDown makes the suspend program due for an idle node. With resume, the node returns to
// service.
func (n *Node) BeginPowerDown(resume bool, now job.Time) {
	n.EndUpgradeDrain() // no job would power up a drained node
	switch {
	case resume && n.State != NodeFuture:
		n.Resume(true)
	case n.Power.Undrain && n.Flags&NodeDrain != 0:
		n.Flags &^= NodeDrain | rolloutFlags
		n.withdrawReason(CausePowerDownASAP)
	}
	n.clearPowerDownRequest()
	n.forgetDaemon()
	n.setPowerState(NodePoweringDown, now)
	n.requireProgram(PowerSuspend)
}

// CompletePowerDown marks the node as powered down. A cloud node loses the attributes of its machine.
func (n *Node) CompletePowerDown(now job.Time) {
	n.setPowerState(NodePoweredDown, now)
	n.SetProblem("", now)
	if n.Flags&NodeCloud == 0 {
		return
	}
	n.Stop = nil
	if n.Flags&NodeLost != 0 { // the next machine has not stopped responding
		n.MarkResponding(now)
	}
	n.Address = []string{n.Name}
	n.AddressOverride = ""
	n.HostName = n.Name
	n.InstanceID = ""
	n.InstanceType = ""
	n.Active = n.Features
}

// BeginPowerUp makes the resume program due for a node that is powered down.
func (n *Node) BeginPowerUp(now job.Time) {
	n.Flags &^= NodePowerUp
	tokens := n.Power.Tokens // see RequestPowerUp
	n.setPowerState(NodePoweringUp, now)
	n.Power.Tokens = tokens
	n.requireProgram(PowerResume)
}

// FailPowerUp sets a node down that has not registered within its resume timeout.
func (n *Node) FailPowerUp(now job.Time) {
	hasReason := n.State == NodeDown && n.Reason != ""
	n.clearPowerDownRequest()
	n.CompletePowerDown(now)
	n.State = NodeDown
	n.Flags &^= NodePowerUp
	if !hasReason {
		n.SetReason("ResumeTimeout reached", ControllerUser, now)
	}
	n.requireProgram(PowerResumeFail)
}

// CompletePowerUp marks the node as on when its daemon registers, whether or not that was expected. A
// node that has missed its resume timeout stays down.
func (n *Node) CompletePowerUp(now job.Time) {
	n.Flags &^= NodePowerUp
	n.setPowerState(0, now)
	if n.Power.Pending != PowerResumeFail {
		n.Power.Pending = PowerNone
	}
	if !n.IsDisabled() {
		n.ClearReason() // the reason for powering down
	}
}

// ConfigurePower adapts the node to whether power saving is enabled, and reports whether it has changed.
// A powered-down node can get jobs only if there is a program to power it up.
func (n *Node) ConfigurePower(isEnabled bool) bool {
	isOff := n.Flags&(NodePoweringDown|NodePoweredDown) != 0
	switch {
	case isEnabled && isOff && n.State == NodeUnknown:
		n.State = NodeUp
	case !isEnabled && isOff && n.State == NodeUp:
		n.State = NodeUnknown
		n.clearPowerDownRequest()
	case !isEnabled && n.Flags&NodePowerDown != 0:
		n.clearPowerDownRequest()
	default:
		return false
	}
	return true
}

// ConfigureCloud makes the node a cloud node or an ordinary one, as its definition def says.
func (n *Node) ConfigureCloud(def *Node) {
	n.Flags = n.Flags&^NodeCloud | def.Flags&NodeCloud
	if n.State == NodeUnknown { // a cloud node starts powered down
		n.Flags |= def.Flags & NodePoweredDown
	}
}

// setPowerState replaces the flag that says whether the node is powering down, powered down or powering
// up. flag is 0 for a node that is on.
func (n *Node) setPowerState(flag NodeFlag, now job.Time) {
	n.Flags = n.Flags&^(NodePoweringDown|NodePoweredDown|NodePoweringUp) | flag
	n.Power.Since = now
	n.Power.Tokens = nil
}

// requireProgram records that the leader must run a power program for the node.
func (n *Node) requireProgram(action PowerAction) {
	n.Power.Pending = action
	n.Power.Seq++
}

func (n *Node) clearPowerDownRequest() {
	n.Flags &^= NodePowerDown
	n.Power.DownDue = false
	n.Power.Undrain = false
}

// forgetDaemon clears the parts of the record that describe a running daemon.
func (n *Node) forgetDaemon() {
	n.Flags &^= NodeNotResponding
	n.MarkConfigCurrent()
	n.HealthCheckPending = false
	n.LastHeartbeat = 0
	n.MetricsPort = 0
	if n.State == NodeUnknown {
		n.State = NodeUp
	}
}
