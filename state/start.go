package state

import (
	"fmt"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

func (c *Start) apply(m *Machine) Result { return m.start(c) }

// startJobs starts one job, or all components of a heterogeneous job. If any start is no longer
// valid, nothing changes. The job records take ownership of the allocations.
func (m *Machine) start(list ...*Start) Result {
	var one [1]*jobRow // avoids an allocation in the common case
	rows := one[:0]
	for _, c := range list {
		r := m.work.jobs.Get(uint64(c.Job))
		if r == nil {
			return Result{Code: NoSuchJob, Text: fmt.Sprintf("job %d is not known", c.Job)}
		}
		rows = append(rows, r)
	}
	why := m.mayJoin(rows)
	if why == "" {
		why = m.mayStartAll(rows, list)
	}
	if why != "" {
		return Result{Code: NoLongerFits, Text: why}
	}
	res := Result{}
	for i, r := range rows {
		var e *jobRow
		if r.Array.Waiting != nil {
			e = m.splitOff(r, bitset.Of(int(list[i].Task)))
		} else {
			e = m.edit(r.ID)
		}
		m.begin(e, list[i])
		m.put(e)
		if e.Request.Reboot {
			m.bootFor(e)
		}
		res.Jobs = append(res.Jobs, e.ID)
	}
	return res
}

func (c *StartHet) apply(m *Machine) Result {
	list := make([]*Start, len(c.Components))
	for i := range list {
		list[i] = &c.Components[i]
	}
	return m.start(list...)
}

// beginAttempt turns a pending row into a running one with the allocation of c. The caller stores
// the row.
func (m *Machine) begin(e *jobRow, c *Start) {
	alloc := &c.Alloc
	for i := range alloc.Nodes {
		alloc.Nodes[i].Released = false
	}
	alloc.Lease = m.leaseOf(e, alloc.Partition)
	e.State = job.Running
	e.Flags = 0
	e.Alloc = alloc
	e.Cancel = nil
	if e.Request.Reboot {
		// A booting node has no contact with the leader, so the attempt gets no lease yet.
		e.Flags = job.Configuring
		alloc.Booting = true
		alloc.Lease = 0
	}
	e.Reason = job.ReasonNone
	e.Detail = ""
	e.Waits = c.Waits
	e.End = job.Result{}
	e.Steps = nil
	e.StepSeq = 0
	e.Times.Start = m.work.now
	e.Times.Limit = c.Limit
	e.Times.Suspend = 0
	e.Times.PreSusp = 0
	e.Times.End = 0
	e.Times.Planned = 0
	e.Times.LimitEnd = limitEnd(m.work.now, c.Limit, 0)
	if e.Request.Timing.NoTime {
		e.Times.Limit = 0
		e.Times.LimitEnd = m.work.now
	}
	e.endWithReservation()
	m.awaitData(e, alloc)
	if p := e.Request.Partitions; len(p) != 1 || p[0] != alloc.Partition {
		req := *e.Request
		req.Partitions = []string{alloc.Partition}
		e.Request = &req
	}
}

// checkComponents returns why the rows cannot be started together, or "" if they can. They must be
// either a single ordinary job or all pending components of one heterogeneous job.
func (m *Machine) mayJoin(rows []*jobRow) string {
	if len(rows) == 0 {
		return "the start names no job"
	}
	leader := rows[0].Het.Leader
	if leader == 0 && len(rows) > 1 {
		return fmt.Sprintf("job %d is no component of a heterogeneous job and starts alone", rows[0].ID)
	}
	if leader == 0 {
		return ""
	}
	named := map[job.ID]bool{}
	for _, r := range rows {
		if r.Het.Leader != leader {
			return fmt.Sprintf("jobs %d and %d are not of one heterogeneous job", rows[0].ID, r.ID)
		}
		if named[r.ID] {
			return fmt.Sprintf("the start names job %d twice", r.ID)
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
// if the preceding ones had been applied; the counts are restored before it returns.
func (m *Machine) mayStartAll(rows []*jobRow, list []*Start) string {
	for i, r := range rows {
		if why := m.mayStart(r, list[i]); why != "" {
			return fmt.Sprintf("job %d: %s", r.ID, why)
		}
		if i == len(rows)-1 {
			break
		}
		would := *r
		m.begin(&would, list[i])
		m.recount(&r.Job, &would.Job)
		m.recountHeld(r, &would)
		defer func() {
			m.recount(&would.Job, &r.Job)
			m.recountHeld(&would, r)
		}()
	}
	return ""
}

// limitEnd returns when the time limit expires for a job that has been suspended for the given
// milliseconds, or 0 if the job has no limit.
func limitEnd(start job.Time, limit job.Minutes, suspended job.Time) job.Time {
	if limit == 0 || limit == job.Unlimited {
		return 0
	}
	return start + job.Time(limit)*60_000 + suspended
}

// checkStart returns why a start cannot be applied, or "" if it can.
func (m *Machine) mayStart(r *jobRow, c *Start) string {
	switch {
	case r.State != job.Pending:
		return "it is " + r.State.String()
	case r.Held.Is() || r.Times.Eligible == 0 || r.Times.Eligible > m.work.now:
		return "it is held, or waits for its begin time or for other jobs"
	case r.Array.Waiting != nil && !r.Array.Waiting.Has(int(c.Task)):
		return fmt.Sprintf("task %d is not waiting in this record", c.Task)
	case r.Array.Waiting == nil && c.Task != r.Array.Task:
		return fmt.Sprintf("it is task %d, not %d", r.Array.Task, c.Task)
	case r.Array.Limit > 0 && m.work.ArrayUse(r.Array.JobID).Active >= r.Array.Limit:
		return "the array's throttle is reached"
	case len(c.Alloc.Nodes) == 0:
		return "the start names no node"
	}
	p := m.work.partition(c.Alloc.Partition)
	if p == nil {
		return fmt.Sprintf("there is no partition %q", c.Alloc.Partition)
	}
	if p.State == partition.PartitionDown || p.State == partition.PartitionInactive {
		return fmt.Sprintf("partition %s starts nothing now", p.Name)
	}
	if why := m.mayReserve(r.Request, c); why != "" {
		return why
	}
	if why := m.mayBelong(r, c); why != "" {
		return why
	}
	if why := m.mayLicense(c.Alloc.Licenses); why != "" {
		return why
	}
	var seen bitset.Set
	most := p.SharersOf(r.Request)
	for i := range c.Alloc.Nodes {
		s := &c.Alloc.Nodes[i]
		if len(c.Alloc.Nodes) > 1 {
			if seen.Has(int(s.Node)) {
				return "the start names node " + s.Name + " twice"
			}
			seen.Add(int(s.Node))
		}
		if !p.members.Has(int(s.Node)) {
			return fmt.Sprintf("node %s is not in partition %s", s.Name, p.Name)
		}
		own := (!s.Whole || p.NodesForUser(r.Request)) && m.ownNode(s.Node, r.Owner)
		if why := m.mayShare(s, p.Name, most, own); why != "" {
			return "node " + s.Name + ": " + why
		}
		if r.Request.Reboot && m.work.NodeUse(s.Node) != nil {
			return "node " + s.Name + " is to boot, and other jobs are on it"
		}
	}
	return ""
}

// checkReservations returns why a start conflicts with reservations, or "" if it does not. The
// job's own reservation must be active and contain its nodes, and no other active reservation may
// exclude the job from them.
func (m *Machine) mayReserve(q *job.Request, c *Start) string {
	in := m.work.Reservation(c.Alloc.Reservation)
	for _, v := range m.work.reservations {
		now := v.Active(m.work.now)
		own := v.Name == c.Alloc.Reservation
		if own && !now && v.Binds() {
			return fmt.Sprintf("reservation %s does not hold now", v.Name)
		}
		if !own && !(now && v.excludesJob(q, in)) {
			continue
		}
		for i := range c.Alloc.Nodes {
			s := &c.Alloc.Nodes[i]
			inside := v.members.Has(int(s.Node))
			leavesOwn := own && !inside && v.BindsNodes()
			// Reservations of individual cores are enforced by the scheduler.
			entersOther := !own && inside && len(v.Cores) == 0
			if leavesOwn || entersOther {
				return fmt.Sprintf("node %s and reservation %s do not go together", s.Name, v.Name)
			}
		}
	}
	if c.Alloc.Reservation != "" && in == nil {
		return fmt.Sprintf("there is no reservation %q", c.Alloc.Reservation)
	}
	return ""
}

func (m *Machine) mayLicense(list []job.License) string {
	for _, l := range list {
		total := uint32(0)
		for _, have := range m.work.cluster.Licenses {
			if have.Name == l.Name {
				total = have.Total
			}
		}
		if uint64(m.work.LicenseUse(l.Name))+uint64(l.Count) > uint64(total) {
			return fmt.Sprintf("%d licences %s are wanted, %d of %d are in use", l.Count, l.Name, m.work.LicenseUse(l.Name), total)
		}
	}
	return ""
}

// checkShare returns why a node cannot provide share s to a job in partition part, or "" if it
// can. maxSharers is how many jobs may run on one core. userExclusive is set if the node is
// exclusive to the job's user.
func (m *Machine) mayShare(s *job.Share, part string, most int, own bool) string {
	n := m.work.Node(s.Node)
	if n == nil {
		return "not known"
	}
	if !n.Available() {
		return "takes no new work"
	}
	u := m.work.NodeUse(s.Node)
	if u == nil {
		u = &NodeUse{}
	}
	size := n.Size()
	if own { // only this user's jobs are there, so exclusivity does not apply
		open := *u
		plain := *s
		open.Whole = 0
		plain.Whole = false
		u = &open
		s = &plain
	}
	if why := u.mayHaveCores(s, part, most, &size); why != "" {
		return why
	}
	switch {
	case s.CPUs > 0 && s.Cores.Empty():
		return "no cores are named"
	case m.work.cluster.Policy.TrackMemory && u.MemoryMB+s.MemoryMB > size.MemoryMB-min(size.MemSpecMB, size.MemoryMB):
		return fmt.Sprintf("%d MB are wanted, %d of %d are held", s.MemoryMB, u.MemoryMB, size.MemoryMB)
	}
	for i := range s.Devices {
		if !mayHave(n, u, &s.Devices[i]) {
			return "device " + s.Devices[i].Name + " is held or does not exist"
		}
	}
	return ""
}

// isGresAvailable reports whether the GRES share d is free on node n. GRES with device files are
// checked by index, others by count.
func mayHave(n *partition.Node, u *NodeUse, d *job.DeviceShare) bool {
	if d.Index == nil {
		total := uint64(0)
		held := uint64(0)
		for _, c := range n.Gres.Counts {
			if c.Name == d.Name && c.Type == d.Type {
				total += c.Count
			}
		}
		if at, ok := u.device(d.Name, d.Type); ok {
			held = u.Devices[at].Count
		}
		return held+d.Count <= total
	}
	if uint64(d.Index.Len()) != d.Count {
		return false
	}
	have := bitset.Of()
	shards := n.Gres.Shards()
	if d.Name == gres.Shard {
		have = shards.All()
	}
	for _, dev := range n.Gres.Devices {
		if dev.Name == d.Name {
			have.Add(dev.Index)
		}
	}
	for i := range u.Devices {
		if u.Devices[i].Name == d.Name {
			have.Subtract(u.Devices[i].Index)
		} else if other, bars := shards.Bars(u.Devices[i].Name, u.Devices[i].Index); other == d.Name {
			have.Subtract(bars)
		}
	}
	missing := d.Index.Clone()
	missing.Subtract(have)
	return missing.Empty()
}

// excludesJob reports whether the reservation keeps a job with request q off its nodes. own is the
// reservation that the job starts in, or nil.
func (v *reservationRow) excludesJob(q *job.Request, own *partition.Reservation) bool {
	canBorrow := own == nil && v.LendsTo(q)
	return v.Excludes(own) && !canBorrow
}
