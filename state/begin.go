package state

import (
	"slices"

	"muster/job"
	"muster/partition"
)

// configured begins the time of an attempt once all of its nodes have booted that are to
// (Allocation.Booting) and none copies data any more. Nodes that it has lost it does not
// wait for. The caller puts the row.
func (m *Machine) configured(r *jobRow) {
	if r.Flags&job.Configuring == 0 || !r.State.Active() {
		return
	}
	if r.Alloc.Booting {
		if anyShare(r.Alloc, func(s *job.Share) bool { return m.boots(s.Node) }) {
			return
		}
		m.booted(r)
	}
	if anyShare(r.Alloc, func(s *job.Share) bool { return s.Staging }) {
		return
	}
	r.Flags &^= job.Configuring
	r.beginNow(m.work.now)
}

// waitNoLonger lets the job that waited for a node to boot go on without that.
func (m *Machine) waitNoLonger(id job.NodeID) {
	for _, j := range m.jobsOn(id) {
		r := m.edit(j)
		m.configured(r)
		m.put(r)
	}
}

// anyShare tells whether something is true of a share that an attempt still has.
func anyShare(a *job.Allocation, is func(*job.Share) bool) bool {
	for i := range a.Nodes {
		if s := &a.Nodes[i]; !s.Released && !s.Leaving && is(s) {
			return true
		}
	}
	return false
}

func (m *Machine) boots(id job.NodeID) bool {
	n := m.work.Node(id)
	return n != nil && n.Admin&partition.NodeRebootIssued != 0
}

// booted lets the nodes of an attempt begin with it. From now on they hear a leader, so it
// can have a lease.
func (m *Machine) booted(r *jobRow) {
	next := *r.Alloc
	next.Nodes = slices.Clone(next.Nodes)
	next.Booting = false
	next.Lease = m.leaseOf(r, next.Partition)
	r.Alloc = &next
	r.beginNow(m.work.now)
	m.awaitData(r, &next)
}

// beginNow counts the time of an attempt from now on, as if it had not been suspended before.
func (r *jobRow) beginNow(now job.Time) {
	t := &r.Times
	t.Start = now
	t.PreSusp = 0
	t.Suspend = 0
	if r.State == job.Suspended {
		t.Suspend = now
	}
	t.LimitEnd = limitEnd(now, t.Limit, 0)
	r.endWithReservation()
}

// awaitData has an attempt that begins wait until its nodes have copied the data that it
// asked for. Until then it is shown as being configured, and its time limit, which counts
// from its real beginning, is only estimated.
func (m *Machine) awaitData(e *jobRow, alloc *job.Allocation) {
	if len(e.Request.Stage.In) == 0 {
		return
	}
	e.Flags |= job.Configuring
	for i := range alloc.Nodes {
		alloc.Nodes[i].Staging = true
	}
	if e.Times.LimitEnd != 0 {
		e.Times.LimitEnd += job.Time(m.work.cluster.Scratch.CopyTime) * 1000
		e.endWithReservation()
	}
}

// staged notes that a node has the data of an attempt.
func staged(a *job.Allocation, at int) *job.Allocation {
	next := *a
	next.Nodes = slices.Clone(a.Nodes)
	next.Nodes[at].Staging = false
	return &next
}
