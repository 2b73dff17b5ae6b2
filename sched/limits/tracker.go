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
	Uses  accounting.InUseSource // usage at the start of the cycle
	Cache *Cache                 // if nil, limits are compiled in every cycle
	Ended []*job.Job             // running jobs to take out of Uses, for a hypothetical cycle
}

// Begin returns a Tracker for one scheduling cycle.
func (a *Accounts) Begin(now job.Time) *Tracker {
	l := &Tracker{Accounts: a, now: now, started: map[int][]*accounting.InUse{}, checks: map[*subjectLimits]*checkCache{}}
	l.cache = a.Cache
	if l.cache == nil {
		l.cache = &Cache{}
	}
	if l.cache.registry != a.Rules.Registry {
		l.cache.reset(a.Rules.Registry)
	}
	l.endedUse = make([]*accounting.InUse, len(a.Ended))
	for i, j := range a.Ended {
		for _, bucketID := range l.bucketsCharged(j, j.Alloc.Partition) {
			ended := slot(&l.ended, bucketID)
			*ended = append(*ended, int32(i))
		}
	}
	return l
}

// endedUsage returns the usage of Accounts.Ended[i]. A cycle looks at few buckets, so it needs that of few such jobs.
func (l *Tracker) endedUsage(i int32) *accounting.InUse {
	if l.endedUse[i] == nil {
		j := l.Ended[i]
		l.endedUse[i] = (&jobEnd{Run: Run{Job: j, Alloc: j.Alloc}}).usage(l.now)
	}
	return l.endedUse[i]
}

// Tracker adds the starts of one scheduling cycle to the existing usage and checks jobs against
// the limits. It is not safe for concurrent use.
type Tracker struct {
	*Accounts
	now       job.Time
	started   map[int][]*accounting.InUse // by bucket: starts not yet added to held
	ended     [][]int32                   // by bucket: indexes in Accounts.Ended, which held leaves out
	endedUse  []*accounting.InUse         // see endedUsage
	ends      endIndex
	request   accounting.LimitRequest // buffer of CheckMinimum
	total     accounting.InUse        // usage of all starts
	starts    int
	runs      []Run               // all starts
	sum       amount              // total in compact form
	held      []*accounting.InUse // by bucket, including all starts; nil until first use
	checks    map[*subjectLimits]*checkCache
	headrooms [][]headroom // by scope and Subject.Number
	cache     *Cache
}

// InUse implements accounting.InUseSource.
func (l *Tracker) InUse(h accounting.UsageKey) accounting.InUse { return *l.usageOf(newBucket(h)) }

// SubtreeInUse implements accounting.InUseTotals.
func (l *Tracker) SubtreeInUse(account string) accounting.InUse {
	return *l.usageOf(accountBucket(account))
}

// usageOf returns the current usage of a bucket. Later starts update it in place.
func (l *Tracker) usageOf(h bucket) *accounting.InUse { return l.usageAt(l.cache.bucketID(h)) }

// usageAt is like usageOf for a bucket ID.
func (l *Tracker) usageAt(bucketID int) *accounting.InUse {
	if bucketID < len(l.held) && l.held[bucketID] != nil {
		return l.held[bucketID]
	}
	use := &accounting.InUse{}
	switch h := l.cache.buckets[bucketID]; {
	case bucketID == perJobBucket:
	case h.subtree:
		*use = l.Rules.Registry.SubtreeInUse(l.Uses, h.Account)
	default:
		*use = l.Uses.InUse(h.UsageKey)
	}
	if bucketID < len(l.ended) && len(l.ended[bucketID]) > 0 {
		*use = use.Clone()
		for _, i := range l.ended[bucketID] {
			use.Remove(l.endedUsage(i))
		}
	}
	for _, more := range l.started[bucketID] {
		*use = use.Plus(more)
	}
	*slot(&l.held, bucketID) = use
	return use
}

// LimitsBilling reports whether a subject's billing is limited in a partition. If so, the usage
// passed to CheckMinimum should include the job's billing there, and QuickCheck always fails.
func (l *Tracker) LimitsBilling(p *Subject, partition string) bool {
	return l.limitsForSubject(p, partition).billing
}

// CheckMinimum returns why a subject's job with the given minimum usage cannot start in a
// partition on any nodes, or a zero Refusal.
func (l *Tracker) CheckMinimum(p *Subject, usage *accounting.InUse, partition string, limit job.Minutes) accounting.Refusal {
	c := l.limitsForSubject(p, partition)
	counted := c.onlyLimits() && c.allow(l, usage, limit)
	if counted && c.exact {
		return accounting.Refusal{}
	}
	k := &l.request
	*k = l.subjectRequest(p, partition)
	k.Wall = limit
	k.Want = *usage
	found := l.cacheFor(c, k)
	if want := NewMinUsage(usage); counted && found.budget.covers(&l.sum, &want, limit) {
		return accounting.Refusal{}
	}
	return l.checkCached(found, k)
}

func (l *Tracker) subjectRequest(p *Subject, partition string) accounting.LimitRequest {
	return accounting.LimitRequest{Account: p.Account, User: p.User, QOS: p.QOS, QOSGranted: p.Granted, IsHealthTest: p.IsHealthTest, Partition: partition, Now: l.now}
}

// CheckStart returns why a job may not start with an allocation, or a zero Refusal.
func (l *Tracker) CheckStart(j *job.Job, a *job.Allocation, limit job.Minutes) accounting.Refusal {
	k := l.jobRequest(j, a.Partition, limit)
	k.Want = accounting.EnforcedUse(j.Request, accounting.AllocationInUse(a))
	return l.Rules.CheckStart(l, &k)
}

// MayReserve reports whether a subject's job has a high enough priority to get a backfill
// reservation (MinPrioThreshold).
func (l *Tracker) MayReserve(p *Subject, priority uint32, partition string) bool {
	return uint64(priority) >= l.limitsForSubject(p, partition).minReservePriority
}

// RecordStart adds a started job to the usage.
func (l *Tracker) RecordStart(j *job.Job, a *job.Allocation, limit job.Minutes) {
	use := accounting.AllocationInUse(a).EndingAt(limit.EndAfter(l.now))
	use.Submitted = 0 // already counted at submission
	l.total = l.total.Plus(&use)
	l.starts++
	l.runs = append(l.runs, Run{j, a, limit})
	l.sum.add(&use)
	for _, bucketID := range l.bucketsCharged(j, a.Partition) {
		if bucketID < len(l.held) && l.held[bucketID] != nil {
			*l.held[bucketID] = l.held[bucketID].Plus(&use)
		} else {
			l.started[bucketID] = append(l.started[bucketID], &use)
		}
	}
}

// bucketsCharged returns the IDs of the buckets that a job in a partition is charged to. The
// caller must not modify the slice.
func (l *Tracker) bucketsCharged(j *job.Job, partition string) []int {
	key := subjectKey{account: j.Account, user: j.User(), qos: j.QOS, partition: partition}
	list := l.cache.charged[key]
	if list != nil {
		return list
	}
	for name := range l.ancestors(j.Account) {
		list = append(list, l.cache.bucketID(accountBucket(name)))
	}
	for h := range accounting.UsageKeys(j.Account, j.User(), partition, j.QOS, l.partitionQOS(partition)) {
		list = append(list, l.cache.bucketID(newBucket(h)))
	}
	l.cache.charged[key] = list
	return list
}

// ancestors yields an account and then each account above it.
func (l *Tracker) ancestors(account string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for n := 0; account != "" && n <= len(l.Rules.Registry.Assocs); n++ {
			if !yield(account) {
				return
			}
			a := l.Rules.Registry.Assoc(account, "", "")
			if a == nil {
				return
			}
			account = a.Parent
		}
	}
}

func (l *Tracker) jobRequest(j *job.Job, partition string, limit job.Minutes) accounting.LimitRequest {
	if j.Request.Timing.ByAdmin {
		limit = 0 // an administrator's time limit is exempt from MaxWall
	}
	return accounting.LimitRequest{Account: j.Account, User: j.User(), Partition: partition, QOS: j.QOS, QOSGranted: j.Request.QOSByAdmin,
		IsHealthTest: j.Request.HealthTest != nil, Wall: limit, Now: l.now}
}

// partitionQOS returns the QOS of a partition, or "" if it has none.
func (l *Tracker) partitionQOS(partition string) string {
	if l.Rules.Partitions == nil {
		return ""
	}
	return l.Rules.Partitions.QOSFor(partition)
}
