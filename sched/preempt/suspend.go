package preempt

import (
	"cmp"
	"iter"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/quota"
	"muster/sched/view"
)

// A job that is preempted by suspension keeps its memory and GRES. Only its cores become available,
// and only to jobs that may preempt it; the profile continues to count them as taken. The job
// resumes when all its cores are free again.

// yield frees the resources of victims for a job that runs until end. Suspended victims take their
// cores back after that, for their remaining time.
func (pr *Preemptor) yield(victims []*victim, end job.Time) {
	pr.release(victims)
	applyResumption(victims, end, pr.profile.Subtract)
}

// unyield undoes yield.
func (pr *Preemptor) unyield(victims []*victim, end job.Time) {
	pr.unrelease(victims)
	applyResumption(victims, end, pr.profile.Add)
}

func applyResumption(victims []*victim, resume job.Time, adjust adjustFunc) {
	for _, v := range victims {
		if !v.suspends || resume == view.Never {
			continue
		}
		for i := range v.shares {
			s := &v.shares[i]
			until := view.AddTime(resume, s.until-v.end)
			if v.suspended { // s.until already includes its wait for other jobs
				remaining := max(1, v.job.Times.LimitEnd-v.job.Times.Suspend)
				until = max(s.until, view.CeilSecond(resume+remaining))
			}
			adjust(s.node, resume, until, &placement.Resources{Cores: s.cores.Len()})
		}
	}
}

// findVictimsKeepingOrder is like findVictims, but suspends no job whose end a reservation ahead is
// waiting for, since that end would come later.
func (pr *Preemptor) findVictimsKeepingOrder(q *fit.Query, set *victimSet, before job.Time) ([]*victim, fit.Slot, bool) {
	victims, s, ok := pr.findVictims(q, set, before)
	isAwaited := func(v *victim) bool { return v.suspends && pr.wouldDelayReservation(v, s.End) }
	if !ok || !slices.ContainsFunc(victims, isAwaited) {
		return victims, s, ok
	}
	pr.spent.nodeProbes += len(set.list)
	return pr.findVictims(q, set.subset(func(v *victim) bool { return !isAwaited(v) }), before)
}

// wouldDelayReservation reports whether a reservation needs what a victim would still hold if it
// were suspended until the given time.
func (pr *Preemptor) wouldDelayReservation(v *victim, resume job.Time) bool {
	stop := pr.now
	if v.suspended {
		stop = v.job.Times.Suspend
	}
	end := view.AddTime(resume, max(0, v.job.Times.LimitEnd-stop))
	var free placement.Resources
	return slices.ContainsFunc(v.shares, func(s victimShare) bool {
		if end <= s.until {
			return false
		}
		pr.profile.Node(s.node).MinFree(s.until, end, &free)
		return !fit.Covers(&free, s.held, pr.view.Policy.TrackMemory)
	})
}

// handOverCores lets the allocator use the cores of suspended victims, except those on which another
// job runs. It returns a function that undoes that.
func (pr *Preemptor) handOverCores(victims []*victim) (undo func()) {
	isVictim := map[job.ID]bool{}
	offered := map[int]*bitset.Set{}
	for _, v := range victims {
		isVictim[v.job.ID] = true
		for _, s := range v.shares {
			if offered[s.node] == nil {
				offered[s.node] = &bitset.Set{}
			}
			offered[s.node].Union(s.cores)
		}
	}
	saved := map[int]*bitset.Set{}
	for node, cores := range offered { // order does not matter: nodes are independent
		for a := range pr.finder.Allocs(node) {
			if !isVictim[a.Leader()] {
				cores.Subtract(pr.view.Nodes[node].Host.BlockedCores(a.Share))
			}
		}
		busy := pr.finder.BusyCores(node)
		saved[node] = busy.Clone()
		busy.Subtract(cores)
	}
	return func() {
		for node, busy := range saved { // order does not matter: nodes are independent
			pr.finder.BusyCores(node).Copy(busy)
		}
	}
}

// surplus lists suspended victims whose cores count as free. A victim often gives up more cores
// than its preemptor needs. The rest serves further jobs that may preempt it, so that no other job
// is suspended for them. It is closed before the first job that may not, which would keep the
// victim from resuming.
type surplus struct {
	list    []openVictim
	checked Rank // its jobs may preempt all of the list; zero if unknown
}

type openVictim struct {
	victim     *victim
	start, end job.Time // of its preemptor
}

func (s *surplus) open(v *victim, slot *fit.Slot) {
	s.list = append(s.list, openVictim{victim: v, start: slot.Start, end: slot.End})
	s.checked = Rank{}
}

// CloseSurplus takes back the surplus cores that a job in the given partition may not use.
func (pr *Preemptor) CloseSurplus(p *view.PendingJob, part int) {
	s := &pr.surplus
	if len(s.list) == 0 || p.Summary.ReadyAt > pr.now {
		return
	}
	key := Rank{qos: p.Job.QOS, tier: pr.view.Tier(part), priority: pr.priorityFor(p.Job), onlySuspended: true}
	if key == s.checked {
		return
	}
	s.checked = key
	s.list = slices.DeleteFunc(s.list, func(o openVictim) bool {
		if pr.mayPreempt(&key, o.victim) {
			return false
		}
		for i := range o.victim.shares {
			pr.takeBack(o, &o.victim.shares[i])
		}
		return true
	})
}

// CloseAllSurplus takes back all surplus cores.
func (pr *Preemptor) CloseAllSurplus() {
	for _, o := range pr.surplus.list {
		for i := range o.victim.shares {
			pr.takeBack(o, &o.victim.shares[i])
		}
	}
	pr.surplus = surplus{}
}

// takeBack counts the cores of a suspended job that no other job has received as taken again.
// Reservations name no cores, so their number is inferred from the timeline.
func (pr *Preemptor) takeBack(o openVictim, s *victimShare) {
	freeAt := pr.profile.Node(s.node).CoresAt
	take := func(from, to job.Time, cores int) {
		if from < to && cores > 0 {
			pr.profile.Subtract(s.node, from, to, &placement.Resources{Cores: cores})
		}
	}
	if v := o.victim; v.suspended {
		reserved := max(0, freeAt(pr.now)-freeAt(o.start))
		busy := pr.finder.BusyCores(s.node)
		before := busy.Len()
		busy.Union(s.cores)
		unused := busy.Len() - before
		take(pr.now, o.start, unused)
		take(o.start, o.end, unused-reserved)
	} else {
		take(v.end, o.end, min(s.cores.Len(), freeAt(o.start)-freeAt(v.end-1)))
	}
	pr.profile.Reindex(s.node)
}

// Resumable returns the suspended jobs whose cores no running job and none of starts uses, the
// highest QOS priority and tier first.
func (pr *Preemptor) Resumable(starts iter.Seq[*job.Allocation]) []job.ID {
	if pr.view.PreemptSuspended == 0 {
		return nil
	}
	stillPreempted := map[job.ID]bool{}
	for _, v := range pr.running {
		stillPreempted[v.job.ID] = v.gone
	}
	claims := map[job.NodeID][]*job.Allocation{}
	claim := func(a *job.Allocation) {
		for i := range a.Nodes {
			claims[a.Nodes[i].Node] = append(claims[a.Nodes[i].Node], a)
		}
	}
	for a := range starts {
		claim(a)
	}

	var resume []job.ID
	for _, a := range pr.suspendedByRank() {
		j := a.Record
		if j.State != job.Suspended || j.Attempt.Cancel != nil || j.Alloc.AdminSuspended {
			continue
		}
		if !stillPreempted[a.Leader()] && !pr.hasCoresInUse(j, claims) {
			resume = append(resume, a.Job)
		}
		claim(j.Alloc) // even if it must wait, or it would then wait for a lower job too
	}
	return resume
}

// suspendedByRank returns one allocation of each job that preemption has suspended.
func (pr *Preemptor) suspendedByRank() []*view.NodeAlloc {
	v := pr.view
	var list []*view.NodeAlloc
	seen := map[job.ID]bool{}
	for i := range v.Nodes {
		for k := range v.Nodes[i].Allocs {
			if a := &v.Nodes[i].Allocs[k]; a.PreemptSuspended && !seen[a.Job] {
				seen[a.Job] = true
				list = append(list, a)
			}
		}
	}
	qosPriority := func(a *view.NodeAlloc) uint32 {
		if qos := v.QOS(a.Record.QOS); qos != nil {
			return qos.Priority
		}
		return 0
	}
	tier := func(a *view.NodeAlloc) int { return v.Tier(v.PartitionIndex(a.Partition)) }
	slices.SortFunc(list, func(a, b *view.NodeAlloc) int {
		return cmp.Or(cmp.Compare(qosPriority(b), qosPriority(a)), cmp.Compare(tier(b), tier(a)), cmp.Compare(a.Job, b.Job))
	})
	return list
}

// sameTier reports whether two partitions have the same priority tier, so that their jobs can share cores.
func (pr *Preemptor) sameTier(a, b string) bool {
	i, k := pr.view.PartitionIndex(a), pr.view.PartitionIndex(b)
	return i == k || i >= 0 && k >= 0 && pr.view.Partitions[i].PriorityTier == pr.view.Partitions[k].PriorityTier
}

// hasCoresInUse reports whether a running job, or one of claims, has any core of a suspended job.
func (pr *Preemptor) hasCoresInUse(j *job.Job, claims map[job.NodeID][]*job.Allocation) bool {
	for i := range j.Alloc.Nodes {
		share := &j.Alloc.Nodes[i]
		node, known := pr.finder.NodeIndex(share.Node)
		if !known || !share.HoldsResources() {
			continue
		}
		n := &pr.view.Nodes[node]
		own := n.Host.BlockedCores(share)
		conflicts := func(other *job.Allocation) bool {
			k := other.ShareIndex(share.Node)
			if k < 0 || !other.Nodes[k].HoldsResources() {
				return false
			}
			oversubscribed := share.Shared && other.Nodes[k].Shared && pr.sameTier(other.Partition, j.Alloc.Partition)
			return !oversubscribed && own.Overlaps(n.Host.BlockedCores(&other.Nodes[k]))
		}
		for k := range n.Allocs {
			a := &n.Allocs[k]
			if !a.PreemptSuspended && a.Record != nil && a.Record.Alloc != nil && conflicts(a.Record.Alloc) {
				return true
			}
		}
		if slices.ContainsFunc(claims[share.Node], conflicts) {
			return true
		}
	}
	return false
}

// StartFunc starts a job in some slots, or returns why it may not.
type StartFunc func(*cycle.Candidate, []*fit.Query, []fit.Slot) fit.Refusal

// StartOverSuspended starts a job on the cores of suspended jobs that it may preempt.
func (pr *Preemptor) StartOverSuspended(j *cycle.Candidate, q *fit.Query, start StartFunc) (fit.Refusal, bool) {
	if pr.view.PreemptSuspended == 0 || !pr.view.Preempts() || j.IsHeterogeneous() || !canUsePreemption(q) {
		return fit.Refusal{}, false
	}
	victims, s, ok := pr.findSuspendedVictims(j, q)
	if !ok || s.Start > pr.now {
		return fit.Refusal{}, false
	}
	pr.yield(victims, s.End)
	undo := pr.handOverCores(victims)
	refusal := start(j, []*fit.Query{q}, []fit.Slot{s})
	if !refusal.Reason.IsSet() {
		pr.markGone(victims, j.ID(), &s)
		return refusal, true
	}

	undo()
	pr.unyield(victims, s.End)
	if narrow := pr.cycle.Limits.Narrow(j.Pending, q, &s); narrow != nil {
		if _, ok := pr.StartOverSuspended(j, narrow, start); ok {
			return fit.Refusal{}, true
		}
	}
	return refusal, false
}

// findSuspendedVictims searches among the suspended jobs, first on the job's promised nodes.
func (pr *Preemptor) findSuspendedVictims(j *cycle.Candidate, q *fit.Query) ([]*victim, fit.Slot, bool) {
	set := pr.victimsOf(j.Pending.Job, quota.Claim{}, q, true)
	if nodes := pr.cycle.Promises.NodesFor(j); nodes != nil && set.remaining > 0 {
		search := pr.findVictimsKeepingOrder
		if pr.cycle.Promises.IsDueOnSuspended(j) { // the order was checked before they were suspended
			search = pr.findVictims
		}
		onPromised := set.subset(func(v *victim) bool { return v.isOn(nodes) })
		if victims, s, ok := search(q.OnNodes(nodes.Has), onPromised, view.Never); ok {
			return victims, s, true
		}
	}
	return pr.findVictimsKeepingOrder(q, set, view.Never)
}
