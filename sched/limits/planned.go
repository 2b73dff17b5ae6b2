package limits

import (
	"slices"

	"muster/accounting"
	"muster/job"
)

// Planned holds the planned starts of one plan against each other, under the limits on what jobs hold at a time.
// Running jobs do not count. The zero value has no starts.
type Planned struct {
	byCount map[int]*plannedUnder // see Compiled.counts
}

// plannedUnder are the planned starts that add to one count.
type plannedUnder struct {
	list []stay
	sum  accounting.InUse
}

// Stay is a planned start of a job with the least that it comes to.
type Stay struct {
	Least      *accounting.InUse
	Start, End job.Time
}

// stay has at hand what is summed up most.
type stay struct {
	Stay
	jobs, cpus, nodes uint64
}

// Add counts a planned start of a payer's job in a partition. It is false, and counts nothing, if those that were
// added before would fill one of its limits at that time.
func (p *Planned) Add(l *Tracker, payer *Subject, partition string, s Stay) bool {
	counters := l.compiledOf(payer, partition).list
	for i := range counters {
		if under := p.byCount[counters[i].count]; under != nil && under.fills(&counters[i], s) {
			return false
		}
	}
	for i, x := range counters {
		if x.count != nobody && !slices.ContainsFunc(counters[:i], func(y counter) bool { return y.count == x.count }) {
			under := p.under(x.count)
			under.list = append(under.list, stay{s, s.Least.Jobs, s.Least.CPUs, s.Least.Nodes})
			under.sum.Add(s.Least)
		}
	}
	return true
}

func (p *Planned) under(count int) *plannedUnder {
	if p.byCount == nil {
		p.byCount = map[int]*plannedUnder{}
	}
	if p.byCount[count] == nil {
		p.byCount[count] = &plannedUnder{}
	}
	return p.byCount[count]
}

// fills tells whether the starts leave too little of a limit when another one begins.
func (u *plannedUnder) fills(x *counter, s Stay) bool {
	var none, then accounting.InUse
	if !x.passedBy(&none, &u.sum, s.Least) {
		return false // not even all at once
	}
	for _, a := range x.others { // summed in place: Use.Add would make a new list for each start
		if s.Least.Get(a.Name) > 0 {
			then.Others = append(then.Others, accounting.Amount{Name: a.Name})
		}
	}
	for k := range u.list {
		other := &u.list[k]
		if s.Start < other.Start || other.End <= s.Start {
			continue
		}
		then.Jobs = then.Jobs + other.jobs
		then.CPUs = then.CPUs + other.cpus
		then.Nodes = then.Nodes + other.nodes
		for i := range then.Others {
			then.Others[i].Count += other.Least.Get(then.Others[i].Name)
		}
	}
	return x.passedBy(&none, &then, s.Least)
}
