package limits

import (
	"muster/accounting"
	"muster/job"
)

// counters are all limits that the jobs of one payer have to pass, each with what is
// held of it, which the ledger keeps up with its starts. So whether a job passes is a
// few comparisons; why one does not is asked of accounting, which has the last word.
type counters struct {
	exact bool // there are no limits on resource-minutes, which are judged by accounting alone
	wall  accounting.Bound
	list  []counter
}

// counter is the limits on one count. Those on CPUs and nodes, which all jobs want, are by
// themselves.
type counter struct {
	held              *accounting.Use
	jobs, cpus, nodes accounting.Bound
	others            accounting.Amounts
}

// newCounter is a counter of limits on numbers of jobs and on amounts, which does not know yet what is held.
func newCounter(jobs accounting.Bound, amounts accounting.Amounts) counter {
	c := counter{jobs: jobs}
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
// alone. Whoever keeps a view up to date keeps them as long as book, partitions and
// policy are the same; a plan is the same without.
type Compiled struct {
	book  *accounting.Book
	known map[payerKey]*compiled
	payer []compiledPayer // by number
}

// compiledPayer is what is compiled for a payer that has its number.
type compiledPayer struct {
	*Payer
	*compiled
}

// of is compiledFor for a numbered payer whose limits are the same in all partitions.
func (c *Compiled) of(l *Ledger, p *Payer, k *accounting.Ask) *compiled {
	if p.Number >= len(c.payer) {
		c.payer = append(c.payer, make([]compiledPayer, p.Number+1+len(c.payer))...)
	}
	known := &c.payer[p.Number]
	if known.Payer != p {
		*known = compiledPayer{p, l.compiledFor(payerKey{account: p.Account, user: p.User, qos: p.QOS, granted: p.Granted}, k)}
	}
	return known.compiled
}

// compiled is what accounting says of the jobs of one payer.
type compiled struct {
	stranger  accounting.Refusal // none of them belongs
	exact     bool
	wall      accounting.Bound
	list      []rule
	shared    []accounting.Holder // see Ledger.Shared
	foreseen  uint64              // the least priority with which they get a planned start
	threshold bool                // their fair share may bar them
}

// rule is the limits on what a holder, or an account with all below it, holds.
type rule struct {
	holder  accounting.Holder
	account string // "": what holder holds
	none    bool   // limits on each job by itself
	jobs    accounting.Bound
	amounts accounting.Amounts
	counter counter // of these, for each plan to copy
}

// compiledFor finds what is compiled for an ask, or compiles it.
func (l *Ledger) compiledFor(key payerKey, k *accounting.Ask) *compiled {
	c := l.compiled.known[key]
	if c == nil {
		c = l.compile(k)
		l.compiled.known[key] = c
	}
	return c
}

// compile gathers the limits that accounting.Rules.LimitsAtLeast judges for an ask.
func (l *Ledger) compile(k *accounting.Ask) *compiled {
	c := &compiled{stranger: l.Rules.Member(k), exact: true, foreseen: l.Rules.LeastForeseen(k)}
	if q := l.Rules.Book.QOSNamed(k.QOS); q != nil {
		c.threshold = q.Flags.Has(accounting.EnforceUsageThreshold)
	}
	if !l.Rules.Limits {
		return c
	}
	for v := range l.Rules.Levels(k) {
		c.limits(&v.Limits)
		c.share(&v)
		c.walls(v.Limits.MaxWall)
		c.add(rule{none: true, amounts: v.Limits.MaxTRES})
		if v.QOS != nil {
			c.add(rule{holder: accounting.Holder{Kind: accounting.HeldByQOS, QOS: v.QOS.Name}, jobs: v.Limits.GrpJobs, amounts: v.Limits.GrpTRES})
			c.part(&v.QOS.PerAccount, accounting.Holder{Kind: accounting.HeldByQOSAccount, QOS: v.QOS.Name, Account: k.Account})
			c.part(&v.QOS.PerUser, accounting.Holder{Kind: accounting.HeldByQOSUser, QOS: v.QOS.Name, User: k.User})
			continue
		}
		all := heldOf(v.Assoc)
		for _, jobs := range []accounting.Bound{v.Limits.GrpJobs, v.Limits.MaxJobs} {
			all.jobs, all.amounts = jobs, nil
			c.add(all)
		}
		all.jobs, all.amounts = 0, v.Limits.GrpTRES
		c.add(all)
	}
	return c
}

// part adds the limits of a QOS on a part of its jobs.
func (c *compiled) part(p *accounting.Part, h accounting.Holder) {
	c.add(rule{holder: h, jobs: p.Jobs, amounts: p.TRES})
	c.exact = c.exact && len(p.TRESRunMins) == 0
	if p.Jobs != 0 || len(p.TRES)+len(p.TRESRunMins) > 0 {
		c.shared = append(c.shared, h)
	}
}

// share notes the count of all jobs of a level, if what runs of them is limited.
func (c *compiled) share(v *accounting.Level) {
	l := &v.Limits
	switch {
	case l.GrpJobs == 0 && l.MaxJobs == 0 && l.GrpWall == 0 && len(l.GrpTRES)+len(l.GrpTRESRunMins)+len(l.GrpTRESMins) == 0:
	case v.QOS != nil:
		c.shared = append(c.shared, accounting.Holder{Kind: accounting.HeldByQOS, QOS: v.QOS.Name})
	case v.Assoc.User == "":
		c.shared = append(c.shared, accounting.Holder{Kind: accounting.HeldByAccount, Account: v.Assoc.Account})
	default:
		c.shared = append(c.shared, heldOf(v.Assoc).holder)
	}
}

// heldOf is what all jobs of an association hold: of an account's own, all below.
func heldOf(a *accounting.Association) rule {
	switch {
	case a.User != "" && a.Partition != "":
		return rule{holder: accounting.Holder{Kind: accounting.HeldByPart, Account: a.Account, User: a.User, Partition: a.Partition}}
	case a.User != "":
		return rule{holder: accounting.Holder{Kind: accounting.HeldByAssoc, Account: a.Account, User: a.User}}
	}
	return rule{account: a.Account}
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

// add adds a rule that limits something.
func (c *compiled) add(r rule) {
	if r.jobs != 0 || len(r.amounts) > 0 {
		r.counter = newCounter(r.jobs, r.amounts)
		c.list = append(c.list, r)
	}
}

// countersOf are compiled limits with what is held now.
func (l *Ledger) countersOf(from *compiled) counters {
	c := counters{exact: from.exact, wall: from.wall, list: make([]counter, len(from.list))}
	for i := range from.list {
		r := &from.list[i]
		c.list[i] = r.counter
		switch {
		case r.none:
			c.list[i].held = &l.nothing
		case r.account != "":
			c.list[i].held = l.belowOf(r.account)
		default:
			c.list[i].held = l.heldBy(r.holder)
		}
	}
	return c
}

// mayLast tells whether a job may have a time limit under a bound on it; 0 is one that nothing bounds.
func mayLast(wall accounting.Bound, limit job.Minutes) bool {
	n, bounded := wall.Get()
	return !bounded || limit == 0 || uint64(limit) <= n && limit != job.Unlimited
}

// pass tells whether a job that wants so much passes all of them. What it does not want is
// not judged.
func (c *counters) pass(least *accounting.Use, limit job.Minutes) bool {
	if !mayLast(c.wall, limit) {
		return false
	}
	plain := len(least.Others) == 0 && least.MemoryMB == 0 && least.Billing == 0
	for i := range c.list {
		x := &c.list[i]
		if x.jobs.Passed(x.held.Jobs+1) || least.CPUs > 0 && x.cpus.Passed(x.held.CPUs+least.CPUs) || least.Nodes > 0 && x.nodes.Passed(x.held.Nodes+least.Nodes) {
			return false
		}
		if plain {
			continue
		}
		for _, a := range x.others {
			if want := least.Get(a.Name); want > 0 && x.held.Get(a.Name)+want > a.Count {
				return false
			}
		}
	}
	return true
}
