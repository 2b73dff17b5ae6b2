package limits

import (
	"slices"

	"muster/accounting"
	"muster/job"
)

// Reservations checks the backfill reservations of one cycle against each other under the limits
// on concurrent usage. Running jobs are not counted. The zero value is empty.
type Reservations struct {
	byBucket map[int]*bucketReservations // see Cache.bucketIDs
}

// bucketReservations are the reservations charged to one bucket.
type bucketReservations struct {
	list []reservation
	sum  accounting.InUse
}

// Reservation is a job's planned run time and minimum usage.
type Reservation struct {
	Usage      *accounting.InUse
	Start, End job.Time
}

// reservation caches the most frequently summed fields of a Reservation.
type reservation struct {
	Reservation
	jobs, cpus, nodes uint64
}

// Add records a reservation for a subject's job in a partition. It returns false, and records
// nothing, if earlier reservations exhaust one of the job's limits at its start time.
func (p *Reservations) Add(l *Tracker, subject *Subject, partition string, s Reservation) bool {
	counters := l.limitsForSubject(subject, partition).list
	for i := range counters {
		if under := p.byBucket[counters[i].bucket]; under != nil && under.exhausts(&counters[i], s) {
			return false
		}
	}
	for i, x := range counters {
		if x.bucket != perJobBucket && !slices.ContainsFunc(counters[:i], func(y counter) bool { return y.bucket == x.bucket }) {
			under := p.bucket(x.bucket)
			under.list = append(under.list, reservation{s, s.Usage.Jobs, s.Usage.CPUs, s.Usage.Nodes})
			under.sum.Add(s.Usage)
		}
	}
	return true
}

func (p *Reservations) bucket(bucketID int) *bucketReservations {
	if p.byBucket == nil {
		p.byBucket = map[int]*bucketReservations{}
	}
	if p.byBucket[bucketID] == nil {
		p.byBucket[bucketID] = &bucketReservations{}
	}
	return p.byBucket[bucketID]
}

// exhausts reports whether the reservations leave too little of a limit at the start of s.
func (u *bucketReservations) exhausts(x *counter, s Reservation) bool {
	var none, then accounting.InUse
	if !x.exceededBy(&none, &u.sum, s.Usage) {
		return false // not even if they all overlapped
	}
	for _, a := range x.others { // sum in place: InUse.Add would allocate for each reservation
		if s.Usage.Get(a.Name) > 0 {
			then.Others = append(then.Others, accounting.TRESCount{Name: a.Name})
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
			then.Others[i].Count += other.Usage.Get(then.Others[i].Name)
		}
	}
	return x.exceededBy(&none, &then, s.Usage)
}
