package limits

import (
	"slices"

	"muster/accounting"
	"muster/job"
)

// Reservations checks the backfill reservations of one cycle against each other under the limits
// on concurrent usage. Running jobs are not counted. The zero value is empty.
type Planned struct {
	byCount map[int]*plannedUnder // see Cache.bucketIDs
}

// bucketReservations are the reservations charged to one bucket.
type plannedUnder struct {
	list []stay
	sum  accounting.InUse
}

// Reservation is a job's planned run time and minimum usage.
type Stay struct {
	Least      *accounting.InUse
	Start, End job.Time
}

// reservation caches the most frequently summed fields of a Reservation.
type stay struct {
	Stay
	jobs, cpus, nodes uint64
}

// Add records a reservation for a subject's job in a partition. It returns false, and records
// nothing, if earlier reservations exhaust one of the job's limits at its start time.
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

// exhausts reports whether the reservations leave too little of a limit at the start of s.
func (u *plannedUnder) fills(x *counter, s Stay) bool {
	var none, then accounting.InUse
	if !x.passedBy(&none, &u.sum, s.Least) {
		return false // not even if they all overlapped
	}
	for _, a := range x.others { // sum in place: InUse.Add would allocate for each reservation
		if s.Least.Get(a.Name) > 0 {
			then.Others = append(then.Others, accounting.Amount{Name: a.Name})
		}
	}
	for k := range u.list {
		other := &u.list[k]
		if s.Start < other.Start || other.End <= s.Start {
			continue
		}
		then.Jobs += other.jobs
		then.CPUs += other.cpus
		then.Nodes += other.nodes
		for i := range then.Others {
			then.Others[i].Count += other.Least.Get(then.Others[i].Name)
		}
	}
	return x.passedBy(&none, &then, s.Least)
}
