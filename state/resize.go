package state

import (
	"slices"

	"muster/accounting"
	"muster/job"
)

// giveBack has a running job keep only some of its nodes (scontrol update NumNodes= and
// ReqNodeList=). A node that it leaves is free once it has reported that nothing of
// the job is left there. What the job used of it counts until now; with split, what it was
// until now gets a record of its own.
func (m *Machine) giveBack(r *jobRow, keep []job.NodeID, split bool) *Skip {
	if r.State != job.Running || r.Cancel != nil {
		return skip(r, WrongState, "does not run, or is being ended")
	}
	if !m.leave(r, split, func(id job.NodeID) bool { return !slices.Contains(keep, id) }) {
		return skip(r, Invalid, "needs the node of its script")
	}
	return nil
}

// leave has an active job go on without some of its nodes; false: it can't.
func (m *Machine) leave(r *jobRow, split bool, leaves func(job.NodeID) bool) bool {
	old := r.Alloc
	next := *r.Alloc
	next.Nodes = slices.Clone(old.Nodes)
	next.CPUs = 0
	next.MemoryMB = 0
	staying := 0
	for i := range next.Nodes {
		s := &next.Nodes[i]
		if s.Released {
			continue // it was lost before
		}
		s.Leaving = s.Leaving || leaves(s.Node)
		if !s.Leaving {
			next.CPUs += s.CPUs
			next.MemoryMB += s.MemoryMB
			staying++
		}
	}
	if staying == 0 || next.Nodes[max(0, old.OnNode(old.BatchNode))].Leaving {
		return false
	}
	if p := m.work.Partition(old.Partition); p != nil {
		accounting.Bill(&next, p.Billing, m.work.cluster.Policy.Priority.Billing)
	}
	if r.Flags&job.Configuring == 0 { // else it has not begun
		m.countSize(r, &next, split)
	}
	if next.Booting { // nothing of it is there yet
		next.Nodes = slices.DeleteFunc(next.Nodes, func(s job.Share) bool { return s.Leaving })
	}
	r.Alloc = &next
	m.configured(r)
	return true
}

// countSize counts what a job has used of an allocation of which it keeps a part.
func (m *Machine) countSize(r *jobRow, next *job.Allocation, split bool) {
	t := &charges{all: &m.tables, halfLife: m.work.cluster.Policy.Priority.HalfLife, sums: map[usageKey]*accounting.Usage{}}
	from := max(r.Times.Start, m.work.counters.UsageAt)
	t.charge(&r.Job, r.Alloc, from, m.work.now)
	t.charge(&r.Job, next, m.work.now, from) // taken off: it is counted when the time comes
	t.put()
	if split {
		m.recordSize(r)
	}
}

// recordSize records a running job as one that ended now, as sacct shows each size of a job
// (sacct(1), RESIZING). Its steps are in the record of its end.
func (m *Machine) recordSize(r *jobRow) {
	part := &jobRow{Job: r.Job}
	part.SLUID = m.nextSLUID()
	part.Steps = nil
	part.State = job.Completed
	part.Flags = job.Resizing
	part.Times.End = m.work.now
	part.owner, part.request = m.ownerRow(part.Owner), m.requestRow(part.Request)
	part.Owner = &part.owner.Owner
	part.Request = &part.request.Request
	m.record(part)
	r.Times.Resized = m.work.now
}

// mayRelicense says why a job cannot have other licences; nil if it can.
func (m *Machine) mayRelicense(r *jobRow, list []job.License) *Skip {
	if r.State != job.Running || r.Cancel != nil {
		return skip(r, WrongState, "does not run, or is being ended")
	}
	var more []job.License
	for i, l := range list {
		named := func(x job.License) bool { return x.Name == l.Name }
		if l.Count == 0 || slices.ContainsFunc(list[:i], named) {
			return skip(r, Invalid, "names licence %s twice, or without a count", l.Name)
		}
		if at := slices.IndexFunc(r.Alloc.Licenses, named); at >= 0 {
			l.Count -= min(l.Count, r.Alloc.Licenses[at].Count)
		}
		if l.Count > 0 {
			more = append(more, l)
		}
	}
	if why := m.mayLicense(more); why != "" {
		return skip(r, NoLongerFits, "cannot have them: %s", why)
	}
	return nil
}

// relicense gives a running job other licences.
func (m *Machine) relicense(r *jobRow, list []job.License) {
	next := *r.Alloc
	next.Licenses = list
	if p := m.work.Partition(next.Partition); p != nil {
		accounting.Bill(&next, p.Billing, m.work.cluster.Policy.Priority.Billing)
	}
	if r.Flags&job.Configuring == 0 { // else it has not begun
		m.countSize(r, &next, false)
	}
	r.Alloc = &next
}
