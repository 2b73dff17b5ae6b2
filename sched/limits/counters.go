package limits

import (
	"muster/accounting"
	"muster/job"
	"slices"
)

// counters are all limits that the jobs of one payer have to pass. The ledger keeps what is
// held of each up with its starts. So whether a job passes is a
// few comparisons; why one does not is asked of accounting, which has the last word.
type counters struct {
	exact bool // there are no limits on resource-minutes, which are judged by accounting alone
	wall  accounting.Bound
	list  []counter
}

// counter is the limits on one count. Those on CPUs and nodes, which all jobs want, are by
// themselves.
type counter struct {
	count             int // see Compiled.counts
	jobs, cpus, nodes accounting.Bound
	others            accounting.Amounts
}

// newCounter is a counter of limits on numbers of jobs and on amounts.
func newCounter(count int, jobs accounting.Bound, amounts accounting.Amounts) counter {
	c := counter{count: count, jobs: jobs}
	for _, a := range amounts {
		switch a.Name {
		case "cpu":
			c.cpus = accounting.AtMost(a.Count)
		case "node":
			c.nodes = accounting.AtMost(a.Count)
		default:
			c.others = append(c.others, a)
		}
	}
	return c
}

// Compiled are the limits that payers have to pass, worked out of the book of accounts
// alone. Whoever keeps a view up to date keeps them as long as partitions, policy and the numbers
// of payers are the same; a plan is the same without.
type Compiled struct {
	book  *accounting.Book
	known map[payerKey]*compiled
	payer []compiledPayer // by number
	// counts numbers the holders whose use was asked for. That of an account stands for all below it, too.
	counts      map[accounting.Holder]int
	holders     []accounting.Holder // by these numbers
	byPartition bool                // some associations are for one partition
}

// nobody is the count of limits on each job by itself.
const nobody = 0

// reset forgets all that was compiled from another book.
func (c *Compiled) reset(book *accounting.Book) {
	*c = Compiled{book: book, known: map[payerKey]*compiled{}, counts: map[accounting.Holder]int{}, holders: make([]accounting.Holder, nobody+1)}
	c.byPartition = slices.ContainsFunc(book.Assocs, func(a *accounting.Association) bool { return a.Partition != "" })
}

// countOf is the number of a holder.
func (c *Compiled) countOf(h accounting.Holder) int {
	n, known := c.counts[h]
	if !known {
		n = len(c.holders)
		c.counts[h], c.holders = n, append(c.holders, h)
	}
	return n
}

// compiledPayer is what is compiled for a payer that has its number.
type compiledPayer struct {
	*Payer
	*compiled
}

// compiledOf is compiledFor for the jobs of a payer in a partition.
func (l *Ledger) compiledOf(p *Payer, partition string) *compiled {
	c, numbered := l.compiled, p.Number != 0 && !l.byPartition
	if numbered && p.Number < len(c.payer) && c.payer[p.Number].Payer == p {
		return c.payer[p.Number].compiled
	}
	k := l.askFor(p, partition)
	found := l.compiledFor(&k)
	if numbered {
		*at(&c.payer, p.Number) = compiledPayer{p, found}
		*at(&l.byNumber, p.Number) = found.slack()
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
	stranger accounting.Refusal // none of them belongs
	counters
	shared    []accounting.Holder // see Ledger.Shared
	foreseen  uint64              // the least priority with which they get a planned start
	threshold bool                // their fair share may bar them
}

// suffices tells whether the counters are all that these jobs have to pass.
func (c *compiled) suffices() bool { return c.exact && !c.threshold && !c.stranger.Is() }

// slack is that of these jobs before anything is counted.
func (c *compiled) slack() slack {
	if c == nil || !c.suffices() {
		return slack{}
	}
	return slack{counters: &c.counters, wall: c.wall}
}

// compiledFor finds what is compiled for an ask, or compiles it.
func (l *Ledger) compiledFor(k *accounting.Ask) *compiled {
	key := payerKey{account: k.Account, user: k.User, qos: k.QOS, granted: k.Granted}
	if l.byPartition {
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
func (l *Ledger) compile(k *accounting.Ask) *compiled {
	c := &compiled{stranger: l.Rules.Member(k), counters: counters{exact: true}, foreseen: l.Rules.LeastForeseen(k)}
	if q := l.Rules.Book.QOSNamed(k.QOS); q != nil {
		c.threshold = q.Flags.Has(accounting.EnforceUsageThreshold)
	}
	if !l.Rules.Limits {
		return c
	}
	for v := range l.Rules.Levels(k) {
		c.limits(&v.Limits)
		c.walls(v.Limits.MaxWall)
		if len(v.Limits.MaxTRES) > 0 {
			c.list = append(c.list, newCounter(nobody, 0, v.Limits.MaxTRES))
		}
		all := holderOf(&v)
		c.share(&v.Limits, all)
		c.add(l.compiled, all, v.Limits.GrpJobs, v.Limits.GrpTRES)
		if v.QOS == nil {
			c.add(l.compiled, all, v.Limits.MaxJobs, nil)
			continue
		}
		c.part(l.compiled, &v.QOS.PerAccount, accounting.Holder{Kind: accounting.HeldByQOSAccount, QOS: v.QOS.Name, Account: k.Account})
		c.part(l.compiled, &v.QOS.PerUser, accounting.Holder{Kind: accounting.HeldByQOSUser, QOS: v.QOS.Name, User: k.User})
	}
	return c
}

// part adds the limits of a QOS on a part of its jobs.
func (c *compiled) part(in *Compiled, p *accounting.Part, h accounting.Holder) {
	c.add(in, h, p.Jobs, p.TRES)
	c.exact = c.exact && len(p.TRESRunMins) == 0
	if p.Jobs != 0 || len(p.TRES)+len(p.TRESRunMins) > 0 {
		c.shared = append(c.shared, h)
	}
}

// share notes the count of all jobs of a level, if what runs of them is limited.
func (c *compiled) share(l *accounting.Limits, all accounting.Holder) {
	if l.GrpJobs != 0 || l.MaxJobs != 0 || l.GrpWall != 0 || len(l.GrpTRES)+len(l.GrpTRESRunMins)+len(l.GrpTRESMins) > 0 {
		c.shared = append(c.shared, all)
	}
}

// holderOf names the count of all jobs of a level.
func holderOf(v *accounting.Level) accounting.Holder {
	switch a := v.Assoc; {
	case v.QOS != nil:
		return accounting.Holder{Kind: accounting.HeldByQOS, QOS: v.QOS.Name}
	case a.User == "":
		return accountOf(a.Account)
	case a.Partition != "":
		return accounting.Holder{Kind: accounting.HeldByPart, Account: a.Account, User: a.User, Partition: a.Partition}
	default:
		return accounting.Holder{Kind: accounting.HeldByAssoc, Account: a.Account, User: a.User}
	}
}

func accountOf(name string) accounting.Holder {
	return accounting.Holder{Kind: accounting.HeldByAccount, Account: name}
}

// limits notes limits that are not made into counters.
func (c *compiled) limits(l *accounting.Limits) {
	if l.GrpWall != 0 || len(l.GrpTRESMins) > 0 || len(l.MaxTRESMins) > 0 || len(l.GrpTRESRunMins) > 0 {
		c.exact = false
	}
}

// walls notes a limit on the time limit of a job.
func (c *compiled) walls(b accounting.Bound) {
	if n, ok := b.Get(); ok {
		if least, set := c.wall.Get(); !set || n < least {
			c.wall = b
		}
	}
}

// add adds the limits on what a holder holds, if there are any.
func (c *compiled) add(in *Compiled, h accounting.Holder, jobs accounting.Bound, amounts accounting.Amounts) {
	if jobs != 0 || len(amounts) > 0 {
		c.list = append(c.list, newCounter(in.countOf(h), jobs, amounts))
	}
}

// mayLast tells whether a job may have a time limit under a bound on it; 0 is one that nothing bounds.
func mayLast(wall accounting.Bound, limit job.Minutes) bool {
	n, bounded := wall.Get()
	return !bounded || limit == 0 || uint64(limit) <= n && limit != job.Unlimited
}

// pass tells whether a job that wants so much passes all of them. What it does not want is
// not judged.
func (c *counters) pass(l *Ledger, least *accounting.Use, limit job.Minutes) bool {
	if !mayLast(c.wall, limit) {
		return false
	}
	plain := len(least.Others) == 0 && least.MemoryMB == 0 && least.Billing == 0
	for i := range c.list {
		x := &c.list[i]
		held := l.heldOf(x.count)
		if x.jobs.Passed(held.Jobs+1) || least.CPUs > 0 && x.cpus.Passed(held.CPUs+least.CPUs) || least.Nodes > 0 && x.nodes.Passed(held.Nodes+least.Nodes) {
			return false
		}
		if plain {
			continue
		}
		for _, a := range x.others {
			if want := least.Get(a.Name); want > 0 && held.Get(a.Name)+want > a.Count {
				return false
			}
		}
	}
	return true
}
