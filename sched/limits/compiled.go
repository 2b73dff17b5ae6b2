package limits

import (
	"slices"

	"muster/accounting"
)

// Cache holds each subject's limits, compiled from the accounting registry. It can be reused
// across cycles while the partitions, policy and subject numbers are unchanged, and does not
// affect the result. The zero value is ready to use.
type Cache struct {
	registry  *accounting.Registry
	bySubject map[subjectKey]*subjectLimits
	scopes    map[string]Scope     // by partition name
	byNumber  [][]numberedSubject  // by scope and Subject.Number
	bucketIDs map[bucket]int       // bucket numbers, assigned on first use
	buckets   []bucket             // inverse of bucketIDs
	charged   map[subjectKey][]int // cache of bucketsCharged
}

// Scope identifies a set of partitions with identical limits. Scope 0 holds all partitions that
// have no QOS and no partition-specific associations.
type Scope int

// bucket identifies a usage total that limits apply to, such as that of one user in one QOS.
type bucket struct {
	accounting.UsageKey
	subtree bool // for an account: include all subaccounts
}

func newBucket(h accounting.UsageKey) bucket { return bucket{UsageKey: h} }

func accountBucket(name string) bucket {
	return bucket{accounting.UsageKey{Kind: accounting.HeldByAccount, Account: name}, true}
}

// perJobBucket is the always empty bucket of limits that apply to each job individually.
const perJobBucket = 0

// reset empties the cache and binds it to a registry.
func (c *Cache) reset(registry *accounting.Registry) {
	*c = Cache{registry: registry, bySubject: map[subjectKey]*subjectLimits{}, scopes: map[string]Scope{}, byNumber: make([][]numberedSubject, 1),
		bucketIDs: map[bucket]int{}, buckets: make([]bucket, perJobBucket+1), charged: map[subjectKey][]int{}}
}

// bucketID returns the number of a bucket, assigning one on first use.
func (c *Cache) bucketID(h bucket) int {
	n, known := c.bucketIDs[h]
	if !known {
		n = len(c.buckets)
		c.bucketIDs[h] = n
		c.buckets = append(c.buckets, h)
	}
	return n
}

// ScopeOf returns the scope of a partition.
func (l *Tracker) ScopeOf(partition string) Scope {
	c := l.cache
	scope, known := c.scopes[partition]
	if known {
		return scope
	}
	if l.partitionQOS(partition) != "" || slices.ContainsFunc(c.registry.Assocs, func(a *accounting.Association) bool { return a.Partition == partition }) {
		scope = Scope(len(c.byNumber))
		c.byNumber = append(c.byNumber, nil)
	}
	c.scopes[partition] = scope
	return scope
}

// numberedSubject is a cache slot for the limits of a numbered subject.
type numberedSubject struct {
	*Subject
	*subjectLimits
}

// limitsForSubject returns the compiled limits of a subject in a partition.
func (l *Tracker) limitsForSubject(p *Subject, partition string) *subjectLimits {
	scope := l.ScopeOf(partition)
	known := slot(&l.cache.byNumber[scope], p.Number)
	if known.Subject == p {
		return known.subjectLimits
	}
	k := l.subjectRequest(p, partition)
	found := l.limitsForRequest(&k)
	if p.Number != 0 {
		*known = numberedSubject{p, found}
	}
	return found
}

// slot returns a pointer to the element at index, growing the slice if necessary.
func slot[T any](list *[]T, index int) *T {
	if index >= len(*list) {
		*list = append(*list, make([]T, index+1-len(*list))...)
	}
	return &(*list)[index]
}

// subjectLimits are the compiled limits of one subject in one scope.
type subjectLimits struct {
	counters
	threshold          bool               // the QOS has EnforceUsageThreshold
	noAssociation      accounting.Refusal // set if the subject has no valid association
	minReservePriority uint64             // minimum priority for a backfill reservation
	shared             []int              // see Tracker.SharedBuckets
	timed              []string           // TRES whose resource-minutes are limited
	billing            bool               // billing or billing-minutes are limited
}

// onlyLimits reports whether limits are the only checks that the subject's jobs must pass.
func (c *subjectLimits) onlyLimits() bool { return !c.threshold && !c.noAssociation.Refused() }

// limitsForRequest returns the compiled limits that apply to a request, compiling them on first
// use.
func (l *Tracker) limitsForRequest(k *accounting.LimitRequest) *subjectLimits {
	key := subjectKey{account: k.Account, user: k.User, qos: k.QOS, granted: k.QOSGranted, isHealthTest: k.IsHealthTest}
	if l.ScopeOf(k.Partition) != 0 {
		key.partition = k.Partition
	}
	c := l.cache.bySubject[key]
	if c == nil {
		c = l.compile(k)
		l.cache.bySubject[key] = c
	}
	return c
}

// compile collects the limits that accounting.Rules evaluates for a request.
func (l *Tracker) compile(k *accounting.LimitRequest) *subjectLimits {
	c := &subjectLimits{noAssociation: l.Rules.CheckAccess(k), counters: counters{exact: true}, minReservePriority: l.Rules.MinPrioThreshold(k)}
	if q := l.Rules.Registry.LookupQOS(k.QOS); q != nil {
		c.threshold = q.Flags.Has(accounting.EnforceUsageThreshold)
	}
	if !l.Rules.Limits {
		return c
	}
	for v := range l.Rules.Levels(k) {
		all := l.cache.bucketID(levelBucket(&v))
		c.addLevel(&v.Limits, all)
		if v.QOS == nil {
			c.addCounter(all, v.Limits.MaxJobs, nil)
			continue
		}
		c.addQOSPart(&v.QOS.PerAccount, l.cache.bucketID(newBucket(accounting.UsageKey{Kind: accounting.HeldByQOSAccount, QOS: v.QOS.Name, Account: k.Account})))
		c.addQOSPart(&v.QOS.PerUser, l.cache.bucketID(newBucket(accounting.UsageKey{Kind: accounting.HeldByQOSUser, QOS: v.QOS.Name, User: k.User})))
	}
	return c
}

// levelBucket returns the bucket of all jobs under an association or QOS.
func levelBucket(v *accounting.Level) bucket {
	switch a := v.Assoc; {
	case v.QOS != nil:
		return newBucket(accounting.UsageKey{Kind: accounting.HeldByQOS, QOS: v.QOS.Name})
	case a.User == "":
		return accountBucket(a.Account)
	case a.Partition != "":
		return newBucket(accounting.UsageKey{Kind: accounting.HeldByPartition, Account: a.Account, User: a.User, Partition: a.Partition})
	default:
		return newBucket(accounting.UsageKey{Kind: accounting.HeldByAssoc, Account: a.Account, User: a.User})
	}
}

// addLevel adds the limits that associations and QOS have in common. all is the bucket of the
// level's jobs.
func (c *subjectLimits) addLevel(l *accounting.Limits, all int) {
	c.wall = tighter(c.wall, l.MaxWall)
	c.addCounter(perJobBucket, 0, l.MaxTRES)
	c.addCounter(all, l.GrpJobs, l.GrpTRES)
	c.exact = c.exact && l.GrpWall == 0
	c.addMinuteLimits(slices.Concat(l.GrpTRESMins, l.MaxTRESMins, l.GrpTRESRunMins, l.Budget))
	limitsJobs := l.GrpJobs != 0 || l.MaxJobs != 0 || l.GrpWall != 0
	if limitsJobs || len(l.GrpTRES)+len(l.GrpTRESRunMins)+len(l.GrpTRESMins)+len(l.Budget) > 0 {
		c.shared = append(c.shared, all)
	}
}

// addQOSPart adds a QOS's per-user or per-account limits.
func (c *subjectLimits) addQOSPart(p *accounting.MemberLimits, bucketID int) {
	c.addCounter(bucketID, p.Jobs, p.TRES)
	c.addMinuteLimits(p.TRESRunMins)
	if p.Jobs != 0 || len(p.TRES)+len(p.TRESRunMins) > 0 {
		c.shared = append(c.shared, bucketID)
	}
}

// addMinuteLimits records limits on resource-minutes, which counters cannot express.
func (c *subjectLimits) addMinuteLimits(limits accounting.TRESList) {
	for _, a := range limits {
		c.exact = false
		c.timed = append(c.timed, a.Name)
		c.billing = c.billing || a.Name == "billing"
	}
}

// addCounter adds a counter for a bucket if it has any limits.
func (c *subjectLimits) addCounter(bucketID int, jobs accounting.Bound, amounts accounting.TRESList) {
	if _, limited := amounts.Get("billing"); limited {
		c.billing = true
	}
	if jobs != 0 || len(amounts) > 0 {
		c.list = append(c.list, newCounter(bucketID, jobs, amounts))
	}
}
