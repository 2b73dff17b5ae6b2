package sched

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/fit"
	"muster/sched/profile"
	"muster/sched/quota"
	"muster/sched/view"
)

// preemptor knows which running jobs may be preempted, finds the cheapest set of them that makes a
// job fit, and applies their departure to the profile.
type preemptor struct {
	view    *view.View
	now     job.Time
	finder  *fit.Finder
	profile *profile.Profile
	ledger  *quota.Ledger // nil if no account has a guarantee
	alarm   *alarm

	running   []*victim  // by ascending cost; nil until needed
	installed *installed // nil until needed
	sets      map[victimKey]*victimSet
	bySubject []subjectVictims // cache in front of sets, by subject number

	preemptors map[job.ID]bool      // jobs for which this cycle preempts
	reclaimers map[job.ID]bool      // jobs for which it has earmarked victims by right of a guarantee
	chosen     map[job.ID][]*victim // the victims of each job, signalled or not
	shortened  map[job.ID]job.Time  // see shorten
	lastEnd    job.Time             // when all of this cycle's victims will have ended
	surplus    surplus
	departures []departure // see allDepartures

	undisplaceable map[refusalKey]bool // jobs for which cycle.displace has failed

	// Work done so far, each with its own bound.
	nodeProbes    int
	setTrials     int
	laterSearches int
}

func newPreemptor(v *view.View, now job.Time, f *fit.Finder, ledger *quota.Ledger, a *alarm) *preemptor {
	return &preemptor{
		view:           v,
		now:            now,
		finder:         f,
		profile:        f.Profile(),
		ledger:         ledger,
		alarm:          a,
		sets:           map[victimKey]*victimSet{},
		reclaimers:     map[job.ID]bool{},
		chosen:         map[job.ID][]*victim{},
		shortened:      map[job.ID]job.Time{},
		preemptors:     map[job.ID]bool{},
		undisplaceable: map[refusalKey]bool{},
	}
}

func (pr *preemptor) hasPreemptedFor(id job.ID) bool { return pr.preemptors[id] }

// victim is a running or suspended job that may be preempted. The components of a heterogeneous job
// that are not terminating form one victim; where they differ, the fields hold the value that protects
// them most.
type victim struct {
	job        *job.Job // the leader of a heterogeneous job
	components []*job.Job
	shares     []victimShare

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
func (pr *preemptor) allVictims() []*victim {
	if pr.running != nil {
		return pr.running
	}
	all := []*victim{}
	byLeader := map[job.ID]*victim{}
	seen := map[job.ID]bool{}
	isSafe := safeAllocTest(pr.view)
	borrowers := poolBorrowers(pr.view)
	for node := range pr.view.Nodes {
		n := &pr.view.Nodes[node]
		checked := false
		overlapping := false
		for k := range n.Allocs {
			a := &n.Allocs[k]
			if isSafe(a) && !pr.isReclaimable(a.Leader()) && !borrowers[a.Job] {
				continue
			}
			if !a.Record.State.IsActive() || a.Record.Cancel != nil { // it is terminating
				continue
			}
			if !checked {
				checked = true
				overlapping = hasOverlappingCores(n)
			}
			v := byLeader[a.Leader()]
			if v == nil {
				v = &victim{suspends: true, suspended: true} // until a component says otherwise
				byLeader[a.Leader()] = v
				all = append(all, v)
			}
			if !seen[a.Job] {
				seen[a.Job] = true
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
		if v.charge = pr.ledger.Running(v.job.ID); v.charge != nil {
			v.standing = pr.ledger.StandingOf(v.charge)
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
		if v.borrowsPool || pr.view.Preempts() && (v.exemptUntil != view.Never || v.lenders != nil) {
			v.complete(pr.now)
			pr.running = append(pr.running, v)
		}
	}
	classify(pr.running)
	slices.SortStableFunc(pr.running, compareCost)
	return pr.running
}

func (pr *preemptor) isReclaimable(id job.ID) bool {
	charge := pr.ledger.Running(id)
	return charge != nil && charge.Reclaimable
}

// addFence adds the nodes that a job with --exclusive=topo keeps empty to its shares.
func (pr *preemptor) addFence(v *victim, a *view.NodeAlloc) {
	for _, n := range pr.finder.FenceOf(a) {
		v.shares = append(v.shares, victimShare{node: n.Candidate, until: view.AllocEnd(a.Until, pr.now), freed: n.Resources, held: &n.Resources, cores: &bitset.Set{}})
	}
}

// addTwin gives a victim that is not yet complete a twin with the terms of reclaim.
func (pr *preemptor) addTwin(v *victim) {
	twin := &victim{
		job:          v.job,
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
		minRunTime, grace := reclaimTerms(pr.view, j, pr.partitionNamed(j.Alloc.Partition))
		twin.exemptUntil = max(twin.exemptUntil, j.Times.Start+job.Time(minRunTime)*view.Second)
		twin.grace = max(twin.grace, job.Time(grace)*view.Second)
		twin.loss += lossOf(pr.sizeOf(j.Alloc), pr.now-j.Times.Start)
	}
	twin.complete(pr.now)
	v.twin = twin
}

// asVictim returns the victim that a pending job would be if it started now in a partition, without
// its shares.
func (pr *preemptor) asVictim(pending *job.Job, part int) *victim {
	j := *pending
	j.Times.Start = pr.now
	j.Alloc = &job.Allocation{Partition: pr.view.Partitions[part].Name, Priority: j.Priority}
	v := &victim{suspends: true}
	pr.addComponent(v, &view.NodeAlloc{Job: j.ID, Record: &j, Partition: j.Alloc.Partition})
	if pr.ledger != nil && quota.IsReclaimable(pr.view, &j, part) {
		pr.addTwin(v)
	}
	v.complete(pr.now)
	return v
}

// partitionNamed returns a partition of the view, or nil.
func (pr *preemptor) partitionNamed(name string) *partition.Partition {
	if part := pr.view.PartitionIndex(name); part >= 0 {
		return pr.view.Partitions[part].Partition
	}
	return nil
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
func (pr *preemptor) addComponent(v *victim, a *view.NodeAlloc) {
	j := a.Record
	if a.Leader() == a.Job {
		v.job = j
	}
	mode, exempt, grace := view.PreemptionOf(pr.view.Policy, pr.view.Registry, j, pr.partitionNamed(a.Partition))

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
	v.noRequeue = v.noRequeue || !isRequeueable(j)
	wasted := pr.now - j.Times.Start
	if mode == partition.PreemptSuspend {
		wasted = 0
	}
	size := pr.sizeOf(j.Alloc)
	v.size += size
	v.loss += lossOf(size, wasted)
}

// addLenders records the advance reservations from which a job has borrowed a node. Their jobs may
// preempt it regardless of QOS, tier and exempt time (scontrol(1), MaxStartDelay).
func (pr *preemptor) addLenders(v *victim, j *job.Job, node int) {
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
func (v *victim) complete(now job.Time) {
	if v.lenders != nil {
		v.suspends = false
		v.suspended = false
		v.grace = v.notice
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

// classify numbers the distinct combinations of standing, QOS priority and tier from 1, the lowest first.
// Jobs that are already suspended are in class 0.
func classify(victims []*victim) {
	sorted := slices.DeleteFunc(slices.Clone(victims), func(v *victim) bool { return v.suspended })
	compare := func(a, b *victim) int {
		return cmp.Or(a.standing.Compare(b.standing), cmp.Compare(a.qosPriority, b.qosPriority), cmp.Compare(a.tier, b.tier))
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

// victimKey holds everything about a pending job that decides whom it may preempt.
type victimKey struct {
	qos  string // empty if tiers decide
	tier int
	// priority is set if the policy compares job priorities. Zero includes every job that some
	// priority could preempt.
	priority      uint32
	lender        string // the job's advance reservation, if that lends its nodes
	reboots       bool   // a suspended job would not survive the reboot of its nodes
	onlySuspended bool

	// These are set only if guarantees exist.
	account string
	claim   quota.Claim
	urgency uint32
}

// victimSet holds the running jobs that jobs with one victimKey may preempt.
type victimSet struct {
	rule      victimRule
	list      []*victim // by ascending cost
	exempt    []*victim // would be listed but for their exempt time
	remaining int       // in list and not gone
	soonest   job.Time  // earliest end in list
	latest    job.Time  // latest end in list
	// waitsForExempt is set if this set, or the one that it is a subset of, has exempt victims.
	waitsForExempt bool
	takesAny       bool     // searches drop unnecessary victims, but do not look for a cheaper set
	from           job.Time // earliest start to search for; 0 is now
	futile         fit.Failures

	// Built by indexByNode.
	byNode map[int][]nodeVictim // by ascending cost
	nodes  []int                // by the cost of their cheapest victim
}

// nodeVictim is a victim with its share of one node.
type nodeVictim struct {
	victim *victim
	share  *victimShare
}

// subjectVictims caches the set of a subject's jobs in partitions of one tier.
type subjectVictims struct {
	tier int
	set  *victimSet
}

func (pr *preemptor) keyOf(j *job.Job, q *fit.Query) victimKey {
	key := victimKey{qos: j.QOS, tier: pr.view.Tier(q.Target.Partition), reboots: q.Target.Class.Request.Reboot}
	if r := q.Target.Reservation; r != nil && r.MaxStartDelay > 0 {
		key.lender = r.Name
	}
	if !pr.view.PreemptsByQOS() {
		key.qos = ""
	}
	if pr.ledger != nil {
		key.account = j.Account
		key.urgency = quota.UrgencyOf(pr.view, j.QOS)
	}
	return key
}

// priorityFor returns victimKey.priority for a job.
func (pr *preemptor) priorityFor(j *job.Job) uint32 {
	rule := &pr.view.Policy.Preempt
	compares := rule.ByPriority
	if pr.view.PreemptsByQOS() {
		qos := pr.view.QOS(j.QOS)
		compares = compares || rule.Within || qos != nil && (qos.Within || qos.ByPriority)
	}
	if compares {
		return j.Priority
	}
	return 0
}

// victimsOf returns the jobs that a job with the given claim may preempt.
func (pr *preemptor) victimsOf(j *job.Job, claim quota.Claim, q *fit.Query, onlySuspended bool) *victimSet {
	key := pr.keyOf(j, q)
	key.claim = claim
	key.priority = pr.priorityFor(j)
	key.onlySuspended = onlySuspended
	return pr.setFor(key)
}

// victimsOfSubject returns a superset of victimsOf, usually without reading the job's record.
func (pr *preemptor) victimsOfSubject(p *view.PendingJob, claim quota.Claim, q *fit.Query) *victimSet {
	subject := int(p.Summary.Subject)
	if subject == 0 || claim.Strength != quota.NoClaim || q.Target.Reservation != nil || q.Target.Class.Request.Reboot {
		key := pr.keyOf(p.Job, q)
		key.claim = claim
		return pr.setFor(key)
	}
	for subject >= len(pr.bySubject) {
		pr.bySubject = append(pr.bySubject, subjectVictims{})
	}
	cached := &pr.bySubject[subject]
	if tier := pr.view.Tier(q.Target.Partition); cached.set == nil || cached.tier != tier {
		*cached = subjectVictims{tier: tier, set: pr.setFor(pr.keyOf(p.Job, q))}
	}
	return cached.set
}

func (pr *preemptor) setFor(key victimKey) *victimSet {
	set := pr.sets[key]
	if set == nil {
		set = pr.listVictims(new(key))
		pr.sets[key] = set
	}
	return set
}

func newVictimSet(rule victimRule) *victimSet { return &victimSet{rule: rule, soonest: view.Never} }

func (pr *preemptor) listVictims(key *victimKey) *victimSet {
	set := newVictimSet(victimRule{key: key})
	qos := pr.view.QOS(key.qos)
	qosPreempts := qos != nil && (len(qos.Preempt) > 0 || qos.Within || pr.view.Policy.Preempt.Within)
	policyPreempts := pr.view.Preempts() && (key.lender != "" || !pr.view.PreemptsByQOS() || qosPreempts)
	if !policyPreempts && key.claim.Strength == quota.NoClaim {
		return set
	}
	for _, v := range pr.allVictims() {
		if v.gone || key.onlySuspended && !v.suspended || key.reboots && v.suspends {
			continue
		}
		if (slices.Contains(v.lenders, key.lender) || pr.isListed(key, v)) && pr.addTo(set, v) {
			v.sets = append(v.sets, set)
		}
	}
	return set
}

// addTo adds a victim to a set, and reports whether it may be preempted now.
func (pr *preemptor) addTo(set *victimSet, v *victim) bool {
	if v.exemptUntil > pr.now && !slices.Contains(v.lenders, set.rule.key.lender) {
		set.exempt = append(set.exempt, v)
		set.waitsForExempt = true
		pr.alarm.set(v.exemptUntil)
		return false
	}
	set.list = append(set.list, v)
	set.remaining++
	set.soonest = min(set.soonest, v.end)
	set.latest = max(set.latest, v.end)
	return true
}

// isListed reports whether a key's jobs may preempt a victim by itself, on its terms. Of two twins it lists
// at most one: the cluster's policy comes first, unless it only suspends the job, which frees no GRES.
func (pr *preemptor) isListed(key *victimKey, v *victim) bool {
	byPolicy := v
	if v.byGuarantee {
		byPolicy = v.twin
	}
	policyAllows := pr.mayPreempt(key, byPolicy) && pr.ledgerSpares(key, byPolicy)
	if byPolicy.twin != nil && (!policyAllows || byPolicy.suspends) && pr.mayReclaim(key, byPolicy.twin) {
		return v.byGuarantee
	}
	return policyAllows && !v.byGuarantee
}

// mayReclaim reports whether a key's claim lets its jobs requeue a reclaimable victim: a borrower, or
// a less urgent job of the same account.
func (pr *preemptor) mayReclaim(key *victimKey, v *victim) bool {
	if key.claim.Strength != quota.SurplusClaim {
		return key.claim.Strength != quota.NoClaim && pr.ledgerSpares(key, v)
	}
	if pr.outranks(v, key) || !pr.ledgerSpares(key, v) {
		return false
	}
	due := v.job.Times.Start + job.Time(pr.view.Policy.Preempt.RebalanceMinRunTime)*view.Second
	pr.alarm.set(due)
	return due <= pr.now
}

// outranks reports whether the site ranks a victim above a key's jobs, so that it would come back first.
func (pr *preemptor) outranks(v *victim, key *victimKey) bool {
	qos := pr.view.QOS(v.job.QOS)
	return v.tier > key.tier || v.qosPriority > key.urgency || qos != nil && slices.Contains(qos.Preempt, key.qos)
}

// ledgerSpares reports whether guarantees let a key's jobs take a victim, if they take no other.
func (pr *preemptor) ledgerSpares(key *victimKey, v *victim) bool {
	cl, applies := key.claimAgainst(v)
	if !applies {
		return true
	}
	isCovered := v.standing.Strength == quota.FullClaim && !v.charge.OnlyBlocks() // most jobs are
	return !isCovered && pr.ledger.MayTake(cl, pr.now, v.charge)
}

// mayPreempt applies the cluster's policy, which must allow preempting every component.
func (pr *preemptor) mayPreempt(key *victimKey, v *victim) bool {
	if !pr.view.Preempts() || v.exemptUntil == view.Never {
		return false
	}
	rule := &pr.view.Policy.Preempt
	if !pr.view.PreemptsByQOS() {
		outranks := rule.ByPriority && key.priority != 0 && v.priority > key.priority
		return key.tier > v.tier && !outranks
	}
	qos := pr.view.QOS(key.qos)
	if qos == nil {
		return false
	}
	for _, name := range v.qos {
		allowed, byPriority := qos.CanPreempt(name, rule)
		if !allowed || byPriority && key.priority != 0 && v.priority >= key.priority {
			return false
		}
	}
	return true
}

// subset returns a temporary set of the remaining victims that pass keep.
func (s *victimSet) subset(keep func(*victim) bool) *victimSet {
	sub := &victimSet{rule: s.rule, soonest: s.soonest, latest: s.latest, waitsForExempt: s.waitsForExempt}
	sub.exempt = slices.DeleteFunc(slices.Clone(s.exempt), func(v *victim) bool { return v.gone || !keep(v) })
	for _, v := range s.list {
		if !v.gone && keep(v) {
			sub.list = append(sub.list, v)
		}
	}
	sub.remaining = len(sub.list)
	return sub
}

// clone returns a temporary set of all remaining victims.
func (s *victimSet) clone() *victimSet { return s.subset(func(*victim) bool { return true }) }

// available returns the victims that a job may earmark, including exempt ones, by ascending cost.
// Suspension takes no time, so it is planned ahead only to wait for exempt times.
func (s *victimSet) available() []*victim {
	all := slices.DeleteFunc(slices.Concat(s.list, s.exempt), func(v *victim) bool {
		return v.gone || v.suspended || v.exemptUntil == view.Never || v.suspends && !s.waitsForExempt
	})
	if len(s.exempt) > 0 {
		slices.SortFunc(all, compareCost)
	}
	return all
}

// isEmpty reports whether the set has no victim, now or later.
func (s *victimSet) isEmpty() bool { return s.remaining == 0 && len(s.exempt) == 0 }

// isFutile reports whether preempting all of the set is known not to help a query's jobs. That
// stays true, because neither free resources nor victims increase during a cycle.
func (s *victimSet) isFutile(q *fit.Query) bool { return s.remaining == 0 || s.futile.Has(q) }

func (s *victimSet) indexByNode() {
	if s.byNode != nil {
		return
	}
	s.byNode = make(map[int][]nodeVictim, len(s.list))
	for _, v := range s.list {
		for i := range v.shares {
			share := &v.shares[i]
			if s.byNode[share.node] == nil {
				s.nodes = append(s.nodes, share.node)
			}
			s.byNode[share.node] = append(s.byNode[share.node], nodeVictim{victim: v, share: share})
		}
	}
}

// markGone reserves victims for one job, whose slot is s, so that they are not preempted for others.
func (pr *preemptor) markGone(victims []*victim, preemptor job.ID, s *fit.Slot) {
	for _, chosen := range victims {
		if chosen.suspends {
			pr.surplus.open(chosen, s)
		}
		v := cmp.Or(chosen.original, chosen)
		v.withdraw()
		if v.twin != nil {
			v.twin.withdraw()
		}
		pr.lastEnd = max(pr.lastEnd, v.end)
		switch {
		case v.suspends:
			pr.rebook(v, quota.Suspended, view.Never)
		case chosen.cause == job.PreemptedToMove:
			pr.rebook(v, quota.Planned, view.Never)
		case chosen.signalled || v.charge != nil && v.charge.OnlyBlocks():
			pr.rebook(v, quota.Planned, pr.now)
		default:
			pr.rebook(v, quota.Planned, chosen.end)
		}
		pr.noteChosen(chosen, preemptor)
	}
}

// shorten earmarks a victim for a distant start. It stays available as a job that ends then, or the wait
// of one account would keep another from reclaiming.
func (pr *preemptor) shorten(chosen *victim, preemptor job.ID) {
	for _, v := range []*victim{chosen, chosen.twin} {
		for i := 0; v != nil && i < len(v.shares); i++ { // copies of a victim have the same shares
			v.shares[i].until = min(v.shares[i].until, chosen.end)
		}
	}
	pr.shortened[chosen.job.ID] = chosen.end
	if chosen.cause != job.PreemptedToMove {
		pr.rebook(chosen, quota.Running, chosen.end)
	}
	pr.noteChosen(chosen, preemptor)
}

func (pr *preemptor) noteChosen(v *victim, preemptor job.ID) {
	pr.chosen[preemptor] = append(pr.chosen[preemptor], v)
	if !v.suspends && v.cause != job.PreemptedToMove {
		pr.addDeparture(v)
	}
	for i := range v.shares {
		pr.profile.Reindex(v.shares[i].node)
	}
}

// rebook changes how a victim counts against its guarantee, and ends that no later than the given time.
func (pr *preemptor) rebook(v *victim, status quota.Status, end job.Time) {
	if v.charge != nil {
		pr.ledger.Unbook(v.charge)
		v.charge.End = min(v.charge.End, end)
		pr.ledger.Book(v.charge, status)
	}
}

// assume tentatively gives the resources of victims to a job, so that further searches see what is left.
// Those that are moved keep their guarantee.
func (pr *preemptor) assume(victims []*victim, slots []fit.Slot, moved ...*victim) (undo func()) {
	var log undoLog
	pr.yield(victims, slots[0].End)
	log.add(func() { pr.unyield(victims, slots[0].End) })
	for i := range slots {
		pr.finder.Reserve(&slots[i])
		log.add(func() { pr.finder.Release(&slots[i]) })
	}
	for _, v := range victims {
		v.setGone(true)
		log.add(func() { v.setGone(false) })
		if v.charge != nil && !slices.Contains(moved, v) {
			log.add(pr.ledger.Unbook(v.charge))
		}
	}
	return log.undo
}

func (v *victim) setGone(gone bool) {
	cmp.Or(v.original, v).gone = gone
	if v.twin != nil {
		v.twin.gone = gone
	}
}

// withdraw makes a victim unavailable in all its sets.
func (v *victim) withdraw() {
	v.gone = true
	for _, set := range v.sets {
		set.remaining--
	}
}

// departure is a job that will stop counting against limits early, because it is preempted.
type departure struct {
	job       *job.Job
	end       job.Time
	signalled bool // otherwise it is only earmarked
}

// allDepartures returns the jobs that are in their grace time, and this cycle's victims so far.
func (pr *preemptor) allDepartures() []departure {
	if pr.departures != nil {
		return pr.departures
	}
	pr.departures = []departure{}
	for i := range pr.view.Nodes {
		n := &pr.view.Nodes[i]
		for k := range n.Allocs {
			a := &n.Allocs[k]
			if a.IsPreempted() && a.Record.State.IsActive() && a.Record.Alloc.FirstHeldNode() == n.Host.Node.ID {
				pr.departures = append(pr.departures, departure{job: a.Record, end: view.AllocEnd(a.Until, pr.now), signalled: true})
			}
		}
	}
	return pr.departures
}

// addDeparture takes a victim that terminates off its limits.
func (pr *preemptor) addDeparture(v *victim) {
	if pr.shortened[v.job.ID] != 0 {
		pr.departures = slices.DeleteFunc(pr.allDepartures(), func(d departure) bool { return slices.Contains(v.components, d.job) })
	}
	for _, j := range v.components {
		pr.departures = append(pr.allDepartures(), departure{job: j, end: v.end, signalled: v.signalled})
	}
}

// lastDeparture returns when all jobs that have been signalled will be gone, or 0.
func (pr *preemptor) lastDeparture() (last job.Time) {
	for _, d := range pr.allDepartures() {
		if d.signalled {
			last = max(last, d.end)
		}
	}
	return last
}

// release frees the resources of victims in the profile from their early ends on, and returns a
// function that undoes that.
func (pr *preemptor) release(victims []*victim) (undo func()) {
	for _, v := range victims {
		pr.finder.AssumeEnded(v.job.ID, min(v.end, view.OrNever(pr.shortened[v.job.ID])), v.suspends)
		v.adjustLicenses(pr.profile.AddLicenses)
	}
	pr.applyRelease(victims, pr.profile.Add)
	return func() { pr.unrelease(victims) }
}

func (pr *preemptor) unrelease(victims []*victim) {
	for _, v := range victims {
		if end := pr.shortened[v.job.ID]; end != 0 {
			pr.finder.AssumeEnded(v.job.ID, end, false)
		} else {
			pr.finder.AssumeRunning(v.job.ID)
		}
		v.adjustLicenses(pr.profile.SubtractLicenses)
	}
	pr.applyRelease(victims, pr.profile.Subtract)
}

// adjustLicenses frees the licenses of a reclaimed job, or takes them again. As in Slurm, the cluster's
// policy does not preempt for licenses.
func (v *victim) adjustLicenses(adjust func(from, to job.Time, list []job.License)) {
	if v.byGuarantee && len(v.job.Alloc.Licenses) > 0 && v.end < v.shares[0].until {
		adjust(v.end, v.shares[0].until, v.job.Alloc.Licenses)
	}
}

// adjustFunc is Profile.Add or Profile.Subtract.
type adjustFunc func(node int, from, to job.Time, r *placement.Resources)

func (pr *preemptor) applyRelease(victims []*victim, adjust adjustFunc) {
	var overlapping bitset.Set
	for _, v := range victims {
		for i := range v.shares {
			s := &v.shares[i]
			if s.until <= v.end {
				continue
			}
			adjust(s.node, v.end, s.until, &s.freed)
			if s.overlapping {
				overlapping.Add(s.node)
			}
		}
	}
	if overlapping.Empty() {
		return
	}
	ends := make(map[job.ID]job.Time, len(victims))
	for _, v := range victims {
		ends[v.job.ID] = v.end
	}
	for node := range overlapping.All {
		pr.releaseOverlappingCores(node, ends, adjust)
	}
}

// releaseOverlappingCores frees each core of a node when the last job that holds it is gone. ends
// has the early ends of the victims.
func (pr *preemptor) releaseOverlappingCores(node int, ends map[job.ID]job.Time, adjust adjustFunc) {
	n := &pr.view.Nodes[node]
	before := make([]job.Time, n.Host.Cores)
	after := make([]job.Time, n.Host.Cores)
	for i := range n.Allocs {
		a := &n.Allocs[i]
		until := min(view.AllocEnd(a.Until, pr.now), view.OrNever(pr.shortened[a.Leader()]))
		early := until
		if end, isVictim := ends[a.Leader()]; isVictim {
			early = min(until, end)
		}
		for core := range n.Host.BlockedCores(a.Share).All {
			if core < len(before) {
				before[core] = max(before[core], until)
				after[core] = max(after[core], early)
			}
		}
	}
	for core := range before {
		if after[core] < before[core] {
			adjust(node, after[core], before[core], &placement.Resources{Cores: 1})
		}
	}
}
