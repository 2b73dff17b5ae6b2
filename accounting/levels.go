package accounting

import (
	"iter"
	"math/bits"
)

// levels lists the sources of limits for one job in order of precedence: the partition QOS, the
// job's QOS (swapped with OverPartQOS), the job's association, and its ancestors. A limit set at
// one level overrides the same limit at all later ones (Slurm's resource_limits document).
type levels struct {
	registry  *Registry
	qos       []*QOS       // at most two, with overridden limits removed
	assoc     *Association // the job's association, or nil
	overrides overrides
}

// overrides collects the QOS limits that override those of associations.
type overrides struct {
	limits       Limits
	factor       Bound // LimitFactor
	jobs, submit bool  // a per-user or per-account job or submit limit is set
	first        *QOS
}

// Level is one QOS or association together with the limits that it imposes on a job.
type Level struct {
	Limits Limits
	QOS    *QOS         // nil for an association level
	Assoc  *Association // nil for a QOS level
}

// levelsFor returns the levels that apply to req.
func (r *Rules) levelsFor(req *LimitRequest) levels {
	l := levels{registry: r.Registry, assoc: r.assocFor(req)}
	first := r.Registry.LookupQOS(r.partitionQOS(req.Partition))
	second := r.Registry.LookupQOS(req.QOS)
	if first == second {
		second = nil
	}
	if second != nil && (first == nil || second.Flags.Has(OverPartQOS)) {
		first, second = second, first
	}
	if first != nil {
		l.qos = append(l.qos, first)
		l.overrides.add(first)
	}
	if second != nil {
		l.qos = append(l.qos, l.overrides.maskQOS(second))
		l.overrides.add(second)
	}
	return l
}

// Levels yields the levels that apply to req, each without the limits that an earlier level
// overrides. Inherited Max limits appear at the level of the job's association, whichever ancestor
// set them.
func (r *Rules) Levels(req *LimitRequest) iter.Seq[Level] {
	l := r.levelsFor(req)
	return l.each
}

func (l *levels) each(yield func(Level) bool) {
	for _, q := range l.qos {
		if !yield(Level{Limits: q.Limits, QOS: q}) {
			return
		}
	}
	for a := l.assoc; a != nil; a = l.registry.ParentAssoc(a) {
		if !yield(Level{Limits: l.assocLimits(a), Assoc: a}) {
			return
		}
	}
}

// hasFlag reports whether either QOS has the flag.
func (l *levels) hasFlag(f QOSFlags) bool {
	for _, q := range l.qos {
		if q.Flags.Has(f) {
			return true
		}
	}
	return false
}

// assocLimits returns the limits of an association that no QOS overrides. Ancestors contribute
// only Grp limits; the job's association inherits their others.
func (l *levels) assocLimits(a *Association) Limits {
	out := a.Limits
	if a == l.assoc {
		out = l.registry.EffectiveLimits(a)
	} else {
		out.MaxJobs = 0
		out.MaxSubmit = 0
		out.MaxWall = 0
		out.MinPrio = 0
		out.MaxTRES = nil
		out.MaxTRESMins = nil
		out.MaxTRESPerNode = nil
	}
	out = l.overrides.limits.mask(out)
	if l.overrides.jobs {
		out.MaxJobs = 0
	}
	if l.overrides.submit {
		out.MaxSubmit = 0
	}
	if n, ok := l.overrides.factor.Get(); ok && n > 0 {
		out.GrpTRES = out.GrpTRES.mulThousandths(n)
		out.MaxTRES = out.MaxTRES.mulThousandths(n)
	}
	return out
}

// add records the limits of a QOS.
func (o *overrides) add(q *QOS) {
	if o.first == nil {
		o.first = q
	}
	l := &q.Limits
	inherit(&o.limits.GrpJobs, l.GrpJobs)
	inherit(&o.limits.GrpSubmit, l.GrpSubmit)
	inherit(&o.limits.MaxWall, l.MaxWall)
	inherit(&o.limits.GrpWall, l.GrpWall)
	inherit(&o.factor, q.LimitFactor)
	o.limits.GrpTRES = o.limits.GrpTRES.withDefaults(l.GrpTRES)
	o.limits.MaxTRES = o.limits.MaxTRES.withDefaults(l.MaxTRES)
	o.limits.GrpTRESMins = o.limits.GrpTRESMins.withDefaults(l.GrpTRESMins)
	o.limits.MaxTRESMins = o.limits.MaxTRESMins.withDefaults(l.MaxTRESMins)
	o.limits.GrpTRESRunMins = o.limits.GrpTRESRunMins.withDefaults(l.GrpTRESRunMins)
	o.limits.MaxTRESPerNode = o.limits.MaxTRESPerNode.withDefaults(l.MaxTRESPerNode)
	o.jobs = o.jobs || q.PerUser.Jobs != 0 || q.PerAccount.Jobs != 0
	o.submit = o.submit || q.PerUser.Submit != 0 || q.PerAccount.Submit != 0
}

// maskQOS returns a copy of the job's second QOS without the limits that the first one sets. The
// first must already have been added.
func (o *overrides) maskQOS(q *QOS) *QOS {
	first := o.first
	next := *q
	next.Limits = o.limits.mask(q.Limits)
	next.PerUser = first.PerUser.mask(q.PerUser)
	next.PerAccount = first.PerAccount.mask(q.PerAccount)
	next.MinTRES = q.MinTRES.except(first.MinTRES)
	return &next
}

// mask returns out without the limits that l sets.
func (l *Limits) mask(out Limits) Limits {
	maskBound(&out.GrpJobs, l.GrpJobs)
	maskBound(&out.GrpSubmit, l.GrpSubmit)
	maskBound(&out.MaxWall, l.MaxWall)
	maskBound(&out.GrpWall, l.GrpWall)
	out.GrpTRES = out.GrpTRES.except(l.GrpTRES)
	out.MaxTRES = out.MaxTRES.except(l.MaxTRES)
	out.GrpTRESMins = out.GrpTRESMins.except(l.GrpTRESMins)
	out.MaxTRESMins = out.MaxTRESMins.except(l.MaxTRESMins)
	out.GrpTRESRunMins = out.GrpTRESRunMins.except(l.GrpTRESRunMins)
	out.MaxTRESPerNode = out.MaxTRESPerNode.except(l.MaxTRESPerNode)
	return out
}

func (p *MemberLimits) mask(out MemberLimits) MemberLimits {
	maskBound(&out.Jobs, p.Jobs)
	maskBound(&out.Submit, p.Submit)
	out.TRES = out.TRES.except(p.TRES)
	out.TRESRunMins = out.TRESRunMins.except(p.TRESRunMins)
	return out
}

func maskBound(b *Bound, by Bound) {
	if by != 0 {
		*b = 0
	}
}

// except returns l without the TRES that occur in other.
func (l TRESList) except(other TRESList) TRESList {
	for _, a := range other {
		if _, ok := l.Get(a.Name); ok {
			l = l.Without(a.Name)
		}
	}
	return l
}

// mulThousandths returns l with each count multiplied by n/1000, rounded down.
func (l TRESList) mulThousandths(n uint64) TRESList {
	out := make(TRESList, len(l))
	for i, a := range l {
		hi, lo := bits.Mul64(a.Count, n)
		out[i] = TRESCount{a.Name, ^uint64(0)}
		if hi < 1000 {
			out[i].Count, _ = bits.Div64(hi, lo, 1000)
		}
	}
	return out
}
