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
	l := &Ledger{Accounts: a, now: now, started: map[accounting.Holder]accounting.Use{}, checks: map[*compiled]*checks{}}
	if l.compiled = a.Known; l.compiled == nil {
		l.compiled = &Compiled{}
	}
	if l.compiled.book != a.Rules.Book {
		l.compiled.reset(a.Rules.Book)
	}
	l.byPartition = l.compiled.byPartition || a.Rules.Partitions != nil
	l.byNumber = make([]slack, len(l.compiled.payer))
	for n, p := range l.compiled.payer {
		l.byNumber[n] = p.slack()
	}
	return l
}

// Ledger counts the starts of one plan on top of what is held already.
type Ledger struct {
	*Accounts
	now         job.Time
	started     map[accounting.Holder]accounting.Use
	total       accounting.Use // of all starts
	starts      int
	runs        []Run             // all starts
	sum         amount            // of all starts
	held        []*accounting.Use // by count, as far as asked, with all starts
	checks      map[*compiled]*checks
	byNumber    []slack // of the payer, unless limits may differ by partition
	compiled    *Compiled
	byPartition bool // limits may differ by partition
}

// Use implements accounting.Uses.
func (l *Ledger) Use(h accounting.Holder) accounting.Use {
	if h.Kind == accounting.HeldByAccount { // its count has more
		return l.lookUp(h)
	}
	return *l.heldBy(h)
}

// lookUp adds up what a holder held before the plan and what the plan gives it.
func (l *Ledger) lookUp(h accounting.Holder) accounting.Use {
	use := l.Uses.Use(h)
	if more, ok := l.started[h]; ok {
		return use.Plus(&more)
	}
	return use
}

// Below implements accounting.Totals.
func (l *Ledger) Below(account string) accounting.Use { return *l.heldBy(accountOf(account)) }

// heldBy is what a holder holds, an account with all below it. It is kept up with the starts.
func (l *Ledger) heldBy(h accounting.Holder) *accounting.Use { return l.heldOf(l.compiled.countOf(h)) }

// heldOf is heldBy for the number of a holder.
func (l *Ledger) heldOf(count int) *accounting.Use {
	if count < len(l.held) && l.held[count] != nil {
		return l.held[count]
	}
	use := &accounting.Use{}
	switch h := l.compiled.holders[count]; {
	case count == nobody:
	case h.Kind == accounting.HeldByAccount:
		*use = l.Rules.Book.SumOf(l, h.Account)
	default:
		*use = l.lookUp(h)
	}
	*at(&l.held, count) = use
	return use
}

// keepUp adds a start to the count of a holder, if somebody has asked for that.
func (l *Ledger) keepUp(h accounting.Holder, use *accounting.Use) {
	if n, known := l.compiled.counts[h]; known && n < len(l.held) && l.held[n] != nil {
		*l.held[n] = l.held[n].Plus(use)
	}
}

// Bars tells, before a place is looked for, why a job of a payer that comes to at least so
// much may not start in a partition, wherever that would be.
func (l *Ledger) Bars(p *Payer, least *accounting.Use, partition string, limit job.Minutes) accounting.Refusal {
	c := l.compiledOf(p, partition)
	if c.suffices() && c.pass(l, least, limit) {
		return accounting.Refusal{}
	}
	k := l.askFor(p, partition)
	k.Wall, k.Want = limit, *least
	return l.bars(l.checksOf(c, &k), &k)
}

func (l *Ledger) askFor(p *Payer, partition string) accounting.Ask {
	return accounting.Ask{Account: p.Account, User: p.User, QOS: p.QOS, Granted: p.Granted, Partition: partition, Now: l.now}
}

// Holds tells why a job may not start with an allocation.
func (l *Ledger) Holds(j *job.Job, a *job.Allocation, limit job.Minutes) accounting.Refusal {
	k := l.ask(j, a.Partition, limit)
	k.Want = accounting.Judged(j.Request, accounting.UseOf(a))
	return l.Rules.Start(l, &k)
}

// Foresees tells whether a job of a payer that cannot start now gets a planned start.
func (l *Ledger) Foresees(p *Payer, priority uint32, partition string) bool {
	return uint64(priority) >= l.compiledOf(p, partition).foreseen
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
		l.keepUp(accountOf(name), &use)
	}
	for h := range accounting.Holders(j.Account, j.User(), a.Partition, j.QOS, l.partQOS(a.Partition)) {
		have := l.started[h]
		l.started[h] = have.Plus(&use)
		if h.Kind != accounting.HeldByAccount {
			l.keepUp(h, &use)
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
