package state

import (
	"fmt"

	"muster/job"
	"muster/partition"
)

// Reboot requests a reboot of nodes (scontrol reboot), or advances reboots that were requested
// earlier.
type Reboot struct {
	Names  []string `wire:"1"` // nodes to reboot as soon as they are idle
	Reason string   `wire:"2"` // "" keeps the current reason or sets a default
	ASAP   bool     `wire:"3"` // drain the nodes until they have rebooted
	Force  bool     `wire:"4"` // terminate the jobs on the nodes
	Resume bool     `wire:"5"` // return the nodes to service afterwards, even if they were drained
	Down   bool     `wire:"6"` // leave the nodes DOWN afterwards
	// SparesDrained exempts the nodes that are drained already from Reason and Resume.
	SparesDrained bool `wire:"20,since=2"`
	// Issue lists nodes to reboot now, provided they are still idle. TimedOut lists rebooting
	// nodes that did not come back in time.
	Issue    []job.NodeID `wire:"7"`
	TimedOut []job.NodeID `wire:"8"`
}

// Kind implements Command.
func (*Reboot) Kind() Kind { return KindReboot }

func (c *Reboot) apply(m *Machine) Result {
	for _, name := range c.Names {
		if m.work.NodeByName(name) == nil {
			return Result{Code: NoSuchNode, Text: fmt.Sprintf("node %s is not known", name)}
		}
	}
	for _, name := range c.Names {
		if n := *m.work.NodeByName(name); CanReboot(&n, c.Force) {
			m.requestReboot(&n, c)
		}
	}
	m.flushBatched()
	for _, id := range c.Issue {
		if n := m.work.Node(id); n != nil && n.Flags&partition.NodeRebootRequested != 0 && len(m.jobsOn(id)) == 0 {
			m.issueReboot(*n)
		}
	}
	for _, id := range c.TimedOut {
		if n := m.work.Node(id); n != nil && n.Flags&partition.NodeRebootIssued != 0 {
			m.failReboot(*n)
		}
	}
	return Result{}
}

// CanReboot reports whether a reboot of the node may be requested. FUTURE nodes and nodes that are
// off cannot be rebooted, and a node with a reboot already requested or issued requires force.
func CanReboot(n *partition.Node, force bool) bool {
	if n.State == partition.NodeFuture || n.IsOff() {
		return false
	}
	return force || !n.IsRebooting()
}

// KeepsDrain reports whether the request leaves the drain of n and its reason as they are.
func (c *Reboot) KeepsDrain(n *partition.Node) bool {
	return c.SparesDrained && n.IsDrainedApartFromReboot() || n.IsDrainedForRollout()
}

// requestReboot marks a node to be rebooted once it is idle. With Force, its jobs are ended.
func (m *Machine) requestReboot(n *partition.Node, c *Reboot) {
	keepsDrain := c.KeepsDrain(n)
	if c.Reason != "" && !keepsDrain {
		n.SetReason(c.Reason, m.actor.User, m.work.now)
	}
	after := partition.Reboot{Resume: c.Resume && !keepsDrain, Down: c.Down, KeepsReason: c.SparesDrained && n.IsDrainedApartFromReboot()}
	n.RequestReboot(after, c.ASAP || c.Force, m.actor.User, m.work.now)
	m.putNode(*n)
	if c.Force {
		m.evictJobs(n, n.Flags&partition.NodeNotResponding != 0)
	}
}

// issueReboot sets an idle node DOWN and marks its reboot as issued, which makes its noded reboot
// it.
func (m *Machine) issueReboot(n partition.Node) {
	n.IssueReboot(m.work.now)
	m.putNode(n)
}

// failReboot sets a node DOWN that did not come back from a reboot in time, and evicts its jobs.
func (m *Machine) failReboot(n partition.Node) {
	n.FailReboot(m.work.now)
	m.putNode(n)
	m.evictJobs(&n, true)
}

// cancelReboot withdraws a reboot request that has not been issued yet.
func cancelReboot(n *partition.Node) Result {
	switch {
	case n.Flags&partition.NodeRebootIssued != 0:
		return Result{Code: RebootIssued, Text: fmt.Sprintf("node %s is already rebooting", n.Name)}
	case n.Flags&partition.NodeRebootRequested == 0:
		return Result{Code: NoRebootPending, Text: fmt.Sprintf("no reboot of node %s is pending", n.Name)}
	}
	n.CancelReboot()
	return Result{}
}

// rebootForJob issues a reboot of the nodes of a starting job (sbatch(1), --reboot). The nodes
// stay allocated to the job, which runs once all are back.
func (m *Machine) rebootForJob(r *jobRow) {
	for i := range r.Alloc.Nodes {
		n := *m.work.Node(r.Alloc.Nodes[i].Node)
		if n.IsOff() && r.Alloc.AwaitsPower { // it is about to boot anyway
			continue
		}
		n.IssueRebootForJob(m.work.now)
		m.putNode(n)
	}
}
