package accounting

import (
	"cmp"
	"slices"
	"strings"
)

// An association inherits each per-job and per-user limit that it does not set from its nearest
// ancestor that does (sacctmgr(1), GENERAL SPECIFICATIONS FOR ASSOCIATION BASED ENTITIES). Grp
// limits cover a whole subtree and are not inherited.

// EffectiveLimits returns the limits of an association, including inherited ones.
func (r *Registry) EffectiveLimits(a *Association) Limits {
	l := a.Limits
	for parent := r.ParentAssoc(a); parent != nil; parent = r.ParentAssoc(parent) {
		inherit(&l.MaxJobs, parent.Limits.MaxJobs)
		inherit(&l.MaxSubmit, parent.Limits.MaxSubmit)
		inherit(&l.MaxWall, parent.Limits.MaxWall)
		inherit(&l.MinPrio, parent.Limits.MinPrio)
		inherit(&l.MaxJobsAccrue, parent.Limits.MaxJobsAccrue)
		l.MaxTRES = l.MaxTRES.withDefaults(parent.Limits.MaxTRES)
		l.MaxTRESMins = l.MaxTRESMins.withDefaults(parent.Limits.MaxTRESMins)
		l.MaxTRESPerNode = l.MaxTRESPerNode.withDefaults(parent.Limits.MaxTRESPerNode)
	}
	return l
}

// Effective returns a copy of an association with the limits, priority, QOS list and default QOS
// that apply to it, including inherited ones.
func (r *Registry) Effective(a *Association) *Association {
	out := *a
	out.Limits = r.EffectiveLimits(a)
	out.QOS = r.AllowedQOS(a)
	for parent := r.ParentAssoc(a); parent != nil; parent = r.ParentAssoc(parent) {
		inherit(&out.Priority, parent.Priority)
		out.DefaultQOS = cmp.Or(out.DefaultQOS, parent.DefaultQOS)
	}
	return &out
}

func inherit(b *Bound, parent Bound) {
	if _, ok := b.Get(); !ok {
		*b = parent
	}
}

// withDefaults returns l plus the entries of defaults that l lacks.
func (l TRESList) withDefaults(defaults TRESList) TRESList {
	for _, a := range defaults {
		if _, ok := l.Get(a.Name); !ok {
			l = l.With(a.Name, a.Count)
		}
	}
	return l
}

// InheritsChange returns a predicate that reports whether changing an association from old to next
// affects a descendant. That is so if the descendant does not set a changed value itself, or if
// the parent changed. Called with nil, the predicate reports whether any inheritable value
// changed.
func InheritsChange(old, next *Association) func(below *Association) bool {
	limits := inheritsLimitChange(&old.Limits, &next.Limits)
	qos := !slices.Equal(old.QOS, next.QOS)
	def := old.DefaultQOS != next.DefaultQOS
	priority := old.Priority != next.Priority
	moved := old.Parent != next.Parent
	return func(below *Association) bool {
		if moved {
			return true
		}
		if below == nil {
			otherChanged := qos || def || priority
			return otherChanged || limits(nil)
		}
		_, ownPriority := below.Priority.Get()
		inheritsQOS := qos && below.InheritsQOS()
		inheritsDefault := def && below.DefaultQOS == ""
		inheritsPriority := priority && !ownPriority
		return inheritsQOS || inheritsDefault || inheritsPriority || limits(&below.Limits)
	}
}

// InheritsQOS reports whether the association takes its QOS list from its parent, possibly with
// additions and removals.
func (a *Association) InheritsQOS() bool {
	return len(a.QOS) == 0 || strings.ContainsAny(a.QOS[0][:1], "+-")
}

// inheritsLimitChange returns a predicate that reports whether a descendant inherits a limit that
// differs between old and next. Called with nil, it reports whether any inheritable limit differs.
func inheritsLimitChange(old, next *Limits) func(below *Limits) bool {
	lacks := func(b Bound) bool {
		_, ok := b.Get()
		return !ok
	}
	jobs := old.MaxJobs != next.MaxJobs
	submit := old.MaxSubmit != next.MaxSubmit
	wall := old.MaxWall != next.MaxWall
	tres := diffTRES(old.MaxTRES, next.MaxTRES)
	mins := diffTRES(old.MaxTRESMins, next.MaxTRESMins)
	prio := old.MinPrio != next.MinPrio
	accrue := old.MaxJobsAccrue != next.MaxJobsAccrue
	node := diffTRES(old.MaxTRESPerNode, next.MaxTRESPerNode)
	return func(below *Limits) bool {
		if below == nil {
			return jobs || submit || wall || prio || accrue || len(tres)+len(mins)+len(node) > 0
		}
		return prio && lacks(below.MinPrio) ||
			accrue && lacks(below.MaxJobsAccrue) ||
			jobs && lacks(below.MaxJobs) ||
			submit && lacks(below.MaxSubmit) ||
			wall && lacks(below.MaxWall) ||
			tres.anyMissingFrom(below.MaxTRES) ||
			mins.anyMissingFrom(below.MaxTRESMins) ||
			node.anyMissingFrom(below.MaxTRESPerNode)
	}
}

// diffTRES returns the entries that differ between a and b or occur in only one of them.
func diffTRES(a, b TRESList) TRESList {
	var out TRESList
	for _, pair := range [][2]TRESList{{a, b}, {b, a}} {
		for _, x := range pair[0] {
			if n, ok := pair[1].Get(x.Name); !ok || n != x.Count {
				out = out.With(x.Name, x.Count)
			}
		}
	}
	return out
}

// anyMissingFrom reports whether l has a TRES that other lacks.
func (l TRESList) anyMissingFrom(other TRESList) bool {
	for _, a := range l {
		if _, ok := other.Get(a.Name); !ok {
			return true
		}
	}
	return false
}
