package preempt

import (
	"slices"
	"sort"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/view"
)

// A running job that needs other nodes preempts whom it could preempt if it were pending, and also the
// borrowers of its partition's spare pool. It has no promise. Instead, every cycle serves it first and
// finds again the nodes that its victims are leaving.

// ClearTimeout is how long a job waits beyond its deadline for jobs that will make way for it, and how
// long it waits for them beyond their grace time.
const ClearTimeout = 5 * view.Minute

// Room is a slot for a running job, with the jobs that have yet to make way for it.
type Room struct {
	Slot    fit.Slot
	victims []*victim
	isLater bool // some victims are still exempt, so all are only earmarked
}

// RoomSearch finds room for one running job.
type RoomSearch struct {
	cycle     *cycle.State
	preemptor *Preemptor
	job       *cycle.Candidate
	// until is the last time at which the job preempts, or waits for jobs other than its victims.
	until        job.Time
	hasPreempted bool       // victims of the job are still terminating
	starts       []job.Time // at which terminating jobs may have left room
	avoid        bitset.Set // nodes that are not worth waiting for
}

// NewRoomSearch returns a search for a running job that waits for nodes until the given deadline.
func (pr *Preemptor) NewRoomSearch(j *job.Job, deadline job.Time) *RoomSearch {
	record := *j
	record.Priority = max(1, j.Alloc.Priority) // its owner can change the other by holding it
	s := &RoomSearch{
		cycle:     pr.cycle,
		preemptor: pr,
		job:       &cycle.Candidate{Pending: &view.PendingJob{Job: &record, Summary: view.JobSummary{ID: j.ID}}, Claim: pr.cycle.Guarantees.ClaimIfPending(j)},
		until:     deadline + ClearTimeout,
		starts:    []job.Time{max(pr.now, min(pr.lastEnd, deadline+ClearTimeout))},
	}
	for node := range pr.view.Nodes {
		s.noteDepartures(node)
	}
	return s
}

// noteDepartures records when the terminating jobs of a node will have left it.
func (s *RoomSearch) noteDepartures(node int) {
	c := s.cycle
	allocs := c.View.Nodes[node].Allocs
	for i := range allocs {
		a := &allocs[i]
		if a.IsPreemptible() {
			continue
		}
		end := view.AllocEnd(a.Until, c.Now)
		switch {
		case c.Now >= max(a.Until, a.Record.Times.End)+ClearTimeout:
			s.avoid.Add(node)
		case a.Preemptor() == s.job.ID():
			s.hasPreempted = true
			s.starts = append(s.starts, end)
		case a.IsPreempted() && c.Promises.Cleared.Has(node):
			s.avoid.Add(node)
		case end <= s.until:
			s.starts = append(s.starts, end)
		}
	}
}

// find returns the room for a query that terminating jobs leave, or sooner room by preemption. It leaves the
// profile unchanged.
func (s *RoomSearch) find(q *fit.Query) (r Room, found bool) {
	c := s.cycle
	q = q.OnNodes(func(node int) bool { return !s.avoid.Has(node) })
	slices.Sort(s.starts)
	first := sort.Search(len(s.starts), func(i int) bool {
		_, ok := c.Finder.At(q, s.starts[i])
		return ok
	})
	before := view.OrNever(s.job.Pending.Job.Times.LimitEnd)
	if first < len(s.starts) && s.starts[first] < before {
		before = s.starts[first]
		r.Slot, found = c.Finder.At(q, before)
	}
	if found && s.hasPreempted || !canUsePreemption(q) || c.Now >= s.until {
		return r, found
	}
	if sooner, ok := s.findVictims(q, before); ok {
		return sooner, true
	}
	return r, found
}

// findVictims searches the spare pool, then the jobs that may be preempted now, and then those whose exempt
// time ends soon enough.
func (s *RoomSearch) findVictims(q *fit.Query, before job.Time) (Room, bool) {
	c := s.cycle
	pr := s.preemptor
	j := s.job.Pending.Job
	if j.IsRecovering() && c.View.HasSparePools() {
		inPool := q.OnNodes(func(node int) bool { return c.View.Nodes[node].Host.Node.SparePool != "" })
		borrowers := (&victimSet{list: pr.allVictims()}).subset(func(v *victim) bool {
			return v.borrowsPool && v.exemptUntil <= c.Now && v.job.ID != j.ID
		})
		if victims, slot, ok := pr.findVictims(inPool, borrowers, before); ok {
			return Room{Slot: slot, victims: victims}, true
		}
	}
	if !c.View.MayPreempt() || q.Partition.StateReason() != job.ReasonNone {
		return Room{}, false
	}
	set := pr.victimsOf(j, s.job.Claim.Claim, q, false)
	if victims, slot, ok := pr.findVictims(q, set.subset(s.mayPreempt), before); ok {
		return Room{Slot: slot, victims: victims}, true
	}
	later := set.subset(func(v *victim) bool { return s.mayPreempt(v) && v.exemptUntil < s.until })
	start := c.Now
	for _, v := range later.available() {
		start = max(start, v.earliestEnd(c.Now))
	}
	if len(set.exempt) == 0 || start >= before {
		return Room{}, false
	}
	victims, slot, ok := pr.findVictimsAt(start, q, later)
	return Room{Slot: slot, victims: victims, isLater: true}, ok
}

// mayPreempt narrows the job's set of victims. A claim that rests on displacing the account's less urgent jobs
// holds only against those.
func (s *RoomSearch) mayPreempt(v *victim) bool {
	j := s.job.Pending.Job
	isUnfounded := v.byGuarantee && s.job.Claim.Displaces && v.job.Account != j.Account
	return v.job.ID != j.ID && !isUnfounded
}

// Clear preempts or earmarks the victims of a room, and returns why the job waits, if it has to.
func (s *RoomSearch) Clear(r *Room) job.PendingReason {
	c := s.cycle
	detail := "other jobs are making way for it on %s, within their grace time"
	if r.isLater {
		detail = "it will preempt jobs on %s once they have had their minimum run time"
		s.preemptor.yield(r.victims, r.Slot.End)
		s.preemptor.markGone(r.victims, s.job.ID(), &r.Slot)
	} else {
		s.preemptor.evict(s.job, &eviction{slots: []fit.Slot{r.Slot}, victims: r.victims})
	}
	var nodes []int
	r.Slot.AllNodes(func(node int) {
		if s.job.Pending.Job.Alloc.ShareIndex(c.View.Nodes[node].Host.Node.ID) < 0 || len(r.Slot.Nodes) == 1 {
			nodes = append(nodes, node)
		}
	})
	if r.Slot.Start > c.Now {
		return job.ReasonResources.Withf(detail, c.View.FormatNodes(nodes))
	}
	return job.PendingReason{}
}

// FindEach returns a room on a node of its own for each query, or nil where there is none or the query is nil. It leaves the
// profile unchanged.
func (s *RoomSearch) FindEach(queries []*fit.Query) []*Room {
	rooms := make([]*Room, len(queries))
	for i, q := range queries {
		if q == nil {
			continue
		}
		if r, ok := s.find(q); ok {
			rooms[i] = &r
			s.avoid.Add(r.Slot.Nodes[0].Candidate)
			s.starts = append(s.starts, r.Slot.Start) // its victims may leave other nodes too
			defer s.preemptor.assume(r.victims, []fit.Slot{r.Slot})()
		}
	}
	return rooms
}

// FindInstead returns room for the whole job outside of some nodes. Its own resources count as free. It leaves the profile
// unchanged.
func (s *RoomSearch) FindInstead(q *fit.Query, avoid *bitset.Set) (Room, bool) {
	pr := s.preemptor
	defer pr.release([]*victim{pr.asEnded(s.job.Pending.Job)})()
	s.avoid.Union(avoid)
	s.starts = append(s.starts, pr.now)
	return s.find(q)
}

// poolBorrowers returns the jobs on the nodes of spare pools that a recovery may preempt, if a job needs them.
func poolBorrowers(v *view.View) map[job.ID]bool {
	if v.JobsNeeding(view.Recovery, view.Move) == nil {
		return nil
	}
	borrowers := map[job.ID]bool{}
	for i := range v.Nodes {
		if v.Nodes[i].Host.Node.SparePool == "" {
			continue
		}
		for _, a := range v.Nodes[i].Allocs {
			borrowers[a.Job] = v.MayUseSparePools(a.Record, v.PartitionIndex(a.Partition))
		}
	}
	return borrowers
}

// asEnded returns a running job as a victim that is gone now.
func (pr *Preemptor) asEnded(j *job.Job) *victim {
	v := &victim{job: j, end: pr.now}
	for i := range j.Alloc.Nodes {
		node, ok := pr.finder.NodeIndex(j.Alloc.Nodes[i].Node)
		if !ok {
			continue
		}
		allocs := pr.view.Nodes[node].Allocs
		if at := slices.IndexFunc(allocs, func(a view.NodeAlloc) bool { return a.Job == j.ID }); at >= 0 {
			v.shares = append(v.shares, victimShare{node: node, until: view.AllocEnd(allocs[at].Until, pr.now), freed: allocs[at].Resources})
		}
	}
	return v
}
