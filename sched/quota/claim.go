package quota

import (
	"fmt"
	"math"

	"muster/accounting"
	"muster/job"
	"muster/sched/view"
)

// Strength ranks claims. Between SurplusClaim and FullClaim lie the claims of jobs that exceed their
// own pool but fit into the guarantee of an account above, whose sub-accounts come before outsiders.
// Such a claim is stronger the deeper that account is in the tree.
type Strength int

const (
	// NoClaim is the strength of a job that no guarantee covers.
	NoClaim Strength = 0
	// SurplusClaim is the strength of a borrower against accounts that have borrowed more.
	SurplusClaim Strength = 1
	// FullClaim is the strength of a job that fits into its pools.
	FullClaim Strength = math.MaxInt
)

// Claim is a pending job's right to take resources from running jobs. Jobs with equal claims may take
// from the same jobs. The zero value is no claim.
type Claim struct {
	Strength Strength

	account      *account
	holdsDevices bool // the job wants a guaranteed GRES or license
	borrower     *Job // only for SurplusClaim
}

// ClaimOf returns the claim of a job that is not booked: that of the nearest guarantee which has room
// for it from its Start to its End.
//
// A job that only blocks accelerators has no claim to them. In return, it does not stand in the way of
// its account's claims, unless it cannot be reclaimed.
func (l *Ledger) ClaimOf(j *Job) Claim {
	if !l.hasPool(j) {
		return Claim{}
	}
	return l.newClaim(j, l.StrengthOf(j))
}

// ClaimToSurplus returns the claim of a borrower to a fair share of what is borrowed.
func (l *Ledger) ClaimToSurplus(j *Job) Claim {
	c := l.newClaim(j, SurplusClaim)
	c.borrower = j
	return c
}

func (l *Ledger) newClaim(j *Job, strength Strength) Claim {
	if strength == NoClaim {
		return Claim{}
	}
	c := Claim{Strength: strength, account: j.account}
	for _, r := range l.resources {
		c.holdsDevices = c.holdsDevices || !r.isImplicit() && r.of(j).total().held > 0
	}
	return c
}

// hasPool reports whether a job holds anything that its account is guaranteed.
func (l *Ledger) hasPool(j *Job) bool {
	for _, r := range l.resources {
		if len(j.account.covers[r.index]) > 0 && r.of(j).total().held > 0 {
			return true
		}
	}
	return false
}

// draws reports whether a job answers for its use of a resource. If it has any pool, the CPUs, memory,
// nodes and billing for which it has none come with it, so that a guarantee of GPUs is enough to run on.
func (l *Ledger) draws(j *Job, r *resource) bool {
	comesWithIt := r.isImplicit() && len(j.account.covers[r.index]) == 0 && l.hasPool(j)
	return !comesWithIt && r.of(j).total() != amount{}
}

// StrengthOf is like ClaimOf, but returns FullClaim for a job that needs no guarantee at all. It
// therefore never rises as nodes are added to a job.
func (l *Ledger) StrengthOf(j *Job) Strength {
	strength := FullClaim
	for _, r := range l.resources {
		if l.draws(j, r) && r.of(j).total().held > 0 {
			strength = min(strength, r.strengthOf(j))
		}
	}
	return strength
}

func (r *resource) strengthOf(j *Job) Strength {
	var urgency uint32
	if j.Displaces {
		urgency = j.Urgency
	}
	for _, s := range j.account.covers[r.index] {
		hasRoom := func(sel selection) bool {
			return s.size.admits(s.usedWithout(sel, j.account, urgency), r.of(j)) && !r.overbooksType(j, sel)
		}
		if s.throughout(j.Start, j.End, holders, hasRoom) {
			return s.strength
		}
		if !j.Reclaimable {
			break // it could not give a sibling's guarantee back
		}
	}
	return NoClaim
}

// usedWithout is like used, without an account's reclaimable running jobs of less than some urgency.
func (s *scope) usedWithout(sel selection, a *account, urgency uint32) vector {
	used := s.used(sel)
	if urgency == 0 {
		return used
	}
	own := a.own[s.resource.index]
	all := own.used(selection{at: sel.at, upTo: Suspended, minRank: rank{class: holders}})
	staying := own.used(selection{at: sel.at, upTo: Suspended, minRank: rank{class: holders, urgency: urgency}})
	rest := make(vector, len(s.resource.types))
	for i := range rest {
		rest[i] = used.at(i).minus(all.at(i)).plus(staying.at(i))
	}
	return rest
}

// HasRoom is a cheap test that fails for most jobs without a claim. use is a lower bound on the job's
// use, whose types it ignores. urgency is that of a job that displaces, and otherwise 0.
func (l *Ledger) HasRoom(account string, use *accounting.InUse, from, to job.Time, urgency uint32) bool {
	a := l.lookup(account)
	for _, covers := range a.covers {
		for _, s := range covers {
			wanted := toUnits(use.Get(s.resource.name))
			if wanted > 0 && wanted <= s.size.total && to <= s.roomUntil(demand{account: a, urgency: urgency, units: wanted, from: from}) {
				return true
			}
		}
	}
	return false
}

// demand is a question of HasRoom to one scope.
type demand struct {
	account *account
	urgency uint32
	units   int64
	from    job.Time
}

// roomUntil returns the first time at which the scope has no room for a demand, or view.Never.
func (s *scope) roomUntil(d demand) job.Time {
	until, known := s.room[d]
	if known {
		return until
	}
	until = view.Never
	s.throughout(d.from, view.Never, holders, func(sel selection) bool {
		if sel.at < until && s.size.covered(s.usedWithout(sel, d.account, d.urgency))+d.units >= s.size.total+unit {
			until = sel.at
		}
		return until > d.from
	})
	if s.room == nil {
		s.room = map[demand]job.Time{}
	}
	s.room[d] = until
	return until
}

// covered returns how many units of s some use takes.
func (s *size) covered(used vector) int64 {
	return used.total().charged - s.overdraft(used, nil).charged
}

// HasIdleGuarantee reports whether a part of the pools from which a job draws is unused now.
func (l *Ledger) HasIdleGuarantee(j *Job) bool {
	sel := selection{at: l.now, upTo: Planned, minRank: rank{class: holders}}
	for _, r := range l.resources {
		if covers := j.account.covers[r.index]; len(covers) > 0 && l.draws(j, r) && covers[0].size.covered(covers[0].used(sel)) >= covers[0].size.total {
			return false
		}
	}
	return true
}

// overbooksType reports whether a job that is not booked would need, for a guarantee without a type,
// devices of a type that are guaranteed to others.
func (r *resource) overbooksType(j *Job, sel selection) bool {
	for i := 1; i < len(r.types); i++ {
		if r.of(j)[i] == (amount{}) {
			continue
		}
		for _, scopes := range [...][]*scope{r.pools, r.outermost} {
			if after := r.typeShortfall(scopes, i, sel, j); after >= unit && after > r.typeShortfall(scopes, i, sel, nil) {
				return true
			}
		}
	}
	return false
}

// typeShortfall returns how many units of a type the cluster lacks for the typed parts of disjoint
// guarantees, and for what their untyped parts cover of it. added may be nil.
func (r *resource) typeShortfall(scopes []*scope, typeIndex int, sel selection, added *Job) int64 {
	shortfall := -r.capacity.typed[typeIndex]
	for _, s := range scopes {
		shortfall += s.size.typed[typeIndex]
		if s.size.untyped == 0 {
			continue
		}
		used, more := s.used(sel), s.useOf(added)
		spill := used.at(typeIndex).plus(more.at(typeIndex)).beyond(s.size.typed[typeIndex])
		shortfall += max(0, spill.charged-s.size.overdraft(used, more).charged)
	}
	return shortfall
}

// useOf returns what a job, which may be nil, counts against a guarantee.
func (s *scope) useOf(j *Job) vector {
	if j == nil || !j.account.isCoveredBy(s) {
		return nil
	}
	return s.resource.of(j)
}

// OverdraftError says why a job that cannot be reclaimed may not start. Counts are in the unit of TRES.
type OverdraftError struct {
	TRES   string
	Needed uint64 // beyond the guarantee of the job's account
	Open   uint64 // guaranteed to no account
	Left   uint64 // of Open
	Blocks bool   // Needed includes accelerators that the job makes unusable
}

// Error implements error.
func (e *OverdraftError) Error() string {
	needs := fmt.Sprintf("it needs %s beyond its account's guarantee", accounting.TRESCount{Name: e.TRES, Count: e.Needed})
	if e.Blocks {
		needs += ", counting those that its CPUs or memory make unusable"
	}
	if e.Open == 0 {
		return needs + ", and the rest of the cluster is guaranteed to others"
	}
	return fmt.Sprintf("%s, but only %d of the %d that are guaranteed to no account are left", needs, e.Left, e.Open)
}

// CheckStart returns an error if a job that is not booked and cannot be reclaimed would ever occupy
// resources that are guaranteed to others. Together, such jobs must fit into their pools and what is
// guaranteed to no account. Reclaimable jobs do not count: they become the borrowers.
func (l *Ledger) CheckStart(j *Job) *OverdraftError {
	if j.Reclaimable {
		return nil
	}
	var err *OverdraftError
	for _, r := range l.resources {
		isAllowed := func(sel selection) bool {
			err = l.checkOverdraft(r, j, sel)
			return err == nil
		}
		if l.draws(j, r) && !l.root.subtree[r.index].throughout(j.Start, j.End, unreclaimable, isAllowed) {
			break
		}
	}
	return err
}

// checkOverdraft is CheckStart for one resource at one time.
func (l *Ledger) checkOverdraft(r *resource, j *Job, sel selection) *OverdraftError {
	covers := j.account.covers[r.index]
	fitsPool := len(covers) > 0 && covers[0].size.admits(covers[0].used(sel), r.of(j))
	for i := range r.types {
		if i == 0 && fitsPool || i > 0 && r.of(j)[i] == (amount{}) {
			continue
		}
		for _, scopes := range [...][]*scope{r.pools, r.outermost} {
			before, open := l.uncovered(r, scopes, i, sel, nil)
			after, _ := l.uncovered(r, scopes, i, sel, j)
			if after != before && after.exceeds(open) {
				use := r.of(j).total()
				return &OverdraftError{
					TRES:   r.tres(i),
					Needed: max(1, after.minus(before).count()),
					Open:   uint64(open / unit),
					Left:   excess(uint64(open/unit), before.count()),
					Blocks: use.charged > use.held,
				}
			}
		}
	}
	return nil
}

// uncovered returns the use of the selected jobs and of added, which may be nil, beyond some disjoint
// guarantees, and the capacity beyond them. Type index 0 stands for the whole resource.
func (l *Ledger) uncovered(r *resource, scopes []*scope, typeIndex int, sel selection, added *Job) (use amount, open int64) {
	use = ofType(l.root.subtree[r.index].used(sel), r.of(added), typeIndex)
	open = r.capacity.ofType(typeIndex)
	for _, s := range scopes {
		used, more := s.used(sel), s.useOf(added)
		own := ofType(used, more, typeIndex)
		beyond := own.beyond(s.size.typed[typeIndex])
		if typeIndex == 0 {
			beyond = s.size.overdraft(used, more)
		}
		use = use.minus(own).plus(beyond)
		open -= s.size.ofType(typeIndex)
	}
	return use, max(0, open)
}

// ofType returns what two vectors have of the TRES that resource.tres names.
func ofType(a, b vector, typeIndex int) amount {
	if typeIndex == 0 {
		return a.total().plus(b.total())
	}
	return a.at(typeIndex).plus(b.at(typeIndex))
}

func (s *size) ofType(typeIndex int) int64 {
	if typeIndex == 0 {
		return s.total
	}
	return s.typed[typeIndex]
}

// Weakens reports whether a job that is not booked would weaken the claim of a planned job, without
// having as strong a claim itself.
func (l *Ledger) Weakens(j, planned *Job) bool {
	if !planned.IsBooked() || j.End <= planned.Start || j.Start >= planned.End || !j.account.sharesGuarantee(planned.account) {
		return false
	}
	own := l.StrengthOf(j)
	defer l.Unbook(planned)()
	before := l.StrengthOf(planned)
	added := j.Clone()
	added.Start = max(j.Start, planned.Start) // or a job without a time limit would end in the far future
	l.Book(added, Planned)
	after := l.StrengthOf(planned)
	l.Unbook(added)
	return own < before && after < before
}
