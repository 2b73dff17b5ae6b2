package quota

import (
	"cmp"
	"slices"

	"muster/job"
)

// This file describes a ledger to users. No scheduling decision depends on it.

// Report is the state of all guarantees at one time. Unlike a Ledger, it is safe for concurrent reads.
// The zero value describes a cluster without guarantees.
type Report struct {
	Balances map[string]map[string]Balance // by TRES, then by account
	Jobs     map[Attempt]*job.Standing     // of the running jobs that are charged for anything
}

// Attempt identifies one run of a job, or of a component of a heterogeneous job.
type Attempt struct {
	Job    job.ID
	Number uint32
}

// StandingOf returns the standing of a job, whose record may be newer than the report, or nil.
func (r *Report) StandingOf(j *job.Job) *job.Standing {
	if !isCharged(j) {
		return nil
	}
	return r.Jobs[Attempt{Job: j.ID, Number: j.Attempt.Number}]
}

// Cover returns the user's term for a strength.
func (s Strength) Cover() job.Cover {
	switch {
	case s == FullClaim:
		return job.Covered
	case s > SurplusClaim:
		return job.CoveredByParent
	}
	return job.Borrowing
}

func (a amount) asCharge(tres string) job.Charge {
	return job.Charge{TRES: tres, Count: a.count(), Blocked: a.count() - amount{held: a.held}.count()}
}

// Charges returns what a job counts against guarantees, by type where guarantees name the type.
func (l *Ledger) Charges(j *Job) (charges []job.Charge) {
	for _, r := range l.resources {
		for i, use := range r.of(j) {
			if use != (amount{}) && l.draws(j, r) {
				charges = append(charges, use.asCharge(r.tres(i)))
			}
		}
	}
	return charges
}

// Needs compares a job that is not booked with each pool from which it draws.
func (l *Ledger) Needs(j *Job) (needs []job.Need) {
	for _, r := range l.resources {
		own := r.of(j)
		switch covers := j.account.covers[r.index]; {
		case !l.draws(j, r):
		case len(covers) == 0:
			needs = append(needs, job.Need{Charge: own.total().asCharge(r.name), Account: j.account.name, Excess: own.total().count()})
		case covers[0].size.untyped > 0 || own[0] != amount{}:
			needs = append(needs, covers[0].needOf(j, 0))
		default:
			for i := range own {
				if own[i] != (amount{}) {
					needs = append(needs, covers[0].needOf(j, i))
				}
			}
		}
	}
	return needs
}

// needOf is Needs for the TRES that resource.tres names.
func (s *scope) needOf(j *Job, typeIndex int) job.Need {
	own := s.resource.of(j)
	var fullest job.Need
	s.throughout(j.Start, j.End, holders, func(sel selection) bool {
		all := s.used(sel)
		sel.upTo = Suspended
		n := job.Need{Used: ofType(s.used(sel), nil, typeIndex).count()}
		n.Booked = ofType(all, nil, typeIndex).count() - n.Used
		if typeIndex > 0 {
			n.Excess = ofType(all, own, typeIndex).beyond(s.size.typed[typeIndex]).count()
		} else if !s.size.admits(all, own) {
			n.Excess = s.size.overdraft(all, own).count()
		}
		if cmp.Or(cmp.Compare(n.Excess, fullest.Excess), cmp.Compare(n.Used+n.Booked, fullest.Used+fullest.Booked)) > 0 {
			fullest = n
		}
		return true
	})
	fullest.Charge = ofType(own, nil, typeIndex).asCharge(s.resource.tres(typeIndex))
	fullest.Account = s.owner.name
	fullest.Guaranteed = uint64(s.size.ofType(typeIndex) / unit)
	return fullest
}

// Holder is a booked job that stands in the way of another.
type Holder struct {
	Job       *Job
	Charge    job.Charge
	IsPlanned bool
	IsOutside bool // it draws from another pool, and competes only for what is guaranteed to no account
}

// HoldersAgainstClaim returns the jobs that fill the pools which have no room for a job that is not booked.
func (l *Ledger) HoldersAgainstClaim(j *Job) (list []Holder) {
	for _, r := range l.resources {
		if covers := j.account.covers[r.index]; len(covers) > 0 && l.draws(j, r) && r.strengthOf(j) < FullClaim {
			list = append(list, l.holdersDuring(covers[0], j, holders)...)
		}
	}
	return list
}

// HoldersAgainstStart returns the jobs because of which CheckStart refuses a job.
func (l *Ledger) HoldersAgainstStart(j *Job) (list []Holder) {
	err := l.CheckStart(j)
	if err == nil {
		return nil
	}
	r, _ := l.parse(err.TRES)
	for _, h := range l.holdersDuring(l.root.subtree[r.index], j, unreclaimable) {
		covers := h.Job.account.covers[r.index]
		h.IsOutside = len(covers) == 0 || !j.account.isCoveredBy(covers[0])
		sel := selection{at: max(j.Start, h.Job.Start), upTo: Planned, minRank: rank{class: unreclaimable}}
		overdraws := len(covers) == 0 || covers[0].size.overdraft(covers[0].used(sel), nil) != amount{}
		if !h.IsOutside || overdraws && err.Open > 0 {
			list = append(list, h)
		}
	}
	return list
}

// holdersDuring returns the bookings of at least a class that overlap with a job.
func (l *Ledger) holdersDuring(s *scope, j *Job, least class) (list []Holder) {
	r := s.resource
	for _, other := range s.jobs {
		overlaps := max(j.Start, other.Start) < min(j.End, other.end())
		if overlaps && other.IsBooked() && r.rankOf(other).class >= least && other.tenure == job.Required {
			list = append(list, Holder{Job: other, Charge: r.of(other.Whole()).total().asCharge(r.name), IsPlanned: l.Running(other.ID) != other})
		}
	}
	return list
}

// IsOvercommitted reports whether the guarantees of anything that a job uses exceed the capacity in service.
func (l *Ledger) IsOvercommitted(j *Job) bool {
	return slices.ContainsFunc(l.resources, func(r *resource) bool {
		for i := range r.types {
			var guaranteed int64
			for _, s := range r.outermost {
				guaranteed += s.size.ofType(i)
			}
			if l.draws(j, r) && ofType(r.of(j), nil, i) != (amount{}) && guaranteed > r.capacity.ofType(i) {
				return true
			}
		}
		return false
	})
}
