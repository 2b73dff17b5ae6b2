package state

import (
	"fmt"

	"muster/accounting"
	"muster/gres"
	"muster/internal/bitset"
	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
)

// Start allocates resources to a pending job. The allocation is validated against the current
// state, and the command fails with NoLongerFits if it is no longer possible.
type Start struct {
	Job       job.ID         `wire:"1"`
	Task      uint32         `wire:"2"` // array index to start; job.NoTask for an ordinary job
	Alloc     job.Allocation `wire:"3"`
	Limit     job.Minutes    `wire:"4"`
	WaitTimes *job.WaitTimes `wire:"5"` // why the job was pending; nil if it did not wait or is unknown
	Revision  uint32         `wire:"6"` // the Job.Revision for which the start was planned
}

// Kind implements Command.
func (*Start) Kind() Kind { return KindStart }

func (c *Start) apply(m *Machine) Result { return m.startJobs(c) }

// StartHet starts all pending components of a heterogeneous job atomically. If one component no
// longer fits, none is started.
type StartHet struct {
	Components []Start `wire:"1"`
}

// Kind implements Command.
func (*StartHet) Kind() Kind { return KindStartHet }

func (c *StartHet) apply(m *Machine) Result {
	list := make([]*Start, len(c.Components))
	for i := range list {
		list[i] = &c.Components[i]
	}
	return m.startJobs(list...)
}

// startJobs starts one job, or all components of a heterogeneous job. If any start is no longer
// valid, nothing changes. The job records take ownership of the allocations.
func (m *Machine) startJobs(list ...*Start) Result {
	var one [1]*jobRow // avoids an allocation in the common case
	rows := one[:0]
	for _, c := range list {
		r := m.work.jobs.Get(uint64(c.Job))
		if r == nil {
			return Result{Code: NoSuchJob, Text: fmt.Sprintf("job %d is not known", c.Job)}
		}
		rows = append(rows, r)
	}
	reason := m.checkComponents(rows)
	if reason == "" {
		reason = m.checkStarts(rows, list)
	}
	if reason != "" {
		return Result{Code: NoLongerFits, Text: reason}
	}
	res := Result{}
	poweredUpBy := m.powerUpDeadline(list)
	for i, r := range rows {
		var started *jobRow
		if r.IsArrayMeta() {
			started = m.splitOff(r, taskset.Of(int(list[i].Task)))
		} else {
			started = m.edit(r.ID)
		}
		m.beginAttempt(started, list[i])
		if poweredUpBy != 0 {
			started.awaitPowerUp(poweredUpBy)
		}
		m.put(started)
		m.markIncidentsRestarted(started.ID)
		if started.Request.Reboot {
			m.rebootForJob(started)
		}
		res.Jobs = append(res.Jobs, started.ID)
	}
	return res
}

// beginAttempt turns a pending row into a running one with the allocation of c. The caller stores
// the row.
func (m *Machine) beginAttempt(r *jobRow, c *Start) {
	alloc := &c.Alloc
	spares := int(r.Request.TotalSpares())
	for i := range alloc.Nodes {
		alloc.Nodes[i].Acquire()
		alloc.Nodes[i].AssignRole(i > 0 && len(alloc.Nodes)-i <= spares)
	}
	alloc.AssignTenures(r.Request)
	alloc.Requeueable = r.Request.IsRequeueable()
	alloc.Priority = r.Priority
	alloc.AllocatedAt = m.work.now
	if p := m.work.Partition(alloc.Partition); p != nil {
		alloc.BillingWeights = p.Billing
		alloc.BillingRule = m.work.cluster.Policy.Priority.Billing
	}
	r.Attempt = job.Attempt{Number: r.Attempt.Number, WaitTimes: c.WaitTimes}
	r.Expedited = false
	r.MoveDeadline = 0
	r.Alloc = alloc
	if m.work.Version() >= 2 {
		r.After = r.DependedOn()
	}
	r.Deps = nil // fulfilled for good, and every task of an array would repeat them
	r.AnyDep = false
	alloc.PrologPending = m.runsControllerPrograms() && len(m.work.cluster.Programs.PrologSlurmctld) > 0
	alloc.EpilogPending = m.runsControllerPrograms() && len(m.work.cluster.Programs.EpilogSlurmctld) > 0
	alloc.PreflightPending = m.waitsForPreflight(r)
	if r.Request.Reboot || alloc.PrologPending || alloc.PreflightPending {
		r.Enter(job.PhaseBooting)
	} else {
		m.launch(r)
	}
	r.Reason = job.ReasonNone
	r.Detail = ""
	r.Times.Start = m.work.now
	r.Times.Limit = c.Limit
	r.Times.Suspend = 0
	r.Times.PreSuspend = 0
	r.Times.End = 0
	r.Times.Planned = 0
	r.Times.LimitEnd = c.Limit.EndAfter(m.work.now)
	if r.Request.Timing.ZeroLimit {
		r.Times.Limit = 0
		r.Times.LimitEnd = m.work.now
	}
	r.capAtReservationEnd()
	m.fixTerms(r)
}

// checkComponents returns why the rows cannot be started together, or "" if they can. They must be
// either a single ordinary job or all pending components of one heterogeneous job.
func (m *Machine) checkComponents(rows []*jobRow) string {
	if len(rows) == 0 {
		return "no job to start"
	}
	leader := rows[0].Het.Leader
	if leader == 0 && len(rows) > 1 {
		return fmt.Sprintf("job %d is not a heterogeneous job component and must be started on its own", rows[0].ID)
	}
	if leader == 0 {
		return ""
	}
	named := map[job.ID]bool{}
	for _, r := range rows {
		if r.Het.Leader != leader {
			return fmt.Sprintf("jobs %d and %d do not belong to the same heterogeneous job", rows[0].ID, r.ID)
		}
		if named[r.ID] {
			return fmt.Sprintf("job %d is listed twice", r.ID)
		}
		named[r.ID] = true
	}
	first := m.work.Job(leader)
	if first == nil {
		return ""
	}
	for _, id := range first.Het.IDs {
		if j := m.work.Job(id); j != nil && j.State == job.Pending && !named[id] {
			return fmt.Sprintf("job %d: component %d of the same heterogeneous job waits and would not start with it", rows[0].ID, id)
		}
	}
	return ""
}

// checkStarts returns why the starts cannot all be applied, or "" if they can. Each is checked as
// if the preceding ones had been applied; the counts are restored before it returns. It also gives
// the allocations their IMEX channels.
func (m *Machine) checkStarts(rows []*jobRow, list []*Start) string {
	for i, r := range rows {
		if reason := m.checkStart(r, list[i]); reason != "" {
			return fmt.Sprintf("job %d: %s", r.ID, reason)
		}
		if reason := m.assignFirstChannels(r, list, i); reason != "" {
			return fmt.Sprintf("job %d: %s", r.ID, reason)
		}
		if i == len(rows)-1 {
			break
		}
		tentative := *r
		m.beginAttempt(&tentative, list[i])
		m.updateAllocated(&r.Job, &tentative.Job)
		m.updateInUse(r, &tentative)
		defer func() {
			m.updateAllocated(&tentative.Job, &r.Job)
			m.updateInUse(&tentative, r)
		}()
	}
	return ""
}

// checkStart returns why a start cannot be applied, or "" if it can.
func (m *Machine) checkStart(r *jobRow, c *Start) string {
	switch {
	case r.State != job.Pending:
		return "it is " + r.State.String()
	case r.Revision != c.Revision:
		return "it was updated after the start was planned"
	case r.Hold.IsHeld() || r.Times.Eligible == 0 || r.Times.Eligible > m.work.now:
		return "it is held, or waits for its begin time or for other jobs"
	case r.IsArrayMeta() && !r.Array.Pending.Has(int(c.Task)):
		return fmt.Sprintf("task %d is not pending in this record", c.Task)
	case r.Array.Pending == nil && c.Task != r.Array.Task:
		return fmt.Sprintf("record is array task %d, not %d", r.Array.Task, c.Task)
	case r.Array.Throttle > 0 && m.work.ArrayCounts(r.Array.JobID).Running >= r.Array.Throttle:
		return "array task throttle reached"
	case len(c.Alloc.Nodes) == 0:
		return "allocation has no nodes"
	}
	p := m.work.partition(c.Alloc.Partition)
	if p == nil {
		return fmt.Sprintf("partition %q does not exist", c.Alloc.Partition)
	}
	if p.State == partition.PartitionDown || p.State == partition.PartitionInactive {
		return fmt.Sprintf("partition %s is down or inactive", p.Name)
	}
	if reason := m.checkReservations(r.Request, c); reason != "" {
		return reason
	}
	if reason := m.checkStartLimits(r, c); reason != "" {
		return reason
	}
	if reason := m.checkLicenses(c.Alloc.Licenses); reason != "" {
		return reason
	}
	var seen bitset.Set
	for i := range c.Alloc.Nodes {
		s := &c.Alloc.Nodes[i]
		if len(c.Alloc.Nodes) > 1 {
			if seen.Has(int(s.Node)) {
				return "allocation lists node " + s.Name + " twice"
			}
			seen.Add(int(s.Node))
		}
		if reason := m.checkPartitionShare(r, p, s); reason != "" {
			return reason
		}
		if r.Request.Reboot && m.work.NodeUse(s.Node) != nil {
			return "node " + s.Name + " must be rebooted but has other jobs"
		}
	}
	return ""
}

// checkPartitionShare returns why a job in partition p cannot have share s, or "" if it can.
func (m *Machine) checkPartitionShare(r *jobRow, p *partitionRow, s *job.Share) string {
	if !p.members.Has(int(s.Node)) {
		return fmt.Sprintf("node %s is not in partition %s", s.Name, p.Name)
	}
	userExclusive := (!s.WholeNode || p.IsUserExclusive(r.Request)) && m.isExclusiveToUser(s.Node, r.Owner)
	if reason := m.checkShare(s, r.EffectiveRequest(), p.Name, p.JobsPerCoreFor(r.Request), userExclusive); reason != "" {
		return "node " + s.Name + ": " + reason
	}
	return ""
}

// checkReservations returns why a start conflicts with reservations, or "" if it does not. The
// job's own reservation must be active and contain its nodes, and no other active reservation may
// exclude the job from them.
func (m *Machine) checkReservations(q *job.Request, c *Start) string {
	requested := m.work.Reservation(c.Alloc.Reservation)
	for _, v := range m.work.reservations {
		isActive := v.Active(m.work.now)
		isOwn := v.Name == c.Alloc.Reservation
		if isOwn && !isActive && v.ConfinesJobs() {
			return fmt.Sprintf("reservation %s is not active", v.Name)
		}
		if !isOwn && !(isActive && v.excludesJob(q, requested)) {
			continue
		}
		for i := range c.Alloc.Nodes {
			s := &c.Alloc.Nodes[i]
			inside := v.members.Has(int(s.Node))
			leavesOwn := isOwn && !inside && v.ConfinesToNodes()
			// Reservations of individual cores are enforced by the scheduler.
			entersOther := !isOwn && inside && len(v.Cores) == 0
			if leavesOwn || entersOther {
				return fmt.Sprintf("use of node %s conflicts with reservation %s", s.Name, v.Name)
			}
		}
	}
	if c.Alloc.Reservation != "" && requested == nil {
		return fmt.Sprintf("reservation %q does not exist", c.Alloc.Reservation)
	}
	return ""
}

// checkLicenses returns why the licenses are not available, or "" if they are.
func (m *Machine) checkLicenses(list []job.License) string {
	for _, l := range list {
		total := uint32(0)
		for _, have := range m.work.UsableLicenses() {
			if have.Name == l.Name {
				total = have.Total
			}
		}
		if uint64(m.work.LicenseUse(l.Name))+uint64(l.Count) > uint64(total) {
			return fmt.Sprintf("requested %d of license %s, but %d of %d are in use", l.Count, l.Name, m.work.LicenseUse(l.Name), total)
		}
	}
	return ""
}

// checkShare returns why a node cannot provide share s to a job with request q in partition part,
// or "" if it can. maxSharers is how many jobs may run on one core. userExclusive is set if the
// node is exclusive to the job's user.
func (m *Machine) checkShare(s *job.Share, q *job.Request, part string, maxSharers int, userExclusive bool) string {
	n := m.work.Node(s.Node)
	if n == nil {
		return "not known"
	}
	if s.IsDormant() { // it runs no tasks before it is checked again
		n = n.WithLastingConditions()
	}
	if !n.AvailableFor(q) || n.IsPoweringDown() {
		return "takes no new work"
	}
	u := m.work.NodeUse(s.Node)
	if u == nil {
		u = &NodeUse{}
	}
	size := n.Size()
	if userExclusive { // only this user's jobs are there, so exclusivity does not apply
		relaxedUse := *u
		relaxedShare := *s
		relaxedUse.WholeNode = 0
		relaxedShare.WholeNode = false
		u = &relaxedUse
		s = &relaxedShare
	}
	if reason := u.checkCores(s, part, maxSharers, &size); reason != "" {
		return reason
	}
	switch {
	case s.CPUs > 0 && s.Cores.Empty():
		return "allocation specifies no cores"
	case m.work.cluster.Policy.TrackMemory && s.MemoryMB == 0 && size.EffectiveMemoryMB() > 0:
		return "allocation specifies no memory" // the job would run without a memory limit
	case m.work.cluster.Policy.TrackMemory && u.MemoryMB+s.MemoryMB > size.EffectiveMemoryMB():
		return fmt.Sprintf("requested %d MB, but %d of %d are allocated", s.MemoryMB, u.MemoryMB, size.MemoryMB)
	}
	for i := range s.GRES {
		if !isGRESAvailable(n, u, &s.GRES[i]) {
			return "device " + s.GRES[i].Name + " is held, out of service or does not exist"
		}
	}
	return ""
}

// isGRESAvailable reports whether the GRES share d is free on node n. GRES with device files are
// checked by index, others by count.
func isGRESAvailable(n *partition.Node, u *NodeUse, d *job.GRESShare) bool {
	if d.Index == nil {
		total := uint64(0)
		held := uint64(0)
		for _, c := range n.GRES.Counts {
			if c.Name == d.Name && c.Type == d.Type {
				total += c.Count
			}
		}
		if at, ok := u.findGRES(d.Name, d.Type); ok {
			held = u.GRES[at].Count
		}
		return held+d.Count <= total
	}
	if uint64(d.Index.Len()) != d.Count {
		return false
	}
	available := bitset.Of()
	shards := n.GRES.Shards()
	if gres.IsShard(d.Name) {
		available = shards.All()
	}
	for _, dev := range n.GRES.Devices {
		isBlocked := n.Health.BlocksDevice(dev.Name, dev.Index)
		switch {
		case dev.Name == d.Name && !isBlocked:
			available.Add(dev.Index)
		case gres.IsShard(d.Name) && isBlocked:
			_, itsShards := shards.Blocked(dev.Name, bitset.Of(dev.Index))
			available.Subtract(itsShards)
		}
	}
	for i := range u.GRES {
		if u.GRES[i].Name == d.Name {
			available.Subtract(u.GRES[i].Index)
		} else if other, blocked := shards.Blocked(u.GRES[i].Name, u.GRES[i].Index); other == d.Name {
			available.Subtract(blocked)
		}
	}
	missing := d.Index.Clone()
	missing.Subtract(available)
	return missing.Empty()
}

// excludesJob reports whether the reservation keeps a job with request q off its nodes. own is the
// reservation that the job starts in, or nil.
func (v *reservationRow) excludesJob(q *job.Request, own *partition.Reservation) bool {
	canBorrow := own == nil && v.LendsTo(q)
	return v.Excludes(own) && !canBorrow
}

// checkStartLimits returns why the accounting rules forbid starting a pending job, or "" if they
// allow it. The scheduler has made the same check; this one catches several starts of one plan
// that together exceed a limit, and changes made since the plan was computed.
func (m *Machine) checkStartLimits(r *jobRow, c *Start) string {
	if !m.work.EnforcesAccounting() {
		return ""
	}
	rules := m.work.Rules()
	rules.IsBrief = m.work.Version() < 2
	req := accounting.LimitRequest{Account: r.Account, User: r.Owner.User, Partition: c.Alloc.Partition, QOS: r.QOS, QOSGranted: r.Request.QOSByAdmin,
		Want: accounting.EnforcedUse(r.Request, accounting.AllocationInUse(&c.Alloc)), Wall: c.Limit, Now: m.work.now, IsHealthTest: r.Request.HealthTest != nil}
	if r.Request.Timing.ByAdmin {
		req.Wall = 0
	}
	if denial := rules.CheckStart(&m.work, &req); denial.Refused() {
		return denial.Reason.String() + ": " + denial.Detail
	}
	return ""
}

// isExclusiveToUser reports whether the node is allocated exclusively and every job that holds it
// exclusively is an --exclusive=user job of owner. Other jobs of that user may then run there.
func (m *Machine) isExclusiveToUser(id job.NodeID, owner *job.Owner) bool {
	if u := m.work.NodeUse(id); u == nil || u.WholeNode+u.PreemptSuspended == 0 {
		return false // no job holds the node exclusively
	}
	found := false
	for j := range m.work.JobsOnNode(id) {
		at := j.Alloc.ShareIndex(id)
		if at < 0 || !j.Alloc.Nodes[at].WholeNode {
			continue
		}
		if p := m.work.partition(j.Alloc.Partition); p == nil || !p.IsUserExclusive(j.Request) || j.Owner.UID != owner.UID {
			return false
		}
		found = true
	}
	return found
}
