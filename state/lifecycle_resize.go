package state

import (
	"slices"

	"muster/accounting"
	"muster/job"
)

// shrinkJob reduces a running job to the nodes in keep (scontrol update NumNodes= or
// ReqNodeList=). Each other node becomes free once it reports that it has cleaned up, and is
// charged until now.
func (m *Machine) shrinkJob(r *jobRow, keep []job.NodeID) *Skip {
	if r.State != job.Running || r.Attempt.Cancel != nil {
		return newSkip(r, WrongState, "is not running or is being terminated")
	}
	if r.IsRecovering() {
		return newSkip(r, WrongState, "is recovering from a failure; try again when it has restarted")
	}
	if err := r.CheckShrinkTo(keep); err != nil {
		return newSkip(r, Invalid, "is elastic: %v", err)
	}
	if !m.removeNodes(r, func(id job.NodeID) bool { return !slices.Contains(keep, id) }) {
		return newSkip(r, Invalid, "cannot give up its batch node")
	}
	return nil
}

// removeNodes lets an active job continue without the nodes for which leaves returns true. It
// returns false if that would remove the batch node or all nodes.
func (m *Machine) removeNodes(r *jobRow, leaves func(job.NodeID) bool) bool {
	old := r.Alloc
	next := *r.Alloc
	next.Nodes = slices.Clone(old.Nodes)
	staying := 0
	for i := range next.Nodes {
		s := &next.Nodes[i]
		if !s.HoldsResources() {
			continue // lost earlier
		}
		if !s.IsLeaving() && leaves(s.Node) {
			s.Leave()
			next.AddDeparted(s)
		}
		if !s.IsLeaving() {
			staying++
		}
	}
	if staying == 0 && !r.IsRecovering() || next.Nodes[max(0, old.ShareIndex(old.BatchNode))].IsLeaving() {
		return false
	}
	next.AssignTenures(r.Request)
	updateTotals(&next)
	if !r.IsBooting() { // a booting job has no usage yet
		m.chargeResize(r, &next, true)
	}
	if r.IsBooting() { // nothing runs on the nodes yet
		next.Nodes = slices.DeleteFunc(next.Nodes, func(s job.Share) bool { return s.IsLeaving() })
	}
	r.Alloc = &next
	m.finishConfiguring(r)
	return true
}

// chargeResize settles a job's usage before its allocation is replaced by next. If split is set,
// it also writes an accounting record for the old size.
func (m *Machine) chargeResize(r *jobRow, next *job.Allocation, split bool) {
	batch := m.newUsageBatch()
	next.SettledUntil = r.ConfirmedUntil(m.work.now)
	batch.charge(&r.Job, r.Alloc, m.work.chargedUntil(&r.Job), next.SettledUntil)
	m.flushUsage(batch)
	if split {
		m.recordResize(r, next)
	}
}

// recordResize writes an accounting record of a running job as if it had ended now, because sacct
// shows one record per size (sacct(1), RESIZING). The steps and the energy appear only in the final record.
func (m *Machine) recordResize(r *jobRow, next *job.Allocation) {
	part := &jobRow{Job: r.Job}
	part.editAlloc().Joules = 0
	resize, ok := m.resizeBetween(r, rankCount(r.Alloc), next)
	isByUser := resize.Cause == job.ResizeFailure && !r.IsRecovering()
	if ok && !isByUser {
		part.Attempt.Result.SystemComment = resize.String()
	}
	part.Attempt.Result.Usage = job.Usage{}
	part.Attempt.Steps = nil
	part.Attempt.StepBytes = 0
	part.State = job.Completed
	part.Flags = job.Resizing
	part.Times.End = r.ConfirmedUntil(m.work.now)
	m.recordPart(r, part)
	r.Attempt.Earlier = new(r.Attempt.Earlier.Plus(part.Attempt.Record))
}

// recordPart writes part as an accounting record of the running job r, whose next record begins now.
func (m *Machine) recordPart(r, part *jobRow) {
	part.dropSecret()
	part.owner, part.request = m.ownerRowFor(part.Owner), m.requestRowFor(part.Request)
	part.Incidents = nil // they have their own records
	part.Owner = &part.owner.Owner
	part.Request = &part.request.Request
	part.clampEnd()
	if r.State == job.Suspended {
		part.Times.Suspend = part.Times.End
	}
	part.Seal()
	m.recordAttempt(part)
	r.Times.Resized = m.work.now
	r.Times.SuspendedBefore = part.Times.TotalSuspended()
	r.ResizedSLUID = m.nextSLUID()
}

// checkLicenseUpdate returns why a job's licenses cannot be replaced by list, or nil if they can.
func (m *Machine) checkLicenseUpdate(r *jobRow, list []job.License) *Skip {
	if r.State != job.Running || r.Attempt.Cancel != nil {
		return newSkip(r, WrongState, "is not running or is being terminated")
	}
	var more []job.License
	for i, l := range list {
		named := func(x job.License) bool { return x.Name == l.Name }
		if l.Count == 0 || slices.ContainsFunc(list[:i], named) {
			return newSkip(r, Invalid, "lists license %s twice or without a count", l.Name)
		}
		if at := slices.IndexFunc(r.Alloc.Licenses, named); at >= 0 {
			l.Count -= min(l.Count, r.Alloc.Licenses[at].Count)
		}
		if l.Count > 0 {
			more = append(more, l)
		}
	}
	if reason := m.checkLicenses(more); reason != "" {
		return newSkip(r, NoLongerFits, "cannot get the licenses: %s", reason)
	}
	return nil
}

// setLicenses replaces the licenses of a running job. The time with the old ones gets its own
// accounting record.
func (m *Machine) setLicenses(r *jobRow, list []job.License) {
	if slices.Equal(list, r.Alloc.Licenses) {
		return
	}
	next := *r.Alloc
	next.Licenses = list
	accounting.SetBilling(&next, next.BillingWeights, next.BillingRule)
	if !r.IsBooting() { // a booting job has no usage yet
		m.chargeResize(r, &next, true)
	}
	r.Alloc = &next
}
