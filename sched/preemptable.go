package sched

import (
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/partition"
)

// preemptableKey is what decides who may be preempted.
type preemptableKey struct {
	qos    string // "" where the tier alone decides
	tier   int
	parked bool // only those that are suspended for others already
	boots  bool // the job lets its nodes boot: who is suspended would not outlive that
	// below is the job's priority where the QOS makes that count: who has less makes room.
	// 0: whoever would for some job.
	below  uint32
	lender string // the job's reservation, if that lends its nodes
}

// preemptable are the running jobs that jobs of one QOS and tier may preempt.
type preemptable struct {
	list    []*victim          // the cheapest first
	exempt  []*victim          // those that would be in it but for their exempt time
	left    int                // how many of them this plan has not preempted
	soonest job.Time           // when the first and the last of them would be gone
	onNode  map[int][]held     // by place in the view: who holds something of it, the cheapest first
	nodes   []int              // the keys of onNode, that of the cheapest first
	vain    map[*where]*proofs // for whom there is no room though all of them were gone
}

// held is what a preemptable job holds of one node.
type held struct {
	*victim
	*taken
}

// preemptableBy lists whom jobs of a QOS and a trial may preempt, or some of them.
func (pr *preemptor) preemptableBy(qos string, t *trial, parked bool) *preemptable {
	return pr.preemptableBelow(qos, t, parked, 0)
}

// preemptableFor lists whom a job may preempt.
func (pr *preemptor) preemptableFor(j *job.Job, t *trial, parked bool) *preemptable {
	if pr.view.preemptsByPriority(j) {
		return pr.preemptableBelow(j.QOS, t, parked, j.Priority)
	}
	return pr.preemptableBy(j.QOS, t, parked)
}

func (pr *preemptor) preemptableBelow(qos string, t *trial, parked bool, below uint32) *preemptable {
	key := preemptableKey{qos: qos, tier: pr.view.tier(t.partAt), parked: parked, boots: t.class.Request.Reboot, below: below}
	if t.resv != nil && t.resv.MaxStartDelay > 0 {
		key.lender = t.resv.Name
	}
	if rule := &pr.view.Policy.Preempt; rule.Type == partition.PreemptByTier {
		key.qos = ""
		if !rule.ByPriority {
			key.below = 0
		}
	}
	r := pr.preemptables[key]
	if r == nil {
		if pr.preemptables == nil {
			pr.preemptables = map[preemptableKey]*preemptable{}
		}
		r = pr.newPreemptable(key)
		pr.preemptables[key] = r
	}
	return r
}

// newPreemptable gathers those of the running jobs that the cluster's rule lets make room. It
// must hold for each component of a heterogeneous job.
func (pr *preemptor) newPreemptable(key preemptableKey) *preemptable {
	r := &preemptable{soonest: never}
	rule := &pr.view.Policy.Preempt
	byTier := rule.Type == partition.PreemptByTier
	q := pr.view.qosNamed(key.qos)
	if key.lender == "" && !byTier && (q == nil || len(q.Preempt) == 0 && !q.Within && !rule.Within) {
		return r
	}
	for _, v := range pr.victims() {
		if v.gone || key.parked && !v.parked || key.boots && v.suspends {
			continue
		}
		switch {
		case slices.Contains(v.lenders, key.lender):
		case v.exempt == never || pr.view.staysFor(key, q, v):
			continue
		case v.exempt > pr.now:
			r.exempt = append(r.exempt, v)
			pr.wakeAt(v.exempt)
			continue
		}
		r.list = append(r.list, v)
		r.soonest = min(r.soonest, v.ends)
		v.of = append(v.of, r)
	}
	r.left = len(r.list)
	slices.SortFunc(r.list, byPrice)
	return r
}

// staysFor tells whether the cluster's rule spares a victim from jobs of a key, whose QOS is q.
func (v *View) staysFor(key preemptableKey, q *accounting.QOS, x *victim) bool {
	rule := &v.Policy.Preempt
	if rule.Type == partition.PreemptByTier {
		return key.tier <= x.tier || rule.ByPriority && key.below != 0 && x.first > key.below
	}
	return q == nil || slices.ContainsFunc(x.qos, func(of string) bool {
		may, byPriority := q.CanPreempt(of, rule)
		return !may || byPriority && key.below != 0 && x.first >= key.below
	})
}

// unpreemptable names the QOS and partitions whose jobs make room for nobody. In most clusters most jobs are of these.
type unpreemptable struct{ qos, partitions map[string]bool }

func (v *View) unpreemptable() (u unpreemptable) {
	if slices.ContainsFunc(v.Reservations, func(r *partition.Reservation) bool { return r.MaxStartDelay > 0 }) {
		return u // anybody may have borrowed its nodes
	}
	if !v.preemptsByQOS() {
		for _, p := range v.Partitions {
			if !slices.ContainsFunc(v.Partitions, func(o Partition) bool { return o.PriorityTier > p.PriorityTier }) {
				put(&u.partitions, p.Name, true)
			}
		}
		return u
	}
	if v.Registry == nil {
		return u
	}
	for _, q := range v.Registry.QOS {
		within, _ := q.CanPreempt(q.Name, &v.Policy.Preempt)
		put(&u.qos, q.Name, !within)
	}
	for _, q := range v.Registry.QOS {
		for _, name := range q.Preempt {
			delete(u.qos, name)
		}
	}
	return u
}

// has tells whether a hold need not be looked at. Components of a heterogeneous job have a say for each other.
func (u *unpreemptable) has(h *NodeAlloc) bool {
	return h.Of == nil || h.Of.Het.Leader == 0 && (u.partitions[h.Partition] || u.qos[h.Of.QOS])
}

// preemptsByPriority tells whether the priority of a job has a say in whom it may preempt.
func (v *View) preemptsByPriority(j *job.Job) bool {
	rule, q := &v.Policy.Preempt, v.qosOf(j)
	return rule.Within || rule.ByPriority || q != nil && (q.Within || q.ByPriority)
}

// byNode sorts the preemptable jobs by node when they are needed so for the first time.
func (r *preemptable) byNode() map[int][]held {
	if r.onNode == nil {
		r.onNode = make(map[int][]held, len(r.list))
		for _, v := range r.list {
			for k := range v.holds {
				h := &v.holds[k]
				if r.onNode[h.node] == nil {
					r.nodes = append(r.nodes, h.node)
				}
				r.onNode[h.node] = append(r.onNode[h.node], held{v, h})
			}
		}
	}
	return r.onNode
}

// mayGain tells whether a job of a QOS might start sooner if others made room for it.
func (pr *preemptor) mayGain(qos string, t *trial) bool {
	return pr.view.preempts() && t.mayPreempt() && !pr.preemptableBy(qos, t, false).inVain(t)
}

// mayPreempt is false where the room of others would be of no use: a node that the job needs is
// missing, or its cores come from the pool of a reservation.
func (t *trial) mayPreempt() bool {
	return len(t.absent) == 0 && (t.resv == nil || len(t.resv.Cores) == 0)
}

// ofTier are the preemptable jobs of jobs of one tier.
type ofTier struct {
	tier int
	*preemptable
}

// mayGainBy is mayGain for an entry whose lane was begun. Most need no look at their records.
func (pr *preemptor) mayGainBy(w *PendingJob, e *entry) bool {
	t, n := e.lane.common, int(e.payer)
	if n >= len(pr.preemptablesBy) {
		pr.preemptablesBy = append(pr.preemptablesBy, make([]ofTier, n+1+len(pr.preemptablesBy))...)
	}
	r, tier := &pr.preemptablesBy[n], pr.view.tier(e.part())
	known := r.preemptable != nil && r.tier == tier
	if known && r.left == 0 {
		return false
	}
	switch t.renew(pr.finder); {
	case n == 0 || t.class.Request.Reboot:
		return pr.mayGain(w.Job.QOS, t)
	case !known:
		*r = ofTier{tier, pr.preemptableBy(w.Job.QOS, t, false)}
	}
	return t.mayPreempt() && !r.inVain(t)
}

// inVain tells whether it is known that preempting helps no job of a trial.
func (r *preemptable) inVain(t *trial) bool {
	if r.left == 0 || t.vain == r {
		return true
	}
	known := r.vain[t.where]
	if known == nil {
		return false
	}
	if q, ok := t.asks(); ok && known.after(&q) > 0 {
		t.vain = r
		return true
	}
	return false
}

// noteVain notes that preempting helps no job of a trial, nor any that asks for more there:
// what is free and what preemptable jobs hold only gets less in a cycle.
func (r *preemptable) noteVain(t *trial) {
	t.vain = r
	q, ok := t.asks()
	if !ok {
		return
	}
	if r.vain == nil {
		r.vain = map[*where]*proofs{}
	}
	known := r.vain[t.where]
	if known == nil {
		known = &proofs{}
		r.vain[t.where] = known
	}
	q.column = 1
	*known = known.with(q)
}
