package state

import (
	"slices"

	"muster/job"
	"muster/partition"
)

// finishConfiguring starts the attempt's clock once its PrologSlurmctld has exited and all its
// nodes have booted and passed their preflight checks, and clears the CONFIGURING flag once they have
// also staged in their data. Nodes that the job has lost are not waited for. The caller stores the row.
func (m *Machine) finishConfiguring(r *jobRow) {
	if r.Flags&job.Configuring == 0 || !r.State.IsActive() || r.Alloc.PrologPending || r.Alloc.PreflightPending {
		return
	}
	if r.Alloc.Booting {
		if m.work.AwaitsNodes(&r.Job) {
			return
		}
		m.finishBoot(r)
	}
	if anyShare(r.Alloc, func(s *job.Share) bool { return s.Staging }) {
		return
	}
	r.Flags &^= job.Configuring
}

// stopWaitingForBoot lets the jobs on a node proceed after the node's reboot was abandoned.
func (m *Machine) stopWaitingForBoot(id job.NodeID) {
	for _, j := range m.jobsOn(id) {
		r := m.edit(j)
		m.finishConfiguring(r)
		m.put(r)
	}
}

// anyShare reports whether match is true for any share that is neither released nor leaving.
func anyShare(a *job.Allocation, match func(*job.Share) bool) bool {
	for i := range a.Nodes {
		if s := &a.Nodes[i]; !s.Released && !s.Leaving && match(s) {
			return true
		}
	}
	return false
}

// isRebooting reports whether a reboot of the node has been issued and has not completed.
func (m *Machine) isRebooting(id job.NodeID) bool {
	n := m.work.Node(id)
	return n != nil && n.Flags&partition.NodeRebootIssued != 0
}

// finishBoot starts an attempt whose nodes have all booted. The nodes are in contact with the
// leader again, so the attempt can now have a lease.
func (m *Machine) finishBoot(r *jobRow) {
	next := *r.Alloc
	next.Nodes = slices.Clone(next.Nodes)
	next.Booting = false
	next.AwaitsPower = false
	r.BootFailures = 0
	next.Lease = m.leaseFor(r, next.Partition)
	r.Alloc = &next
	r.restartClock(m.work.now)
	r.beginStageIn(&next)
}

// restartClock makes now the start time of the attempt and discards any earlier suspended time.
func (r *jobRow) restartClock(now job.Time) {
	t := &r.Times
	t.Start = now
	t.PreSuspend = 0
	t.Suspend = 0
	if r.State == job.Suspended {
		t.Suspend = now
	}
	t.LimitEnd = t.Limit.EndAfter(now)
	r.capAtReservationEnd()
}

// beginStageIn puts a starting attempt into CONFIGURING if it requested stage-in, until its nodes
// have copied the data. That time is charged and counts toward the time limit.
func (r *jobRow) beginStageIn(alloc *job.Allocation) {
	if !r.Request.Staging.HasInput() {
		return
	}
	r.Flags |= job.Configuring
	for i := range alloc.Nodes {
		alloc.Nodes[i].Staging = true
	}
}
