package sched

import (
	"cmp"

	"muster/accounting"
	"muster/job"
	"muster/partition"
	"muster/sched/fit"
	"muster/sched/limits"
	"muster/sched/quota"
	"muster/sched/view"
)

// guarantees applies the GuaranteedTRES of accounts during a cycle. Package quota has the rules.
// Jobs in advance reservations have their own resources, and are neither protected nor restricted.
type guarantees struct {
	ledger *quota.Ledger // nil if no account has a guarantee

	expectedUse map[*classPartition]*accounting.InUse
	// unclaimed holds the kinds of jobs that are known to have no claim. Booking more keeps that true.
	unclaimed map[claimKey]bool
}

// claimKey identifies pending jobs that have the same claim.
type claimKey struct {
	subject     *limits.Subject
	class       *classPartition
	reclaimable bool
}

// claim is a pending job's right to take resources back.
type claim struct {
	strength quota.Claim
	// displaces is set if the job has that strength only in place of less urgent jobs of its account.
	displaces bool
}

func newGuarantees(v *view.View) guarantees {
	if !v.HasGuarantees() {
		return guarantees{}
	}
	return guarantees{
		ledger:      quota.NewLedger(v.Registry, v.Capacity, runningQuotaJobs(v)),
		expectedUse: map[*classPartition]*accounting.InUse{},
		unclaimed:   map[claimKey]bool{},
	}
}

// runningQuotaJobs returns the jobs that count against guarantees. A job that is terminating has
// already given its resources up.
func runningQuotaJobs(v *view.View) []quota.Job {
	var jobs []quota.Job
	hetJobs := map[job.ID]int{} // index in jobs
	for i := range v.Nodes {
		n := &v.Nodes[i]
		for k := range n.Allocs {
			a := &n.Allocs[k]
			j := a.Record
			if j == nil || !j.State.IsActive() || j.Cancel != nil || j.Alloc.Reservation != "" || firstHeldNode(j.Alloc) != n.Host.Node.ID {
				continue
			}
			q := newQuotaJob(v, j, v.PartitionIndex(a.Partition), accounting.AllocationInUse(j.Alloc))
			q.ID = a.Leader()
			if index, ok := hetJobs[q.ID]; ok {
				addQuotaComponent(&jobs[index], &q)
				continue
			}
			if j.Het.Leader != 0 {
				hetJobs[q.ID] = len(jobs)
			}
			jobs = append(jobs, q)
		}
	}
	for _, j := range v.Recovering {
		if j.Alloc.UnreleasedCount() == 0 && j.Alloc.Reservation == "" { // all its nodes have failed
			jobs = append(jobs, newQuotaJob(v, j, v.PartitionIndex(j.Alloc.Partition), accounting.AllocationInUse(j.Alloc)))
		}
	}
	return jobs
}

func newQuotaJob(v *view.View, j *job.Job, part int, use accounting.InUse) quota.Job {
	return quota.Job{ID: j.ID, Account: j.Account, Use: use, Start: j.Times.Start, Urgency: urgencyOf(v, j), Reclaimable: isReclaimable(v, j, part)}
}

// addQuotaComponent adds a component to a heterogeneous job.
func addQuotaComponent(whole, component *quota.Job) {
	whole.Use = whole.Use.Plus(&component.Use)
	whole.Urgency = max(whole.Urgency, component.Urgency)
	whole.Reclaimable = whole.Reclaimable && component.Reclaimable
}

// urgencyOf returns the priority of a job's QOS. The job's own priority changes with time, so jobs
// of one account would displace each other in turn.
func urgencyOf(v *view.View, j *job.Job) uint32 {
	if qos := v.QOS(j.QOS); qos != nil {
		return qos.Priority
	}
	return 0
}

func isRequeueable(j *job.Job) bool {
	return j.Request != nil && j.Request.IsRequeueable()
}

// isReclaimable reports whether a job in a partition can be made to return what it borrows. For a
// running job that was settled when it started.
func isReclaimable(v *view.View, j *job.Job, part int) bool {
	if part >= 0 && v.Partitions[part].PreemptMode != "" {
		if mode, _ := partition.ParsePreemptMode(v.Partitions[part].PreemptMode); mode == partition.PreemptOff {
			return false
		}
	}
	if j.State.IsActive() {
		return j.Alloc.Requeueable
	}
	return isRequeueable(j)
}

// isSubjectToGuarantees reports whether guarantees exist and apply to a pending job.
func (c *cycle) isSubjectToGuarantees(j *candidate) bool {
	if c.guarantees.ledger == nil {
		return false
	}
	if req := j.pending.Class.Request; req.Reservation != "" || req.HealthTest != nil {
		return false
	}
	for _, cp := range j.classes {
		if cp.index < 0 || cp.class.Invalid != "" {
			return false
		}
	}
	return true
}

// quotaJobOf returns a job, or one task of an array, as guarantees count it. useOf returns the use
// of one component.
func (c *cycle) quotaJobOf(j *candidate, useOf func(component int) accounting.InUse) *quota.Job {
	whole := newQuotaJob(c.view, j.components[0].Job, int(j.classes[0].index), useOf(0))
	for i := 1; i < len(j.components); i++ {
		component := newQuotaJob(c.view, j.components[i].Job, int(j.classes[i].index), useOf(i))
		addQuotaComponent(&whole, &component)
	}
	return &whole
}

// expectedQuotaJob is quotaJobOf for a job that has not been placed.
func (c *cycle) expectedQuotaJob(j *candidate) *quota.Job {
	return c.quotaJobOf(j, func(i int) accounting.InUse { return *c.expectedUse(j.classes[i]) })
}

// placedQuotaJob is quotaJobOf for a job with the given runs, one per component.
func (c *cycle) placedQuotaJob(j *candidate, runs []limits.Run) *quota.Job {
	return c.quotaJobOf(j, func(i int) accounting.InUse { return accounting.AllocationInUse(runs[i].Alloc) })
}

// expectedUse estimates what a job of a class will hold. The request says neither how large whole
// nodes are nor which type of GPU the job gets, so where those matter it is placed on idle nodes.
func (c *cycle) expectedUse(cp *classPartition) *accounting.InUse {
	g := &c.guarantees
	if use := g.expectedUse[cp]; use != nil {
		return use
	}
	use := c.requestedUse(cp)
	if q := c.queryFor(cp, nil, false); q.Need.WholeNodes || g.ledger.HasTypes() {
		if s, ok := c.finder.OnIdleNodes(q); ok {
			alloc := c.finder.Amounts(q, &s)
			use = accounting.AllocationInUse(&alloc)
		}
	}
	g.expectedUse[cp] = &use
	return &use
}

// requestedUse returns a lower bound on what a job of a class will hold.
func (c *cycle) requestedUse(cp *classPartition) accounting.InUse {
	return accounting.MinRequested(cp.class.Request, c.view.Partitions[cp.index].Partition, c.view.Policy)
}

// claimOf returns the claim of a job's next task, after all that the cycle has booked so far.
func (c *cycle) claimOf(j *candidate) claim {
	if !c.isSubjectToGuarantees(j) {
		return claim{}
	}
	g := &c.guarantees
	key := claimKey{subject: j.pending.Info.Subject, class: j.classes[0], reclaimable: isRequeueable(j.pending.Job)}
	if g.unclaimed[key] && !j.isHeterogeneous() {
		return claim{}
	}
	wanted := c.expectedQuotaJob(j)
	if strength := g.ledger.ClaimOf(wanted); strength != quota.NoClaim {
		return claim{strength: strength}
	}
	if lessUrgent := g.ledger.LessUrgent(wanted); len(lessUrgent) > 0 && !j.isHeterogeneous() {
		if strength := g.ledger.ClaimOf(wanted, lessUrgent...); strength != quota.NoClaim {
			return claim{strength: strength, displaces: true}
		}
	}
	if !j.isHeterogeneous() {
		g.unclaimed[key] = true
	}
	return claim{}
}

// checkBorrowing returns a reason if a job would have to borrow on any nodes, but may not.
func (c *cycle) checkBorrowing(j *candidate) job.PendingReason {
	if !c.isSubjectToGuarantees(j) || !j.isHeterogeneous() && isReclaimable(c.view, j.pending.Job, int(j.entry.Partition)) {
		return job.PendingReason{}
	}
	return c.borrowingReason(j, c.quotaJobOf(j, func(i int) accounting.InUse { return c.requestedUse(j.classes[i]) }))
}

func (c *cycle) borrowingReason(j *candidate, wanted *quota.Job) job.PendingReason {
	err := c.guarantees.ledger.CheckStart(wanted)
	if err == nil {
		return job.PendingReason{}
	}
	remedy := "only batch jobs with --requeue may borrow from other accounts"
	if isRequeueable(j.pending.Job) {
		remedy = "jobs in a partition with PreemptMode=OFF may not borrow from other accounts"
	}
	return job.ReasonAssocGuaranteeLimit.Withf("%v; %s", err, remedy)
}

// chargeQuotas counts a start against the job's limits and guarantees, or returns why they do not
// allow it. runs has one element per component.
func (c *cycle) chargeQuotas(j *candidate, q *fit.Query, runs []limits.Run) job.PendingReason {
	if !c.isSubjectToGuarantees(j) || q.Target.Reservation != nil {
		return c.chargeLimits(j, q, runs)
	}
	started := c.placedQuotaJob(j, runs)
	if reason := c.borrowingReason(j, started); reason.IsSet() {
		return reason
	}
	reason := c.chargeLimits(j, q, runs)
	if !reason.IsSet() {
		c.guarantees.ledger.Book(started)
	}
	return reason
}

// bookGuarantee counts a backfill reservation against the job's guarantee, and returns a function
// that undoes that.
func (c *cycle) bookGuarantee(j *candidate) (undo func()) {
	if !c.isSubjectToGuarantees(j) {
		return func() {}
	}
	return c.guarantees.ledger.Book(c.expectedQuotaJob(j))
}

// reclaimTerms returns the minimum run time and the grace time, in seconds, of a job whose resources
// are taken by right of a guarantee. The job's partition p may be nil.
func reclaimTerms(v *view.View, j *job.Job, p *partition.Partition) (minRunTime, grace uint32) {
	rule := &v.Policy.Preempt
	grace = rule.ReclaimGraceTime
	var partitionQOS *accounting.QOS
	if p != nil {
		partitionQOS = v.QOS(p.QOS)
		grace = cmp.Or(p.GraceTime, grace)
	}
	qos := v.QOS(j.QOS)
	if qos != nil {
		grace = cmp.Or(qos.GraceTime, grace)
	}
	return view.ExemptTime(qos, partitionQOS, max(rule.ReclaimMinRunTime, rule.ExemptTime)), grace
}
