package quota

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/view"
)

// FenceFunc returns the nodes that a job with --exclusive=topo keeps empty, besides its own.
type FenceFunc func(*view.NodeAlloc) []placement.Assignment

// FromView returns the ledger of a view's running jobs, or nil if no account has a guarantee. Jobs within
// advance reservations have their own resources, and terminating jobs have given theirs up.
func FromView(v *view.View, now job.Time, fenceOf FenceFunc) *Ledger {
	if !v.HasGuarantees() {
		return nil
	}
	l := New(v.Registry, v.Capacity, now)
	l.trackMemory = v.Policy.TrackMemory
	parts := l.listRunning(v, fenceOf)
	var tenants []tenant
	for i := range v.Nodes {
		tenants = l.chargeNode(&v.Nodes[i], tenants[:0])
	}
	for _, id := range parts {
		l.addRunning(id)
	}
	return l
}

func isCharged(j *job.Job) bool {
	return j != nil && j.IsPreemptible()
}

// IsReserved reports whether an allocation lies within an active advance reservation, which may be nil. A job in
// a FLEX reservation can run outside of it, and beyond its end.
func IsReserved(r *partition.Reservation, a *job.Allocation, now job.Time) bool {
	if r == nil || !r.Active(now) {
		return false
	}
	if r.ConfinesToNodes() {
		return true
	}
	var nodes bitset.Set
	for _, id := range r.Nodes {
		nodes.Add(int(id))
	}
	return !slices.ContainsFunc(a.Nodes, func(s job.Share) bool { return !nodes.Has(int(s.Node)) })
}

func (l *Ledger) runsInReservation(v *view.View, j *job.Job) bool {
	return j.Alloc.Reservation != "" && slices.ContainsFunc(v.Reservations, func(r *partition.Reservation) bool {
		return r.Name == j.Alloc.Reservation && IsReserved(r, j.Alloc, l.now)
	})
}

// listRunning fills l.running with the jobs and their allocations, and returns them.
func (l *Ledger) listRunning(v *view.View, fenceOf FenceFunc) []view.Part {
	var parts []view.Part
	add := func(record *job.Job, until job.Time) *Job {
		partOf := func(index uint32) *Job {
			id := view.Part{Job: cmp.Or(record.Het.Leader, record.ID), Index: index}
			if l.running[id] == nil {
				j := l.NewJob(id.Job, record.Account)
				j.Reclaimable = true
				j.status = Running
				l.running[id] = j
				parts = append(parts, id)
			}
			return l.running[id]
		}
		j := partOf(0)
		j.End = max(j.End, view.AllocEnd(until, l.now))
		j.Urgency = max(j.Urgency, UrgencyOf(v, record.QOS))
		j.Reclaimable = j.Reclaimable && IsReclaimable(v, record, v.PartitionIndex(record.Alloc.Partition))
		l.AddShared(j, record.Alloc)
		for i := range record.Alloc.Nodes {
			s := &record.Alloc.Nodes[i]
			if s.IsReturning() {
				continue
			}
			part := partOf(record.PartOf(s))
			if part != j && part.tenure == job.Required {
				part.tenure, part.End, part.Urgency, part.Reclaimable = s.Tenure, j.End, j.Urgency, j.Reclaimable
				j.parts = append(j.parts, part)
			}
			l.addShare(part, s)
		}
		return j
	}
	for i := range v.Nodes {
		n := &v.Nodes[i]
		for k := range n.Allocs {
			a := &n.Allocs[k]
			if !isCharged(a.Record) || a.Record.Alloc.FirstHeldNode() != n.Host.Node.ID || l.runsInReservation(v, a.Record) {
				continue
			}
			until := a.Until
			if a.IsReturning() {
				until = a.Record.Times.LimitEnd
			}
			j := add(a.Record, until)
			if a.PreemptSuspended {
				j.status = Suspended
			}
			l.AddFence(j, v, fenceOf(a))
		}
	}
	for _, record := range v.JobsNeeding(view.Recovery) {
		if isCharged(record) && record.Alloc.UnreleasedCount() == 0 && !l.runsInReservation(v, record) { // all its nodes have failed
			add(record, record.Times.LimitEnd)
		}
	}
	return parts
}

// AddFence charges a job for nodes that it keeps empty.
func (l *Ledger) AddFence(j *Job, v *view.View, nodes []placement.Assignment) {
	for i := range nodes {
		l.addBlocked(j, Holding{Host: v.Nodes[nodes[i].Candidate].Host, Share: &job.Share{}, Cores: nodes[i].Cores}, &tenancy{})
	}
}

// tenant is a running job on one node.
type tenant struct {
	job     *Job
	holding Holding
	class   class
	start   job.Time
}

// chargeNode charges the jobs of a node for the accelerators that they block. Within an account, the
// jobs that are most likely to stay are charged first. It returns the buffer tenants.
func (l *Ledger) chargeNode(n *view.Node, tenants []tenant) []tenant {
	for k := 0; len(n.Host.Kinds) > 0 && k < len(n.Allocs); k++ {
		a := &n.Allocs[k]
		j := l.running[a.Part()]
		if j == nil || !a.IsPreemptible() {
			continue
		}
		t := tenant{job: j, holding: Holding{Host: n.Host, Share: a.Share, Cores: n.Host.CountCores(a.Share)}, start: a.Record.Times.Start}
		if a.PreemptSuspended { // the jobs that have its cores answer for them in full
			l.addBlocked(j, Holding{Host: n.Host, Share: a.Share}, &tenancy{})
			continue
		}
		if !j.Reclaimable {
			t.class = unreclaimable
		} else if t.holding.hasAccelerators() {
			t.class = holders
		}
		tenants = append(tenants, t)
	}
	slices.SortFunc(tenants, func(a, b tenant) int {
		return cmp.Or(cmp.Compare(b.class, a.class), cmp.Compare(a.start, b.start), cmp.Compare(a.job.ID, b.job.ID))
	})
	tenancies := map[*account]tenancy{}
	for _, t := range tenants {
		if share, ok := l.fitsSlack(t.job, t.holding); ok {
			l.slackUsed[n.Host.Node.ID] += share
			continue
		}
		sum := tenancies[t.job.account]
		l.addBlocked(t.job, t.holding, &sum)
		tenancies[t.job.account] = sum
	}
	return tenants
}

// addRunning books a job of l.running with the status that it has, or drops it if guarantees do not
// concern it.
func (l *Ledger) addRunning(id view.Part) {
	j := l.running[id]
	if vector(j.use).total() == (amount{}) {
		delete(l.running, id)
		j.status = unbooked
		return
	}
	l.Book(j, j.status)
}

// Running returns a job that was running when the ledger was made, by the ID of its leader. It
// returns nil if the job is charged for nothing, or if l is nil.
func (l *Ledger) Running(id job.ID) *Job { return l.RunningPart(view.Part{Job: id}) }

// RunningPart is like Running for any part of a job.
func (l *Ledger) RunningPart(id view.Part) *Job {
	if l == nil {
		return nil
	}
	return l.running[id]
}

// UrgencyOf returns Job.Urgency, which is the priority of the job's QOS. The job's own priority changes
// with time, so jobs of one account would displace each other in turn.
func UrgencyOf(v *view.View, qosName string) uint32 {
	if qos := v.QOS(qosName); qos != nil {
		return qos.Priority
	}
	return 0
}

// IsReclaimable returns Job.Reclaimable for a job in a partition. For a running job, the ability to be
// requeued was settled when it started.
func IsReclaimable(v *view.View, j *job.Job, part int) bool {
	if part >= 0 && v.Partitions[part].PreemptMode != "" {
		if mode, _ := partition.ParsePreemptMode(v.Partitions[part].PreemptMode); mode == partition.PreemptOff {
			return false
		}
	}
	if j.UsesAllocation() {
		return j.Alloc.Requeueable
	}
	return j.Request.IsRequeueable()
}
