package preempt

import (
	"slices"

	"muster/job"
	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/quota"
	"muster/sched/view"
)

// Rank holds everything about a pending job that decides whom it may preempt.
type Rank struct {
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

// victimSet holds the running jobs that jobs with one Rank may preempt.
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

func (pr *Preemptor) keyOf(j *job.Job, q *fit.Query) Rank {
	key := Rank{qos: j.QOS, tier: pr.view.Tier(q.Target.Partition), reboots: q.Target.Class.Request.Reboot}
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

// priorityFor returns Rank.priority for a job.
func (pr *Preemptor) priorityFor(j *job.Job) uint32 {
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
func (pr *Preemptor) victimsOf(j *job.Job, claim quota.Claim, q *fit.Query, onlySuspended bool) *victimSet {
	key := pr.keyOf(j, q)
	key.claim = claim
	key.priority = pr.priorityFor(j)
	key.onlySuspended = onlySuspended
	return pr.setFor(key)
}

// victimsOfSubject returns a superset of victimsOf, usually without reading the job's record.
func (pr *Preemptor) victimsOfSubject(p *view.PendingJob, claim quota.Claim, q *fit.Query) *victimSet {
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

func (pr *Preemptor) setFor(key Rank) *victimSet {
	set := pr.sets[key]
	if set == nil {
		set = pr.listVictims(new(key))
		pr.sets[key] = set
	}
	return set
}

func newVictimSet(rule victimRule) *victimSet { return &victimSet{rule: rule, soonest: view.Never} }

func (pr *Preemptor) listVictims(key *Rank) *victimSet {
	set := newVictimSet(victimRule{key: key})
	qos := pr.view.QOS(key.qos)
	qosPreempts := qos != nil && (len(qos.Preempt) > 0 || qos.Within || pr.view.Policy.Preempt.Within)
	policyPreempts := pr.view.Preempts() && (key.lender != "" || !pr.view.PreemptsByQOS() || qosPreempts)
	if !policyPreempts && key.claim.Strength == quota.NoClaim && !pr.view.HasGrownJobs {
		return set
	}
	for _, v := range pr.allVictims() {
		isWrongMode := key.onlySuspended && !v.suspended || key.reboots && v.suspends
		if v.gone || isWrongMode {
			continue
		}
		if (slices.Contains(v.lenders, key.lender) || pr.isListed(key, v)) && pr.addTo(set, v) {
			v.sets = append(v.sets, set)
		}
	}
	return set
}

// addTo adds a victim to a set, and reports whether it may be preempted now.
func (pr *Preemptor) addTo(set *victimSet, v *victim) bool {
	if v.exemptUntil > pr.now && !slices.Contains(v.lenders, set.rule.key.lender) {
		set.exempt = append(set.exempt, v)
		set.waitsForExempt = true
		pr.cycle.Alarm.Set(v.exemptUntil)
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
func (pr *Preemptor) isListed(key *Rank, v *victim) bool {
	if v.tenure == job.Grown {
		return true
	}
	byPolicy := v
	if v.byGuarantee {
		byPolicy = v.twin
	}
	policyAllows := pr.mayPreempt(key, byPolicy) && pr.ledgerSpares(key, byPolicy)
	policyEndsIt := policyAllows && !byPolicy.suspends
	if byPolicy.twin != nil && !policyEndsIt && pr.mayReclaim(key, byPolicy.twin) {
		return v.byGuarantee
	}
	return policyAllows && !v.byGuarantee
}

// mayReclaim reports whether a key's claim lets its jobs requeue a reclaimable victim: a borrower, or
// a less urgent job of the same account.
func (pr *Preemptor) mayReclaim(key *Rank, v *victim) bool {
	if pr.wouldPreemptBack(v, key) {
		return false
	}
	if key.claim.Strength != quota.SurplusClaim {
		return key.claim.Strength != quota.NoClaim && pr.ledgerSpares(key, v)
	}
	if pr.outranks(v, key) || !pr.ledgerSpares(key, v) {
		return false
	}
	due := v.job.Times.Start + job.Time(pr.view.Policy.Preempt.RebalanceMinRunTime)*view.Second
	pr.cycle.Alarm.Set(due)
	return due <= pr.now
}

// wouldPreemptBack reports whether a victim that a key's job reclaimed could preempt that job in turn. Only
// its own account can.
func (pr *Preemptor) wouldPreemptBack(v *victim, key *Rank) bool {
	if !v.byGuarantee || v.job.Account != key.account || !pr.view.Preempts() {
		return false
	}
	hasHigherTier := func(name string) bool { return pr.view.Tier(pr.view.PartitionIndex(name)) > key.tier }
	return pr.outranks(v, key) || slices.ContainsFunc(v.job.Request.Partitions, hasHigherTier)
}

// outranks reports whether the site ranks a victim above a key's jobs, so that it would come back first.
func (pr *Preemptor) outranks(v *victim, key *Rank) bool {
	qos := pr.view.QOS(v.job.QOS)
	return v.tier > key.tier || v.qosPriority > key.urgency || qos != nil && slices.Contains(qos.Preempt, key.qos)
}

// ledgerSpares reports whether guarantees let a key's jobs take a victim, if they take no other.
func (pr *Preemptor) ledgerSpares(key *Rank, v *victim) bool {
	cl, applies := key.claimAgainst(v)
	if !applies {
		return true
	}
	isCovered := v.standing.Strength == quota.FullClaim && !v.charge.OnlyBlocks() // most jobs are
	return !isCovered && pr.ledger.MayTake(cl, pr.now, v.charge)
}

// mayPreempt applies the cluster's policy, which must allow preempting every component.
func (pr *Preemptor) mayPreempt(key *Rank, v *victim) bool {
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

// RankOf returns the rank by which the cluster's policy lets a pending job preempt.
func (pr *Preemptor) RankOf(j *job.Job, q *fit.Query) *Rank {
	key := pr.keyOf(j, q)
	key.priority = pr.priorityFor(j)
	return &key
}

// WouldPreempt reports whether the cluster's policy lets jobs of a rank preempt j once it has started.
func (pr *Preemptor) WouldPreempt(key *Rank, j *cycle.Candidate) bool {
	return pr.mayPreempt(key, pr.asVictim(j.Pending.Job, int(j.Entry.Partition)))
}
