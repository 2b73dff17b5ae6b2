package state

import (
	"bytes"
	"fmt"
	"slices"

	"muster/health"
	"muster/job"
	"muster/partition"
)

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
		if old := m.work.Node(id); old != nil && m.work.CanSuspend(old) {
			n := *old
			n.BeginPowerDown(m.work.cluster.Power.IdleOnNodeSuspend, m.work.now)
			m.putNode(n)
		}
	}
	for _, id := range c.PoweredDown {
		if old := m.work.Node(id); old != nil && old.Flags&partition.NodePoweringDown != 0 {
			n := *old
			n.CompletePowerDown(m.work.now)
			m.putPoweredDown(n)
		}
	}
	for _, id := range c.Resume {
		if old := m.work.Node(id); old != nil && old.Flags&partition.NodePoweredDown != 0 {
			n := *old
			n.BeginPowerUp(m.work.now)
			m.putNode(n)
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

// putPoweredDown stores a node that has just powered down. The machine of a cloud node no longer
// exists, so its health conditions end, and the certificate that it got with its token is revoked.
func (m *Machine) putPoweredDown(n partition.Node) {
	if n.Power.CertifiedAt != 0 {
		next := *m.work.trust
		next.revoke(Revocation{Role: computeRole, Name: n.Name, Through: max(n.Power.CertifiedAt, m.work.now)})
		m.setTrust(&next)
		n.Power.CertifiedAt = 0
	}
	if n.Flags&partition.NodeCloud != 0 {
		n.Facts = nil
	}
	m.putNode(n)
	m.enforceVersions(m.work.Node(n.ID))
	if n.Flags&partition.NodeCloud != 0 && n.Health != nil {
		e := m.editHealth(m.work.Node(n.ID))
		e.clear(func(*health.Condition) bool { return true }, "machine deleted")
		e.commit()
	}
}

// computeRole is the role in the certificates of nodes.
const computeRole = "compute"

// failPowerUp sets a node DOWN that has not registered within its resume timeout, and releases its
// jobs to other nodes.
func (m *Machine) failPowerUp(n partition.Node) {
	n.FailPowerUp(m.work.now)
	m.putPoweredDown(n)
	m.evictJobs(&n, true)
	m.flushBatched()
}

// requestPower applies an update that sets one of the power states.
func (m *Machine) requestPower(n *partition.Node, c *UpdateNodes) Result {
	if !m.work.cluster.Power.IsEnabled() {
		return Result{Code: NoPowerSaving, Text: "power saving is not configured"}
	}
	isIdle := m.work.NodeUse(n.ID) == nil
	mode := partition.PowerDownWhenIdle
	switch c.State {
	case "POWER_UP", "POWER_UP_FORCE":
		n.RequestPowerUp(c.State == "POWER_UP_FORCE", isIdle, m.work.now)
		return Result{}
	case "POWER_DOWN_ASAP":
		mode = partition.PowerDownASAP
	case "POWER_DOWN_FORCE":
		mode = partition.PowerDownForce
	}
	n.RequestPowerDown(mode, isIdle, m.actor.User, m.work.now)
	if c.Reason != nil { // returning the node to service has cleared it
		n.SetReason(*c.Reason, m.actor.User, m.work.now)
	}
	return Result{}
}

// trackPowerDownRequests updates the nodes that a job gets or leaves when its allocation changes from
// before to after. A partition with DownOnIdle requests that its nodes power down, and a node with such
// a request gets no further job once it is idle.
func (m *Machine) trackPowerDownRequests(before, after *job.Allocation) {
	if before == after {
		return
	}
	for s := range sharesOnlyIn(after, before) {
		p := m.work.Partition(after.Partition)
		old := m.work.Node(s.Node)
		if p != nil && p.Power.DownOnIdle && old != nil && old.Flags&partition.NodePowerDown == 0 {
			n := *old
			n.PowerDownAfterJobs()
			m.putNode(n)
		}
	}
	for s := range sharesOnlyIn(before, after) {
		old := m.work.Node(s.Node)
		if old == nil || old.Flags&partition.NodePowerDown == 0 || old.Power.DownDue || m.work.NodeUse(s.Node) != nil {
			continue
		}
		n := *old
		n.Power.DownDue = true
		m.putNode(n)
	}
}

// configurePower adapts the nodes to a new configuration.
func (m *Machine) configurePower() {
	for _, id := range m.work.order {
		if n := *m.work.Node(id); n.ConfigurePower(m.work.cluster.Power.IsEnabled()) {
			m.putNode(n)
		}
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
	m.setCluster(&next)
	return Result{}
}
