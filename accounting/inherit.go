package accounting

import (
	"slices"
	"strings"
)

// A limit of one job, or of one user, that an association does not have is that of
// the nearest association above it which has it (sacctmgr(1), GENERAL
// SPECIFICATIONS FOR ASSOCIATION BASED ENTITIES). Grp limits hold for all below and
// are not handed down.

// Effective are the limits of an association with those that it inherits.
func (b *Registry) Effective(a *Association) Limits {
	l := a.Limits
	for up := b.Above(a); up != nil; up = b.Above(up) {
		inherit(&l.MaxJobs, up.Limits.MaxJobs)
		inherit(&l.MaxSubmit, up.Limits.MaxSubmit)
		inherit(&l.MaxWall, up.Limits.MaxWall)
		inherit(&l.MinPrio, up.Limits.MinPrio)
		inherit(&l.MaxJobsAccrue, up.Limits.MaxJobsAccrue)
		l.MaxTRES = l.MaxTRES.or(up.Limits.MaxTRES)
		l.MaxTRESMins = l.MaxTRESMins.or(up.Limits.MaxTRESMins)
		l.MaxTRESPerNode = l.MaxTRESPerNode.or(up.Limits.MaxTRESPerNode)
	}
	return l
}

func inherit(b *Bound, above Bound) {
	if _, ok := b.Get(); !ok {
		*b = above
	}
}

// or adds the resources of another list that this one lacks.
func (l Amounts) or(above Amounts) Amounts {
	for _, a := range above {
		if _, ok := l.Get(a.Name); !ok {
			l = l.With(a.Name, a.Count)
		}
	}
	return l
}

// Inherited tells of a change of an association from old to next which others below it
// reaches: those that lack what was changed, or all if it got another parent. Asked with nil it tells whether anything is
// handed down at all.
func Inherited(old, next *Association) func(below *Association) bool {
	limits := inheritedLimits(&old.Limits, &next.Limits)
	qos := !slices.Equal(old.QOS, next.QOS)
	def := old.Default != next.Default
	priority := old.Priority != next.Priority
	moved := old.Parent != next.Parent
	return func(below *Association) bool {
		if moved {
			return true
		}
		if below == nil {
			return qos || def || priority || limits(nil)
		}
		_, own := below.Priority.Get()
		return qos && below.relative() || def && below.Default == "" || priority && !own || limits(&below.Limits)
	}
}

// relative tells whether an association takes its QOS from what is above it, though it
// may add or remove some.
func (a *Association) relative() bool {
	return len(a.QOS) == 0 || strings.ContainsAny(a.QOS[0][:1], "+-")
}

func inheritedLimits(old, next *Limits) func(below *Limits) bool {
	lacks := func(b Bound) bool {
		_, ok := b.Get()
		return !ok
	}
	jobs := old.MaxJobs != next.MaxJobs
	submit := old.MaxSubmit != next.MaxSubmit
	wall := old.MaxWall != next.MaxWall
	tres := differ(old.MaxTRES, next.MaxTRES)
	mins := differ(old.MaxTRESMins, next.MaxTRESMins)
	prio := old.MinPrio != next.MinPrio
	accrue := old.MaxJobsAccrue != next.MaxJobsAccrue
	node := differ(old.MaxTRESPerNode, next.MaxTRESPerNode)
	return func(below *Limits) bool {
		if below == nil {
			return jobs || submit || wall || prio || accrue || len(tres)+len(mins)+len(node) > 0
		}
		return prio && lacks(below.MinPrio) || accrue && lacks(below.MaxJobsAccrue) || jobs && lacks(below.MaxJobs) || submit && lacks(below.MaxSubmit) || wall && lacks(below.MaxWall) ||
			tres.lacking(below.MaxTRES) || mins.lacking(below.MaxTRESMins) || node.lacking(below.MaxTRESPerNode)
	}
}

// differ lists the resources of which two lists say different things.
func differ(a, b Amounts) Amounts {
	var out Amounts
	for _, pair := range [][2]Amounts{{a, b}, {b, a}} {
		for _, x := range pair[0] {
			if n, ok := pair[1].Get(x.Name); !ok || n != x.Count {
				out = out.With(x.Name, x.Count)
			}
		}
	}
	return out
}

// lacking tells whether another list lacks any of the resources of this one.
func (l Amounts) lacking(other Amounts) bool {
	for _, a := range l {
		if _, ok := other.Get(a.Name); !ok {
			return true
		}
	}
	return false
}
