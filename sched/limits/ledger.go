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
func (a *Accounts) Begin(now job.Time) *Tracker {
	l := &Tracker{Accounts: a, now: now, started: map[int][]*accounting.InUse{}, checks: map[*compiled]*checks{}}
	l.compiled = a.Known
	if l.compiled == nil {
		l.compiled = &Compiled{}
	}
	if l.compiled.registry != a.Rules.Book {
		l.compiled.reset(a.Rules.Book)
	}
	return l
}

// Tracker counts the starts of one plan on top of what is held already.
type Tracker struct {
	*Accounts
	now      job.Time
	started  map[int][]*accounting.InUse // by count, until somebody asks for it
	endings  endings
	asked    accounting.LimitRequest // working memory of Bars
	total    accounting.InUse        // of all starts
	starts   int
	runs     []Run               // all starts
	sum      amount              // of all starts
	held     []*accounting.InUse // by count, as far as asked, with all starts
	checks   map[*compiled]*checks
	slacks   [][]slack // by scope and number of the payer
	compiled *Compiled
}

// Use implements accounting.Uses.
func (l *Tracker) Use(h accounting.UsageKey) accounting.InUse { return *l.heldBy(own(h)) }

// Below implements accounting.Totals.
func (l *Tracker) Below(account string) accounting.InUse { return *l.heldBy(accountOf(account)) }

// heldBy is what is held under a count. It is kept up with the starts.
func (l *Tracker) heldBy(h holder) *accounting.InUse { return l.heldOf(l.compiled.countOf(h)) }

// heldOf is heldBy for the number of a holder.
func (l *Tracker) heldOf(count int) *accounting.InUse {
	if count < len(l.held) && l.held[count] != nil {
		return l.held[count]
	}
	use := &accounting.InUse{}
	switch h := l.compiled.holders[count]; {
	case count == nobody:
	case h.below:
		*use = l.Rules.Book.SumOf(l.Uses, h.Account)
	default:
		*use = l.Uses.Use(h.UsageKey)
	}
	for _, more := range l.started[count] {
		*use = use.Plus(more)
	}
	*at(&l.held, count) = use
	return use
}

// Bars tells, before a place is looked for, why a job of a payer that comes to at least so
// much may not start in a partition, wherever that would be.
func (l *Tracker) Bars(p *Subject, least *accounting.InUse, partition string, limit job.Minutes) accounting.Refusal {
	c := l.compiledOf(p, partition)
	counted := c.admits() && c.pass(l, least, limit)
	if counted && c.exact {
		return accounting.Refusal{}
	}
	k := &l.asked
	*k = l.askFor(p, partition)
	k.Wall = limit
	k.Want = *least
	found := l.checksOf(c, k)
	if want := GlanceOf(least); counted && found.ample.covers(&l.sum, &want, limit) {
		return accounting.Refusal{}
	}
	return l.bars(found, k)
}

func (l *Tracker) askFor(p *Subject, partition string) accounting.LimitRequest {
	return accounting.LimitRequest{Account: p.Account, User: p.User, QOS: p.QOS, Granted: p.Granted, Partition: partition, Now: l.now}
}

// Holds tells why a job may not start with an allocation.
func (l *Tracker) Holds(j *job.Job, a *job.Allocation, limit job.Minutes) accounting.Refusal {
	k := l.ask(j, a.Partition, limit)
	k.Want = accounting.Judged(j.Request, accounting.UseOf(a))
	return l.Rules.Start(l, &k)
}

// Foresees tells whether a job of a payer that cannot start now gets a planned start.
func (l *Tracker) Foresees(p *Subject, priority uint32, partition string) bool {
	return uint64(priority) >= l.compiledOf(p, partition).foreseen
}

// Started counts a start.
func (l *Tracker) Started(j *job.Job, a *job.Allocation, limit job.Minutes) {
	use := accounting.UseOf(a).EndingAt(limitEnd(l.now, limit))
	use.Submitted = 0 // it is in the queue already
	l.total = l.total.Plus(&use)
	l.starts++
	l.runs = append(l.runs, Run{j, a, limit})
	l.sum.add(&use)
	for _, count := range l.countsOf(j, a.Partition) {
		if count < len(l.held) && l.held[count] != nil {
			*l.held[count] = l.held[count].Plus(&use)
		} else {
			l.started[count] = append(l.started[count], &use)
		}
	}
}

// countsOf lists the counts that a job in a partition adds to. The list must not be changed.
func (l *Tracker) countsOf(j *job.Job, partition string) []int {
	key := payerKey{account: j.Account, user: j.User(), qos: j.QOS, partition: partition}
	list := l.compiled.addedTo[key]
	if list != nil {
		return list
	}
	for name := range l.upwards(j.Account) {
		list = append(list, l.compiled.countOf(accountOf(name)))
	}
	for h := range accounting.Holders(j.Account, j.User(), partition, j.QOS, l.partQOS(partition)) {
		list = append(list, l.compiled.countOf(own(h)))
	}
	l.compiled.addedTo[key] = list
	return list
}

// upwards names an account and those above it.
func (l *Tracker) upwards(account string) iter.Seq[string] {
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

func (l *Tracker) ask(j *job.Job, partition string, limit job.Minutes) accounting.LimitRequest {
	if j.Request.Timing.ByAdmin {
		limit = 0 // MaxWall does not hold it
	}
	return accounting.LimitRequest{Account: j.Account, User: j.User(), Partition: partition, QOS: j.QOS, Granted: j.Request.QOSByAdmin, Wall: limit, Now: l.now}
}

// partQOS is the QOS of a partition; "" if it has none.
func (l *Tracker) partQOS(partition string) string {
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
