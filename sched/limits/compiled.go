package limits

import (
	"slices"

	"muster/accounting"
)

// Compiled are the limits that payers have to pass, worked out of the book of accounts
// alone. Whoever keeps a view up to date keeps them as long as partitions, policy and the numbers
// of payers are the same; a plan is the same without.
type Compiled struct {
	registry *accounting.Registry
	known    map[payerKey]*compiled
	scopes   map[string]Scope   // by partition
	payers   [][]compiledPayer  // by scope and number
	counts   map[holder]int     // numbers those whose use was asked for
	holders  []holder           // by these numbers
	addedTo  map[payerKey][]int // see countsOf
}

// Scope stands for partitions in which the same limits hold. 0 are all that have no QOS and no associations of their own.
type Scope int

// holder names a count.
type holder struct {
	accounting.UsageKey
	below bool // of an account: all below it count, too
}

func own(h accounting.UsageKey) holder { return holder{UsageKey: h} }

func accountOf(name string) holder {
	return holder{accounting.UsageKey{Kind: accounting.HeldByAccount, Account: name}, true}
}

// nobody is the count of limits on each job by itself.
const nobody = 0

// reset forgets all that was compiled from another book.
func (c *Compiled) reset(registry *accounting.Registry) {
	*c = Compiled{registry: registry, known: map[payerKey]*compiled{}, scopes: map[string]Scope{}, payers: make([][]compiledPayer, 1),
		counts: map[holder]int{}, holders: make([]holder, nobody+1), addedTo: map[payerKey][]int{}}
}

// countOf is the number of a holder.
func (c *Compiled) countOf(h holder) int {
	n, known := c.counts[h]
	if !known {
		n = len(c.holders)
		c.counts[h] = n
		c.holders = append(c.holders, h)
	}
	return n
}

// ScopeOf is the scope of a partition.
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

// compiledPayer is what is compiled for a payer that has its number.
type compiledPayer struct {
	*Subject
	*compiled
}

// compiledOf is compiledFor for the jobs of a payer in a partition.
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

// at is a place of a list, which grows to have it.
func at[T any](list *[]T, place int) *T {
	if place >= len(*list) {
		*list = append(*list, make([]T, place+1-len(*list))...)
	}
	return &(*list)[place]
}

// compiled is what accounting says of the jobs of one payer.
type compiled struct {
	counters
	threshold bool               // their fair share may bar them
	stranger  accounting.Refusal // none of them belongs
	foreseen  uint64             // the least priority with which they get a planned start
	shared    []int              // see Ledger.Shared
	timed     []string           // resources whose minutes are limited
}

// admits tells whether limits are all that these jobs have to pass.
func (c *compiled) admits() bool { return !c.threshold && !c.stranger.Is() }

// compiledFor finds what is compiled for an ask, or compiles it.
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

// compile gathers the limits that accounting.Rules.LimitsAtLeast judges for an ask.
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

// holderOf names the count of all jobs of a level.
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

// level adds the limits that both QOS and associations have. all is the count of all their jobs.
func (c *compiled) level(l *accounting.Limits, all int) {
	c.wall = tighter(c.wall, l.MaxWall)
	c.add(nobody, 0, l.MaxTRES)
	c.add(all, l.GrpJobs, l.GrpTRES)
	c.exact = c.exact && l.GrpWall == 0
	c.minutes(slices.Concat(l.GrpTRESMins, l.MaxTRESMins, l.GrpTRESRunMins))
	if l.GrpJobs != 0 || l.MaxJobs != 0 || l.GrpWall != 0 || len(l.GrpTRES)+len(l.GrpTRESRunMins)+len(l.GrpTRESMins) > 0 {
		c.shared = append(c.shared, all)
	}
}

// part adds the limits of a QOS on a part of its jobs.
func (c *compiled) part(p *accounting.Part, count int) {
	c.add(count, p.Jobs, p.TRES)
	c.minutes(p.TRESRunMins)
	if p.Jobs != 0 || len(p.TRES)+len(p.TRESRunMins) > 0 {
		c.shared = append(c.shared, count)
	}
}

// minutes notes limits that are not made into counters.
func (c *compiled) minutes(limits accounting.Amounts) {
	for _, a := range limits {
		c.exact = false
		c.timed = append(c.timed, a.Name)
	}
}

// add adds the limits on a count, if there are any.
func (c *compiled) add(count int, jobs accounting.Bound, amounts accounting.Amounts) {
	if jobs != 0 || len(amounts) > 0 {
		c.list = append(c.list, newCounter(count, jobs, amounts))
	}
}
