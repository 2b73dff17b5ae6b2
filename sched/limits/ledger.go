// Package limits holds the starts of one plan to the limits of associations and QOS. What
// accounting.Rules would say of each job is answered by a few comparisons, since a plan asks
// it of all that wait.
package limits

import (
	"iter"

	"muster/accounting"
	"muster/job"
)

// Accounts are the limits of a cluster that enforces them, and what counts against them.
type Accounts struct {
	Rules *accounting.Rules
	Uses  accounting.Uses // at the beginning of the plan
	Known *Compiled       // nil: worked out for each plan
}

// Begin starts a plan: what it returns counts the plan's own starts, too.
func (a *Accounts) Begin(now job.Time) *Ledger {
	l := &Ledger{Accounts: a, now: now, started: map[accounting.Holder]accounting.Use{}, checks: map[payerKey]*checks{},
		below: map[string]*accounting.Use{}, held: map[accounting.Holder]*accounting.Use{}}
	if l.compiled = a.Known; l.compiled == nil {
		l.compiled = &Compiled{}
	}
	if l.compiled.book != a.Rules.Book {
		*l.compiled = Compiled{book: a.Rules.Book, known: map[payerKey]*compiled{}}
	}
	for _, x := range a.Rules.Book.Assocs {
		l.byPartition = l.byPartition || x.Partition != ""
	}
	l.byPartition = l.byPartition || a.Rules.Partitions != nil
	return l
}

// Ledger counts the starts of one plan on top of what is held already.
type Ledger struct {
	*Accounts
	now         job.Time
	started     map[accounting.Holder]accounting.Use
	total       accounting.Use // of all starts
	starts      int
	runs        []Run                                 // all starts
	sum         amount                                // of all starts
	below       map[string]*accounting.Use            // by account, as far as asked, with all starts
	held        map[accounting.Holder]*accounting.Use // the same by holder
	checks      map[payerKey]*checks
	byNumber    []slack   // see number
	byPayer     []*checks // by the number of the payer, unless some associations are for one partition
	compiled    *Compiled
	nothing     accounting.Use
	byPartition bool // limits may differ by partition
}

// Use implements accounting.Uses.
func (l *Ledger) Use(h accounting.Holder) accounting.Use {
	use := l.Uses.Use(h)
	if more, ok := l.started[h]; ok {
		return use.Plus(&more)
	}
	return use
}

// Below implements accounting.Totals.
func (l *Ledger) Below(account string) accounting.Use { return *l.belowOf(account) }

// belowOf is what an account and all below it hold, kept up with the starts.
func (l *Ledger) belowOf(account string) *accounting.Use {
	sum := l.below[account]
	if sum == nil {
		all := l.Rules.Book.SumOf(l, account)
		sum = &all
		l.below[account] = sum
	}
	return sum
}

// heldBy is what a holder holds, kept up with the starts.
func (l *Ledger) heldBy(h accounting.Holder) *accounting.Use {
	use := l.held[h]
	if use == nil {
		all := l.Use(h)
		use = &all
		l.held[h] = use
	}
	return use
}

// Bars tells, before a place is looked for, why a job of a payer that comes to at least so
// much may not start in a partition, wherever that would be.
func (l *Ledger) Bars(p *Payer, least *accounting.Use, partition string, limit job.Minutes) accounting.Refusal {
	if p.Number < len(l.byNumber) {
		if c := l.byNumber[p.Number].checks; c != nil && c.counters.pass(least, limit) {
			return accounting.Refusal{}
		}
	}
	k := accounting.Ask{Account: p.Account, User: p.User, QOS: p.QOS, Granted: p.Granted, Partition: partition, Wall: limit, Now: l.now, Want: *least}
	return l.bars(l.checksFor(p, &k), &k)
}

// checksFor are the checks of an ask of a payer, which its jobs share if it has a number.
func (l *Ledger) checksFor(payer *Payer, k *accounting.Ask) *checks {
	if l.byPartition || payer.Number == 0 {
		return l.checksOf(k)
	}
	n := payer.Number
	if n >= len(l.byPayer) {
		l.byPayer = append(l.byPayer, make([]*checks, n+1+len(l.byPayer))...)
	}
	c := l.byPayer[n]
	if c == nil {
		c = l.newChecks(l.compiled.of(l, payer, k), k)
		l.byPayer[n] = c
		if c.counters.exact && !c.strange.Is() {
			l.number(n, c)
		}
	}
	return c
}

// number notes the checks of a numbered payer whose jobs have only its counters to pass.
func (l *Ledger) number(n int, c *checks) {
	if n >= len(l.byNumber) {
		l.byNumber = append(l.byNumber, make([]slack, n+1+len(l.byNumber))...)
	}
	l.byNumber[n] = slack{checks: c, wall: c.counters.wall}
}

// Holds tells why a job may not start with an allocation.
func (l *Ledger) Holds(j *job.Job, a *job.Allocation, limit job.Minutes) accounting.Refusal {
	k := l.ask(j, a.Partition, limit)
	k.Want = accounting.Judged(j.Request, accounting.UseOf(a))
	return l.Rules.Start(l, &k)
}

// Foresees tells whether a job of a payer that cannot start now gets a planned start.
func (l *Ledger) Foresees(p *Payer, priority uint32, partition string) bool {
	k := accounting.Ask{Account: p.Account, User: p.User, QOS: p.QOS, Granted: p.Granted, Partition: partition, Now: l.now}
	return uint64(priority) >= l.checksFor(p, &k).foreseen
}

// Started counts a start.
func (l *Ledger) Started(j *job.Job, a *job.Allocation, limit job.Minutes) {
	use := accounting.UseOf(a).EndingAt(limitEnd(l.now, limit))
	use.Submitted = 0 // it is in the queue already
	l.total = l.total.Plus(&use)
	l.starts++
	l.runs = append(l.runs, Run{j, a, limit})
	l.sum.add(&use)
	for name := range l.upwards(j.Account) {
		if sum := l.below[name]; sum != nil {
			*sum = sum.Plus(&use)
		}
	}
	for h := range accounting.Holders(j.Account, j.User(), a.Partition, j.QOS, l.partQOS(a.Partition)) {
		have := l.started[h]
		l.started[h] = have.Plus(&use)
		if held := l.held[h]; held != nil {
			*held = held.Plus(&use)
		}
	}
}

// upwards names an account and those above it.
func (l *Ledger) upwards(account string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for n := 0; account != "" && n <= len(l.Rules.Book.Assocs); n++ {
			if !yield(account) {
				return
			}
			a := l.Rules.Book.Assoc(account, "", "")
			if a == nil {
				return
			}
			account = a.Parent
		}
	}
}

func (l *Ledger) ask(j *job.Job, partition string, limit job.Minutes) accounting.Ask {
	if j.Request.Timing.ByAdmin {
		limit = 0 // MaxWall does not hold it
	}
	return accounting.Ask{Account: j.Account, User: j.User(), Partition: partition, QOS: j.QOS, Granted: j.Request.QOSByAdmin, Wall: limit, Now: l.now}
}

// partQOS is the QOS of a partition; "" if it has none.
func (l *Ledger) partQOS(partition string) string {
	if l.Rules.Partitions == nil {
		return ""
	}
	return l.Rules.Partitions.QOSOf(partition)
}

// limitEnd is when the limit of a job ends it that starts now; 0 if it has none.
func limitEnd(now job.Time, limit job.Minutes) job.Time {
	if limit == 0 || limit == job.Unlimited {
		return 0
	}
	return now + job.Time(limit)*60_000
}
