package limits

import (
	"slices"

	"muster/accounting"
)

// Cache holds each subject's limits, compiled from the accounting registry. It can be reused
// across cycles while the partitions, policy and subject numbers are unchanged, and does not
// affect the result. The zero value is ready to use.
type Compiled struct {
	registry *accounting.Registry
	known    map[payerKey]*compiled
	scopes   map[string]Scope   // by partition name
	payers   [][]compiledPayer  // by scope and Subject.Number
	counts   map[holder]int     // bucket numbers, assigned on first use
	holders  []holder           // inverse of bucketIDs
	addedTo  map[payerKey][]int // cache of bucketsCharged
}

// Scope identifies a set of partitions with identical limits. Scope 0 holds all partitions that
// have no QOS and no partition-specific associations.
type Scope int

// bucket identifies a usage total that limits apply to, such as that of one user in one QOS.
type holder struct {
	accounting.UsageKey
	below bool // for an account: include all subaccounts
}

func own(h accounting.UsageKey) holder { return holder{UsageKey: h} }

func accountOf(name string) holder {
	return holder{accounting.UsageKey{Kind: accounting.HeldByAccount, Account: name}, true}
}

// perJobBucket is the always empty bucket of limits that apply to each job individually.
const nobody = 0

// reset empties the cache and binds it to a registry.
func (c *Compiled) reset(registry *accounting.Registry) {
	*c = Compiled{registry: registry, known: map[payerKey]*compiled{}, scopes: map[string]Scope{}, payers: make([][]compiledPayer, 1),
		counts: map[holder]int{}, holders: make([]holder, nobody+1), addedTo: map[payerKey][]int{}}
}

// bucketID returns the number of a bucket, assigning one on first use.
func (c *Compiled) countOf(h holder) int {
	n, known := c.counts[h]
	if !known {
		n = len(c.holders)
		c.counts[h] = n
		c.holders = append(c.holders, h)
	}
	return n
}

// ScopeOf returns the scope of a partition.
func (l *Tracker) ScopeOf(partition string) Scope {
	c := l.compiled
	scope, known := c.scopes[partition]
	if known {
		return scope
	}
	if l.partQOS(partition) != "" || slices.ContainsFunc(c.registry.Assocs, func(a *accounting.Association) bool { return a.Partition == partition }) {
		scope = Scope(len(c.payers))
		c.payers = append(c.payers, nil)
	}
	c.scopes[partition] = scope
	return scope
}

// numberedSubject is a cache slot for the limits of a numbered subject.
type compiledPayer struct {
	*Subject
	*compiled
}

// limitsForSubject returns the compiled limits of a subject in a partition.
func (l *Tracker) compiledOf(p *Subject, partition string) *compiled {
	scope := l.ScopeOf(partition)
	known := at(&l.compiled.payers[scope], p.Number)
	if known.Subject == p {
		return known.compiled
	}
	k := l.askFor(p, partition)
	found := l.compiledFor(&k)
	if p.Number != 0 {
		*known = compiledPayer{p, found}
	}
	return found
}

// slot returns a pointer to the element at index, growing the slice if necessary.
func at[T any](list *[]T, place int) *T {
	if place >= len(*list) {
		*list = append(*list, make([]T, place+1-len(*list))...)
	}
	return &(*list)[place]
}

// subjectLimits are the compiled limits of one subject in one scope.
type compiled struct {
	counters
	threshold bool               // the QOS has EnforceUsageThreshold
	stranger  accounting.Refusal // set if the subject has no valid association
	foreseen  uint64             // minimum priority for a backfill reservation
	shared    []int              // see Tracker.SharedBuckets
	timed     []string           // TRES whose resource-minutes are limited
}

// onlyLimits reports whether limits are the only checks that the subject's jobs must pass.
func (c *compiled) admits() bool { return !c.threshold && !c.stranger.Is() }

// limitsForRequest returns the compiled limits that apply to a request, compiling them on first
// use.
func (l *Tracker) compiledFor(k *accounting.LimitRequest) *compiled {
	key := payerKey{account: k.Account, user: k.User, qos: k.QOS, granted: k.Granted}
	if l.ScopeOf(k.Partition) != 0 {
		key.partition = k.Partition
	}
	c := l.compiled.known[key]
	if c == nil {
		c = l.compile(k)
		l.compiled.known[key] = c
	}
	return c
}

// compile collects the limits that accounting.Rules evaluates for a request.
func (l *Tracker) compile(k *accounting.LimitRequest) *compiled {
	c := &compiled{stranger: l.Rules.Member(k), counters: counters{exact: true}, foreseen: l.Rules.LeastForeseen(k)}
	if q := l.Rules.Book.QOSNamed(k.QOS); q != nil {
		c.threshold = q.Flags.Has(accounting.EnforceUsageThreshold)
	}
	if !l.Rules.Limits {
		return c
	}
	for v := range l.Rules.Levels(k) {
		all := l.compiled.countOf(holderOf(&v))
		c.level(&v.Limits, all)
		if v.QOS == nil {
			c.add(all, v.Limits.MaxJobs, nil)
			continue
		}
		c.part(&v.QOS.PerAccount, l.compiled.countOf(own(accounting.UsageKey{Kind: accounting.HeldByQOSAccount, QOS: v.QOS.Name, Account: k.Account})))
		c.part(&v.QOS.PerUser, l.compiled.countOf(own(accounting.UsageKey{Kind: accounting.HeldByQOSUser, QOS: v.QOS.Name, User: k.User})))
	}
	return c
}

// levelBucket returns the bucket of all jobs under an association or QOS.
func holderOf(v *accounting.Level) holder {
	switch a := v.Assoc; {
	case v.QOS != nil:
		return own(accounting.UsageKey{Kind: accounting.HeldByQOS, QOS: v.QOS.Name})
	case a.User == "":
		return accountOf(a.Account)
	case a.Partition != "":
		return own(accounting.UsageKey{Kind: accounting.HeldByPart, Account: a.Account, User: a.User, Partition: a.Partition})
	default:
		return own(accounting.UsageKey{Kind: accounting.HeldByAssoc, Account: a.Account, User: a.User})
	}
}

// addLevel adds the limits that associations and QOS have in common. all is the bucket of the
// level's jobs.
func (c *compiled) level(l *accounting.Limits, all int) {
	c.wall = tighter(c.wall, l.MaxWall)
	c.add(nobody, 0, l.MaxTRES)
	c.add(all, l.GrpJobs, l.GrpTRES)
	c.exact = c.exact && l.GrpWall == 0
	c.minutes(slices.Concat(l.GrpTRESMins, l.MaxTRESMins, l.GrpTRESRunMins))
	limitsJobs := l.GrpJobs != 0 || l.MaxJobs != 0 || l.GrpWall != 0
	if limitsJobs || len(l.GrpTRES)+len(l.GrpTRESRunMins)+len(l.GrpTRESMins) > 0 {
		c.shared = append(c.shared, all)
	}
}

// addQOSPart adds a QOS's per-user or per-account limits.
func (c *compiled) part(p *accounting.Part, count int) {
	c.add(count, p.Jobs, p.TRES)
	c.minutes(p.TRESRunMins)
	if p.Jobs != 0 || len(p.TRES)+len(p.TRESRunMins) > 0 {
		c.shared = append(c.shared, count)
	}
}

// addMinuteLimits records limits on resource-minutes, which counters cannot express.
func (c *compiled) minutes(limits accounting.Amounts) {
	for _, a := range limits {
		c.exact = false
		c.timed = append(c.timed, a.Name)
	}
}

// addCounter adds a counter for a bucket if it has any limits.
func (c *compiled) add(count int, jobs accounting.Bound, amounts accounting.Amounts) {
	if jobs != 0 || len(amounts) > 0 {
		c.list = append(c.list, newCounter(count, jobs, amounts))
	}
}
