package accounting

import (
	"iter"
	"math/bits"
)

// levels are who sets limits for one job, the first to be asked first: the QOS of its
// partition, its own QOS (the other way round with OverPartQOS), its association and
// those above it. What one of them limits, none behind it limits again
// (resource_limits of Slurm's documents).
type levels struct {
	registry *Registry
	qos      []*QOS       // without what those before them limit; at most two
	own      *Association // nil: none
	over     overrides
}

// overrides is what QOS limit, in place of associations.
type overrides struct {
	Limits
	factor       Bound // LimitFactor
	jobs, submit bool  // of a user or an account
	first        *QOS
}

// Level is one that sets limits.
type Level struct {
	Limits Limits
	QOS    *QOS         // nil: the level of an association
	Assoc  *Association // nil: that of a QOS
}

// levelsOf finds who sets limits for an ask.
func (r *Rules) levelsOf(k *LimitRequest) levels {
	l := levels{registry: r.Book, own: r.Book.Of(k.Account, k.User, k.Partition)}
	first := r.Book.QOSNamed(r.partQOS(k.Partition))
	second := r.Book.QOSNamed(k.QOS)
	if first == second {
		second = nil
	}
	if second != nil && (first == nil || second.Flags.Has(OverPartQOS)) {
		first, second = second, first
	}
	if first != nil {
		l.qos = append(l.qos, first)
		l.over.add(first)
	}
	if second != nil {
		l.qos = append(l.qos, l.over.without(second))
		l.over.add(second)
	}
	return l
}

// Levels yields the levels of an ask, the limits of each without those that an
// earlier one hides. Max limits of one job and of one association stand in the level
// of the job's own association, wherever above it they were set.
func (r *Rules) Levels(k *LimitRequest) iter.Seq[Level] {
	l := r.levelsOf(k)
	return l.each
}

func (l *levels) each(yield func(Level) bool) {
	for _, q := range l.qos {
		if !yield(Level{Limits: q.Limits, QOS: q}) {
			return
		}
	}
	for a := l.own; a != nil; a = l.registry.Above(a) {
		if !yield(Level{Limits: l.limitsOf(a), Assoc: a}) {
			return
		}
	}
}

// flag tells whether one of the QOS has a flag.
func (l *levels) flag(f QOSFlags) bool {
	for _, q := range l.qos {
		if q.Flags.Has(f) {
			return true
		}
	}
	return false
}

// limitsOf are the limits of an association that no QOS hides. Of those above the
// job's own only Grp limits count: the others are handed down to it.
func (l *levels) limitsOf(a *Association) Limits {
	out := a.Limits
	if a == l.own {
		out = l.registry.Effective(a)
	} else {
		out.MaxJobs = 0
		out.MaxSubmit = 0
		out.MaxWall = 0
		out.MinPrio = 0
		out.MaxTRES = nil
		out.MaxTRESMins = nil
		out.MaxTRESPerNode = nil
	}
	out = l.over.Limits.hide(out)
	if l.over.jobs {
		out.MaxJobs = 0
	}
	if l.over.submit {
		out.MaxSubmit = 0
	}
	if n, ok := l.over.factor.Get(); ok && n > 0 {
		out.GrpTRES, out.MaxTRES = out.GrpTRES.thousandths(n), out.MaxTRES.thousandths(n)
	}
	return out
}

// add notes the limits of a QOS.
func (o *overrides) add(q *QOS) {
	if o.first == nil {
		o.first = q
	}
	l := &q.Limits
	inherit(&o.GrpJobs, l.GrpJobs)
	inherit(&o.GrpSubmit, l.GrpSubmit)
	inherit(&o.MaxWall, l.MaxWall)
	inherit(&o.GrpWall, l.GrpWall)
	inherit(&o.factor, q.LimitFactor)
	o.GrpTRES, o.MaxTRES = o.GrpTRES.or(l.GrpTRES), o.MaxTRES.or(l.MaxTRES)
	o.GrpTRESMins, o.MaxTRESMins = o.GrpTRESMins.or(l.GrpTRESMins), o.MaxTRESMins.or(l.MaxTRESMins)
	o.GrpTRESRunMins, o.MaxTRESPerNode = o.GrpTRESRunMins.or(l.GrpTRESRunMins), o.MaxTRESPerNode.or(l.MaxTRESPerNode)
	o.jobs = o.jobs || q.PerUser.Jobs != 0 || q.PerAccount.Jobs != 0
	o.submit = o.submit || q.PerUser.Submit != 0 || q.PerAccount.Submit != 0
}

// without is the second QOS of a job as the first one, which was added, leaves it.
func (o *overrides) without(q *QOS) *QOS {
	first := o.first
	next := *q
	next.Limits = o.Limits.hide(q.Limits)
	next.PerUser, next.PerAccount = first.PerUser.hide(q.PerUser), first.PerAccount.hide(q.PerAccount)
	next.MinTRES = q.MinTRES.except(first.MinTRES)
	return &next
}

// hide leaves out of other limits what these limit.
func (l *Limits) hide(out Limits) Limits {
	hideBound(&out.GrpJobs, l.GrpJobs)
	hideBound(&out.GrpSubmit, l.GrpSubmit)
	hideBound(&out.MaxWall, l.MaxWall)
	hideBound(&out.GrpWall, l.GrpWall)
	out.GrpTRES, out.MaxTRES = out.GrpTRES.except(l.GrpTRES), out.MaxTRES.except(l.MaxTRES)
	out.GrpTRESMins, out.MaxTRESMins = out.GrpTRESMins.except(l.GrpTRESMins), out.MaxTRESMins.except(l.MaxTRESMins)
	out.GrpTRESRunMins, out.MaxTRESPerNode = out.GrpTRESRunMins.except(l.GrpTRESRunMins), out.MaxTRESPerNode.except(l.MaxTRESPerNode)
	return out
}

func (p *Part) hide(out Part) Part {
	hideBound(&out.Jobs, p.Jobs)
	hideBound(&out.Submit, p.Submit)
	out.TRES, out.TRESRunMins = out.TRES.except(p.TRES), out.TRESRunMins.except(p.TRESRunMins)
	return out
}

func hideBound(b *Bound, by Bound) {
	if by != 0 {
		*b = 0
	}
}

// except is the list without the resources of another one.
func (l Amounts) except(other Amounts) Amounts {
	for _, a := range other {
		if _, ok := l.Get(a.Name); ok {
			l = l.Without(a.Name)
		}
	}
	return l
}

// thousandths is the list with n/1000 of each amount, rounded down.
func (l Amounts) thousandths(n uint64) Amounts {
	out := make(Amounts, len(l))
	for i, a := range l {
		hi, lo := bits.Mul64(a.Count, n)
		out[i] = Amount{a.Name, ^uint64(0)}
		if hi < 1000 {
			out[i].Count, _ = bits.Div64(hi, lo, 1000)
		}
	}
	return out
}
