package sched

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/limits"
	"muster/sched/queue"
	"muster/sched/quota"
	"muster/sched/view"
)

// orderByGuarantees moves the jobs that have a claim to the front of the queue, and orders the borrowers
// behind them by fair share. An array is split into several entries where its tasks belong in different
// places.
func (c *cycle) orderByGuarantees(entries []queue.Entry) []queue.Entry {
	if c.guarantees.ledger == nil {
		return entries
	}
	s := claimSorter{
		cycle:      c,
		entries:    entries,
		claims:     map[int32]jobClaim{},
		underWay:   map[job.ID]jobClaim{},
		incumbents: map[string][]*queue.Entry{},
		preemptors: map[string]*victimKey{},
		isLimited:  map[string]bool{},
	}
	s.addUnderWay(entries)
	for i := range entries {
		s.addIncumbentsBefore(&entries[i])
		s.add(&entries[i], false)
	}
	front, rest := s.split(entries)
	rest = c.orderBorrowers(rest, s.claims)

	c.guarantees.unbook(s.booked)
	for _, t := range c.guarantees.teams { // order does not matter: teams are independent
		clear(t.unclaimed)
		t.failedSteers, t.failedWaits = 0, 0
	}
	c.guarantees.frontEntries = len(front)
	return append(front, rest...)
}

// claimSorter finds the jobs that have a claim if each is booked in the order of the queue.
type claimSorter struct {
	cycle    *cycle
	entries  []queue.Entry
	claims   map[int32]jobClaim  // by index in View.Pending
	underWay map[job.ID]jobClaim // of the jobs that have preempted
	// incumbents holds each account's jobs for which its guarantee was booked in the last cycle, and its
	// first job if that cycle could not plan it.
	incumbents map[string][]*queue.Entry
	// preemptors describes each account's first job without a full claim, if the cluster has a preemption policy.
	preemptors map[string]*victimKey
	isLimited  map[string]bool // by account; see keepPlaceUnderLimit
	booked     []*quota.Job
	job        candidate // buffer
}

// jobClaim is the place of a job, or of the first tasks of an array, at the front of the queue.
type jobClaim struct {
	strength   quota.Strength // NoClaim leads only the borrowers
	turn       uint64         // see turnOf
	sequence   int            // in which it was booked
	tasks      int            // that have the place
	otherTasks int
}

// addUnderWay adds the jobs that have preempted, or their victims would take their claims and nodes back,
// and directly behind each the jobs that it has moved. The jobs that are due now follow. It also lists the incumbents.
func (s *claimSorter) addUnderWay(entries []queue.Entry) {
	c := s.cycle
	var moved, due []*queue.Entry
	firsts := c.firstOfEachAccount()
	for i := range entries {
		e := &entries[i]
		p := &c.view.Pending[e.Index]
		switch promise := c.promises.byJob[p.Summary.ID]; {
		case promise != nil && promise.old.HasPreempted:
			if s.add(e, true) {
				s.underWay[p.Summary.ID] = s.claims[e.Index]
			}
		case promise != nil && promise.old.Turn != 0 && promise.old.Start <= view.CeilSecond(c.now+1) && p.Summary.MovedFor == 0:
			due = append(due, e)
		case p.Summary.MovedFor != 0 && (p.Summary.Terminating || c.now-p.Job.Times.Eligible <= c.reclaimDeadline()-c.now):
			moved = append(moved, e)
		case promise != nil && promise.old.Cover != view.NotCovered, promise == nil && firsts.Has(int(e.Index)):
			s.incumbents[p.Info.Subject.Account] = append(s.incumbents[p.Info.Subject.Account], e)
		}
	}
	// The largest first, as when their places were found.
	share := func(e *queue.Entry) uint64 { return c.guarantees.ledger.Share(&c.view.Pending[e.Index].Info.MinUsage) }
	slices.SortStableFunc(moved, func(a, b *queue.Entry) int { return cmp.Compare(share(b), share(a)) })
	for _, e := range moved {
		if !s.add(e, true) {
			continue
		}
		place, waits := s.underWay[c.view.Pending[e.Index].Summary.MovedFor]
		if !waits {
			place = jobClaim{strength: quota.FullClaim, turn: c.guarantees.lastTurn}
		}
		s.claims[e.Index] = jobClaim{strength: place.strength, turn: place.turn, sequence: len(s.claims), tasks: 1}
	}
	for _, e := range due {
		s.add(e, false)
	}
}

// firstOfEachAccount returns the index in View.Pending of each account's first job that has waited for a minute.
func (c *cycle) firstOfEachAccount() *bitset.Set {
	var firsts, subjects bitset.Set
	accounts := map[string]bool{}
	for i := range c.view.Pending {
		p := &c.view.Pending[i]
		if subject := int(p.Summary.Subject); p.Summary.ReadyAt <= c.now-view.Minute && (subject == 0 || !subjects.Has(subject)) {
			subjects.Add(subject)
			if !accounts[p.Info.Subject.Account] {
				firsts.Add(i)
			}
			accounts[p.Info.Subject.Account] = true
		}
	}
	return &firsts
}

// addIncumbentsBefore lets the incumbents of an entry's account keep their bookings against a job that is
// ahead of them only because it is shorter.
func (s *claimSorter) addIncumbentsBefore(e *queue.Entry) {
	v := s.cycle.view
	p := &v.Pending[e.Index]
	account := p.Info.Subject.Account
	if len(s.incumbents[account]) == 0 || p.Summary.ReadyAt > s.cycle.now {
		return
	}
	s.incumbents[account] = slices.DeleteFunc(s.incumbents[account], func(incumbent *queue.Entry) bool {
		// View.Pending is in the order of priority without shortness.
		staysAhead := incumbent == e || incumbent.Index < e.Index && !s.cycle.cache.queue.Outranks(e, incumbent)
		if staysAhead {
			s.add(incumbent, false)
		}
		return staysAhead
	})
}

// add books the tasks of an entry's job for as long as they have the claim of the first, and reports
// whether it has given the job a place. A job that is under way gets one even without a claim: if a borrower
// could take its reservation, its victims would regain their claims and restart, only to be preempted again.
func (s *claimSorter) add(e *queue.Entry, isUnderWay bool) bool {
	c := s.cycle
	j := &s.job
	if _, known := s.claims[e.Index]; known || e.Magnetic || c.view.Pending[e.Index].Summary.ReadyAt > c.now {
		return false
	}
	c.initCandidate(j, e)
	cl, charge := s.usableClaim(j)
	if s.followsOwnPreemptor(j, cl) && !isUnderWay {
		return false
	}
	if !cl.exists() && !isUnderWay {
		return s.keepPlaceUnderLimit(j)
	}
	found := jobClaim{strength: cl.Strength, turn: c.turnOf(j), sequence: len(s.claims)}
	isLater := cl.from > c.now
	// Such a job may start sooner by borrowing, so it passes its peers only while the guarantee lies idle, or when it
	// would otherwise signal victims although it can have nodes that are reserved for borrowers.
	goesAhead := cl.from <= c.reclaimDeadline() || isUnderWay || c.guarantees.ledger.HasIdleGuarantee(charge) && !s.isOutranked(e)
	if isLater && !isUnderWay {
		found.strength, found.turn = quota.NoClaim, noTurn
	}
	if p := j.pending.Job.Preemption; p != nil && !isUnderWay { // a victim never passes the job that it went for
		if place, waits := s.underWay[p.By]; waits && place.strength < found.strength {
			found.strength, found.turn = place.strength, noTurn
		}
	}
	tasks := c.schedulableTasks(j)
	found.tasks = s.bookCovered(j, cl, charge, tasks)
	for isUnderWay && found.tasks < min(tasks, c.tasksUnderWay(j)) && s.bookAnyway(j, cl) {
		found.tasks++
	}
	if !goesAhead {
		found.tasks = 0
	}
	found.otherTasks = tasks - found.tasks
	s.claims[e.Index] = found
	return true
}

// isOutranked reports whether the site ranks a waiting borrower above an entry. It looks only at as many
// jobs as a cycle can plan.
func (s *claimSorter) isOutranked(e *queue.Entry) bool {
	c := s.cycle
	for i := range s.entries[:min(len(s.entries), c.budget.Planned)] {
		ahead := &s.entries[i]
		if ahead == e {
			break
		}
		isWaiting := c.view.Pending[ahead.Index].Summary.ReadyAt <= c.now
		if isWaiting && s.claims[ahead.Index].strength == quota.NoClaim && c.cache.queue.Outranks(ahead, e) {
			return true
		}
	}
	return false
}

// followsOwnPreemptor reports whether a job with a claim must stay behind a job of its account that has
// none, and would preempt it as soon as it had started. It also takes note of such jobs.
func (s *claimSorter) followsOwnPreemptor(j *candidate, cl claim) bool {
	c := s.cycle
	if !c.view.Preempts() || !c.isSubjectToGuarantees(j) {
		return false
	}
	pr := c.preemptor
	if key := s.preemptors[j.account()]; key != nil {
		return cl.exists() && pr.mayPreempt(key, pr.asVictim(j.pending.Job, int(j.entry.Partition)))
	}
	if (cl.Strength < quota.FullClaim || cl.from > c.now) && c.mayUseClaim(j, cl) {
		key := pr.keyOf(j.pending.Job, c.queryFor(j.classes[0], nil, false))
		key.priority = pr.priorityFor(j.pending.Job)
		s.preemptors[j.account()] = &key
	}
	return false
}

// keepPlaceUnderLimit gives a place among the owners to the first job of each account that fits into its
// guarantee but waits for a limit, and reports whether j is that job. It cannot start there, but the account's
// smaller jobs would otherwise pass it and keep the limit exhausted.
func (s *claimSorter) keepPlaceUnderLimit(j *candidate) bool {
	c := s.cycle
	if !c.limits.isEnforced() || !c.isSubjectToGuarantees(j) || s.isLimited[j.account()] || !c.limits.checkMinimum(j.pending, j.classes[0]).IsSet() {
		return false
	}
	if !c.hasRoom(j, limits.FarFuture, 0) || c.expectedRuns(j.entry, nil) == nil {
		return false
	}
	s.isLimited[j.account()] = true
	s.claims[j.entry.Index] = jobClaim{strength: quota.FullClaim, turn: noTurn, sequence: len(s.claims), tasks: 1, otherTasks: c.schedulableTasks(j) - 1}
	return true
}

// usableClaim returns a job's claim and charge. It makes the first job of each account that would have a
// claim later the account's next.
func (s *claimSorter) usableClaim(j *candidate) (claim, *quota.Job) {
	c := s.cycle
	if !c.isSubjectToGuarantees(j) {
		return claim{}, nil
	}
	cl, charge := c.claimNow(j)
	if cl.exists() && c.mayUseClaim(j, cl) {
		return cl, charge
	}
	t := c.guarantees.teamOf(j)
	if cl.exists() || t.next != 0 || t.failedWaits >= maxFailedWaits || !c.hasRoom(j, limits.FarFuture, 0) || !c.mayUseClaim(j, claim{}) {
		return claim{}, nil
	}
	if cl, charge = c.claimLater(j); cl.exists() {
		t.next = j.id()
	} else {
		t.failedWaits++
	}
	return cl, charge
}

// tasksUnderWay returns the number of tasks for which a job that is under way may have preempted.
func (c *cycle) tasksUnderWay(j *candidate) int {
	promise := c.promises.byJob[j.id()]
	if promise == nil {
		return 1
	}
	due, next := max(promise.old.Start, c.reclaimDeadline()), promise.old.NextTasks
	return 1 + sort.Search(len(next), func(i int) bool { return next[i].Start > due })
}

// bookAnyway books a task that lacks the claim of the job's first, and reports whether it did. Only tasks
// with some claim may follow the first among the owners.
func (s *claimSorter) bookAnyway(j *candidate, first claim) bool {
	c := s.cycle
	var charge *quota.Job
	if first.exists() {
		_, charge = c.claimNow(j)
	} else if c.isSubjectToGuarantees(j) {
		charge = c.expectedCharge(j, c.now, anyCharge)
	}
	if charge != nil {
		s.book(charge)
	}
	return charge != nil || !first.exists()
}

func (s *claimSorter) book(charge *quota.Job) {
	s.cycle.guarantees.ledger.Book(charge, quota.Planned)
	s.booked = append(s.booked, charge)
}

// bookCovered books up to the given number of a job's tasks, of which the first has the given claim and charge,
// and returns how many. A job that nodes have delayed in spite of its claim is booked for its promised
// start, so that it leaves the guarantee to others until then.
func (s *claimSorter) bookCovered(j *candidate, first claim, charge *quota.Job, tasks int) (booked int) {
	c := s.cycle
	start := first.from
	if p := c.promises.byJob[j.id()]; p != nil && p.old.Start > max(start, c.reclaimDeadline()) && (p.old.Cover == view.CoveredNow || start > c.now) {
		start = p.old.Start
	}
	for cl := first; booked < tasks && cl.exists() && cl.Strength == first.Strength; {
		charge.Start, charge.End = start, view.EndOf(start, j.classes[0].limit)
		s.book(charge)
		booked++
		switch {
		case booked == tasks || first.from > c.now:
			return booked
		case start > c.now:
			cl, charge = c.claimAt(j, start, 0)
		default:
			cl, charge = c.claimNow(j)
		}
	}
	return booked
}

// noTurn is the turn of a job whose start is not imminent.
const noTurn = math.MaxUint64

// turnOf returns a job's turn among the imminent starts: those for which jobs were preempted, or that are no
// further away than a reclaim takes. Among equal claims they go first, in the order in which they were planned.
// A job that lost such a start would have to wait for a minimum run time and a grace time all over again.
func (c *cycle) turnOf(j *candidate) uint64 {
	switch promise := c.promises.byJob[j.id()]; {
	case promise == nil:
	case promise.old.Turn != 0:
		return promise.old.Turn
	case promise.old.Cover != view.NotCovered && promise.old.Start <= c.reclaimDeadline():
		return c.guarantees.lastTurn + 1
	}
	return noTurn
}

// mayUseClaim reports whether a job waits for nothing that its claim cannot get it. Other jobs must
// not tie up their account's guarantee.
func (c *cycle) mayUseClaim(j *candidate, cl claim) bool {
	for i, cp := range j.classes {
		p := &j.components[i]
		if len(c.checkRules(p, cp)) > 0 || c.finder.Infeasible(c.queryFor(cp, nil, false)) != nil {
			return false
		}
		if !cl.displaces && !p.Summary.Terminating && c.limits.checkMinimum(p, cp).IsSet() {
			return false
		}
	}
	return true
}

// schedulableTasks returns how many tasks of a record its array's throttle allows to start.
func (c *cycle) schedulableTasks(j *candidate) int {
	tasks := 1
	if j.isArray() {
		tasks = j.pending.Job.Array.Pending.Len()
	}
	return min(tasks, c.throttles.allowance(j.pending))
}

// split returns the entries that have a claim, in their new order, and the others. A job that already
// has several entries moves as a whole.
func (s *claimSorter) split(entries []queue.Entry) (front, rest []queue.Entry) {
	rest = make([]queue.Entry, 0, len(entries))
	for _, e := range entries {
		found := s.claims[e.Index]
		switch {
		case found.tasks == 0:
			rest = append(rest, e)
		case found.otherTasks == 0 || e.Repeated:
			front = append(front, e)
		default:
			e.Repeated = true
			rest = append(rest, e)
			e.Tasks = int32(found.tasks)
			front = append(front, e)
		}
	}
	for i := range front {
		front[i].Guaranteed = true
	}
	slices.SortStableFunc(front, func(a, b queue.Entry) int {
		x := s.claims[a.Index]
		y := s.claims[b.Index]
		return cmp.Or(cmp.Compare(y.strength, x.strength), cmp.Compare(x.turn, y.turn), cmp.Compare(x.sequence, y.sequence))
	})
	return front, rest
}

// lendingGroup identifies borrowers that fair share may reorder. The order between tiers and between
// QOS stays, because preemption relies on it.
type lendingGroup struct {
	tier int
	qos  string
}

// loanQueue holds the borrowers of one lendingGroup.
type loanQueue struct {
	entries []queue.Entry
	loans   []quota.Loan      // one for each of entries
	wanted  map[string]uint64 // sum of the shares in loans, by account
	order   []int             // indexes of the entries that are still to be placed
}

// orderBorrowers reorders the borrowers of each lendingGroup among the places that they occupy.
func (c *cycle) orderBorrowers(entries []queue.Entry, claims map[int32]jobClaim) []queue.Entry {
	groups := map[lendingGroup]*loanQueue{}
	queueOf := make([]*loanQueue, len(entries))
	var j candidate
	for i := range entries {
		c.initCandidate(&j, &entries[i])
		share := c.loanShare(&j)
		if share == 0 {
			continue
		}
		group := lendingGroup{tier: c.view.Tier(int(j.entry.Partition)), qos: j.pending.Info.Subject.QOS}
		if groups[group] == nil {
			groups[group] = &loanQueue{wanted: map[string]uint64{}}
		}
		queueOf[i] = groups[group]
		tasks := 1
		if claimed := claims[j.entry.Index].tasks; claimed > 0 || !j.entry.Repeated {
			tasks = c.schedulableTasks(&j) - claimed
		}
		queueOf[i].add(entries[i], quota.Loan{Account: j.pending.Info.Subject.Account, Share: share}, tasks)
	}

	ordered := make([]queue.Entry, 0, len(entries))
	for i, q := range queueOf {
		if q == nil {
			ordered = append(ordered, entries[i])
			continue
		}
		if q.order == nil {
			q.order = c.guarantees.ledger.LendingOrder(q.loans)
		}
		ordered = q.appendNextJob(ordered)
	}
	return ordered
}

// loanShare returns the share of the cluster that one task of a job would borrow. It is 0 for a job
// that keeps its place in the queue.
func (c *cycle) loanShare(j *candidate) uint64 {
	summary := &j.pending.Summary
	keepsPlace := summary.FixedPriority || j.pending.IsExpedited()
	if summary.ReadyAt > c.now || keepsPlace || j.entry.Magnetic || !c.isSubjectToGuarantees(j) {
		return 0
	}
	if qos := c.view.QOS(j.pending.Info.Subject.QOS); qos != nil && c.view.PreemptsByQOS() {
		if withinQOS, _ := qos.CanPreempt(qos.Name, &c.view.Policy.Preempt); withinQOS {
			return 0
		}
	}
	return c.guarantees.ledger.Share(c.minimumUse(j))
}

// arraySplitRatio bounds the error of fair share within an array: an entry holds at most this
// fraction, as a divisor, of the tasks before it. It keeps the number of entries logarithmic.
const arraySplitRatio = 8

// add appends a job whose tasks each want the given loan. An array is split until its account has
// asked for the whole cluster.
func (q *loanQueue) add(e queue.Entry, loan quota.Loan, tasks int) {
	for done := 0; ; {
		part := max(1, done/arraySplitRatio)
		e.Tasks = int32(part)
		isLast := done+part >= tasks || q.wanted[loan.Account] >= quota.WholeCluster
		if isLast {
			part = max(1, tasks-done)
			e.Tasks = 0
		} else {
			e.Repeated = true
		}
		share := loan.Share * uint64(part)
		q.entries = append(q.entries, e)
		q.loans = append(q.loans, quota.Loan{Account: loan.Account, Share: share})
		q.wanted[loan.Account] += share
		if isLast {
			return
		}
		done += part
	}
}

// appendNextJob appends the next entries in lending order, up to one that is the last of its job.
func (q *loanQueue) appendNextJob(ordered []queue.Entry) []queue.Entry {
	for {
		e := q.entries[q.order[0]]
		q.order = q.order[1:]
		ordered = append(ordered, e)
		if e.Tasks == 0 {
			return ordered
		}
	}
}
