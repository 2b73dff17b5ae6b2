package sched

import (
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/preempt"
	"muster/sched/profile"
	"muster/sched/view"
)

// A job that is too long for the hole before a backfill reservation may start there all the same if
// the holder of the reservation can preempt it in time. Later cycles keep the holder's planned start
// by earmarking the job (preempt/eviction.go).

const (
	// maxHoleFailures is the number of kinds of jobs for which a cycle searches the holes in vain.
	maxHoleFailures = 64
	// maxFillerKinds is the number of kinds of jobs that a cycle compares with all reservations in vain.
	maxFillerKinds = 256
)

// holeSearch starts jobs in holes, and remembers the failed searches of a cycle.
type holeSearch struct {
	cycle      *cycle.State
	preemptor  *preempt.Preemptor
	starter    *starter
	backfiller *backfiller

	tooLarge fit.Failures // for the resources that are free now, even briefly
	failed   map[cycle.RefusalKey]bool

	comparesPriorities bool // some preemption rule does
	// unpreemptible holds the number of leading bookings among which such jobs have no preemptor.
	unpreemptible map[fillerKind]int
}

// fillerKind holds what decides which jobs may preempt a job in a hole.
type fillerKind struct {
	qos       string
	partition int16
	account   string // only if the cluster has guarantees
	share     uint64 // likewise; see quota.Ledger.Share
	priority  uint32 // only if preemption compares priorities
}

func (h *holeSearch) fillerKindOf(j *cycle.Candidate) fillerKind {
	c := h.cycle
	subject := j.Pending.Info.Subject
	kind := fillerKind{qos: subject.QOS, partition: j.Entry.Partition}
	if c.Guarantees.ApplyTo(j) {
		kind.account = subject.Account
		kind.share = c.Guarantees.Ledger.Share(c.Guarantees.MinimumUse(j))
	}
	if h.comparesPriorities {
		kind.priority = j.Pending.Summary.Priority
	}
	return kind
}

func newHoleSearch(st *starter, bf *backfiller) holeSearch {
	return holeSearch{
		cycle: st.cycle, preemptor: st.preemptor, starter: st, backfiller: bf,
		failed: map[cycle.RefusalKey]bool{}, unpreemptible: map[fillerKind]int{}, comparesPriorities: st.cycle.View.ComparesPriorities(),
	}
}

// fillHoles starts a job, or tasks of an array, in holes. It reports whether the entry is done.
func (h *holeSearch) fillHoles(j *cycle.Candidate) (done bool) {
	if !h.cycle.View.MayPreempt() || len(h.cycle.Timetable.All) == 0 || j.IsHeterogeneous() || j.HasPreempted() || j.Queries[0].Target.Reservation != nil {
		return false
	}
	for h.fillHole(j) {
		if !j.AdvanceAfterStart() {
			return true
		}
		if j.Tasks == 0 {
			h.backfiller.leavePending(j, []job.PendingReason{h.cycle.Throttles.Reason(j.Pending)})
			return true
		}
	}
	return false
}

// fillHole starts a job, or the next task of an array, in a hole, and reports whether it did.
func (h *holeSearch) fillHole(j *cycle.Candidate) bool {
	c := h.cycle
	q := j.Queries[0]
	if len(h.failed) >= maxHoleFailures || h.tooLarge.Has(q) {
		return false
	}
	kind := h.fillerKindOf(j)
	checked, known := h.unpreemptible[kind]
	if checked == len(c.Timetable.All) || !known && len(h.unpreemptible) >= maxFillerKinds {
		return false
	}
	key := j.RefusalKey(q)
	if h.failed[key] {
		return false
	}
	brief, ok := c.Finder.AtWithLimit(q, c.Now, preempt.MinHole)
	if !ok {
		h.tooLarge.Add(q)
		return false
	}
	filler := h.preemptor.AsFiller(j)
	if filler == nil {
		return false
	}
	holders := filler.PreemptingHolders(brief, c.Timetable.All[checked:])
	if holders == nil {
		h.unpreemptible[kind] = len(c.Timetable.All)
		return false
	}

	restore := c.ReleaseBookings(holders)
	s, ok := c.Finder.At(q, c.Now)
	restore()
	// A job that can start for good before it would be preempted loses nothing by waiting.
	ok = ok && !h.mayStartBefore(j, firstConflict(holders, &s)) && !h.endangersOthers(holders, &s)
	ok = ok && len(filler.PreemptingHolders(s, holders)) == len(holders) // its charge depends on its nodes
	if ok {
		restore := c.ReleaseBookings(holders)
		ok = !h.starter.start(j, j.Queries, []fit.Slot{s}).Reason.IsSet()
		restore()
	}
	if !ok {
		h.failed[key] = true
		return false
	}
	for _, b := range holders {
		if b.Claim.Exists() && firstConflict([]*cycle.Booking{b}, &s) < s.End {
			c.Guarantees.ProtectClaim(b)
		}
	}
	return true
}

// firstConflict returns the earliest start of the bookings that share a node with a slot.
func firstConflict(bookings []*cycle.Booking, s *fit.Slot) job.Time {
	var nodes bitset.Set
	s.AllNodes(nodes.Add)
	first := view.Never
	for _, b := range bookings {
		if slices.ContainsFunc(b.Slot.Nodes, func(a placement.Assignment) bool { return nodes.Has(a.Candidate) }) {
			first = min(first, b.Slot.Start)
		}
	}
	return first
}

// endangersOthers reports whether a slot in a hole could delay a reservation whose job cannot preempt
// it. That reservation has room beside the slot only while the holders are released: in the next
// cycle a holder ahead of it may take that room instead of preempting.
func (h *holeSearch) endangersOthers(holders []*cycle.Booking, s *fit.Slot) bool {
	conflict := firstConflict(holders, s)
	var others []*cycle.Booking
	behindHolder := false
	for _, b := range h.cycle.Timetable.All {
		if slices.Contains(holders, b) {
			behindHolder = true
		} else if behindHolder && b.Kind == cycle.BookedPlanned && b.Slot.End > conflict {
			others = append(others, b)
		}
	}
	return firstConflict(others, s) < s.End
}

// mayStartBefore reports whether a job can get a backfill reservation that begins before a time.
func (h *holeSearch) mayStartBefore(j *cycle.Candidate, t job.Time) bool {
	return h.backfiller.mayReserve(j, 0) && h.backfiller.earliest(j, j.Queries, profile.Window{Before: min(t, h.cycle.Profile.Horizon())}) != nil
}
