package state

import (
	"fmt"
	"maps"
	"slices"

	"muster/accounting"
	"muster/job"
)

// Calendar returns the month of the last DecayUsage, or nil if spending is not counted yet.
func (s *Snapshot) Calendar() *accounting.Calendar { return s.counters.Calendar }

// Month implements accounting.SpendingSource.
func (s *Snapshot) Month() accounting.Month {
	if s.counters.Calendar == nil {
		return 0
	}
	return s.counters.Calendar.Month
}

// SpendingSince returns when the cluster began to count spending.
func (s *Snapshot) SpendingSince() job.Time { return s.counters.SpendingSince }

// Spent implements accounting.SpendingSource. Running jobs are included up to UsageAt. The caller must not modify the result.
func (s *Snapshot) Spent(a *accounting.Association) *accounting.Usage {
	spent := s.usageOf(spendingKey(a, accounting.Monthly))
	if period := a.Limits.Period(); period != accounting.Monthly {
		spent = spent.Clone()
		spent.Add(s.usageOf(spendingKey(a, period)))
	}
	return spent
}

// Balances returns the state of all budgets at now, in the order of the associations. Unlike Spent, it includes what running
// jobs have used since UsageAt.
func (s *Snapshot) Balances(now job.Time) (list []accounting.Balance) {
	registry := s.registry.ForJobs()
	if !registry.HasBudgets() {
		return nil
	}
	uncharged := &usageBatch{snap: s, sums: map[usageKey]*accounting.Usage{}}
	for j := range s.AllocatedJobs() {
		if j.State.IsActive() && !j.Alloc.AwaitsPower {
			uncharged.spend(j, j.Alloc, s.chargedUntil(j), j.ConfirmedUntil(now))
		}
	}
	for _, a := range registry.Assocs {
		if len(a.Limits.Budget) == 0 {
			continue
		}
		spent := uncharged.get(spendingKey(a, accounting.Monthly))
		if period := a.Limits.Period(); period != accounting.Monthly {
			spent.Add(s.usageOf(spendingKey(a, period)))
		}
		for _, amount := range a.Limits.Budget {
			list = append(list, accounting.NewBalance(a, amount, spent, s.Month()))
		}
	}
	return list
}

// turnCalendar adopts the leader's calendar, and renews the budgets whose period has ended.
func (m *Machine) turnCalendar(next *accounting.Calendar) {
	count := &m.work.counters
	switch old := count.Calendar; {
	case old == nil:
		count.SpendingSince = m.work.now
	case next.Month < old.Month: // the time zone has changed
		return
	case next.Month == old.Month:
		next = &accounting.Calendar{Month: old.Month, Start: old.Start, End: next.End}
	default:
		if count.UsageAt < next.Start && next.Start <= m.work.now { // the old month still has to be charged its last moments
			m.updateUsage(next.Start)
		}
		m.closeMonth(old.Month, next.Month)
	}
	count.Calendar = next
}

// closeMonth carries the spending of a month over to the longer periods, and clears that of the periods that end before next.
func (m *Machine) closeMonth(ended, next accounting.Month) {
	longer := m.newUsageBatch()
	m.deleteUsage(accounting.Monthly, func(row *usageRow) bool {
		k := usageKeyOf(&row.Usage)
		for _, k.period = range []accounting.BudgetPeriod{accounting.Quarterly, accounting.Yearly} {
			longer.get(k).Add(&row.Usage)
		}
		return true
	})
	m.flushUsage(longer)
	for _, period := range []accounting.BudgetPeriod{accounting.Quarterly, accounting.Yearly} {
		if _, end := period.Span(ended); next < end {
			continue
		}
		if period == accounting.Yearly {
			m.bequeathUnusedUsage()
		}
		m.deleteUsage(period, func(*usageRow) bool { return true })
	}
}

func balanceKey(b *accounting.Balance) usageKey {
	return usageKey{account: b.Account, user: b.User, partition: b.Partition, period: b.Period}
}

// announcedThreshold returns the threshold of a balance as of the last DecayUsage.
func (s *Snapshot) announcedThreshold(b *accounting.Balance) uint64 {
	n, _ := s.usageOf(balanceKey(b)).Announced.Get(b.TRES)
	return n
}

// HasBudgetNews reports whether the use of a budget has crossed a threshold since the last DecayUsage, in either direction.
func (s *Snapshot) HasBudgetNews(now job.Time) bool {
	return s.counters.Calendar != nil &&
		slices.ContainsFunc(s.Balances(now), func(b accounting.Balance) bool { return b.Threshold() != s.announcedThreshold(&b) })
}

// announceBudgets tells the users of the budgets that have reached a threshold. One that is raised can reach it again.
func (m *Machine) announceBudgets() {
	if m.work.counters.Calendar == nil {
		return
	}
	var submitters map[string][]string
	for _, b := range m.work.Balances(m.work.now) {
		reached, announced := b.Threshold(), m.work.announcedThreshold(&b)
		if reached == announced {
			continue
		}
		row := m.work.usageOf(balanceKey(&b)).Clone()
		row.Announced = row.Announced.Without(b.TRES)
		if reached > 0 {
			row.Announced = row.Announced.With(b.TRES, reached)
		}
		m.setUsage(row, false)
		if reached < announced || b.Amount == 0 || !m.work.Rules().Limits {
			continue
		}
		if submitters == nil {
			submitters = m.work.submittersByAccount()
		}
		notice := m.work.budgetNotice(&b)
		for _, user := range m.work.budgetReaders(&b, submitters) {
			m.queueNotice(user, m.work.destinationByName(user), notice)
		}
	}
}

// submittersByAccount returns the users who have unfinished jobs in each account or below it. A name may repeat.
func (s *Snapshot) submittersByAccount() map[string][]string {
	registry := s.registry.ForJobs()
	users := map[string][]string{}
	btreeOf(s.inUse).Scan(func(row *inUseRow) bool {
		if row.key.Kind == accounting.HeldByAssoc && !row.use.IsEmpty() {
			for a := registry.Assoc(row.key.Account, "", ""); a != nil; a = registry.ParentAssoc(a) {
				users[a.Account] = append(users[a.Account], row.key.User)
			}
		}
		return true
	})
	return users
}

// budgetReaders returns who is told about a budget: those whose jobs draw on it, and the coordinators of its account or else
// of the nearest one above that has any.
func (s *Snapshot) budgetReaders(b *accounting.Balance, submitters map[string][]string) []string {
	readers := map[string]bool{}
	users := submitters[b.Account]
	if b.User != "" {
		users = []string{b.User}
	}
	var coordinators []string
	for a := s.registry.Assoc(b.Account, "", ""); a != nil && len(coordinators) == 0; a = s.registry.ParentAssoc(a) {
		coordinators = s.registry.Coordinators(s.registry.Account(a.Account))
	}
	for _, name := range slices.Concat(users, coordinators) {
		readers[name] = true
	}
	return slices.Sorted(maps.Keys(readers))
}

func (s *Snapshot) budgetNotice(b *accounting.Balance) *job.MailNotice {
	effect := "When it is used up, jobs that need " + b.TRES + " wait."
	if b.Threshold() == accounting.BudgetUsedUp {
		effect = "Jobs that need " + b.TRES + " now wait."
	}
	if !s.Rules().Safe {
		effect += " Running jobs with --checkpoint-signal are asked to save and return to the queue, and the others are ended."
	}
	return &job.MailNotice{
		Subject: fmt.Sprintf("%s: %s has used %d %% of its budget of %s hours", s.cluster.Name, b.Holder(), b.Threshold(), b.TRES),
		Text:    fmt.Sprintf("On cluster %s, %s.\n\n%s\n\nmuster quota %s shows the balance.\n", s.cluster.Name, b, effect, b.Account),
	}
}
