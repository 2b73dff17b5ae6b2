package accounting

import (
	"slices"
	"strings"
)

// Bound is an optional limit. The zero value means unset, and n+1 encodes a limit of n, so that a
// limit of 0 (which blocks all jobs) differs from no limit.
type Bound uint64

// AtMost returns a Bound with the limit n.
func AtMost(n uint64) Bound { return Bound(n) + 1 }

// Get returns the limit and whether it is set.
func (b Bound) Get() (n uint64, ok bool) { return uint64(b) - 1, b != 0 }

// ExceededBy reports whether the limit is set and n is above it.
func (b Bound) ExceededBy(n uint64) bool { return b != 0 && n > uint64(b)-1 }

// TRESCount is a quantity of one trackable resource (TRES): cpu, mem (in MB), node, billing,
// gres/NAME, gres/NAME:TYPE or license/NAME.
type TRESCount struct {
	Name  string `wire:"1"`
	Count uint64 `wire:"2"`
}

// Energy is the name of the energy TRES. Jobs do not request it; their consumption is known once
// their nodes are released.
const Energy = "energy"

// TRESList is a list of TRES counts, sorted by name and without duplicates.
type TRESList []TRESCount

// Get returns the count of a TRES and whether it is in the list.
func (l TRESList) Get(name string) (n uint64, ok bool) {
	i, ok := slices.BinarySearchFunc(l, name, func(a TRESCount, s string) int { return strings.Compare(a.Name, s) })
	if !ok {
		return 0, false
	}
	return l[i].Count, true
}

// With returns a copy of the list with the count of a TRES set to n.
func (l TRESList) With(name string, n uint64) TRESList {
	i, ok := slices.BinarySearchFunc(l, name, func(a TRESCount, s string) int { return strings.Compare(a.Name, s) })
	if ok {
		l = slices.Clone(l)
		l[i].Count = n
		return l
	}
	return slices.Insert(slices.Clone(l), i, TRESCount{name, n})
}

// Plus returns a copy of the list with n added to the count of a TRES.
func (l TRESList) Plus(name string, n uint64) TRESList {
	have, _ := l.Get(name)
	return l.With(name, have+n)
}

// PlusGRES returns a copy of the list with n added to gres/NAME and, unless typ is empty, to
// gres/NAME:TYPE. As in Slurm, TRES names are in lower case.
func (l TRESList) PlusGRES(name, typ string, n uint64) TRESList {
	total := "gres/" + strings.ToLower(name)
	l = l.Plus(total, n)
	if typ != "" {
		l = l.Plus(total+":"+strings.ToLower(typ), n)
	}
	return l
}

// Without returns a copy of the list without the named TRES.
func (l TRESList) Without(name string) TRESList {
	return slices.DeleteFunc(slices.Clone(l), func(a TRESCount) bool { return a.Name == name })
}

// Limits holds the limits common to associations and QOS. Grp limits apply to all their jobs
// together. The Max limits of an association apply to it alone and are inherited where unset;
// those of a QOS apply per job.
type Limits struct {
	GrpJobs   Bound    `wire:"1"`
	GrpSubmit Bound    `wire:"2"`
	GrpTRES   TRESList `wire:"3"`
	// MaxJobs and MaxSubmit apply to associations only.
	MaxJobs   Bound    `wire:"4"`
	MaxSubmit Bound    `wire:"5"`
	MaxTRES   TRESList `wire:"6"` // per job
	MaxWall   Bound    `wire:"7"` // minutes per job

	GrpTRESMins TRESList `wire:"8"`  // total TRES-minutes of past usage
	GrpWall     Bound    `wire:"9"`  // total wall-clock minutes of past usage
	MaxTRESMins TRESList `wire:"10"` // TRES-minutes per job, based on its time limit

	GrpTRESRunMins TRESList `wire:"11"` // TRES-minutes that running jobs have left until their time limits
	MaxTRESPerNode TRESList `wire:"12"` // per job, averaged over its nodes

	MinPrio Bound `wire:"13"` // MinPrioThreshold: minimum priority for a backfill reservation

	GrpJobsAccrue Bound `wire:"14"` // pending jobs that may accrue age priority at once
	MaxJobsAccrue Bound `wire:"15"` // like GrpJobsAccrue; associations only

	Budget       TRESList     `wire:"16,since=2"` // TRES-seconds in each period; associations only
	BudgetPeriod BudgetPeriod `wire:"17,since=2"` // see Period
}

// NamedLimit is a limit that is set, under its name in sacctmgr. It has either a Bound or TRES.
type NamedLimit struct {
	Name  string
	Bound Bound
	TRES  TRESList
}

func (l NamedLimit) isUnset() bool { return l.Bound == 0 && len(l.TRES) == 0 }

// Named returns the limits that are set.
func (l *Limits) Named() []NamedLimit {
	return slices.DeleteFunc([]NamedLimit{
		{"GrpJobs", l.GrpJobs, nil}, {"GrpJobsAccrue", l.GrpJobsAccrue, nil}, {"GrpSubmitJobs", l.GrpSubmit, nil}, {"GrpWall", l.GrpWall, nil},
		{"MaxJobs", l.MaxJobs, nil}, {"MaxJobsAccrue", l.MaxJobsAccrue, nil}, {"MinPrioThreshold", l.MinPrio, nil},
		{"MaxSubmitJobs", l.MaxSubmit, nil}, {"MaxWall", l.MaxWall, nil},
		{"GrpTRES", 0, l.GrpTRES}, {"GrpTRESMins", 0, l.GrpTRESMins}, {"GrpTRESRunMins", 0, l.GrpTRESRunMins},
		{"MaxTRESMins", 0, l.MaxTRESMins}, {"MaxTRES", 0, l.MaxTRES}, {"MaxTRESPerNode", 0, l.MaxTRESPerNode},
		{"BudgetHours", 0, l.Budget},
	}, NamedLimit.isUnset)
}

// IsSet reports whether any limit is set.
func (l *Limits) IsSet() bool { return len(l.Named()) > 0 }

// NamedLimits returns all limits that q sets.
func (q *QOS) NamedLimits() []NamedLimit {
	list := append(q.Limits.Named(), NamedLimit{"MinTRES", 0, q.MinTRES})
	for _, member := range []struct {
		*MemberLimits
		suffix string
	}{{&q.PerUser, "PerUser"}, {&q.PerAccount, "PerAccount"}} {
		list = append(list,
			NamedLimit{"MaxJobs" + member.suffix, member.Jobs, nil}, NamedLimit{"MaxSubmitJobs" + member.suffix, member.Submit, nil},
			NamedLimit{"MaxJobsAccrue" + member.suffix, member.JobsAccrue, nil},
			NamedLimit{"MaxTRES" + member.suffix, 0, member.TRES}, NamedLimit{"MaxTRESRunMins" + member.suffix, 0, member.TRESRunMins})
	}
	return slices.DeleteFunc(list, NamedLimit.isUnset)
}

// FirstRaised returns the name of the first limit that is higher in l than in old, or "" if there
// is none. Limits that are unset on either side are ignored.
func (l *Limits) FirstRaised(old *Limits) string {
	before := old.Named()
	for _, next := range l.Named() {
		at := slices.IndexFunc(before, func(b NamedLimit) bool { return b.Name == next.Name })
		if at < 0 {
			continue
		}
		if next.Bound > before[at].Bound {
			return next.Name
		}
		for _, a := range next.TRES {
			if n, ok := before[at].TRES.Get(a.Name); ok && a.Count > n {
				return next.Name + "=" + a.Name
			}
		}
	}
	return ""
}
