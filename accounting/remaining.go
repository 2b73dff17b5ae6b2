package accounting

import (
	"slices"
	"strings"

	"muster/job"
)

// Remaining tracks how much of one resource running jobs can still use before their time limits
// (sacctmgr(1), GrpTRESRunMins). It stores the running count and the sum of end times, so it needs
// no update as time passes. A job that runs past its limit (OverTimeLimit) reduces the total of
// the others.
type Left struct {
	Name  string // TRES name, as in TRESCount
	Count uint64 // amount held by running jobs
	Ends  Spent  // sum of count times the Unix second of each time limit
	Still Spent  // remaining use of suspended jobs
}

// unlimitedEnd is the end time, in Unix seconds, assumed for jobs without a time limit. It is so
// late that any limit on running minutes blocks further jobs.
const unlimitedEnd = 1 << 40

// EndingAt returns u with Remaining set for a running job that reaches its time limit at end. An
// end of 0 means no limit.
func (u InUse) EndingAt(end job.Time) InUse {
	second := uint64(max(end.Unix(), 1))
	if end == 0 {
		second = unlimitedEnd
	}
	u.Left = make([]Left, 0, numFixedTRES+len(u.Others))
	u.eachTRES(func(name string, n uint64) {
		u.Left = append(u.Left, Left{Name: name, Count: n, Ends: Over(n, second)})
	})
	return u
}

// Suspended returns u with Remaining set for a suspended job that has the given number of seconds
// left.
func (u InUse) Stopped(seconds uint64) InUse {
	u.Left = make([]Left, 0, numFixedTRES+len(u.Others))
	u.eachTRES(func(name string, n uint64) {
		u.Left = append(u.Left, Left{Name: name, Still: Over(n, seconds)})
	})
	return u
}

// numFixedTRES is the number of TRES that have a dedicated field in InUse.
const numFixedTRES = 4

// eachTRES calls yield for every TRES with a non-zero count, in name order.
func (u *InUse) eachTRES(yield func(name string, n uint64)) {
	all := append(Amounts{{"billing", u.Billing}, {"cpu", u.CPUs}, {"mem", u.MemoryMB}, {"node", u.Nodes}}, u.Others...)
	slices.SortFunc(all, func(a, b Amount) int { return strings.Compare(a.Name, b.Name) })
	for _, a := range all {
		if a.Count > 0 {
			yield(a.Name, a.Count)
		}
	}
}

// RemainingAt returns how much of a resource running jobs have left to use at time now.
func (u *InUse) LeftAt(name string, now job.Time) Spent {
	for i := range u.Left {
		if l := &u.Left[i]; l.Name == name {
			return l.Ends.Less(Over(l.Count, uint64(max(now.Unix(), 0)))).Plus(l.Still)
		}
	}
	return Spent{}
}

func (l Left) add(o Left) Left {
	return Left{l.Name, l.Count + o.Count, l.Ends.Plus(o.Ends), l.Still.Plus(o.Still)}
}

func (l Left) sub(o Left) Left {
	return Left{l.Name, l.Count - o.Count, l.Ends.Less(o.Ends), l.Still.Less(o.Still)}
}

// mergeRemaining combines b into a, modifying a, and drops entries that become zero. Both lists
// are sorted by name.
func mergeRemaining(a, b []Left, join func(Left, Left) Left) []Left {
	if len(a) == 0 {
		a = slices.Grow(a, len(b))
	}
	i := 0
	for _, l := range b {
		for i < len(a) && a[i].Name != l.Name && a[i].Name < l.Name {
			i++
		}
		if i == len(a) || a[i].Name != l.Name {
			a = slices.Insert(a, i, Left{Name: l.Name})
		}
		a[i] = join(a[i], l)
		if a[i] == (Left{Name: l.Name}) {
			a = slices.Delete(a, i, i+1)
		} else {
			i++
		}
	}
	return a
}
