package state

import (
	"fmt"
	"strings"

	"muster/partition"
)

// reboot notes which nodes are to boot anew, or what became of those that were to.
func (m *Machine) reboot(c *Reboot) Result {
	for _, name := range c.Names {
		if m.work.NodeNamed(name) == nil {
			return Result{Code: NoSuchNode, Text: fmt.Sprintf("node %s is not known", name)}
		}
	}
	for _, name := range c.Names {
		if n := *m.work.NodeNamed(name); Reboots(&n, c.Force) {
			m.askReboot(&n, c)
		}
	}
	m.putGathered()
	for _, id := range c.Issue {
		if n := m.work.Node(id); n != nil && n.Admin&partition.NodeRebootRequested != 0 && len(m.jobsOn(id)) == 0 {
			m.issueReboot(*n)
		}
	}
	for _, id := range c.Late {
		if n := m.work.Node(id); n != nil && n.Admin&partition.NodeRebootIssued != 0 {
			m.rebootLate(*n)
		}
	}
	return Result{}
}

// Reboots tells whether a node can be asked to boot anew: not while it is to already,
// unless that is done by force.
func Reboots(n *partition.Node, force bool) bool {
	return n.State != partition.NodeFuture && (force || n.Admin&(partition.NodeRebootRequested|partition.NodeRebootIssued) == 0)
}

// askReboot marks a node, to boot once no job is on it; by force its jobs end.
func (m *Machine) askReboot(n *partition.Node, c *Reboot) {
	n.Admin = n.Admin&^partition.NodeRebootIssued | partition.NodeRebootRequested
	n.Reboot = partition.Reboot{Resume: c.Resume, Down: c.Down, Drained: n.Reboot.Drained}
	if c.Reason != "" {
		m.nodeReason(n, c.Reason, m.by.User)
	}
	if c.ASAP || c.Force {
		n.Reboot.Drained = n.Reboot.Drained || n.Admin&partition.NodeDrain == 0
		n.Admin |= partition.NodeDrain
		if n.Reason == "" {
			m.nodeReason(n, "Reboot ASAP", m.by.User)
		}
	}
	if n.Reason == "" {
		m.nodeReason(n, "reboot requested", m.by.User)
	}
	m.putNode(*n)
	if c.Force {
		m.loseNode(n, n.Admin&partition.NodeNotResponding != 0)
	}
}

// issueReboot takes a node without jobs out of service: its daemon is told to boot it.
func (m *Machine) issueReboot(n partition.Node) {
	n.Admin = n.Admin&^(partition.NodeRebootRequested|partition.NodeLost) | partition.NodeRebootIssued
	n.State = partition.NodeDown
	n.Reboot.Issued = m.work.now
	m.addReason(&n, "reboot issued")
	m.putNode(n)
}

// rebootLate gives up a node that has not come back in time.
func (m *Machine) rebootLate(n partition.Node) {
	n.Admin &^= partition.NodeRebootIssued
	n.State = partition.NodeDown
	n.Reboot = partition.Reboot{}
	m.addReason(&n, "reboot timed out")
	m.putNode(n)
	m.loseNode(&n, true)
}

// rebooted is what follows when a node registers with another boot.
func (m *Machine) rebooted(n *partition.Node) {
	const reboot = partition.NodeRebootRequested | partition.NodeRebootIssued
	if n.Admin&reboot == 0 {
		return
	}
	was := n.Reboot
	n.Admin &^= reboot
	n.Reboot = partition.Reboot{}
	if was.Drained || was.Resume || was.Down {
		n.Admin &^= partition.NodeDrain
	}
	switch {
	case was.Down:
		n.State = partition.NodeDown
		m.addReason(n, "reboot complete")
		return
	case n.State == partition.NodeDown:
		n.State = partition.NodeUp
	}
	if n.Admin&(partition.NodeDrain|partition.NodeFail) == 0 {
		m.nodeReason(n, "", "")
	}
}

// cancelReboot takes a request back that the node has not been told of.
func (m *Machine) cancelReboot(n *partition.Node) string {
	switch {
	case n.Admin&partition.NodeRebootIssued != 0:
		return "Reboot already in progress"
	case n.Admin&partition.NodeRebootRequested == 0:
		return "Invalid node state specified" // Slurm's words: there is nothing to take back
	}
	n.Admin &^= partition.NodeRebootRequested
	if n.Reboot.Drained {
		n.Admin &^= partition.NodeDrain
		m.nodeReason(n, "", "")
	}
	n.Reboot = partition.Reboot{}
	return ""
}

// addReason puts a text behind the reason of a node, as Slurm does.
func (m *Machine) addReason(n *partition.Node, text string) {
	switch {
	case strings.HasSuffix(n.Reason, text):
		return
	case n.Reason != "":
		text = n.Reason + " : " + text
	}
	m.nodeReason(n, text, "slurm")
}

// bootFor has the nodes of a job that starts boot anew (sbatch(1), --reboot). They are
// still its own; it runs when all are back.
func (m *Machine) bootFor(r *jobRow) {
	for i := range r.Alloc.Nodes {
		n := *m.work.Node(r.Alloc.Nodes[i].Node)
		n.Admin = n.Admin&^partition.NodeRebootRequested | partition.NodeRebootIssued
		n.Reboot.Issued = m.work.now
		m.putNode(n)
	}
}
