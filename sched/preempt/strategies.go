package preempt

import (
	"slices"

	"muster/job"
	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/quota"
	"muster/sched/view"
)

// strategies are the ways to make room for a pending job, from the mildest on. Each returns an eviction that starts the job
// before request.before, or nil if it has none or does not apply. None takes any resources.
var strategies = [...]struct {
	find         func(*request) *eviction
	isLastResort bool // it is costly, and so has a budget; see hasLastResort
}{
	{find: (*request).reclaim},
	{find: (*request).unrounded},
	{find: (*request).byPolicy},
	{find: (*request).inOwnAccount},
	{find: (*request).displaceLessUrgent},
	{find: (*request).moveCovered, isLastResort: true},
	{find: (*request).overtakeBlockedOwners, isLastResort: true},
	{find: (*request).overtakeFormerOwners, isLastResort: true},
	{find: (*request).rebalance, isLastResort: true},
}

// request is one pending job's pass through the strategies.
type request struct {
	cycle       *cycle.State
	preemptor   *Preemptor
	job         *cycle.Candidate
	timing      Timing
	mayDisplace bool

	best   *eviction // so far; may be nil
	before job.Time  // the start of best, or else the job's planned start
}

func (pr *Preemptor) newRequest(j *cycle.Candidate, timing Timing, before job.Time) *request {
	return &request{cycle: pr.cycle, preemptor: pr, job: j, timing: timing, mayDisplace: j.Claim.Displaces && timing != OnlyNow, before: before}
}

// find tries the strategies in order, until one starts the job as soon as a guarantee promises. It returns the eviction
// with the first start, or nil.
func (r *request) find() *eviction {
	deadline := r.cycle.ReclaimDeadline()
	usesLastResorts := r.before > deadline && !r.isFirstRound() && r.preemptor.hasLastResort(r.job)
	for _, s := range strategies {
		if s.isLastResort && !usesLastResorts {
			continue
		}
		if e := s.find(r); e != nil {
			r.best, r.before = e, e.start()
			if e.start() <= deadline {
				return e
			}
		}
	}
	if usesLastResorts {
		r.preemptor.noteFailedResorts(r.job)
	}
	return r.best
}

// isFirstRound reports whether a job in several partitions is still trying to preempt now in each of them.
func (r *request) isFirstRound() bool { return r.timing == OnlyNow && r.job.HasSeveralPartitions() }

// reclaims reports whether the job's guarantee has room for it.
func (r *request) reclaims() bool { return r.job.Claim.Exists() && !r.job.Claim.Displaces }

func (r *request) search(cl cycle.Claim) *evictionSearch {
	return r.preemptor.newEvictionSearch(r.job, cl, r.timing, r.before)
}

// reclaim takes back what other accounts have borrowed from the job's guarantee.
//
// Example: accounts A and B are guaranteed 8 of 16 GPUs each, and B runs four jobs of 4. A job of A that needs 8 preempts
// two of them.
func (r *request) reclaim() *eviction {
	if !r.reclaims() {
		return nil
	}
	e := r.search(r.job.Claim).find()
	if e == nil || e.start() > r.cycle.ReclaimDeadline() {
		return e
	}
	return r.spareVictims(e)
}

// byPolicy preempts by QOS or partition tier, as Slurm does, and takes back the nodes into which elastic jobs have grown.
//
// Example: a job in a partition of tier 2 needs a node that a job of tier 1 holds, and preempts it. It needs no guarantee.
func (r *request) byPolicy() *eviction { return r.search(cycle.Claim{}).find() }

// inOwnAccount takes the nodes of less urgent jobs of the job's account. If those are enough, no more of them need to go
// to make room in the guarantee.
//
// Example: low-QOS jobs use all of account A's guarantee. A high-QOS job of A preempts one of them and runs on its node.
// No other account is affected.
func (r *request) inOwnAccount() *eviction {
	if !r.mayDisplace || r.best != nil {
		return nil
	}
	s := r.search(r.job.Claim)
	s.sets[0] = s.sets[0].subset(func(v *victim) bool { return v.job.Account == r.job.Account() })
	s.claim = cycle.Claim{}
	return s.find()
}

// displaceLessUrgent makes room in the guarantee at the cost of the account's less urgent jobs, and then reclaims.
//
// Example: eight low-QOS jobs on eight nodes use account A's 8 GPUs, and a high-QOS job of A needs a whole node of 8. They
// all go to free the guarantee, and so do the borrowers on one node.
func (r *request) displaceLessUrgent() *eviction {
	if !r.mayDisplace || r.best != nil {
		return nil
	}
	return r.displace()
}

// unrounded returns an eviction without victims for an owner that is planned late only
// because the grid has rounded that up to a minute, or nil. The job would otherwise be promised the later start, and
// not reclaim in time if the victims of another job are spared.
//
// Example: the nodes are free at 12:05:10 and the reclaim deadline is 12:05:30. The job is planned for that deadline
// instead of 12:06:00.
func (r *request) unrounded() *eviction {
	j := r.job
	late := r.before - r.cycle.ReclaimDeadline()
	isLateByRounding := 0 < late && late < view.Minute
	reclaimsNow := r.reclaims() && j.Claim.From <= r.cycle.Now
	if !isLateByRounding || !reclaimsNow || r.best != nil || r.isFirstRound() {
		return nil
	}
	slots := r.freeSlotsInTime()
	if slots == nil || !r.preemptor.limitsAllowSlots(j, j.Queries, slots) {
		return nil
	}
	return &eviction{slots: slots}
}

// freeSlotsInTime returns slots in which a job has its claim and needs no victims of its own, either at once or at the
// reclaim deadline, or nil. It does not use the grid.
func (r *request) freeSlotsInTime() []fit.Slot {
	c, j := r.cycle, r.job
	return c.Guarantees.Steer(j, j.Queries, c.Guarantees.HasStrength(j.Claim.Strength), func(queries []*fit.Query) []fit.Slot {
		queries = slices.Clone(queries)
		for i, q := range queries {
			queries[i] = q.WithoutGrid()
		}
		slots, _ := c.Finder.AllAt(queries, view.CeilSecond(c.Now+1))
		if slots == nil {
			slots, _ = c.Finder.AllAt(queries, c.ReclaimDeadline())
		}
		return slots
	})
}

// spareVictims returns e without the victims that would go only to keep room for distant reservations. An
// imminent start goes ahead of those in the next cycle, so such victims would restart at once. The jobs with the
// reservations can reclaim from them when their own time comes.
func (r *request) spareVictims(e *eviction) *eviction {
	c, j := r.cycle, r.job
	hasFullClaimNow := j.Claim.Strength >= quota.FullClaim && j.Claim.From <= c.Now
	if !hasFullClaimNow || len(e.victims) == 0 || len(e.slots) > 1 {
		return e
	}
	deadline := c.ReclaimDeadline()
	nodes := e.slots[0].NodeSet()
	if idle, ok := c.Finder.AtWithLimit(j.Queries[0], c.Now, MinHole); ok {
		idle.AllNodes(nodes.Add)
	}
	distant := slices.DeleteFunc(slices.Clone(c.Timetable.All), func(b *cycle.Booking) bool {
		return b.Entry.Index == j.Entry.Index || !b.IsDistant(deadline) || !b.Slot.NodeSet().Overlaps(nodes)
	})
	if len(distant) == 0 {
		return e
	}
	defer c.ReleaseBookings(distant)()
	q := j.Queries[0].OnNodes(nodes.Has)
	fits := func(victims []*victim) (fit.Slot, bool) {
		defer r.preemptor.release(victims)()
		return c.Finder.At(q, e.start())
	}
	needed := (&setSearch{fits: fits, trials: maxPruned}).prune(e.victims)
	s, ok := fits(needed)
	sparesAny := ok && len(needed) != len(e.victims)
	isFullClaim := c.Guarantees.HasStrength(quota.FullClaim)
	if !sparesAny || !isFullClaim(c.Guarantees.ChargeOf(j, j.Queries, []fit.Slot{s})) {
		return e
	}
	c.Alarm.Set(c.Now + view.Second)
	if len(needed) == 0 {
		if sooner, ok := c.Finder.At(q, view.CeilSecond(c.Now+1)); ok && len(sooner.Nodes) == len(s.Nodes) {
			s = sooner
		}
	}
	return &eviction{slots: []fit.Slot{s}, victims: needed, isLater: e.isLater}
}
