package sched

import (
	"cmp"
	"slices"

	"muster/accounting"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/limits"
)

// victim is a running job that may have to make room: a plain one, or all
// components of a heterogeneous one, which go together.
type victim struct {
	job     *job.Job // component 0 of a heterogeneous job
	holds   []taken
	tier    int      // the highest of its components
	rank    uint64   // the highest priority of their QOS
	first   uint32   // the highest priority of its components
	qos     []string // of each component
	worth   uint64   // CPU milliseconds that would be lost, and a minute of its CPUs for the trouble
	class   int      // of rank and tier, see classify
	wanted  bool     // some component is to be requeued
	barred  bool     // some component may not be requeued
	grace   job.Time // milliseconds, the longest of its components
	stays   bool     // some component is ending, or was suspended by somebody
	exempt  job.Time // until when no rule makes it go; never: the mode of some component is OFF
	lenders []string // reservations whose nodes it has borrowed
	notice  job.Time // milliseconds that these give it to go
	gone    bool     // this plan preempts it
	ends    job.Time // when it would be gone
	// suspends: it makes room by standing still, and gives its cores alone. parked: it does
	// so already.
	suspends, parked bool
	of               []*preemptable // the lists that it is in
}

// taken is what a running job holds of one node.
type taken struct {
	node  int // place in the view
	room  placement.Resources
	until job.Time
	cores *bitset.Set // of one that suspends
	// several: other jobs have some of the cores, too (see releaseCores). Room has none then.
	several bool
	keeps   *placement.Resources // all that lines count for it, which one that suspends needs for longer
}

// requeue tells whether the victim goes back to the queue. As in Slurm a
// heterogeneous job is requeued if the mode of any component says so
// (PreemptMode in slurm.conf(5)); one that may not be requeued ends.
func (v *victim) requeue() bool { return v.wanted && !v.barred }

// preemptor makes running jobs give room to waiting ones that may preempt them.
type preemptor struct {
	*cycle
	running               []*victim // running jobs, once they were gathered
	preemptables          map[preemptableKey]*preemptable
	preemptablesBy        []ofTier        // by number of a payer: for the tier that was asked for last
	preempted             map[job.ID]bool // victims of this plan
	roomFor               map[job.ID]bool // for whom the first indexed of them go
	indexed               int
	here                  []held     // the same of yieldsAt
	yieldLooks, bargained int        // see mostYields, mostBargained
	foreseen              int        // see mostForeseen
	upcoming              []upcoming // planned starts so far, where there are limits
	cleared               []upcoming // those of them for which jobs were preempted
	surplus               surplus
	lastGone              job.Time // when all victims of this plan have ended
}

// preempts tells whether the cluster lets jobs make room for others.
func (v *View) preempts() bool {
	return v.Policy.Preempt.Type != ""
}

// victims gathers the running jobs that some rule lets make room.
func (pr *preemptor) victims() []*victim {
	if pr.running != nil {
		return pr.running
	}
	all := []*victim{}
	at, seen := map[job.ID]*victim{}, map[job.ID]bool{}
	safe := pr.view.unpreemptable()
	for i := range pr.view.Nodes {
		if !slices.ContainsFunc(pr.view.Nodes[i].Allocs, func(h NodeAlloc) bool { return !safe.has(&h) }) {
			continue
		}
		several := pr.view.haveSeveral(i)
		for k := range pr.view.Nodes[i].Allocs {
			h := &pr.view.Nodes[i].Allocs[k]
			if safe.has(h) {
				continue
			}
			id := cmp.Or(h.Of.Het.Leader, h.Job)
			v := at[id]
			if v == nil {
				v = &victim{suspends: true, parked: true} // unless a component says otherwise
				at[id] = v
				all = append(all, v)
			}
			if !seen[h.Job] {
				seen[h.Job] = true
				pr.join(v, h)
			}
			pr.noteBorrowed(v, h.Of, i)
			v.holds = append(v.holds, taken{node: i, room: h.Resources, keeps: &h.Resources, until: holdEnd(h.Until, pr.now), cores: coresOf(&pr.view.Nodes[i], h), several: several})
		}
	}
	pr.running = slices.DeleteFunc(all, func(v *victim) bool {
		v.settle(pr.now)
		return v.stays || v.exempt == never && v.lenders == nil || v.job == nil // without component 0 the others are about to end
	})
	classify(pr.running)
	return pr.running
}

// join adds a job, or a component, to what preempting a victim would mean.
func (pr *preemptor) join(v *victim, h *NodeAlloc) {
	j := h.Of
	if j.Het.Leader == 0 || j.Het.Leader == h.Job {
		v.job = j
	}
	part := pr.view.partition(h.Partition)
	mode, exempt, grace := pr.view.preemption(j, part)
	if q := pr.view.qosOf(j); q != nil {
		v.rank = max(v.rank, uint64(q.Priority))
	}
	v.qos = append(v.qos, j.QOS)
	v.first = max(v.first, j.Priority)
	v.tier = max(v.tier, pr.view.tier(part))
	parked := j.State == job.Suspended && h.PreemptSuspended
	v.suspends = v.suspends && mode == partition.PreemptSuspend || parked
	v.parked = v.parked && parked
	v.grace = max(v.grace, job.Time(grace)*1000)
	v.wanted = v.wanted || mode == partition.PreemptRequeue
	v.barred = v.barred || j.Request == nil || !j.Request.Requeue || j.Request.Interactive
	v.stays = v.stays || j.State != job.Running && !parked || j.Cancel != nil
	v.exempt = max(v.exempt, j.Times.Start+job.Time(exempt)*1000)
	if mode == partition.PreemptOff || mode == partition.PreemptUnset {
		v.exempt = never
	}
	if j.Alloc != nil {
		lost := max(0, pr.now-j.Times.Start)
		if mode == partition.PreemptSuspend {
			lost = 0
		}
		v.worth += uint64(j.Alloc.CPUs) * uint64(lost+60_000)
	}
}

// settle works out what follows for a victim once all its components are known.
func (v *victim) settle(now job.Time) {
	if v.lenders != nil {
		v.suspends, v.parked, v.grace = false, false, v.notice
	}
	v.ends = v.goneBy(now)
	if v.parked {
		v.ends, v.worth = now, 1
	}
	for i := range v.holds {
		h := &v.holds[i]
		if v.suspends {
			h.room = placement.Resources{Cores: h.room.Cores}
		}
		if h.several {
			h.room.Cores = 0
		}
	}
}

// endsBy tells whether its time limit has ended a victim at some time.
func (v *victim) endsBy(at job.Time) bool {
	return !slices.ContainsFunc(v.holds, func(h taken) bool { return h.until > at })
}

// goneBy is when a victim has made room if it is preempted at some time.
func (v *victim) goneBy(preempted job.Time) job.Time {
	if v.suspends {
		return second(preempted + 1) // when that is committed
	}
	return second(preempted + v.grace + overdue)
}

// haveSeveral tells whether jobs of a node may have the same cores: some share them, or
// are suspended for others.
func (v *View) haveSeveral(node int) bool {
	n := &v.Nodes[node]
	return slices.ContainsFunc(n.Allocs, func(h NodeAlloc) bool {
		if h.PreemptSuspended || h.Of == nil || h.Of.Alloc == nil {
			return h.PreemptSuspended
		}
		if h.Share != nil {
			return h.Share.Shared
		}
		k := h.Of.Alloc.ShareIndex(n.Host.Node.ID)
		return k >= 0 && h.Of.Alloc.Nodes[k].Shared
	})
}

func (v *View) qosOf(j *job.Job) *accounting.QOS {
	return v.qosNamed(j.QOS)
}

func (v *View) qosNamed(name string) *accounting.QOS {
	if v.Registry == nil || name == "" {
		return nil
	}
	return v.Registry.LookupQOS(name)
}

// preempt makes room for a job that cannot start now: it looks for the cheapest
// running jobs without which the job starts sooner than it would otherwise, and
// lists them in the plan. The room is kept for the job, so that it starts when
// they are gone. ok is false if that helps nothing. planned is where the job would
// start otherwise, nil if nowhere; nothing of it is taken.
func (pr *preemptor) preempt(w waiter, planned *spot) (spot, bool) {
	before := never
	if planned != nil {
		before = planned.start
	}
	chosen, s, ok := pr.makeRoomInTurn(w.trial, pr.preemptableFor(w.job, w.trial, false), before)
	if !ok || pr.view.late(w.job, w.trial.partAt, s.start) {
		return spot{}, false
	}
	if !pr.withinLimits(w.job, w.trial, &s) {
		return pr.onFewer(w, &s, planned, pr.preempt)
	}
	pr.yield(chosen, &s, 1)
	for _, v := range chosen {
		// One that is about to end would keep memory and devices which the job counts on, if it were suspended.
		if !v.parked && !(v.suspends && v.endsBy(s.start)) {
			pr.plan.Preempt = append(pr.plan.Preempt, Preemption{Victim: v.job.ID, Attempt: v.job.Attempt, For: w.job.ID,
				Suspend: v.suspends, Requeue: !v.suspends && v.requeue(), Grace: uint32(v.grace / 1000)})
		}
	}
	pr.vacate(slices.DeleteFunc(slices.Clone(chosen), func(v *victim) bool { return !v.parked })) // lines have their cores free from now
	pr.notePreempted(chosen)
	pr.surplus.open(chosen, &s)
	return s, true
}

// withinLimits tells whether the limits of accounts and QOS would let a job have a spot. That may
// be more than it asks for, as with whole nodes.
func (pr *preemptor) withinLimits(j *job.Job, t *trial, s *spot) bool {
	if pr.ledger == nil {
		return true
	}
	return pr.allWithinLimits([]limits.Run{pr.runOf(j, t, s)}, s.start)
}

// allWithinLimits is withinLimits for runs that would start together at some time. It changes them.
func (pr *preemptor) allWithinLimits(runs []limits.Run, start job.Time) bool {
	if pr.ledger.CheckStartsAfter(pr.startingBy(start), runs).Refused() {
		return false
	}
	for i := range runs { // turns are held against starts of now
		if runs[i].Limit != job.Unlimited {
			runs[i].Limit += job.Minutes((start - pr.now + 59_999) / 60_000)
		}
	}
	return pr.outOfLimitTurn(runs).Reason == job.ReasonNone
}

// notePreempted keeps victims from being preempted for others, too.
func (pr *preemptor) notePreempted(chosen []*victim) {
	if pr.preempted == nil {
		pr.preempted = map[job.ID]bool{}
	}
	for _, v := range chosen {
		pr.preempted[v.job.ID], v.gone = true, true
		pr.lastGone = max(pr.lastGone, v.ends)
		for _, r := range v.of {
			r.left--
		}
		for _, h := range v.holds {
			pr.redraw(h.node)
		}
	}
}

// redraw brings the grid up with a node's line.
func (pr *preemptor) redraw(node int) {
	if pr.grid != nil {
		pr.grid.redrawNow(pr.finder, node)
	}
}

// preemptFor makes room for a job and keeps it, in place of where the job was
// planned.
func (pr *preemptor) preemptFor(w waiter, planned *spot) (spot, bool) {
	if !pr.mayGain(w.job.QOS, w.trial) {
		return spot{}, false
	}
	return pr.replan(w, planned, pr.preempt)
}

// replan keeps the room that a search finds for a job, in place of where it was planned.
func (pr *preemptor) replan(w waiter, planned *spot, search func(waiter, *spot) (spot, bool)) (spot, bool) {
	if w.pin != nil && planned != nil && (pr.followsVictims(planned) || pr.isCleared(w.job.ID, planned.start)) {
		return spot{}, false
	}
	if planned != nil {
		pr.take(planned, 1)
	}
	s, ok := search(w, planned)
	switch {
	case ok:
		pr.take(&s, -1)
		pr.noteTaking(w.job.ID, &s, nil)
		pr.waitsUnderLimits(false, nil)
	case planned != nil:
		pr.take(planned, -1)
	}
	return s, ok
}

// preemptInAny makes room for a job of several partitions in the first of them,
// in the order of the queue, where that helps. Called when all were looked at, so
// that nobody is preempted for a job that another partition has room for.
func (pr *preemptor) preemptInAny(s *several) {
	if !pr.inAny(s, pr.preemptFor) {
		pr.inAny(s, pr.preemptLater)
	}
}

// inAny plans a job in the first of its partitions where a search finds it room.
func (pr *preemptor) inAny(s *several, search func(waiter, *spot) (spot, bool)) bool {
	for _, w := range s.looked {
		better, ok := search(w, s.planned)
		if !ok {
			continue
		}
		s.planned = &better
		s.verdict.Planned, s.verdict.Nodes = better.start, pr.view.nodeIDs(better.placed)
		pr.give(w.job.ID, w.task, w.trial, &better)
		return true
	}
	return false
}

// release gives back what victims would hold after their early ends, or with sign
// -1 takes it again.
func (pr *preemptor) release(list []*victim, sign int) {
	var several []int
	var on map[int][]*victim // by each of these nodes
	for _, v := range list {
		pr.noteReleased(v, sign)
		for k := range v.holds {
			h := &v.holds[k]
			if h.until <= v.ends {
				continue
			}
			pr.changeLine(h.node, v.ends, h.until, &h.room, sign)
			if h.several {
				if on[h.node] == nil {
					several = append(several, h.node)
				}
				put(&on, h.node, append(on[h.node], v))
			}
		}
	}
	for _, node := range several {
		pr.releaseCores(node, on[node], sign)
	}
}
