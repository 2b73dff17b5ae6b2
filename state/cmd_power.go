package state

import (
	"bytes"
	"fmt"
	"slices"

	"muster/health"
	"muster/job"
	"muster/partition"
)

// resumeTimeoutReason is the reason that Slurm gives a node that did not power up in time.
const resumeTimeoutReason = "ResumeTimeout reached"

// ChangePower advances the power states of nodes. The leader proposes it before it runs the power
// programs. Nodes to which a change no longer applies are skipped.
type ChangePower struct {
	Suspend     []job.NodeID `wire:"1"` // idle nodes that begin to power down
	PoweredDown []job.NodeID `wire:"2"` // nodes whose suspend timeout has passed
	Resume      []job.NodeID `wire:"3"` // powered-down nodes that begin to power up
	TimedOut    []job.NodeID `wire:"4"` // nodes whose resume timeout has passed
	Exited      []PowerRun   `wire:"5"` // pending programs that have run
	Tokens      []NodeToken  `wire:"6"` // join tokens of cloud nodes that are powering up
}

// PowerRun identifies the run of a power program for one node.
type PowerRun struct {
	Node job.NodeID `wire:"1"`
	Seq  uint32     `wire:"2"` // see partition.NodePower
}

// NodeToken is a join token for one cloud node.
type NodeToken struct {
	Node job.NodeID `wire:"1"`
	Hash []byte     `wire:"2"` // hash of the secret
}

// Kind implements Command.
func (*ChangePower) Kind() Kind { return KindChangePower }

func (c *ChangePower) apply(m *Machine) Result {
	for _, run := range c.Exited {
		if old := m.work.Node(run.Node); old != nil && old.Power.Seq == run.Seq {
			n := *old
			n.Power.Pending = partition.PowerNone
			m.putNode(n)
		}
	}
	for _, token := range c.Tokens {
		if n := m.work.Node(token.Node); n != nil && n.Flags&partition.NodePoweringUp != 0 {
			m.addNodeToken(*n, token.Hash)
		}
	}
	for _, id := range c.Suspend {
		if n := m.work.Node(id); n != nil && m.work.CanSuspend(n) {
			m.suspendNode(*n)
		}
	}
	for _, id := range c.PoweredDown {
		if old := m.work.Node(id); old != nil && old.Flags&partition.NodePoweringDown != 0 {
			n := *old
			m.markPoweredDown(&n)
			m.putPoweredDown(n)
		}
	}
	for _, id := range c.Resume {
		if n := m.work.Node(id); n != nil && n.Flags&partition.NodePoweredDown != 0 {
			m.powerUpNode(*n)
		}
	}
	for _, id := range c.TimedOut {
		if n := m.work.Node(id); n != nil && n.Flags&partition.NodePoweringUp != 0 {
			m.failPowerUp(*n)
		}
	}
	return Result{}
}

// CanSuspend reports whether node n may begin to power down now. A node that is powered down
// qualifies only on request, which repeats the suspend program.
func (s *Snapshot) CanSuspend(n *partition.Node) bool {
	const busy = partition.NodePoweringUp | partition.NodePoweringDown | partition.NodeRebootRequested | partition.NodeRebootIssued
	isDone := n.Flags&(partition.NodePoweredDown|partition.NodePowerDown) == partition.NodePoweredDown
	return n.Flags&busy == 0 && !isDone && s.NodeUse(n.ID) == nil
}

// setPowerState replaces the flag that says whether n is powering down, powered down or powering
// up. flag is 0 for a node that is on.
func (m *Machine) setPowerState(n *partition.Node, flag partition.NodeFlag) {
	n.Flags = n.Flags&^(partition.NodePoweringDown|partition.NodePoweredDown|partition.NodePoweringUp) | flag
	n.Power.Since = m.work.now
	n.Power.Tokens = nil
}

// requireProgram records that the leader must run a power program for n.
func requireProgram(n *partition.Node, action partition.PowerAction) {
	n.Power.Pending = action
	n.Power.Seq++
}

// clearPowerDownRequest withdraws a request to power n down.
func clearPowerDownRequest(n *partition.Node) {
	n.Flags &^= partition.NodePowerDown
	n.Power.DownDue = false
	n.Power.Undrain = false
}

// forgetDaemon clears the parts of a node's record that describe a running daemon.
func (m *Machine) forgetDaemon(n *partition.Node) {
	n.Flags &^= partition.NodeNotResponding | partition.NodeConfigStale
	n.HealthCheckPending = false
	n.LastHeartbeat = 0
	n.MetricsPort = 0
	if n.Reason == staleConfigReason {
		m.setNodeReason(n, "", "")
	}
	if n.State == partition.NodeUnknown {
		n.State = partition.NodeUp
	}
}

// suspendNode begins to power down an idle node.
func (m *Machine) suspendNode(n partition.Node) {
	switch {
	case m.work.cluster.Power.IdleOnNodeSuspend && n.State != partition.NodeFuture:
		m.resumeNode(&n)
	case n.Power.Undrain && n.Flags&partition.NodeDrain != 0:
		n.Flags &^= partition.NodeDrain
		if n.Reason == powerDownASAPReason {
			m.setNodeReason(&n, "", "")
		}
	}
	clearPowerDownRequest(&n)
	m.forgetDaemon(&n)
	m.setPowerState(&n, partition.NodePoweringDown)
	requireProgram(&n, partition.PowerSuspend)
	m.putNode(n)
}

// markPoweredDown marks n as powered down. A cloud node loses the attributes of its machine. The
// caller stores n with putPoweredDown.
func (m *Machine) markPoweredDown(n *partition.Node) {
	m.setPowerState(n, partition.NodePoweredDown)
	m.setNodeProblem(n, "")
	if n.Flags&partition.NodeCloud == 0 {
		return
	}
	if n.Flags&partition.NodeLost != 0 { // the next machine has not stopped responding
		m.markResponding(n)
	}
	n.Address = []string{n.Name}
	n.AddressOverride = ""
	n.HostName = n.Name
	n.InstanceID = ""
	n.InstanceType = ""
	n.Active = n.Features
}

// putPoweredDown stores a node that has just powered down. The machine of a cloud node no longer
// exists, so its health conditions end, and the certificate that it got with its token is revoked.
func (m *Machine) putPoweredDown(n partition.Node) {
	if n.Power.CertifiedAt != 0 {
		next := *m.work.trust
		next.revoke(Revocation{Role: computeRole, Name: n.Name, Through: max(n.Power.CertifiedAt, m.work.now)})
		m.setTrust(&next)
		n.Power.CertifiedAt = 0
	}
	m.putNode(n)
	if n.Flags&partition.NodeCloud != 0 && n.Health != nil {
		e := m.editHealth(m.work.Node(n.ID))
		e.clear(func(*health.Condition) bool { return true }, "machine deleted")
		e.commit()
	}
}

// computeRole is the role in the certificates of nodes.
const computeRole = "compute"

// powerUpNode begins to power up a node that is powered down.
func (m *Machine) powerUpNode(n partition.Node) {
	n.Flags &^= partition.NodePowerUp
	tokens := n.Power.Tokens // see requestPowerUp
	m.setPowerState(&n, partition.NodePoweringUp)
	n.Power.Tokens = tokens
	requireProgram(&n, partition.PowerResume)
	m.putNode(n)
}

// failPowerUp sets a node DOWN that has not registered within its resume timeout, and releases its
// jobs to other nodes.
func (m *Machine) failPowerUp(n partition.Node) {
	hasReason := n.State == partition.NodeDown && n.Reason != ""
	clearPowerDownRequest(&n)
	m.markPoweredDown(&n)
	n.State = partition.NodeDown
	n.Flags &^= partition.NodePowerUp
	if !hasReason {
		m.setNodeReason(&n, resumeTimeoutReason, "slurm")
	}
	requireProgram(&n, partition.PowerResumeFail)
	m.putPoweredDown(n)
	m.evictJobs(&n, true)
	m.flushBatched()
}

// completePowerUp marks a node as on when its daemon registers, whether or not that was expected. A
// node that has missed its resume timeout stays DOWN.
func (m *Machine) completePowerUp(n *partition.Node) {
	n.Flags &^= partition.NodePowerUp
	m.setPowerState(n, 0)
	if n.Power.Pending != partition.PowerResumeFail {
		n.Power.Pending = partition.PowerNone
	}
	if n.State != partition.NodeDown && n.Flags&(partition.NodeDrain|partition.NodeFail) == 0 {
		m.setNodeReason(n, "", "") // the reason for powering down
	}
}

// requestPower applies an update that sets one of the power states. It returns an error text, or ""
// on success.
func (m *Machine) requestPower(n *partition.Node, c *UpdateNodes) string {
	switch {
	case !m.work.cluster.Power.IsEnabled():
		return "Invalid power action" // Slurm's text
	case c.State == "POWER_UP" || c.State == "POWER_UP_FORCE":
		m.requestPowerUp(n, c.State == "POWER_UP_FORCE")
		return ""
	}
	m.requestPowerDown(n, c.State)
	if c.Reason != nil { // returning the node to service has cleared it
		m.setNodeReason(n, *c.Reason, m.actor.User)
	}
	return ""
}

// powerDownASAPReason is the reason that Slurm gives a node that is drained in order to power down.
const powerDownASAPReason = "POWER_DOWN_ASAP"

// requestPowerDown marks a node to be powered down once it is idle (scontrol(1), power down). state
// is POWER_DOWN, POWER_DOWN_ASAP or POWER_DOWN_FORCE. For POWER_DOWN_FORCE, the caller evicts the
// node's jobs.
func (m *Machine) requestPowerDown(n *partition.Node, state string) {
	if n.Flags&partition.NodePoweringDown != 0 {
		n.Flags &^= partition.NodePowerUp
		return
	}
	isRebooting := n.Flags&(partition.NodeRebootRequested|partition.NodeRebootIssued) != 0
	isForced := state == "POWER_DOWN_FORCE"
	abortsPowerUp := n.Flags&partition.NodePoweringUp != 0 && (isForced || n.State == partition.NodeDown)
	if abortsPowerUp {
		m.setPowerState(n, partition.NodePoweredDown)
		n.Power.Pending = partition.PowerNone
	}
	if isRebooting || isForced && n.State != partition.NodeFuture {
		m.resumeNode(n)
	}
	if state == "POWER_DOWN_ASAP" {
		n.Flags |= partition.NodeDrain
		if n.Reason == "" {
			m.setNodeReason(n, powerDownASAPReason, m.actor.User)
		}
	}
	n.Flags = n.Flags&^partition.NodePowerUp | partition.NodePowerDown
	n.Power.Undrain = true
	n.Power.DownDue = isForced || m.work.NodeUse(n.ID) == nil
}

// requestPowerUp marks a node to be powered up (scontrol(1), power up). For a node that is on, it
// only withdraws a request to power down, unless force is set or the node does not respond. With force,
// the caller evicts the node's jobs.
func (m *Machine) requestPowerUp(n *partition.Node, force bool) {
	clearPowerDownRequest(n)
	isAbsent := n.State == partition.NodeUnknown || n.Flags&partition.NodeNotResponding != 0 && m.work.NodeUse(n.ID) == nil
	if force || isAbsent || n.Flags&partition.NodePoweringUp != 0 {
		m.forgetDaemon(n)
		tokens := n.Power.Tokens // a machine may be booting with one of them
		m.setPowerState(n, partition.NodePoweredDown)
		n.Power.Tokens = tokens
	}
	if n.IsOff() {
		n.Flags |= partition.NodePowerUp
	}
}

// trackPowerDownRequests updates the nodes that a job gets or leaves when its allocation changes from
// before to after. A partition with DownOnIdle requests that its nodes power down, and a node with such
// a request gets no further job once it is idle.
func (t *tables) trackPowerDownRequests(before, after *job.Allocation) {
	if before == after || !t.work.cluster.Power.IsEnabled() || t.changes != nil {
		return
	}
	for s := range sharesOnlyIn(after, before) {
		p := t.work.Partition(after.Partition)
		old := t.work.Node(s.Node)
		if p != nil && p.Power.DownOnIdle && old != nil && old.Flags&partition.NodePowerDown == 0 {
			n := *old
			n.Flags |= partition.NodePowerDown
			t.putNode(n)
		}
	}
	for s := range sharesOnlyIn(before, after) {
		old := t.work.Node(s.Node)
		if old == nil || old.Flags&partition.NodePowerDown == 0 || old.Power.DownDue || t.work.NodeUse(s.Node) != nil {
			continue
		}
		n := *old
		n.Power.DownDue = true
		t.putNode(n)
	}
}

// configurePower adapts the nodes to a new configuration. A powered-down node can get jobs only if
// there is a program to power it up.
func (m *Machine) configurePower() {
	isEnabled := m.work.cluster.Power.IsEnabled()
	for _, id := range m.work.order {
		n := *m.work.Node(id)
		isOff := n.Flags&(partition.NodePoweringDown|partition.NodePoweredDown) != 0
		switch {
		case isEnabled && isOff && n.State == partition.NodeUnknown:
			n.State = partition.NodeUp
		case !isEnabled && isOff && n.State == partition.NodeUp:
			n.State = partition.NodeUnknown
			clearPowerDownRequest(&n)
		case !isEnabled && n.Flags&partition.NodePowerDown != 0:
			clearPowerDownRequest(&n)
		default:
			continue
		}
		m.putNode(n)
	}
}

// maxNodeTokens bounds the join tokens of one node. Each run of the resume program adds one,
// because a token's secret is known only to the leader that created it.
const maxNodeTokens = 8

// addNodeToken adds a join token to a node. Earlier unused tokens stay valid, because a machine may
// already be booting with one of them.
func (m *Machine) addNodeToken(n partition.Node, hash []byte) {
	tokens := slices.DeleteFunc(slices.Clone(n.Power.Tokens), func(t partition.JoinToken) bool { return t.Used })
	if len(tokens) == maxNodeTokens {
		tokens = tokens[1:]
	}
	n.Power.Tokens = append(tokens, partition.JoinToken{Hash: hash})
	m.putNode(n)
}

// NodeWithToken returns the cloud node that has a join token with the given hash, used or not, or nil
// if there is none. The named node is tried first.
func (s *Snapshot) NodeWithToken(name string, hash []byte) *partition.Node {
	if n := s.NodeByName(name); n != nil && findNodeToken(n, hash) != nil {
		return n
	}
	for n := range s.Nodes() {
		if findNodeToken(n, hash) != nil {
			return n
		}
	}
	return nil
}

func findNodeToken(n *partition.Node, hash []byte) *partition.JoinToken {
	for i := range n.Power.Tokens {
		if token := &n.Power.Tokens[i]; bytes.Equal(token.Hash, hash) {
			return token
		}
	}
	return nil
}

// UseNodeToken records that the machine of a cloud node has received its certificate. This consumes
// all tokens of the node.
type UseNodeToken struct {
	Name   string   `wire:"1"`
	Hash   []byte   `wire:"2"` // hash of the presented secret
	Issued job.Time `wire:"3"` // the issue time in the certificate
}

// Kind implements Command.
func (*UseNodeToken) Kind() Kind { return KindUseNodeToken }

func (c *UseNodeToken) apply(m *Machine) Result {
	old := m.work.NodeByName(c.Name)
	if old == nil || findNodeToken(old, c.Hash) == nil {
		return Result{Code: Invalid, Text: fmt.Sprintf("the token has expired: node %s is no longer powering up", c.Name)}
	}
	if findNodeToken(old, c.Hash).Used {
		return Result{Code: Invalid, Text: fmt.Sprintf("the token is used up: a machine has already joined as node %s", c.Name)}
	}
	n := *old
	n.Power.Tokens = slices.Clone(n.Power.Tokens)
	for i := range n.Power.Tokens {
		n.Power.Tokens[i].Used = true
	}
	n.Power.CertifiedAt = max(n.Power.CertifiedAt, c.Issued)
	m.putNode(n)
	return Result{}
}

// SetSuspendExclusions replaces the exclusions from power saving until the configuration is next
// applied (scontrol update SuspendExcNodes=).
type SetSuspendExclusions struct {
	Old partition.SuspendExclusions `wire:"1"` // the command fails with Conflict unless they are current
	New partition.SuspendExclusions `wire:"2"`
}

// Kind implements Command.
func (*SetSuspendExclusions) Kind() Kind { return KindSetSuspendExclusions }

func (c *SetSuspendExclusions) apply(m *Machine) Result {
	if !c.Old.Equal(&m.work.cluster.Power.Exclusions) {
		return Result{Code: Conflict, Text: "the exclusions were changed by another request"}
	}
	next := *m.work.cluster
	next.Power.Exclusions = c.New
	next.Power.ExclusionsChanged = true
	m.setCluster(&next)
	return Result{}
}
