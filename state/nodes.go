package state

import (
	"fmt"
	"slices"

	"muster/job"
	"muster/partition"
)

// lostReason is what Slurm writes for a node that fell silent.
const lostReason = "Not responding"

// putNode replaces a node's record.
func (t *tables) putNode(n partition.Node) {
	id := uint64(n.ID)
	n.Since = t.work.now
	old := t.work.nodes.Get(id)
	if old == nil || !sameSize(&old.Node, &n) {
		t.renewRelative()
	}
	if old == nil || !sameKind(&old.Node, &n) {
		t.renewKinds()
	}
	if old != nil {
		t.work.hash.sub(old.sum)
		t.work.cpus -= uint64(old.Size().CPUs)
		t.nodeChanged(&old.Node, &n)
	}
	row := &nodeRow{Node: n}
	row.sum = t.sum.of(tableNodes, id, &row.Node)
	t.work.hash.add(row.sum)
	t.work.cpus += uint64(row.Size().CPUs)
	t.work.nodes.Set(t.epoch, id, row)
	t.followed.node(n.ID)
}

// nodeRegister takes in a node that came up or came back. If it has booted
// since, or lost its store, the attempts that it no longer holds ended there; so
// did, in any case, those that had ended for us and were only to be cleaned up.
func (m *Machine) nodeRegister(c *NodeRegister) Result {
	old := m.work.NodeNamed(c.Name)
	if old == nil {
		return Result{Code: NoSuchNode, Text: fmt.Sprintf("node %s is not in the cluster file", c.Name)}
	}
	n := *old
	booted := n.BootID != "" && n.BootID != c.BootID
	other := booted || n.BootID != "" && n.Journal != c.Journal
	n.BootID = c.BootID
	n.Journal = c.Journal
	n.BootTime = c.BootTime
	n.Started = c.Started
	n.Address = c.Address
	n.Port = c.Port
	n.HostName = c.HostName
	n.OS = c.OS
	n.Arch = c.Arch
	n.Version = c.Version
	n.Found = c.Found
	n.Gres = n.Gres.With(&c.Gres.Gres)
	n.LastSeen = m.work.now
	if booted {
		m.rebooted(&n)
	}
	m.backInService(&n)
	wasInvalid := n.Admin&partition.NodeInvalidReg != 0
	switch {
	case c.Problem != "":
		n.Admin |= partition.NodeInvalidReg
		m.nodeReason(&n, c.Problem, "")
	case wasInvalid:
		n.Admin &^= partition.NodeInvalidReg
		m.nodeReason(&n, "", "")
	}
	m.putNode(n)
	m.endUnlisted(&n, c.Running, other)
	return Result{}
}

// backInService makes a node that answers usable, unless an admin took it out.
func (m *Machine) backInService(n *partition.Node) {
	n.Admin &^= partition.NodeNotResponding
	switch {
	case n.State == partition.NodeUnknown:
		n.State = partition.NodeUp
	case n.State == partition.NodeDown && n.Admin&partition.NodeLost != 0:
		n.State = partition.NodeUp
		n.Admin &^= partition.NodeLost
		m.nodeReason(n, "", "")
	}
}

func (m *Machine) nodeReason(n *partition.Node, reason, by string) {
	n.Reason = reason
	n.ReasonBy = by
	n.ReasonAt = m.work.now
	if reason == "" {
		n.ReasonBy = ""
		n.ReasonAt = 0
	}
}

// endUnlisted ends, on one node, the attempts that the node does not hold.
func (m *Machine) endUnlisted(n *partition.Node, listed []AttemptID, otherBoot bool) {
	for _, id := range m.jobsOn(n.ID) {
		r := m.edit(id)
		if slices.Contains(listed, AttemptID{Job: id, Attempt: r.Attempt}) {
			continue
		}
		if r.Alloc.Booting && r.State.Active() && r.Cancel == nil {
			m.configured(r)
			m.put(r)
			continue
		}
		if otherBoot || r.State.Ended() {
			m.loseShare(r, n, true)
		}
	}
}

func (m *Machine) jobsOn(id job.NodeID) []job.ID {
	var ids []job.ID
	for j := range m.work.OnNode(id) {
		ids = append(ids, j.ID)
	}
	return ids
}

// loseShare takes one node away from a job. gone says that nothing of the job
// can still run there, so that its share is free. Of a job whose nodes still boot nothing runs.
func (m *Machine) loseShare(r *jobRow, n *partition.Node, gone bool) {
	at := r.Alloc.OnNode(n.ID)
	gone = gone || r.Alloc.Booting
	batch := r.Alloc.BatchNode == n.ID || r.Alloc.BatchNode == 0 && at == 0
	if r.State.Active() {
		if r.Alloc.Nodes[at].Leaving || r.Request.NoKill && !batch && r.Alloc.Unreleased() > 1 && r.Cancel == nil {
			if !r.Alloc.Nodes[at].Leaving { // the node ends what is left of it there
				m.leave(r, true, func(id job.NodeID) bool { return id == n.ID })
			}
			at = r.Alloc.OnNode(n.ID)
			if gone && at >= 0 {
				r.Alloc = releaseShare(r.Alloc, at)
				m.configured(r)
			}
			m.put(r)
			return
		}
		m.failOn(r, n)
	}
	if gone {
		r.Alloc = releaseShare(r.Alloc, at)
	}
	m.finish(r)
}

// failOn ends a running attempt because of one of its nodes.
func (m *Machine) failOn(r *jobRow, n *partition.Node) {
	m.endAttempt(r, job.NodeFail, job.ReasonNodeDown, m.work.now)
	r.End.FailedNode = n.Name
	if r.State == job.NodeFail && r.Flags&requeueFlags == 0 && requeueable(r) {
		r.Flags |= job.Requeued
	}
}

// nodeSilent marks nodes as not responding, as down, or as heard again.
func (m *Machine) nodeSilent(c *NodeUnresponsive) Result {
	for _, id := range c.Nodes {
		old := m.work.Node(id)
		if old == nil {
			continue
		}
		n := *old
		if c.LeaseOver != 0 {
			m.leaseOver(&n, c.LeaseOver)
			continue
		}
		if c.Heard {
			m.backInService(&n)
			m.putNode(n)
			continue
		}
		n.Admin |= partition.NodeNotResponding
		wasDown := n.State == partition.NodeDown
		if c.Down && !wasDown && n.State != partition.NodeFuture {
			n.State = partition.NodeDown
			n.Admin |= partition.NodeLost
			if n.Reason == "" {
				m.nodeReason(&n, lostReason, "slurm")
			}
		}
		n.LastSeen = m.work.now
		m.putNode(n)
		if c.Down || wasDown {
			m.loseNode(&n, true)
		}
	}
	return Result{}
}

// loseNode takes a node away from all jobs on it. With silent, nothing more is
// heard from it: what a fenced partition started there stays in the book until
// the node is known to have ended it. The records show all of it after putGathered.
func (m *Machine) loseNode(n *partition.Node, silent bool) {
	for _, id := range m.jobsOn(n.ID) {
		j := m.work.Job(id)
		p := m.work.Partition(j.Alloc.Partition)
		fenced := j.Alloc.Lease != 0 || p != nil && p.Fence != partition.FenceTimeout
		if gone := silent && !fenced; !m.gatherLoss(j, n, gone) {
			m.putGathered()
			m.loseShare(m.edit(id), n, gone)
		}
	}
}

// leaseOver gives up what a node has frozen: attempts whose lease was of at most so
// many seconds. They can't go on there unless a leader answers the node, and none
// that knows this does.
func (m *Machine) leaseOver(n *partition.Node, seconds uint32) {
	for _, id := range m.jobsOn(n.ID) {
		if lease := m.work.Job(id).Alloc.Lease; lease != 0 && lease <= seconds {
			m.loseShare(m.edit(id), n, true)
		}
	}
}

// leaseOf is the lease of an attempt that begins in a partition: seconds, or 0.
func (m *Machine) leaseOf(r *jobRow, name string) uint32 {
	if p := m.work.Partition(name); p == nil || p.Fence != partition.FenceLease || !requeueable(r) {
		return 0
	}
	return m.work.cluster.Timers.Lease
}

// nodeAdmin is scontrol update NodeName=: all names or, if one is unknown, none.
func (m *Machine) nodeAdmin(c *NodeAdmin) Result {
	for _, name := range c.Names {
		if m.work.NodeNamed(name) == nil {
			return Result{Code: NoSuchNode, Text: fmt.Sprintf("node %s is not known", name)}
		}
	}
	for _, name := range c.Names {
		n := *m.work.NodeNamed(name)
		booting := m.boots(n.ID)
		if why := m.setNode(&n, c); why != "" {
			return Result{Code: Invalid, Text: why}
		}
		m.putNode(n)
		if booting && !m.boots(n.ID) {
			m.waitNoLonger(n.ID)
		}
		if c.State == "DOWN" {
			m.loseNode(&n, n.Admin&partition.NodeNotResponding != 0)
		}
	}
	return Result{}
}

// setNode changes a node's record as an admin asked.
func (m *Machine) setNode(n *partition.Node, c *NodeAdmin) string {
	if c.Reason != nil {
		m.nodeReason(n, *c.Reason, m.by.User)
	}
	switch c.State {
	case "":
	case "DOWN":
		n.State = partition.NodeDown
		n.Admin &^= partition.NodeLost
	case "DRAIN":
		n.Admin |= partition.NodeDrain
	case "FAIL":
		n.Admin |= partition.NodeFail
	case "UNDRAIN":
		n.Admin &^= partition.NodeDrain | partition.NodeFail
		if n.State != partition.NodeDown {
			m.nodeReason(n, "", "") // nothing is left that it explains
		}
	case "RESUME", "IDLE":
		m.resumeNode(n)
	case "FUTURE":
		n.State = partition.NodeFuture
	case "CANCEL_REBOOT":
		if why := m.cancelReboot(n); why != "" {
			return why
		}
	default:
		return fmt.Sprintf("a node cannot be set to %s; known are DOWN, DRAIN, UNDRAIN, FAIL, RESUME, IDLE, FUTURE and CANCEL_REBOOT", c.State)
	}
	if c.Weight != nil {
		n.Weight = *c.Weight
	}
	switch {
	case c.SetFeat && c.SetActive:
		if !within(c.Active, c.Features) {
			return "Active features not subset of available features"
		}
		n.Features = c.Features
		n.Active = c.Active
	case c.SetFeat && !within(n.Active, c.Features), c.SetActive && !within(c.Features, n.Features):
		return "Active features not subset of available features"
	case c.SetFeat:
		n.Features = c.Features
		n.Active = slices.Clone(c.Features)
	case c.SetActive:
		n.Active = c.Features
	}
	if c.Comment != nil {
		n.Comment = *c.Comment
	}
	if c.Extra != nil {
		n.Extra = *c.Extra
	}
	return ""
}

// within tells whether all of a list are in another one.
func within(list, all []string) bool {
	return !slices.ContainsFunc(list, func(s string) bool { return !slices.Contains(all, s) })
}

// resumeNode gives a node back to service.
func (m *Machine) resumeNode(n *partition.Node) {
	n.Admin &^= partition.NodeDrain | partition.NodeFail | partition.NodeLost | partition.NodeRebootRequested | partition.NodeRebootIssued
	n.Reboot = partition.Reboot{}
	if n.State == partition.NodeDown || n.State == partition.NodeFuture {
		n.State = partition.NodeUp
		if n.BootID == "" {
			n.State = partition.NodeUnknown
		}
	}
	m.nodeReason(n, "", "")
}
