// Package limits enforces association and QOS limits during a scheduling cycle.
//
// [accounting.Rules] defines the limits, but evaluating it for every pending job would be too
// slow. A [Tracker] keeps running totals of the cycle's starts and answers in three tiers:
// [Tracker.QuickCheck] is a few integer comparisons, [Tracker.CheckMinimum] uses compiled limits
// and cached results, and [Tracker.CheckStart] evaluates the full rules for an allocation.
// [Tracker.Forecast] predicts when running jobs will have freed enough of a limit.
//
// A subject is the account, user and QOS that a job is charged to. A bucket is one usage total
// that limits apply to.
package limits

import (
	"iter"

	"muster/accounting"
	"muster/job"
)

// Accounts holds the limit rules of a cluster and the usage that counts against them.
type Accounts struct {
	Rules *accounting.Rules
	Uses  accounting.Uses // usage at the start of the cycle
	Known *Compiled       // if nil, limits are compiled in every cycle
}

// Begin returns a Tracker for one scheduling cycle.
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

// Tracker adds the starts of one scheduling cycle to the existing usage and checks jobs against
// the limits. It is not safe for concurrent use.
type Tracker struct {
	*Accounts
	now      job.Time
	started  map[int][]*accounting.InUse // by bucket: starts not yet added to held
	endings  endings
	asked    accounting.LimitRequest // buffer of CheckMinimum
	total    accounting.InUse        // usage of all starts
	starts   int
	runs     []Run               // all starts
	sum      amount              // total in compact form
	held     []*accounting.InUse // by bucket, including all starts; nil until first use
	checks   map[*compiled]*checks
	slacks   [][]slack // by scope and Subject.Number
	compiled *Compiled
}

// Use implements accounting.Uses.
func (l *Tracker) Use(h accounting.UsageKey) accounting.InUse { return *l.heldBy(own(h)) }

// Below implements accounting.Totals.
func (l *Tracker) Below(account string) accounting.InUse { return *l.heldBy(accountOf(account)) }

// usageOf returns the current usage of a bucket. Later starts update it in place.
func (l *Tracker) heldBy(h holder) *accounting.InUse { return l.heldOf(l.compiled.countOf(h)) }

// usageAt is like usageOf for a bucket ID.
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

// CheckMinimum returns why a subject's job with the given minimum usage cannot start in a
// partition on any nodes, or a zero Refusal.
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

// CheckStart returns why a job may not start with an allocation, or a zero Refusal.
func (l *Tracker) Holds(j *job.Job, a *job.Allocation, limit job.Minutes) accounting.Refusal {
	k := l.ask(j, a.Partition, limit)
	k.Want = accounting.Judged(j.Request, accounting.UseOf(a))
	return l.Rules.Start(l, &k)
}

// MayReserve reports whether a subject's job has a high enough priority to get a backfill
// reservation (MinPrioThreshold).
func (l *Tracker) Foresees(p *Subject, priority uint32, partition string) bool {
	return uint64(priority) >= l.compiledOf(p, partition).foreseen
}

// RecordStart adds a started job to the usage.
func (l *Tracker) Started(j *job.Job, a *job.Allocation, limit job.Minutes) {
	use := accounting.UseOf(a).EndingAt(limitEnd(l.now, limit))
	use.Submitted = 0 // already counted at submission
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

// bucketsCharged returns the IDs of the buckets that a job in a partition is charged to. The
// caller must not modify the slice.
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

// ancestors yields an account and then each account above it.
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
		limit = 0 // an administrator's time limit is exempt from MaxWall
	}
	return accounting.LimitRequest{Account: j.Account, User: j.User(), Partition: partition, QOS: j.QOS, Granted: j.Request.QOSByAdmin, Wall: limit, Now: l.now}
}

// partitionQOS returns the QOS of a partition, or "" if it has none.
func (l *Tracker) partQOS(partition string) string {
	if l.Rules.Partitions == nil {
		return ""
	}
	return l.Rules.Partitions.QOSOf(partition)
}

// limitEnd returns when a job that starts now reaches its time limit, or 0 if it has none.
func limitEnd(now job.Time, limit job.Minutes) job.Time {
	if limit == 0 || limit == job.Unlimited {
		return 0
	}
	return now + job.Time(limit)*60_000
}
