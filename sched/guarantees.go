package sched

import (
	"cmp"
	"slices"
	"sort"

	"muster/accounting"
	"muster/job"
	"muster/partition"
	"muster/sched/fit"
	"muster/sched/limits"
	"muster/sched/profile"
	"muster/sched/quota"
	"muster/sched/view"
)

// guarantees applies the GuaranteedTRES of accounts during a cycle. Package quota has the rules.
// Jobs in advance reservations have their own resources, and are neither protected nor restricted.
type guarantees struct {
	ledger *quota.Ledger // nil if no account has a guarantee
	teams  map[string]*team

	resortWork     int                                   // see maxResortWork
	lastTurn       uint64                                // see view.Promise.Turn
	lastBookedTurn uint64                                // the highest of this cycle's promises so far
	frontEntries   int                                   // queue entries that have a place by their guarantee
	wholeNodeUse   map[*classPartition]*accounting.InUse // see cycle.minimumUse
	// reclaiming lists the reservations whose jobs will have to reclaim, and so depend on their claims.
	reclaiming []*booking
}

// team is what a cycle remembers about the pending jobs of one account. Each account has its own
// budgets, so that the jobs of one cannot keep another from its guarantee.
type team struct {
	next   job.ID // the job that waits for room in the guarantee; only it can have a later claim
	leader job.ID // its first job with a claim that cannot start; the cycle's budgets do not apply to it

	// The classes that are known to have no claim now, and those that may not start if they cannot be
	// reclaimed. Booking more keeps both true.
	unclaimed map[claimKey]bool
	refused   map[*classPartition]*quota.OverdraftError

	// Searches in vain so far.
	failedClaims, failedSteers, failedWaits int
	failedResorts                           []*classPartition
	hasFailedUrgently                       bool // for a job for which cycle.isUrgent holds
}

// claimKey identifies the jobs of an account that have the same claim.
type claimKey struct {
	class       *classPartition
	qos         string
	reclaimable bool
}

// claim is a pending job's right to take resources back.
type claim struct {
	quota.Claim
	from job.Time // when its guarantee has room for it
	// displaces is set if the job has the claim only in place of less urgent jobs of its account.
	displaces bool
}

func (cl claim) exists() bool { return cl.Strength != quota.NoClaim }

func newGuarantees(v *view.View, now job.Time, f *fit.Finder) guarantees {
	if !v.HasGuarantees() {
		return guarantees{}
	}
	var lastTurn uint64
	for i := range v.Promises {
		lastTurn = max(lastTurn, v.Promises[i].Turn)
	}
	return guarantees{
		lastTurn:     lastTurn,
		ledger:       quota.FromView(v, now, f.FenceOf),
		teams:        map[string]*team{},
		wholeNodeUse: map[*classPartition]*accounting.InUse{},
	}
}

func (g *guarantees) teamOf(j *candidate) *team {
	t := g.teams[j.account()]
	if t == nil {
		t = &team{unclaimed: map[claimKey]bool{}, refused: map[*classPartition]*quota.OverdraftError{}}
		g.teams[j.account()] = t
	}
	return t
}

func (g *guarantees) isLeader(j *candidate) bool {
	return j.claim.exists() && g.teamOf(j).leader == j.id()
}

func (j *candidate) account() string { return j.pending.Info.Subject.Account }

func isRequeueable(j *job.Job) bool {
	return j.Request != nil && j.Request.IsRequeueable()
}

// isSubjectToGuarantees reports whether guarantees exist and apply to a pending job.
func (c *cycle) isSubjectToGuarantees(j *candidate) bool {
	if c.guarantees.ledger == nil {
		return false
	}
	return !slices.ContainsFunc(j.classes, func(cp *classPartition) bool { return !cp.underGuarantees })
}

func (c *cycle) isReclaimable(j *candidate) bool {
	for i, cp := range j.classes {
		if !quota.IsReclaimable(c.view, j.components[i].Job, int(cp.index)) {
			return false
		}
	}
	return true
}

// minimumUse returns a lower bound on what a job, or one task of an array, will hold.
func (c *cycle) minimumUse(j *candidate) *accounting.InUse {
	use := c.minimumUseOf(j.classes[0])
	for _, cp := range j.classes[1:] {
		use = new(use.Plus(c.minimumUseOf(cp)))
	}
	return use
}

func (c *cycle) minimumUseOf(cp *classPartition) *accounting.InUse {
	if cp.requested != nil {
		return cp.requested
	}
	if use := c.guarantees.wholeNodeUse[cp]; use != nil {
		return use
	}
	use := accounting.MinRequested(cp.class.Request, c.view.Partitions[cp.index].Partition, c.view.Policy)
	q := c.queryFor(cp, nil, false)
	if !q.Need.WholeNodes || q.WantsGRES() {
		cp.requested = &use
		return &use
	}
	if s, ok := c.finder.OnIdleNodes(q); ok { // the request does not say which devices come with the nodes
		use = accounting.AllocationInUse(new(c.finder.Amounts(q, &s)))
	}
	c.guarantees.wholeNodeUse[cp] = &use
	return &use
}

// maxFailedClaims bounds how often an account's borrowers are tested for a claim again. They have one only
// if a job ahead was planned later than orderByGuarantees assumed, which the next cycle knows.
const maxFailedClaims = 128

// claimOf returns the claim of a job's next task, after all that the cycle has booked so far.
func (c *cycle) claimOf(j *candidate) claim {
	if !c.isSubjectToGuarantees(j) {
		return claim{}
	}
	t := c.guarantees.teamOf(j)
	if t.failedClaims >= maxFailedClaims && !j.entry.Guaranteed && t.next != j.id() {
		return claim{}
	}
	cl, _ := c.claimNow(j)
	if !cl.exists() && t.next == j.id() {
		cl, _ = c.claimLater(j)
	}
	if !cl.exists() {
		t.failedClaims++
	}
	return cl
}

// claimNow returns the claim of a job that starts now and, if there is one, the charge that it covers.
func (c *cycle) claimNow(j *candidate) (claim, *quota.Job) {
	qos := j.pending.Info.Subject.QOS
	urgency := quota.UrgencyOf(c.view, qos)
	if !c.hasRoom(j, c.now, urgency) {
		return claim{}, nil
	}
	t := c.guarantees.teamOf(j)
	key := claimKey{class: j.classes[0], qos: qos, reclaimable: isRequeueable(j.pending.Job)}
	if t.unclaimed[key] {
		return claim{}, nil
	}
	cl, charge := c.claimAt(j, c.now, 0)
	if cl.exists() || j.isHeterogeneous() {
		return cl, charge
	}
	if urgency > 0 {
		cl, charge = c.claimAt(j, c.now, urgency)
	}
	t.unclaimed[key] = !cl.exists()
	return cl, charge
}

// claimLater is like claimNow for the first time at which the end of other jobs gives the job a claim.
func (c *cycle) claimLater(j *candidate) (cl claim, charge *quota.Job) {
	c.firstEndThat(j, func(t job.Time) bool {
		then, use := c.claimAt(j, t, 0)
		if then.exists() {
			cl, charge = then, use
		}
		return then.exists()
	})
	return cl, charge
}

// firstEndThat bisects the ends of the jobs that compete for a job's guarantee, and returns the last
// that has passed the test, or Never.
func (c *cycle) firstEndThat(j *candidate, test func(job.Time) bool) job.Time {
	t := c.guarantees.teamOf(j)
	defer func(failed int) { t.failedSteers = failed }(t.failedSteers) // half of the tests are meant to fail
	ends := c.guarantees.ledger.Ends(j.account())
	first := sort.Search(len(ends), func(i int) bool {
		t.failedSteers = 0
		return test(ends[i])
	})
	return append(ends, view.Never)[first]
}

// claimAt returns the strongest claim that a job can have on any nodes, from a time on. urgency is the
// job's if it is to displace less urgent jobs, and otherwise 0.
func (c *cycle) claimAt(j *candidate, start job.Time, urgency uint32) (claim, *quota.Job) {
	if !c.hasRoom(j, start, urgency) {
		return claim{}, nil
	}
	var best quota.Claim
	var bestCharge *quota.Job
	for best.Strength < quota.FullClaim {
		charge := c.expectedCharge(j, start, c.guarantees.hasStrength(best.Strength+1).displacing(urgency > 0))
		if charge == nil {
			break
		}
		charge.Displaces = urgency > 0
		stronger := c.guarantees.ledger.ClaimOf(charge)
		if stronger.Strength == quota.NoClaim {
			break
		}
		best, bestCharge = stronger, charge
	}
	return claim{Claim: best, from: start, displaces: urgency > 0 && bestCharge != nil}, bestCharge
}

func (c *cycle) hasRoom(j *candidate, start job.Time, urgency uint32) bool {
	return c.guarantees.ledger.HasRoom(j.account(), c.minimumUse(j), start, view.EndOf(start, j.classes[0].limit), urgency)
}

// hasStrength returns a test for charges that may start, with a claim of at least the given strength.
func (g *guarantees) hasStrength(least quota.Strength) chargeTest {
	return func(charge *quota.Job) bool {
		return (least <= quota.NoClaim || g.ledger.StrengthOf(charge) >= least) && g.ledger.CheckStart(charge) == nil
	}
}

// unbook takes jobs off the ledger, and returns a function that undoes that.
func (g *guarantees) unbook(jobs []*quota.Job) func() {
	var log undoLog
	for _, j := range jobs {
		log.add(g.ledger.Unbook(j))
	}
	return log.undo
}

// undoLog collects the functions that undo tentative changes.
type undoLog []func()

func (l *undoLog) add(f func()) { *l = append(*l, f) }

func (l *undoLog) undo() {
	for _, f := range slices.Backward(*l) {
		f()
	}
	*l = nil
}

// checkBorrowing returns a reason if a job would have to borrow on any nodes, but may not.
func (c *cycle) checkBorrowing(j *candidate) job.PendingReason {
	if !c.isSubjectToGuarantees(j) || c.isReclaimable(j) {
		return job.PendingReason{}
	}
	g := &c.guarantees
	t := g.teamOf(j)
	err := t.refused[j.classes[0]]
	if err == nil && c.expectedCharge(j, c.now, g.hasStrength(quota.NoClaim)) == nil {
		if charge := c.expectedCharge(j, c.now, anyCharge); charge != nil {
			err = g.ledger.CheckStart(charge)
		}
		if !j.isHeterogeneous() {
			t.refused[j.classes[0]] = err
		}
	}
	return overdraftReason(j, err)
}

func overdraftReason(j *candidate, err *quota.OverdraftError) job.PendingReason {
	if err == nil {
		return job.PendingReason{}
	}
	remedy := "only batch jobs with --requeue may borrow from other accounts"
	if isRequeueable(j.pending.Job) {
		remedy = "jobs in a partition with PreemptMode=OFF may not borrow from other accounts"
	}
	return job.ReasonAssocGuaranteeLimit.Withf("%v; %s", err, remedy)
}

// isCharged reports whether a job counts against guarantees in a slot.
func (c *cycle) isCharged(j *candidate, q *fit.Query, s *fit.Slot) bool {
	if r := q.Target.Reservation; r != nil && c.guarantees.ledger != nil && j.pending.Class.Request.HealthTest == nil {
		return !quota.IsReserved(r, new(c.finder.Amounts(q, s)), s.Start)
	}
	return c.isSubjectToGuarantees(j)
}

// checkGuarantees returns a reason if guarantees do not allow a job the given slots.
func (c *cycle) checkGuarantees(j *candidate, queries []*fit.Query, slots []fit.Slot) job.PendingReason {
	if !c.isCharged(j, queries[0], &slots[0]) {
		return job.PendingReason{}
	}
	charge := c.chargeOf(j, queries, slots)
	if err := c.guarantees.ledger.CheckStart(charge); err != nil {
		return overdraftReason(j, err)
	}
	return c.guarantees.checkClaimsAhead(charge)
}

// checkClaimsAhead returns a reason if a charge would cost a job ahead the claim on which its planned
// start depends. Without it, an account's small jobs would keep its large one from ever reclaiming.
func (g *guarantees) checkClaimsAhead(charge *quota.Job) job.PendingReason {
	for _, b := range g.reclaiming {
		if b.charge.ID != charge.ID && g.ledger.Weakens(charge, b.charge) {
			return job.ReasonAssocGuaranteeLimit.Withf("it would still run when job %d, which is ahead of it, needs the guarantee to reclaim its nodes", b.charge.ID)
		}
	}
	return job.PendingReason{}
}

// chargeQuotas counts a start against the job's limits and guarantees, or returns why they do not
// allow it. The slices have one element per component.
func (c *cycle) chargeQuotas(j *candidate, queries []*fit.Query, slots []fit.Slot, runs []limits.Run) job.PendingReason {
	if reason := c.checkGuarantees(j, queries, slots); reason.IsSet() {
		return reason
	}
	reason := c.chargeLimits(j, queries[0], runs)
	if !reason.IsSet() && c.isCharged(j, queries[0], &slots[0]) {
		c.guarantees.ledger.Book(c.chargeOf(j, queries, slots), quota.Running)
	}
	return reason
}

// bookGuarantee counts a backfill reservation, whose first booking is b, against the job's guarantee.
// A borrower's reservation does not count before it has preempted, because it never keeps others out.
func (c *cycle) bookGuarantee(j *candidate, b *booking, slots []fit.Slot) {
	if !c.isSubjectToGuarantees(j) {
		return
	}
	g := &c.guarantees
	cl := c.claimOf(j)
	if !cl.exists() && !b.preempted && c.isReclaimable(j) {
		return
	}
	b.charge = c.chargeOf(j, j.queries, slots)
	if b.kind == bookedOpenEnded {
		b.charge.Start = limits.FarFuture // the horizon of a grid looks like a real time
	}
	if cl.exists() {
		b.claim = claim{Claim: g.ledger.ClaimOf(b.charge), from: cl.from}
	}
	status := quota.Planned
	if b.claim.Strength == quota.FullClaim && cl.from <= c.now && !cl.displaces && b.charge.Start <= c.reclaimDeadline() {
		// It takes the place of its victims in the ledger too, or the next owner would wait for its start.
		b.charge.Start, status = c.now, quota.Running
	}
	g.ledger.Book(b.charge, status)
	if b.preempted || b.claim.exists() && b.slot.Start <= c.reclaimDeadline() && (j.entry.Guaranteed || j.hasEviction) {
		b.turn = c.nextTurn(j, b)
		if b.commit && c.timetable.reservationOf(j.id()) == b { // other turns are drawn anew in every cycle
			g.lastBookedTurn = max(g.lastBookedTurn, b.turn)
		}
	}
	if b.claim.exists() && (c.preemptor.reclaimers[j.id()] || b.kind == bookedOpenEnded && c.hasBorrowersIn(j, b)) {
		g.reclaiming = append(g.reclaiming, b)
	}
}

// nextTurn returns view.Promise.Turn for the imminent start of a job's next task, which is booked as b.
// A job whose claim does not hold yet is planned behind the owners, and its turn moves behind theirs too. Otherwise
// it would take their nodes as soon as its claim holds, when it is too late for them to reclaim others in time.
func (c *cycle) nextTurn(j *candidate, b *booking) uint64 {
	mayKeep := b.claim.exists() && b.claim.from <= c.now || j.promise != nil && j.promise.old.Turn >= c.guarantees.lastBookedTurn
	if p := j.promisedTask(0); mayKeep && p != nil && j.promise.old.Turn != 0 && p.Start <= max(j.promise.old.Start, c.reclaimDeadline()) {
		return j.promise.old.Turn
	}
	c.guarantees.lastTurn++
	return c.guarantees.lastTurn
}

// hasBorrowersIn reports whether a job could reclaim any of the nodes that are reserved for it.
func (c *cycle) hasBorrowersIn(j *candidate, b *booking) bool {
	nodes := b.slot.NodeSet()
	victims := c.preemptor.victimsOf(j.pending.Job, b.claim.Claim, b.query, false).available()
	return slices.ContainsFunc(victims, func(v *victim) bool { return v.isOn(nodes) && !v.endsBy(b.slot.Start) })
}

// withinGuarantee returns the planned slots of a job or, if it would be refused there, others.
func (c *cycle) withinGuarantee(j *candidate, slots []fit.Slot) []fit.Slot {
	if slots == nil || !c.isSubjectToGuarantees(j) || c.isReclaimable(j) || c.guarantees.ledger.CheckStart(c.chargeOf(j, j.queries, slots)) == nil {
		return slots
	}
	return c.earliestWithinGuarantee(j, slots[0].Start)
}

// maxFailedWaits is the number of an account's jobs for which a cycle searches in vain for the time at
// which its guarantee has room.
const maxFailedWaits = 4

// earliestWithinGuarantee returns the first slots from a time on in which a job that cannot be
// reclaimed would not have to borrow, or nil.
func (c *cycle) earliestWithinGuarantee(j *candidate, from job.Time) []fit.Slot {
	t := c.guarantees.teamOf(j)
	if t.failedWaits >= maxFailedWaits && t.next != j.id() {
		return nil
	}
	mayStart := c.guarantees.hasStrength(quota.NoClaim)
	if c.expectedCharge(j, from, mayStart) == nil {
		from = c.firstEndThat(j, func(end job.Time) bool { return end > from && c.expectedCharge(j, end, mayStart) != nil })
	}
	var slots []fit.Slot
	if from < c.profile.Horizon() {
		slots = c.steer(j, j.queries, mayStart, func(queries []*fit.Query) []fit.Slot {
			return c.earliest(j, queries, profile.Window{From: from})
		})
	}
	if slots == nil {
		t.failedWaits++
	}
	return slots
}

// reserveUnderGuarantee plans a job that cannot be reclaimed for the time at which it need not borrow.
func (c *cycle) reserveUnderGuarantee(j *candidate) {
	if !c.isSubjectToGuarantees(j) || c.isReclaimable(j) || j.hasSeveralPartitions() || c.limits.waiterOf(j.entry) != nil || !c.mayReserve(j, 0) {
		return
	}
	slots := c.earliestWithinGuarantee(j, c.now)
	if slots != nil && slots[0].Start <= c.now {
		return // something else holds it
	}
	if sooner := c.preempt(j, slots, searchLater); sooner != nil {
		slots = sooner
	}
	if slots != nil {
		c.reserve(j, slots)
	} else if c.guarantees.teamOf(j).next == j.id() {
		c.reserveAtHorizon(j)
	}
}

// reclaimDeadline returns when a job that starts now will have made way, if the cluster's terms apply.
func (c *cycle) reclaimDeadline() job.Time {
	rule := &c.view.Policy.Preempt
	return view.CeilSecond(c.now + job.Time(max(rule.ReclaimMinRunTime, rule.ExemptTime)+rule.ReclaimGraceTime)*view.Second + 2*view.Overrun)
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
