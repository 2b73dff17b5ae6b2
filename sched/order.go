package sched

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/cycle"
	"muster/sched/limits"
	"muster/sched/preempt"
	"muster/sched/queue"
	"muster/sched/quota"
	"muster/sched/view"
)

// orderByGuarantees moves the jobs that have a claim to the front of the queue, and orders the borrowers
// behind them by fair share. An array is split into several entries where its tasks belong in different
// places.
func orderByGuarantees(c *cycle.State, pr *preempt.Preemptor, entries []queue.Entry) []queue.Entry {
	if c.Guarantees.Ledger == nil {
		return entries
	}
	s := claimSorter{
		cycle:      c,
		preemptor:  pr,
		entries:    entries,
		claims:     map[int32]jobClaim{},
		underWay:   map[job.ID]jobClaim{},
		incumbents: map[string][]*queue.Entry{},
		preemptors: map[string]*preempt.Rank{},
		isLimited:  map[string]bool{},
	}
	s.putInteractiveFirst()
	s.addUnderWay(entries)
	for i := range entries {
		s.addIncumbentsBefore(&entries[i])
		s.add(&entries[i], false)
	}
	front, rest := s.split(entries)
	rest = s.orderBorrowers(rest)

	c.Guarantees.Unbook(s.booked)
	c.Guarantees.EndOrdering(len(front))
	return append(front, rest...)
}

// claimSorter finds the jobs that have a claim if each is booked in the order of the queue.
type claimSorter struct {
	cycle     *cycle.State
	preemptor *preempt.Preemptor
	entries   []queue.Entry
	claims    map[int32]jobClaim  // by index in View.Pending
	underWay  map[job.ID]jobClaim // of the jobs that have preempted
	// incumbents holds each account's jobs for which its guarantee was booked in the last cycle, and its
	// first job if that cycle could not plan it.
	incumbents map[string][]*queue.Entry
	// preemptors describes each account's first job without a full claim, if the cluster has a preemption policy.
	preemptors map[string]*preempt.Rank
	isLimited  map[string]bool   // by account; see keepPlaceUnderLimit
	sweeps     map[string]*sweep // by account; only of those with a waiting interactive job
	booked     []*quota.Job
	job        cycle.Candidate // buffer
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
	firsts := s.firstOfEachAccount()
	for i := range entries {
		e := &entries[i]
		p := &c.View.Pending[e.Index]
		switch promise := c.Promises.ByJob[p.Summary.ID]; {
		case promise != nil && promise.Old.HasPreempted:
			if s.add(e, true) {
				s.underWay[p.Summary.ID] = s.claims[e.Index]
			}
		case promise != nil && promise.Old.Turn != 0 && promise.Old.Start <= view.CeilSecond(c.Now+1) && p.Summary.MovedFor == 0:
			due = append(due, e)
		case p.Summary.MovedFor != 0 && (p.Summary.Terminating || c.Now-p.Job.Times.Eligible <= c.ReclaimDeadline()-c.Now):
			moved = append(moved, e)
		case promise != nil && promise.Old.Cover != view.NotCovered, promise == nil && firsts.Has(int(e.Index)):
			s.incumbents[p.Info.Subject.Account] = append(s.incumbents[p.Info.Subject.Account], e)
		}
	}
	// The largest first, as when their places were found.
	share := func(e *queue.Entry) uint64 { return c.Guarantees.Ledger.Share(&c.View.Pending[e.Index].Info.MinUsage) }
	slices.SortStableFunc(moved, func(a, b *queue.Entry) int { return cmp.Compare(share(b), share(a)) })
	for _, e := range moved {
		if !s.add(e, true) {
			continue
		}
		place, waits := s.underWay[c.View.Pending[e.Index].Summary.MovedFor]
		if !waits {
			place = jobClaim{strength: quota.FullClaim, turn: c.Guarantees.LastTurn}
		}
		s.claims[e.Index] = jobClaim{strength: place.strength, turn: place.turn, sequence: len(s.claims), tasks: 1}
	}
	for _, e := range due {
		s.add(e, false)
	}
}

// firstOfEachAccount returns the index in View.Pending of each account's first job that has waited for a minute.
func (s *claimSorter) firstOfEachAccount() *bitset.Set {
	c := s.cycle
	var firsts, subjects bitset.Set
	accounts := map[string]bool{}
	for i := range c.View.Pending {
		p := &c.View.Pending[i]
		if subject := int(p.Summary.Subject); p.Summary.ReadyAt <= c.Now-view.Minute && (subject == 0 || !subjects.Has(subject)) {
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
	v := s.cycle.View
	p := &v.Pending[e.Index]
	account := p.Info.Subject.Account
	if len(s.incumbents[account]) == 0 || p.Summary.ReadyAt > s.cycle.Now {
		return
	}
	s.incumbents[account] = slices.DeleteFunc(s.incumbents[account], func(incumbent *queue.Entry) bool {
		// View.Pending is in the order of priority without shortness.
		staysAhead := incumbent == e || incumbent.Index < e.Index && !s.cycle.Order.Outranks(e, incumbent)
		staysAhead = staysAhead && !(p.Summary.Interactive && s.isSweep(incumbent))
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
	if _, known := s.claims[e.Index]; known || e.Magnetic || c.View.Pending[e.Index].Summary.ReadyAt > c.Now {
		return false
	}
	c.InitCandidate(j, e)
	cl, charge := c.Guarantees.UsableClaim(j)
	if s.followsOwnPreemptor(j, cl) && !isUnderWay {
		return false
	}
	if !cl.Exists() && !isUnderWay {
		return s.keepPlaceUnderLimit(j)
	}
	found := jobClaim{strength: cl.Strength, turn: s.turnOf(j), sequence: len(s.claims)}
	isLater := cl.From > c.Now
	// Such a job may start sooner by borrowing, so it passes its peers only while the guarantee lies idle, or when it
	// would otherwise signal victims although it can have nodes that are reserved for borrowers.
	goesAhead := cl.From <= c.ReclaimDeadline() || isUnderWay || c.Guarantees.Ledger.HasIdleGuarantee(charge) && !s.isOutranked(e)
	if isLater && !isUnderWay {
		found.strength, found.turn = quota.NoClaim, noTurn
	}
	if p := j.Pending.Job.Preemption; p != nil && !isUnderWay { // a victim never passes the job that it went for
		if place, waits := s.underWay[p.By]; waits && place.strength < found.strength {
			found.strength, found.turn = place.strength, noTurn
		}
	}
	tasks := c.SchedulableTasks(j)
	found.tasks = s.bookCovered(j, cl, charge, tasks)
	for isUnderWay && found.tasks < min(tasks, s.tasksUnderWay(j)) && s.bookAnyway(j, cl) {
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
	for i := range s.entries[:min(len(s.entries), c.Budget.Planned)] {
		ahead := &s.entries[i]
		if ahead == e {
			break
		}
		isWaiting := c.View.Pending[ahead.Index].Summary.ReadyAt <= c.Now
		if isWaiting && s.claims[ahead.Index].strength == quota.NoClaim && c.Order.Outranks(ahead, e) {
			return true
		}
	}
	return false
}

// followsOwnPreemptor reports whether a job with a claim must stay behind a job of its account that has
// none, and would preempt it as soon as it had started. It also takes note of such jobs.
func (s *claimSorter) followsOwnPreemptor(j *cycle.Candidate, cl cycle.Claim) bool {
	c := s.cycle
	if !c.View.Preempts() || !c.Guarantees.ApplyTo(j) {
		return false
	}
	pr := s.preemptor
	if key := s.preemptors[j.Account()]; key != nil {
		return cl.Exists() && pr.WouldPreempt(key, j)
	}
	if (cl.Strength < quota.FullClaim || cl.From > c.Now) && c.Guarantees.MayUseClaim(j, cl) {
		s.preemptors[j.Account()] = pr.RankOf(j.Pending.Job, c.QueryFor(j.Classes[0], nil, false))
	}
	return false
}

// keepPlaceUnderLimit gives a place among the owners to the first job of each account that fits into its
// guarantee but waits for a limit, and reports whether j is that job. It cannot start there, but the account's
// smaller jobs would otherwise pass it and keep the limit exhausted.
func (s *claimSorter) keepPlaceUnderLimit(j *cycle.Candidate) bool {
	c := s.cycle
	if !c.Limits.IsEnforced() || !c.Guarantees.ApplyTo(j) || s.isLimited[j.Account()] || !c.Limits.CheckMinimum(j.Pending, j.Classes[0]).IsSet() {
		return false
	}
	if !c.Guarantees.HasRoom(j, limits.FarFuture, 0) || c.Limits.ExpectedRuns(j.Entry, nil) == nil {
		return false
	}
	s.isLimited[j.Account()] = true
	s.claims[j.Entry.Index] = jobClaim{strength: quota.FullClaim, turn: noTurn, sequence: len(s.claims), tasks: 1, otherTasks: c.SchedulableTasks(j) - 1}
	return true
}

// tasksUnderWay returns the number of tasks for which a job that is under way may have preempted.
func (s *claimSorter) tasksUnderWay(j *cycle.Candidate) int {
	promise := s.cycle.Promises.ByJob[j.ID()]
	if promise == nil {
		return 1
	}
	due, next := max(promise.Old.Start, s.cycle.ReclaimDeadline()), promise.Old.NextTasks
	return 1 + sort.Search(len(next), func(i int) bool { return next[i].Start > due })
}

// bookAnyway books a task that lacks the claim of the job's first, and reports whether it did. Only tasks
// with some claim may follow the first among the owners.
func (s *claimSorter) bookAnyway(j *cycle.Candidate, first cycle.Claim) bool {
	c := s.cycle
	var charge *quota.Job
	if first.Exists() {
		_, charge = c.Guarantees.ClaimNow(j)
	} else if c.Guarantees.ApplyTo(j) {
		charge = c.Guarantees.ExpectedCharge(j, c.Now, cycle.AnyCharge)
	}
	if charge != nil {
		s.book(charge)
	}
	return charge != nil || !first.Exists()
}

func (s *claimSorter) book(charge *quota.Job) {
	s.cycle.Guarantees.Ledger.Book(charge, quota.Planned)
	s.booked = append(s.booked, charge)
}

// bookCovered books up to the given number of a job's tasks, of which the first has the given claim and charge,
// and returns how many. A job that nodes have delayed in spite of its claim is booked for its promised
// start, so that it leaves the guarantee to others until then.
func (s *claimSorter) bookCovered(j *cycle.Candidate, first cycle.Claim, charge *quota.Job, tasks int) (booked int) {
	c := s.cycle
	start := first.From
	if p := c.Promises.ByJob[j.ID()]; p != nil && p.Old.Start > max(start, c.ReclaimDeadline()) && (p.Old.Cover == view.CoveredNow || start > c.Now) {
		start = p.Old.Start
	}
	for cl := first; booked < tasks && cl.Exists() && cl.Strength == first.Strength; {
		charge.Start, charge.End = start, view.EndOf(start, j.Classes[0].Limit)
		s.book(charge)
		booked++
		switch {
		case booked == tasks || first.From > c.Now:
			return booked
		case start > c.Now:
			cl, charge = c.Guarantees.ClaimAt(j, start, 0)
		default:
			cl, charge = c.Guarantees.ClaimNow(j)
		}
	}
	return booked
}

// noTurn is the turn of a job whose start is not imminent.
const noTurn = math.MaxUint64

// turnOf returns a job's turn among the imminent starts: those for which jobs were preempted, or that are no
// further away than a reclaim takes. Among equal claims they go first, in the order in which they were planned.
// A job that lost such a start would have to wait for a minimum run time and a grace time all over again.
func (s *claimSorter) turnOf(j *cycle.Candidate) uint64 {
	c := s.cycle
	switch promise := c.Promises.ByJob[j.ID()]; {
	case promise == nil:
	case promise.Old.Turn != 0:
		return promise.Old.Turn
	case promise.Old.Cover != view.NotCovered && promise.Old.Start <= c.ReclaimDeadline():
		return c.Guarantees.LastTurn + 1
	}
	return noTurn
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
func (s *claimSorter) orderBorrowers(entries []queue.Entry) []queue.Entry {
	c := s.cycle
	groups := map[lendingGroup]*loanQueue{}
	queueOf := make([]*loanQueue, len(entries))
	j := &s.job
	for i := range entries {
		share := s.loanShare(&entries[i])
		if share == 0 {
			continue
		}
		group := lendingGroup{tier: c.View.Tier(int(j.Entry.Partition)), qos: j.Pending.Info.Subject.QOS}
		if groups[group] == nil {
			groups[group] = &loanQueue{wanted: map[string]uint64{}}
		}
		queueOf[i] = groups[group]
		tasks := 1
		if claimed := s.claims[j.Entry.Index].tasks; claimed > 0 || !j.Entry.Repeated {
			tasks = c.SchedulableTasks(j) - claimed
		}
		queueOf[i].add(entries[i], quota.Loan{Account: j.Pending.Info.Subject.Account, Share: share}, tasks)
	}

	ordered := make([]queue.Entry, 0, len(entries))
	for i, q := range queueOf {
		if q == nil {
			ordered = append(ordered, entries[i])
			continue
		}
		if q.order == nil {
			q.order = c.Guarantees.Ledger.LendingOrder(q.loans)
		}
		ordered = q.appendNextJob(ordered)
	}
	return ordered
}

// loanShare returns the share of the cluster that one task of a job would borrow. It is 0 for a job
// that keeps its place in the queue. It sets s.job to the entry's job.
func (s *claimSorter) loanShare(e *queue.Entry) uint64 {
	c, j := s.cycle, &s.job
	c.InitCandidate(j, e)
	summary := &j.Pending.Summary
	keepsPlace := summary.FixedPriority || j.Pending.IsExpedited()
	if summary.ReadyAt > c.Now || keepsPlace || j.Entry.Magnetic || !c.Guarantees.ApplyTo(j) {
		return 0
	}
	if qos := c.View.QOS(j.Pending.Info.Subject.QOS); qos != nil && c.View.PreemptsByQOS() {
		if withinQOS, _ := qos.CanPreempt(qos.Name, &c.View.Policy.Preempt); withinQOS {
			return 0
		}
	}
	return c.Guarantees.Ledger.Share(c.Guarantees.MinimumUse(j))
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
