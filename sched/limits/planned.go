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
	list []Stay
	sum  accounting.Use
}

// Stay is a planned start of a job with the least that it comes to.
type Stay struct {
	Least      *accounting.Use
	Start, End job.Time
}

// Add counts a planned start of a payer's job in a partition. It is false, and counts nothing, if those that were
// added before would fill one of its limits at that time.
func (p *Planned) Add(l *Ledger, payer *Payer, partition string, s Stay) bool {
	counters := l.compiledOf(payer, partition).list
	for i := range counters {
		if under := p.byCount[counters[i].count]; under != nil && under.fills(&counters[i], s) {
			return false
		}
	}
	for i, x := range counters {
		if x.count != nobody && !slices.ContainsFunc(counters[:i], func(y counter) bool { return y.count == x.count }) {
			under := p.under(x.count)
			under.list = append(under.list, s)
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
	var none, then accounting.Use
	if !x.passedBy(&none, &u.sum, s.Least) {
		return false // not even all at once
	}
	for _, a := range x.others { // summed in place: Use.Add would make a new list for each start
		then.Others = append(then.Others, accounting.Amount{Name: a.Name})
	}
	for _, other := range u.list {
		if s.Start < other.Start || other.End <= s.Start {
			continue
		}
		use := other.Least
		then.Jobs, then.CPUs, then.Nodes = then.Jobs+use.Jobs, then.CPUs+use.CPUs, then.Nodes+use.Nodes
		for i := range then.Others {
			then.Others[i].Count += use.Get(then.Others[i].Name)
		}
	}
	return x.passedBy(&none, &then, s.Least)
}
