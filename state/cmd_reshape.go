package state

import (
	"fmt"

	"muster/accounting"
	"muster/job"
)

// Reshape changes the nodes of a running job.
type Reshape struct {
	Change job.Reshape `wire:"1"`
}

// Kind implements Command.
func (*Reshape) Kind() Kind { return KindReshape }

func (c *Reshape) apply(m *Machine) Result {
	result := m.reshape(&c.Change)
	if result.Code != OK {
		return Result{Code: result.Code, Text: fmt.Sprintf("attempt %d of job %d: %s", c.Change.Attempt, c.Change.Job, result.Text)}
	}
	return Result{Jobs: []job.ID{c.Change.Job}}
}

func (m *Machine) reshape(c *job.Reshape) Result {
	if c.Op == job.Replace && len(c.Join) != len(c.Leave) || c.Op == job.AddSpare && len(c.Join) != 1 {
		return Result{Code: Invalid, Text: fmt.Sprintf("operation %d cannot add %d nodes", c.Op, len(c.Join))}
	}
	r := m.edit(c.Job)
	if r == nil || r.Attempt.Number != c.Attempt || !r.State.IsActive() {
		return Result{Code: Stale, Text: "it is not running"}
	}
	switch c.Op {
	case job.Replace, job.FailSuspects, job.RestartScript:
		return m.advanceRecovery(r, c)
	case job.Shrink, job.TakeOverdue:
		return m.shrinkElastic(r, c)
	case job.Grow:
		return m.grow(r, c.Join)
	case job.AddSpare:
		return m.addSpare(r, &c.Join[0])
	case job.ReleaseSpares:
		for _, node := range m.work.UnusableSpares(&r.Job, m.work.now) {
			r = m.edit(c.Job)
			m.dropShare(r, r.Alloc.ShareIndex(node), false)
		}
		return Result{}
	}
	return Result{Code: Invalid, Text: fmt.Sprintf("operation %d is not known", c.Op)}
}

// checkNewShare returns the share that a running job gets on a further node, or why it cannot have it.
func (m *Machine) checkNewShare(r *jobRow, s *job.Share) (share job.Share, reason string) {
	n := m.work.Node(s.Node)
	if n == nil {
		return share, fmt.Sprintf("node %d is not known", s.Node)
	}
	share = job.Share{Node: n.ID, Name: n.Name, CPUs: s.CPUs, Cores: s.Cores, MemoryMB: s.MemoryMB, GRES: s.GRES, WholeNode: s.WholeNode, Shared: s.Shared,
		WholeCPUs: s.WholeCPUs, WholeMemoryMB: s.WholeMemoryMB}
	share.BeginStageIn(&r.Job, len(r.Alloc.Nodes)+1)
	if n.IsOff() {
		return share, "node " + n.Name + " is not powered up"
	}
	p := m.work.partition(r.Alloc.Partition)
	if p == nil {
		return share, fmt.Sprintf("partition %q does not exist", r.Alloc.Partition)
	}
	start := &Start{Alloc: job.Allocation{Reservation: r.Alloc.Reservation, Nodes: []job.Share{share}}}
	if reason := m.checkReservations(r.Request, start); reason != "" {
		return share, reason
	}
	return share, m.checkPartitionShare(r, p, &share)
}

// updateTotals computes the CPUs, memory and billing of an allocation from the shares that the job
// keeps.
func updateTotals(a *job.Allocation) {
	a.CPUs = 0
	a.MemoryMB = 0
	var kept []job.Share
	for _, s := range a.Nodes {
		if s.IsRetained() || s.IsPlaceholder() {
			kept = append(kept, s)
			a.CPUs += s.CPUs
			a.MemoryMB += s.MemoryMB
		}
	}
	billed := *a
	billed.Nodes = kept
	accounting.SetBilling(&billed, a.BillingWeights, a.BillingRule)
	a.Billing = billed.Billing
	a.BillingFraction = billed.BillingFraction
}
