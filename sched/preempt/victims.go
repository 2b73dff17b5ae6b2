package preempt

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/quota"
	"muster/sched/view"
)

// victim is a running or suspended job that may be preempted. The components of a heterogeneous job
// that are not terminating form one victim; where they differ, the fields hold the value that protects
// them most. Each node or segment above the minimum of an elastic job is a victim of its own.
type victim struct {
	job        *job.Job // the leader of a heterogeneous job
	part       uint32   // see job.Job.PartOf
	tenure     job.Tenure
	components []*job.Job // of an elastic job, a record with only this part
	shares     []victimShare
	covered    *job.Job // see noteCovered; nil if a move must keep the whole job

	// A job that can be reclaimed is listed twice, because the terms differ: as the cluster's policy
	// preempts it, and as a guarantee does. Each is the other's twin.
	byGuarantee bool
	twin        *victim
	charge      *quota.Job // nil if guarantees do not concern it
	standing    quota.Standing

	qos         []string // of each component
	tier        int
	qosPriority uint32
	priority    uint32
	exemptUntil job.Time // Never if its preemption mode is OFF

	size  uint64 // see sizeOf
	loss  uint64 // size times the milliseconds that preemption would waste, plus a minute
	class int    // see classify

	wantsRequeue bool // by the preemption mode of any component
	noRequeue    bool
	suspends     bool     // it makes way by being suspended, and gives up only its cores
	suspended    bool     // preemption has already suspended it
	grace        job.Time // duration
	end          job.Time // when it would be gone

	savesInKillWait bool // it has no grace time of its own, and the state machine grants it KillWait to save

	borrowsPool bool // it is on a node of a spare pool, where any recovery of the pool's partition may preempt it

	lenders []string // advance reservations whose nodes it has borrowed
	notice  job.Time // the grace time that they give it

	gone      bool // this cycle preempts it, or has earmarked it
	signalled bool // this cycle preempts it
	cause     job.PreemptCause
	original  *victim      // of a copy made by endingAt
	sets      []*victimSet // that list it
}

// victimShare describes a preemption victim's allocation on one node.
type victimShare struct {
	node  int
	until job.Time
	freed placement.Resources  // by preemption; without cores if overlapping is set
	held  *placement.Resources // everything that the profile counts for it
	cores *bitset.Set
	// overlapping is set if jobs on the node may hold the same cores; see releaseOverlappingCores.
	overlapping bool
}

func (v *victim) id() view.Part { return view.Part{Job: v.job.ID, Index: v.part} }

// isPart reports whether the victim's job continues without it.
func (v *victim) isPart() bool { return v.part != 0 }

// requeues reports whether the victim returns to the queue. As in Slurm, a heterogeneous job does
// if the mode of any component says so (slurm.conf(5), PreemptMode).
func (v *victim) requeues() bool { return v.wantsRequeue && !v.noRequeue }

// endsBy reports whether the victim reaches its time limit by the given time.
func (v *victim) endsBy(t job.Time) bool {
	return !slices.ContainsFunc(v.shares, func(s victimShare) bool { return s.until > t })
}

func (v *victim) isOn(nodes *bitset.Set) bool {
	return slices.ContainsFunc(v.shares, func(s victimShare) bool { return nodes.Has(s.node) })
}

// endIfPreemptedAt returns when the victim's resources are free if it is preempted at a time.
func (v *victim) endIfPreemptedAt(t job.Time) job.Time {
	if v.suspends {
		return view.CeilSecond(t + 1) // as soon as the suspension is committed
	}
	return view.CeilSecond(t + v.grace + view.Overrun)
}

// allVictims returns the running jobs that some rule may preempt.
func (pr *Preemptor) allVictims() []*victim {
	if pr.running != nil {
		return pr.running
	}
	all := []*victim{}
	byPart := map[view.Part]*victim{}
	seen := map[view.Part]bool{} // by component
	isSafe := safeAllocTest(pr.view)
	borrowers := poolBorrowers(pr.view)
	for node := range pr.view.Nodes {
		n := &pr.view.Nodes[node]
		checked := false
		overlapping := false
		for k := range n.Allocs {
			a := &n.Allocs[k]
			isGrown := pr.view.HasGrownJobs && a.Share.Tenure == job.Grown
			if isSafe(a) && !pr.isReclaimable(a.Leader()) && !borrowers[a.Job] && !isGrown {
				continue
			}
			if !a.IsPreemptible() {
				continue
			}
			if !checked {
				checked = true
				overlapping = hasOverlappingCores(n)
			}
			part := a.Part()
			v := byPart[part]
			if v == nil {
				v = &victim{part: part.Index, suspends: true, suspended: true} // until a component says otherwise
				byPart[part] = v
				all = append(all, v)
			}
			if component := (view.Part{Job: a.Job, Index: part.Index}); !seen[component] {
				seen[component] = true
				pr.addComponent(v, a)
				pr.addFence(v, a)
			}
			pr.addLenders(v, a.Record, node)
			v.shares = append(v.shares, victimShare{
				node:        node,
				until:       view.AllocEnd(a.Until, pr.now),
				freed:       a.Resources,
				held:        &a.Resources,
				cores:       n.Host.BlockedCores(a.Share),
				overlapping: overlapping,
			})
		}
	}
	pr.running = []*victim{}
	for _, v := range all {
		if v.job == nil { // without the leader, the other components are about to end
			continue
		}
		if v.charge = pr.ledger.RunningPart(v.id()); v.charge != nil {
			v.standing = pr.ledger.StandingOf(v.charge)
		}
		if v.tenure == job.Grown {
			_, grace := pr.view.ReclaimTerms(v.job)
			v.grace = job.Time(grace) * view.Second
			v.exemptUntil = 0
			v.lenders = nil
			pr.complete(v)
			pr.running = append(pr.running, v)
			continue
		}
		if pr.isReclaimable(v.job.ID) {
			pr.addTwin(v)
			pr.running = append(pr.running, v.twin)
		}
		v.borrowsPool = borrowers[v.job.ID]
		if v.borrowsPool && v.job.Request.HealthTest != nil { // it is canceled at once, whatever the policy
			v.exemptUntil = 0
			v.grace = 0
			v.suspends = false
			v.noRequeue = true
		}
		isEverPreemptible := v.exemptUntil != view.Never || v.lenders != nil
		if v.borrowsPool || pr.view.Preempts() && isEverPreemptible {
			pr.complete(v)
			pr.running = append(pr.running, v)
		}
	}
	for _, v := range pr.running {
		v.noteCovered(byPart)
	}
	classify(pr.running)
	slices.SortStableFunc(pr.running, compareCost)
	return pr.running
}

func (pr *Preemptor) isReclaimable(id job.ID) bool {
	charge := pr.ledger.Running(id)
	return charge != nil && charge.Reclaimable
}

// addFence adds the nodes that a job with --exclusive=topo keeps empty to its shares.
func (pr *Preemptor) addFence(v *victim, a *view.NodeAlloc) {
	for _, n := range pr.finder.FenceOf(a) {
		v.shares = append(v.shares, victimShare{node: n.Candidate, until: view.AllocEnd(a.Until, pr.now), freed: n.Resources, held: &n.Resources, cores: &bitset.Set{}})
	}
}

// addTwin gives a victim that is not yet complete a twin with the terms of reclaim.
func (pr *Preemptor) addTwin(v *victim) {
	twin := &victim{
		job:          v.job,
		part:         v.part,
		tenure:       v.tenure,
		components:   v.components,
		shares:       slices.Clone(v.shares),
		byGuarantee:  true,
		twin:         v,
		charge:       v.charge,
		standing:     v.standing,
		size:         v.size,
		qos:          v.qos,
		tier:         v.tier,
		qosPriority:  v.qosPriority,
		wantsRequeue: true,
		noRequeue:    v.noRequeue,
	}
	for _, j := range v.components {
		minRunTime, grace := pr.view.ReclaimTerms(j)
		twin.exemptUntil = max(twin.exemptUntil, j.Times.Start+job.Time(minRunTime)*view.Second)
		twin.grace = max(twin.grace, job.Time(grace)*view.Second)
		twin.loss += lossOf(pr.sizeOf(j.Alloc), v.wasted(j, pr.now))
	}
	pr.complete(twin)
	v.twin = twin
}

// asVictim returns the victim that a pending job would be if it started now in a partition, without
// its shares.
func (pr *Preemptor) asVictim(pending *job.Job, part int) *victim {
	j := *pending
	j.Times.Start = pr.now
	j.Alloc = &job.Allocation{Partition: pr.view.Partitions[part].Name, Priority: j.Priority}
	v := &victim{suspends: true}
	pr.addComponent(v, &view.NodeAlloc{Job: j.ID, Record: &j, Partition: j.Alloc.Partition})
	if pr.ledger != nil && quota.IsReclaimable(pr.view, &j, part) {
		pr.addTwin(v)
	}
	pr.complete(v)
	return v
}

// safeAllocTest returns a cheap test for allocations that no job may preempt. In most clusters those
// are the majority.
func safeAllocTest(v *view.View) func(*view.NodeAlloc) bool {
	safePartitions := map[string]bool{}
	safeQOS := map[string]bool{}
	switch {
	case slices.ContainsFunc(v.Reservations, func(r *partition.Reservation) bool { return r.MaxStartDelay > 0 }):
		// Any job may have borrowed its nodes.
	case !v.PreemptsByQOS():
		for _, p := range v.Partitions {
			safePartitions[p.Name] = !slices.ContainsFunc(v.Partitions, func(o view.Partition) bool { return o.PriorityTier > p.PriorityTier })
		}
	case v.Registry != nil:
		for _, qos := range v.Registry.QOS {
			preemptsItself, _ := qos.CanPreempt(qos.Name, &v.Policy.Preempt)
			safeQOS[qos.Name] = !preemptsItself
		}
		for _, qos := range v.Registry.QOS {
			for _, name := range qos.Preempt {
				delete(safeQOS, name)
			}
		}
	}
	return func(a *view.NodeAlloc) bool {
		if a.Record == nil {
			return true
		}
		// Every component of a heterogeneous job affects whether the others may be preempted.
		return a.Record.Het.Leader == 0 && (safePartitions[a.Partition] || safeQOS[a.Record.QOS])
	}
}

// hasOverlappingCores reports whether jobs on a node may hold the same cores, because they
// oversubscribe them, have the node for their user, or are suspended for others.
func hasOverlappingCores(n *view.Node) bool {
	for i := range n.Allocs {
		if a := &n.Allocs[i]; a.PreemptSuspended || a.Share != nil && (a.Share.Shared || a.Share.WholeNode && len(n.Allocs) > 1) {
			return true
		}
	}
	return false
}

// addComponent adds a job, or one component of a heterogeneous job, to a victim.
func (pr *Preemptor) addComponent(v *victim, a *view.NodeAlloc) {
	j := a.Record
	if a.Leader() == a.Job {
		v.job = j
	}
	mode, exempt, grace := view.PreemptionOf(pr.view.Policy, pr.view.Registry, j, pr.view.PartitionNamed(a.Partition))
	if mode == partition.PreemptSuspend && j.IsStagingOut() { // it cannot be suspended, and must not be ended
		mode = partition.PreemptOff
	}

	if v.isPart() {
		v.tenure = a.Share.Tenure
		v.suspends = false
	}
	if j.Request.Recovery.Elastic && a.Share != nil {
		j = partRecord(a)
	}

	v.components = append(v.components, j)
	v.qos = append(v.qos, j.QOS)
	v.tier = max(v.tier, pr.view.Tier(pr.view.PartitionIndex(a.Partition)))
	v.priority = max(v.priority, j.Alloc.Priority)
	if qos := pr.view.QOS(j.QOS); qos != nil {
		v.qosPriority = max(v.qosPriority, qos.Priority)
	}
	v.exemptUntil = max(v.exemptUntil, j.Times.Start+job.Time(exempt)*view.Second)
	if mode == partition.PreemptOff || mode == partition.PreemptUnset {
		v.exemptUntil = view.Never
	}

	suspended := j.State == job.Suspended && a.PreemptSuspended
	v.suspends = v.suspends && mode == partition.PreemptSuspend || suspended
	v.suspended = v.suspended && suspended
	v.grace = max(v.grace, job.Time(grace)*view.Second)
	v.wantsRequeue = v.wantsRequeue || mode == partition.PreemptRequeue
	v.noRequeue = v.noRequeue || !j.Request.IsRequeueable()
	wasted := v.wasted(j, pr.now)
	if mode == partition.PreemptSuspend {
		wasted = 0
	}
	size := pr.sizeOf(j.Alloc)
	v.size += size
	v.loss += lossOf(size, wasted)
}

// partRecord returns a record with only that part of an elastic job to which an allocation belongs.
func partRecord(a *view.NodeAlloc) *job.Job {
	j := a.Record
	part := j.PartOf(a.Share)
	return j.OnShares(part == 0, func(s *job.Share) bool { return j.PartOf(s) == part && !s.IsReturning() })
}

// wasted returns the run time that one of a victim's components would lose. A job that shrinks saves its work.
func (v *victim) wasted(component *job.Job, now job.Time) job.Time {
	if v.isPart() {
		return 0
	}
	return now - component.Times.Start
}

// addLenders records the advance reservations from which a job has borrowed a node. Their jobs may
// preempt it regardless of QOS, tier and exempt time (scontrol(1), MaxStartDelay).
func (pr *Preemptor) addLenders(v *victim, j *job.Job, node int) {
	for _, r := range pr.profile.ReservationsOn(node) {
		borrowed := r.MaxStartDelay > 0 && r.Active(pr.now) && j.Request.Signal.Resv && j.Alloc.Reservation == ""
		if !borrowed || slices.Contains(v.lenders, r.Name) {
			continue
		}
		notice := job.Time(min(uint32(j.Request.Signal.Before), r.MaxStartDelay)) * view.Second
		if v.lenders == nil || notice < v.notice {
			v.notice = notice
		}
		v.lenders = append(v.lenders, r.Name)
	}
}

// complete computes the fields that depend on all of a victim's components.
func (pr *Preemptor) complete(v *victim) {
	now := pr.now
	if v.lenders != nil {
		v.suspends = false
		v.suspended = false
		v.grace = v.notice
	}
	if v.grace == 0 && !v.suspends && v.job.Request.WantsCheckpointWarnings() {
		v.grace = job.Time(pr.view.KillWait) * view.Second
		v.savesInKillWait = true
	}
	v.end = v.endIfPreemptedAt(now)
	if v.suspended {
		v.end = now
		v.loss = 1
	}
	for i := range v.shares {
		s := &v.shares[i]
		if v.suspends {
			s.freed = placement.Resources{Cores: s.freed.Cores}
		}
		if s.overlapping {
			s.freed.Cores = 0
		}
	}
}

// need is 0 for a replica above the minimum of its service, and 1 for any other job.
func (v *victim) need() int {
	if v.job.IsSurplus {
		return 0
	}
	return 1
}

// classify numbers the distinct combinations of tenure, standing, need, QOS priority and tier from 1, the lowest first.
// Jobs that are already suspended are in class 0.
func classify(victims []*victim) {
	sorted := slices.DeleteFunc(slices.Clone(victims), func(v *victim) bool { return v.suspended })
	compare := func(a, b *victim) int {
		return cmp.Or(cmp.Compare(b.tenure, a.tenure), a.standing.Compare(b.standing), cmp.Compare(a.need(), b.need()), cmp.Compare(a.qosPriority, b.qosPriority), cmp.Compare(a.tier, b.tier))
	}
	slices.SortFunc(sorted, compare)
	class := 0
	for i, v := range sorted {
		if i == 0 || compare(v, sorted[i-1]) != 0 {
			class++
		}
		v.class = class
	}
}
