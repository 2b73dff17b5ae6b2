package sched

import (
	"cmp"
	"fmt"
	"slices"

	"muster/job"
	"muster/partition/placement"
	"muster/sched/limits"
)

// A planned start is what keeps a job from starving. Some jobs can have none: they wait for jobs without a time
// limit, for longer than the grid reaches, or for what lines do not count. The first such job of each queue
// (heads.go) keeps its turn in one of two ways, anew in each plan and without a promise:
//
//   - It claims room from the horizon on. Jobs behind it that would still run then do not get that room, so
//     that sooner or later all that is in its way has a known end.
//   - Where it competes for a reservation, or for the CPUs that a partition may use of a node, jobs behind it
//     start there only if they end no later than those that run (as in EASY; Lifka, JSSPP 1995).

// someday is the horizon without a grid: past all time limits, and before never.
const someday = limits.FarFuture

// turn is kept for the first job without a planned start in a partition and reservation.
type turn struct {
	job   job.ID
	trial *trial
	claim []placement.Assignment
	until job.Time // jobs behind it must have ended by then
}

// horizon is where planned starts end.
func (f *finder) horizon() job.Time {
	if f.grid != nil {
		return f.grid.start[len(f.grid.start)-1]
	}
	return someday
}

// isIn tells whether a turn is kept where a trial wants to run.
func (x *turn) isIn(t *trial) bool { return x.trial.part == t.part && x.trial.resv == t.resv }

// keepTurn sees to a job for which no planned start was found. It has a trial for each of its components.
func (c *cycle) keepTurn(j *job.Job, trials ...*trial) {
	second := slices.ContainsFunc(c.turns, func(x turn) bool {
		return x.isIn(trials[0]) && (len(c.turns) >= mostHeads || x.trial.standsFor(trials[0]))
	})
	if second || !c.mayPlan() || c.spent() || !c.foresees(j, nil, trials[0].part.Name) {
		return
	}
	defer c.others.Clear()
	claims := make([]spot, len(trials))
	for i, t := range trials {
		var ok bool
		if claims[i], ok = c.claim(t); !ok {
			return // waiting for others would not help it
		}
		c.keepOff(&claims[i])
	}
	c.waitsUnderLimits(false, nil)
	for i, t := range trials {
		x := turn{job: j.ID, trial: t, until: never}
		if t.resv != nil || t.part.MaxCPUsPerNode > 0 {
			x.until = c.lastEndBeside(t)
		}
		if !t.resv.ConfinesJobs() {
			x.claim = claims[i].placed
			c.take(&claims[i], -1)
			c.noteTaking(j.ID, &claims[i], nil)
		}
		c.turns = append(c.turns, x)
	}
	c.noteHead(turnOnly)
}

// claim places a job of a trial as if the nodes were empty, on those that lack least for it at the horizon.
// What these lack can only fall from then on, so the claim does not wander for ever.
func (f *finder) claim(t *trial) (s spot, ok bool) {
	if t.unclaimed || f.never(t) != nil {
		return s, false
	}
	s = spot{start: f.horizon(), end: never, licenses: t.firstLicenses()}
	f.offerEmpty(t, s.start, len(t.nodes))
	if s.placed, ok = f.choose(t); !ok {
		t.unclaimed = true
		return s, false
	}
	most := f.largest(s.placed)
	lacks := make([]int64, len(f.view.Nodes))
	for _, i := range t.nodes {
		lacks[i] = f.lacks(i, s.start, &most)
	}
	slices.SortStableFunc(f.cands, func(a, b placement.Candidate) int { return cmp.Compare(lacks[a.Index], lacks[b.Index]) })
	if placed, ok := f.choose(t); ok {
		s.placed = placed
	}
	for i := range s.placed { // the same of each: which node gets the small rest changes from plan to plan
		p := &s.placed[i]
		p.Cores = max(p.Cores, min(int(most.cores), f.view.Nodes[p.Candidate].Host.Cores))
	}
	if t.apart() && t.network != nil {
		f.fence(t.network, &s)
	}
	return s, true
}

// firstLicenses are those that a job of the trial gets if all are free.
func (t *trial) firstLicenses() []job.License {
	if t.class.Licenses.Any {
		return t.class.Licenses.List[:1]
	}
	return t.class.Licenses.List
}

// offerEmpty makes candidates of those of the first nodes that are not reserved for others at a time, with all that a job of
// the trial can ever have of them.
func (f *finder) offerEmpty(t *trial, at job.Time, first int) {
	f.steps += first
	f.cands = f.cands[:0]
	for k, i := range t.nodes[:first] {
		if f.others.Has(i) || f.blocked(i, at, endOf(at, t.limit), t) != nil {
			continue
		}
		x := f.addCandidate(t, i, t.required[k], at, never)
		devices := x.Free.Devices[:0]
		x.Free = x.Host.Total()
		x.Free.Devices = append(devices, x.Free.Devices...)
		if most := int(t.part.MaxCPUsPerNode); most > 0 {
			x.Free.Cores = min(x.Free.Cores, most/x.Host.Threads)
		}
	}
}

// largest is the most of each resource that a placement takes of one node.
func (f *finder) largest(placed []placement.Assignment) (most least) {
	for i := range placed {
		p := &placed[i]
		most.cores, most.memory = max(most.cores, int64(p.Cores)), max(most.memory, p.MemoryMB)
		most.gpus = max(most.gpus, f.view.Nodes[p.Candidate].Host.CountGPUs(&p.Resources))
	}
	return most
}

// lacks sums up the thousandths of each resource that a node does not have free from a time on.
func (f *finder) lacks(node int, from job.Time, want *least) int64 {
	part := func(has, wants int64) int64 { return max(0, wants-has) * 1000 / max(1, wants) }
	f.keptLine(node).least(from, never, &f.room)
	return part(int64(f.room.Cores), want.cores) + part(f.room.MemoryMB, want.memory) + part(f.view.Nodes[node].Host.CountGPUs(&f.room), want.gpus)
}

// lastEndBeside is when the jobs have ended that run in the reservation of a trial, or else in its partition; never
// if there are none. It is before the reservation's end, or someday at the latest.
func (f *finder) lastEndBeside(t *trial) job.Time {
	last := job.Time(0)
	for _, i := range t.nodes {
		for k := range f.view.Nodes[i].Allocs {
			h := &f.view.Nodes[i].Allocs[k]
			if t.resv == nil && h.Partition == t.part.Name || t.resv != nil && h.Of != nil && h.Of.Alloc.Reservation == t.resv.Name {
				last = max(last, holdEnd(h.Until, f.now))
			}
		}
	}
	switch {
	case last == 0:
		return never
	case t.resv != nil && t.resv.End != 0:
		return min(last, t.resv.End-1000)
	}
	return min(last, someday)
}

// outOfTurn is the reason of a job that has found room, and would keep one ahead of it waiting.
func (c *cycle) outOfTurn(t *trial, s *spot) PendingReason {
	for i := range c.turns {
		if x := &c.turns[i]; x.isIn(t) && s.end > x.until || s.end > c.horizon() && x.isJoinedBy(t, s) {
			return PendingReason{job.ReasonPriority, fmt.Sprintf("job %d, which is ahead of it, is waiting for running jobs to end, and this job could run longer than they do", x.job)}
		}
	}
	return PendingReason{}
}

// isJoinedBy tells whether a start shares cores or a GPU with running jobs where these are claimed. Lines do
// not keep it from that: it takes nothing that is free.
func (x *turn) isJoinedBy(t *trial, s *spot) bool {
	return slices.ContainsFunc(s.placed, func(p placement.Assignment) bool {
		cores := p.Cores == 0 || !p.SharedCores.Empty()
		return (cores || t.need.WantsShards()) && slices.ContainsFunc(x.claim, func(q placement.Assignment) bool {
			return q.Candidate == p.Candidate && (cores || len(q.Devices) > 0 && slices.Max(q.Devices) > 0)
		})
	})
}
