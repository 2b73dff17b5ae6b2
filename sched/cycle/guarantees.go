package cycle

import (
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/sched/fit"
	"muster/sched/limits"
	"muster/sched/profile"
	"muster/sched/quota"
	"muster/sched/view"
)

// Guarantees applies the GuaranteedTRES of accounts during a cycle. Package quota has the rules.
// Jobs in advance reservations have their own resources, and are neither protected nor restricted.
type Guarantees struct {
	cycle  *State
	Ledger *quota.Ledger // nil if no account has a guarantee
	teams  map[string]*team

	LastTurn       uint64                                // see view.Promise.Turn
	lastBookedTurn uint64                                // the highest of this cycle's promises so far
	frontEntries   int                                   // queue entries that have a place by their guarantee
	wholeNodeUse   map[*ClassPartition]*accounting.InUse // see Guarantees.MinimumUse
	// reclaiming lists the reservations whose jobs will have to reclaim, and so depend on their claims.
	reclaiming []*Booking
}

// team is what a cycle remembers about the pending jobs of one account. Each account has its own
// budgets, so that the jobs of one cannot keep another from its guarantee.
type team struct {
	next job.ID // the job that waits for room in the guarantee; only it can have a later claim

	// The classes that are known to have no claim now, and those that may not start if they cannot be
	// reclaimed. Booking more keeps both true.
	unclaimed map[claimKey]bool
	refused   map[*ClassPartition]*quota.OverdraftError

	// Searches in vain so far.
	failedClaims, failedSteers, failedWaits int
}

// claimKey identifies the jobs of an account that have the same claim.
type claimKey struct {
	class       *ClassPartition
	qos         string
	reclaimable bool
}

func newGuarantees(c *State, v *view.View) Guarantees {
	if !v.HasGuarantees() {
		return Guarantees{cycle: c}
	}
	var lastTurn uint64
	for i := range v.Promises {
		lastTurn = max(lastTurn, v.Promises[i].Turn)
	}
	return Guarantees{
		cycle:        c,
		LastTurn:     lastTurn,
		Ledger:       quota.FromView(v, c.Now, c.Finder.FenceOf),
		teams:        map[string]*team{},
		wholeNodeUse: map[*ClassPartition]*accounting.InUse{},
	}
}

func (g *Guarantees) teamOf(j *Candidate) *team {
	t := g.teams[j.Account()]
	if t == nil {
		t = &team{unclaimed: map[claimKey]bool{}, refused: map[*ClassPartition]*quota.OverdraftError{}}
		g.teams[j.Account()] = t
	}
	return t
}

// ApplyTo reports whether guarantees exist and apply to a pending job.
func (g *Guarantees) ApplyTo(j *Candidate) bool {
	if g.Ledger == nil {
		return false
	}
	return !slices.ContainsFunc(j.Classes, func(cp *ClassPartition) bool { return !cp.underGuarantees })
}

// IsReclaimable reports whether all components of a job could be reclaimed, so that it may borrow.
func (g *Guarantees) IsReclaimable(j *Candidate) bool {
	for i, cp := range j.Classes {
		if !quota.IsReclaimable(g.cycle.View, j.Components[i].Job, int(cp.Index)) {
			return false
		}
	}
	return true
}

// MinimumUse returns a lower bound on what a job, or one task of an array, will hold.
func (g *Guarantees) MinimumUse(j *Candidate) *accounting.InUse {
	use := g.minimumUseOf(j.Classes[0])
	for _, cp := range j.Classes[1:] {
		use = new(use.Plus(g.minimumUseOf(cp)))
	}
	return use
}

func (g *Guarantees) minimumUseOf(cp *ClassPartition) *accounting.InUse {
	c := g.cycle
	if cp.requested != nil {
		return cp.requested
	}
	if use := g.wholeNodeUse[cp]; use != nil {
		return use
	}
	use := accounting.MinRequested(cp.class.Request, c.View.Partitions[cp.Index].Partition, c.View.Policy)
	q := c.QueryFor(cp, nil, false)
	if !q.Need.WholeNodes || q.WantsGRES() {
		cp.requested = &use
		return &use
	}
	if s, ok := c.Finder.OnIdleNodes(q); ok { // the request does not say which devices come with the nodes
		use = accounting.AllocationInUse(new(c.Finder.Amounts(q, &s)))
	}
	g.wholeNodeUse[cp] = &use
	return &use
}

// HasStrength returns a test for charges that may start, with a claim of at least the given strength.
func (g *Guarantees) HasStrength(least quota.Strength) ChargeTest {
	return func(charge *quota.Job) bool {
		return (least <= quota.NoClaim || g.Ledger.StrengthOf(charge) >= least) && g.Ledger.CheckStart(charge) == nil
	}
}

// Unbook takes jobs off the ledger, and returns a function that undoes that.
func (g *Guarantees) Unbook(jobs []*quota.Job) func() {
	var log UndoLog
	for _, j := range jobs {
		log.Add(g.Ledger.Unbook(j))
	}
	return log.Undo
}

// CheckBorrowing returns a reason if a job would have to borrow on any nodes, but may not.
func (g *Guarantees) CheckBorrowing(j *Candidate) job.PendingReason {
	if !g.ApplyTo(j) || g.IsReclaimable(j) {
		return job.PendingReason{}
	}
	t := g.teamOf(j)
	err := t.refused[j.Classes[0]]
	if err == nil && g.ExpectedCharge(j, g.cycle.Now, g.HasStrength(quota.NoClaim)) == nil {
		if charge := g.ExpectedCharge(j, g.cycle.Now, AnyCharge); charge != nil {
			err = g.Ledger.CheckStart(charge)
		}
		if !j.IsHeterogeneous() {
			t.refused[j.Classes[0]] = err
		}
	}
	return overdraftReason(j, err)
}

func overdraftReason(j *Candidate, err *quota.OverdraftError) job.PendingReason {
	if err == nil {
		return job.PendingReason{}
	}
	remedy := "only batch jobs with --requeue may borrow from other accounts"
	if j.Pending.Job.Request.IsRequeueable() {
		remedy = "jobs in a partition with PreemptMode=OFF may not borrow from other accounts"
	}
	return job.ReasonAssocGuaranteeLimit.Withf("%v; %s", err, remedy)
}

// IsCharged reports whether a job counts against guarantees in a slot.
func (g *Guarantees) IsCharged(j *Candidate, q *fit.Query, s *fit.Slot) bool {
	if r := q.Target.Reservation; r != nil && g.Ledger != nil && j.Pending.Class.Request.HealthTest == nil {
		return !quota.IsReserved(r, new(g.cycle.Finder.Amounts(q, s)), s.Start)
	}
	return g.ApplyTo(j)
}

// Check returns a reason if guarantees do not allow a job the given slots.
func (g *Guarantees) Check(j *Candidate, queries []*fit.Query, slots []fit.Slot) job.PendingReason {
	if !g.IsCharged(j, queries[0], &slots[0]) {
		return job.PendingReason{}
	}
	charge := g.ChargeOf(j, queries, slots)
	if err := g.Ledger.CheckStart(charge); err != nil {
		return overdraftReason(j, err)
	}
	return g.checkClaimsAhead(charge)
}

// checkClaimsAhead returns a reason if a charge would cost a job ahead the claim on which its planned
// start depends. Without it, an account's small jobs would keep its large one from ever reclaiming.
func (g *Guarantees) checkClaimsAhead(charge *quota.Job) job.PendingReason {
	for _, b := range g.reclaiming {
		if b.Charge.ID != charge.ID && g.Ledger.Weakens(charge, b.Charge) {
			return job.ReasonAssocGuaranteeLimit.Withf("it would still run when job %d, which is ahead of it, needs the guarantee to reclaim its nodes", b.Charge.ID)
		}
	}
	return job.PendingReason{}
}

// BookReservation counts a backfill reservation, whose first booking is b, against the job's guarantee.
// A borrower's reservation does not count before it has preempted, because it never keeps others out.
func (g *Guarantees) BookReservation(j *Candidate, b *Booking, slots []fit.Slot) {
	c := g.cycle
	if !g.ApplyTo(j) {
		return
	}
	cl := g.ClaimOf(j)
	if !cl.Exists() && !b.Preempted && g.IsReclaimable(j) {
		return
	}
	b.Charge = g.ChargeOf(j, j.Queries, slots)
	if b.Kind == BookedOpenEnded {
		b.Charge.Start = limits.FarFuture // the horizon of a grid looks like a real time
	}
	if cl.Exists() {
		b.Claim = Claim{Claim: g.Ledger.ClaimOf(b.Charge), From: cl.From}
	}
	status := quota.Planned
	if b.Claim.Strength == quota.FullClaim && cl.From <= c.Now && !cl.Displaces && b.Charge.Start <= c.ReclaimDeadline() {
		// It takes the place of its victims in the ledger too, or the next owner would wait for its start.
		b.Charge.Start, status = c.Now, quota.Running
	}
	g.Ledger.Book(b.Charge, status)
	if b.Preempted || b.Claim.Exists() && b.Slot.Start <= c.ReclaimDeadline() && (j.Entry.Guaranteed || j.HasEviction) {
		b.Turn = g.nextTurn(j, b)
		if b.Commit && c.Timetable.reservationOf(j.ID()) == b { // other turns are drawn anew in every cycle
			g.lastBookedTurn = max(g.lastBookedTurn, b.Turn)
		}
	}
}

// nextTurn returns view.Promise.Turn for the imminent start of a job's next task, which is booked as b.
// A job whose claim does not hold yet is planned behind the owners, and its turn moves behind theirs too. Otherwise
// it would take their nodes as soon as its claim holds, when it is too late for them to reclaim others in time.
func (g *Guarantees) nextTurn(j *Candidate, b *Booking) uint64 {
	mayKeep := b.Claim.Exists() && b.Claim.From <= g.cycle.Now || j.Promise != nil && j.Promise.Old.Turn >= g.lastBookedTurn
	if p := j.PromisedTask(0); mayKeep && p != nil && j.Promise.Old.Turn != 0 && p.Start <= max(j.Promise.Old.Start, g.cycle.ReclaimDeadline()) {
		return j.Promise.Old.Turn
	}
	g.LastTurn++
	return g.LastTurn
}

// ProtectClaim records that the job of a reservation will have to reclaim, so that no job behind it may weaken its claim.
func (g *Guarantees) ProtectClaim(b *Booking) {
	if !slices.Contains(g.reclaiming, b) {
		g.reclaiming = append(g.reclaiming, b)
	}
}

// maxFailedWaits is the number of an account's jobs for which a cycle searches in vain for the time at
// which its guarantee has room.
const maxFailedWaits = 4

// EarliestWithin returns the first slots from a time on in which a job that cannot be
// reclaimed would not have to borrow, or nil. earliest searches without regard to guarantees.
func (g *Guarantees) EarliestWithin(j *Candidate, from job.Time, earliest func(*Candidate, []*fit.Query, profile.Window) []fit.Slot) []fit.Slot {
	t := g.teamOf(j)
	if t.failedWaits >= maxFailedWaits && t.next != j.ID() {
		return nil
	}
	mayStart := g.HasStrength(quota.NoClaim)
	if g.ExpectedCharge(j, from, mayStart) == nil {
		from = g.firstEndThat(j, func(end job.Time) bool { return end > from && g.ExpectedCharge(j, end, mayStart) != nil })
	}
	var slots []fit.Slot
	if from < g.cycle.Profile.Horizon() {
		slots = g.Steer(j, j.Queries, mayStart, func(queries []*fit.Query) []fit.Slot {
			return earliest(j, queries, profile.Window{From: from})
		})
	}
	if slots == nil {
		t.failedWaits++
	}
	return slots
}

// ReclaimDeadline returns when a job that starts now will have made way, if the cluster's terms apply.
func (c *State) ReclaimDeadline() job.Time {
	rule := &c.View.Policy.Preempt
	return view.CeilSecond(c.Now + job.Time(max(rule.ReclaimMinRunTime, rule.ExemptTime)+rule.ReclaimGraceTime)*view.Second + 2*view.Overrun)
}

// BookSpare counts a new spare against a job's guarantee, unless the job would lose its cover by it.
func (g *Guarantees) BookSpare(j *job.Job, q *fit.Query, s *fit.Slot) job.PendingReason {
	running := g.Ledger.Running(j.ID)
	if running == nil {
		return job.PendingReason{}
	}
	spare := g.Ledger.NewJob(j.ID, j.Account)
	spare.Start, spare.End = g.cycle.Now, running.End
	spare.Urgency = running.Urgency
	spare.Reclaimable = running.Reclaimable
	g.addSlot(spare, q, s)
	if !g.HasStrength(g.Ledger.StandingOf(running).Strength)(spare) {
		return job.ReasonAssocGuaranteeLimit.With("another spare would exceed its account's guarantee")
	}
	reason := g.checkClaimsAhead(spare)
	if !reason.IsSet() {
		g.Ledger.Book(spare, quota.Running)
	}
	return reason
}

// IsNext reports whether a job is the one of its account that waits for room in the guarantee.
func (g *Guarantees) IsNext(j *Candidate) bool { return g.teamOf(j).next == j.ID() }

// EndOrdering forgets the failures that were due to the tentative bookings by which the queue was ordered. front is the
// number of entries that have a place by their guarantee.
func (g *Guarantees) EndOrdering(front int) {
	for _, t := range g.teams { // order does not matter: teams are independent
		clear(t.unclaimed)
		t.failedSteers, t.failedWaits = 0, 0
	}
	g.frontEntries = front
}

// RenewBudget lets the jobs of a job's account search for claims again, however often they have failed.
func (g *Guarantees) RenewBudget(j *Candidate) {
	t := g.teamOf(j)
	t.failedClaims, t.failedSteers = 0, 0
}

// ExceedsAlone reports whether guarantees would refuse a job even if no other job ran.
func (g *Guarantees) ExceedsAlone(j *Candidate) bool {
	idle := *g.cycle.View
	idle.Nodes, idle.Needs = nil, nil
	alone := newGuarantees(g.cycle, &idle)
	return alone.CheckBorrowing(j).IsSet()
}
