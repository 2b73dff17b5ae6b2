package accounting

import (
	"slices"
	"strings"

	"muster/job"
)

// Left is how much of one resource running jobs have left to use until their time
// limits (sacctmgr(1), GrpTRESRunMins). It falls as time passes without being written
// anew: it keeps how much runs and the sum of its ends. A job that is past its limit
// and runs on (OverTimeLimit) counts against what the others have left.
type Left struct {
	Name  string // as in Amount
	Count uint64 // of jobs that run
	Ends  Spent  // the sum of count times the second of the limit
	Still Spent  // what suspended jobs have left
}

// farEnd is the second at which jobs without a time limit end: so late that no limit
// on minutes lets another one start.
const farEnd = 1 << 40

// EndingAt is the use by a running job whose time limit ends it at end; 0 if it has
// no limit.
func (u InUse) EndingAt(end job.Time) InUse {
	second := uint64(max(end.Unix(), 1))
	if end == 0 {
		second = farEnd
	}
	u.Left = make([]Left, 0, fixedAmounts+len(u.Others))
	u.amounts(func(name string, n uint64) {
		u.Left = append(u.Left, Left{Name: name, Count: n, Ends: Over(n, second)})
	})
	return u
}

// Stopped is the use by a suspended job that has some seconds left to its time limit.
func (u InUse) Stopped(seconds uint64) InUse {
	u.Left = make([]Left, 0, fixedAmounts+len(u.Others))
	u.amounts(func(name string, n uint64) {
		u.Left = append(u.Left, Left{Name: name, Still: Over(n, seconds)})
	})
	return u
}

// fixedAmounts is how many resources have a field of their own in a Use.
const fixedAmounts = 4

// amounts yields what is held, by name.
func (u *InUse) amounts(yield func(name string, n uint64)) {
	all := append(Amounts{{"billing", u.Billing}, {"cpu", u.CPUs}, {"mem", u.MemoryMB}, {"node", u.Nodes}}, u.Others...)
	slices.SortFunc(all, func(a, b Amount) int { return strings.Compare(a.Name, b.Name) })
	for _, a := range all {
		if a.Count > 0 {
			yield(a.Name, a.Count)
		}
	}
}

// LeftAt is what running jobs have left of a resource at a time, in resource-seconds.
func (u *InUse) LeftAt(name string, now job.Time) Spent {
	for i := range u.Left {
		if l := &u.Left[i]; l.Name == name {
			return l.Ends.Less(Over(l.Count, uint64(max(now.Unix(), 0)))).Plus(l.Still)
		}
	}
	return Spent{}
}

func (l Left) plus(o Left) Left {
	return Left{l.Name, l.Count + o.Count, l.Ends.Plus(o.Ends), l.Still.Plus(o.Still)}
}

func (l Left) less(o Left) Left {
	return Left{l.Name, l.Count - o.Count, l.Ends.Less(o.Ends), l.Still.Less(o.Still)}
}

// joinLeft joins b into a, which it changes; both are by name. What comes to nothing is left out.
func joinLeft(a, b []Left, join func(Left, Left) Left) []Left {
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
