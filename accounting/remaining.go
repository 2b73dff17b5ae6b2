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
type Remaining struct {
	Name      string      // TRES name, as in TRESCount
	Count     uint64      // amount held by running jobs
	EndSum    TRESSeconds // sum of count times the Unix second of each time limit
	Suspended TRESSeconds // remaining use of suspended jobs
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
	u.Remaining = make([]Remaining, 0, numFixedTRES+len(u.Others))
	u.eachTRES(func(name string, n uint64) {
		u.Remaining = append(u.Remaining, Remaining{Name: name, Count: n, EndSum: NewTRESSeconds(n, second)})
	})
	return u
}

// Suspended returns u with Remaining set for a suspended job that has the given number of seconds
// left.
func (u InUse) Suspended(seconds uint64) InUse {
	u.Remaining = make([]Remaining, 0, numFixedTRES+len(u.Others))
	u.eachTRES(func(name string, n uint64) {
		u.Remaining = append(u.Remaining, Remaining{Name: name, Suspended: NewTRESSeconds(n, seconds)})
	})
	return u
}

// numFixedTRES is the number of TRES that have a dedicated field in InUse.
const numFixedTRES = 4

// eachTRES calls yield for every TRES with a non-zero count, in name order.
func (u *InUse) eachTRES(yield func(name string, n uint64)) {
	all := append(TRESList{{"billing", u.Billing}, {"cpu", u.CPUs}, {"mem", u.MemoryMB}, {"node", u.Nodes}}, u.Others...)
	slices.SortFunc(all, func(a, b TRESCount) int { return strings.Compare(a.Name, b.Name) })
	for _, a := range all {
		if a.Count > 0 {
			yield(a.Name, a.Count)
		}
	}
}

// RemainingAt returns how much of a resource running jobs have left to use at time now.
func (u *InUse) RemainingAt(name string, now job.Time) TRESSeconds {
	for i := range u.Remaining {
		if l := &u.Remaining[i]; l.Name == name {
			return l.EndSum.Sub(NewTRESSeconds(l.Count, uint64(max(now.Unix(), 0)))).Add(l.Suspended)
		}
	}
	return TRESSeconds{}
}

func (l Remaining) add(o Remaining) Remaining {
	return Remaining{l.Name, l.Count + o.Count, l.EndSum.Add(o.EndSum), l.Suspended.Add(o.Suspended)}
}

func (l Remaining) sub(o Remaining) Remaining {
	return Remaining{l.Name, l.Count - o.Count, l.EndSum.Sub(o.EndSum), l.Suspended.Sub(o.Suspended)}
}

// mergeRemaining combines b into a, modifying a, and drops entries that become zero. Both lists
// are sorted by name.
func mergeRemaining(a, b []Remaining, join func(Remaining, Remaining) Remaining) []Remaining {
	if len(a) == 0 {
		a = slices.Grow(a, len(b))
	}
	i := 0
	for _, l := range b {
		for i < len(a) && a[i].Name != l.Name && a[i].Name < l.Name {
			i++
		}
		if i == len(a) || a[i].Name != l.Name {
			a = slices.Insert(a, i, Remaining{Name: l.Name})
		}
		a[i] = join(a[i], l)
		if a[i] == (Remaining{Name: l.Name}) {
			a = slices.Delete(a, i, i+1)
		} else {
			i++
		}
	}
	return a
}
