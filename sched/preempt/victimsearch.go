package preempt

import (
	"cmp"
	"slices"
	"sort"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/fit"
	"muster/sched/profile"
	"muster/sched/view"
)

const (
	// extraNodesCompared is how many nodes beyond those that a job needs are compared by cost.
	extraNodesCompared = 64
	// maxNodeProbes limits how often a cycle computes what a node would have free without some
	// jobs, at about a microsecond each. Later jobs do not preempt in that cycle.
	maxNodeProbes = 500_000
	// maxPruned is the most victims on one node of which each is tested for being unnecessary.
	maxPruned = 16
	// maxExhausted is the most victims whose subsets are all searched if no allowed one is known.
	maxExhausted = 10
	// setTrialsPerJob and maxSetTrials limit the search for cheaper sets of victims once a
	// sufficient set is known, in nodes examined per job and per cycle.
	setTrialsPerJob = 20_000
	maxSetTrials    = 1_000_000
)

// cost is the loss of a set of victims in each class, from the highest class present down to 0. A
// loss in a higher class outweighs any loss in lower ones.
type cost []uint64

func costOf(victims []*victim) cost {
	classes := 0
	for _, v := range victims {
		classes = max(classes, v.class+1)
	}
	c := make(cost, classes)
	for _, v := range victims {
		c[classes-1-v.class] += v.loss
	}
	return c
}

func (c cost) compare(o cost) int { return cmp.Or(cmp.Compare(len(c), len(o)), slices.Compare(c, o)) }

// compareCost orders victims from the cheapest: by class (see classify), then by lost work, then
// the youngest and its last part.
func compareCost(a, b *victim) int {
	return cmp.Or(cmp.Compare(a.class, b.class), cmp.Compare(a.loss, b.loss), cmp.Compare(b.job.ID, a.job.ID), cmp.Compare(b.part, a.part))
}

// findVictims returns the cheapest victims without which a job starts before the given time, and
// its slot. The list may be empty. It leaves the profile unchanged.
func (pr *Preemptor) findVictims(q *fit.Query, set *victimSet, before job.Time) ([]*victim, fit.Slot, bool) {
	trials := min(setTrialsPerJob, maxSetTrials-pr.spent.setTrials)
	return pr.searchVictims(q, set, before, trials)
}

// findVictimsAt finds victims without which a job starts at a later time, among those of a set that can
// be gone by then. It returns copies that end at that time. It searches less for a cheaper set, and
// leaves the cycle's budget to the jobs that can preempt now.
func (pr *Preemptor) findVictimsAt(start job.Time, q *fit.Query, all *victimSet) ([]*victim, fit.Slot, bool) {
	set := &victimSet{rule: all.rule, takesAny: all.takesAny, from: start, soonest: start}
	for _, v := range all.available() {
		if v.earliestEnd(pr.now) <= start && !v.endsBy(start) {
			set.list = append(set.list, v.endingAt(start))
		}
	}
	set.remaining = len(set.list)
	defer func(probes int) { pr.spent.nodeProbes = probes }(pr.spent.nodeProbes)
	pr.spent.nodeProbes = 0
	return pr.searchVictims(q, set, view.Never, setTrialsPerJob/maxLaterSearches)
}

func (pr *Preemptor) searchVictims(q *fit.Query, set *victimSet, before job.Time, trials int) ([]*victim, fit.Slot, bool) {
	if before <= set.soonest || set.isFutile(q) || pr.spent.nodeProbes >= maxNodeProbes {
		return nil, fit.Slot{}, false
	}
	options := pr.nodeOptions(q, set)
	if options == nil {
		set.futile.Add(q)
		return nil, fit.Slot{}, false
	}
	var nodes bitset.Set
	for _, o := range options {
		nodes.Add(o.node)
	}
	restricted := q.OnNodes(nodes.Has)
	all, likely := victimsOn(options, set, q)

	fits := func(victims []*victim) (fit.Slot, bool) {
		start := max(pr.now, set.from)
		for _, v := range victims {
			start = max(start, v.end)
		}
		if start >= before {
			return fit.Slot{}, false
		}
		defer pr.release(victims)()
		s, ok := pr.finder.At(restricted, start)
		if !ok && slices.Equal(victims, all) {
			set.futile.AddExactly(q)
		}
		return s, ok
	}
	pr.spent.setTrials += trials
	search := setSearch{fits: fits, trials: trials / max(1, len(restricted.Nodes.List))}
	search.allows = func(victims []*victim) bool { return len(pr.forbidden(set, victims)) == 0 }
	victims := search.prune(sufficientSet(all, likely, fits))
	if len(victims) == 0 {
		return nil, fit.Slot{}, false
	}
	if !search.allows(victims) {
		gathered := pr.gatherAllowed(q, set, options, &nodes)
		restricted = q.OnNodes(nodes.Has)
		if gathered = sufficientSet(gathered, 0, fits); gathered == nil || !search.allows(gathered) {
			gathered = pr.repair(set, all, victims, fits)
		}
		victims = search.prune(gathered)
	}
	if !set.takesAny {
		victims = search.cheapest(all, victims)
	}
	if len(victims) == 0 {
		return nil, fit.Slot{}, false
	}
	s, ok := fits(victims)
	if ok && s.Start > pr.now {
		// The grid plans whole minutes, so the job may fit as soon without any victim, for example
		// while earlier victims are terminating.
		if free, fits := pr.finder.At(q, s.Start); fits {
			return nil, free, true
		}
	}
	return victims, s, ok
}

// nodeOption is a node on which a job has room once some victims are gone.
type nodeOption struct {
	node    int
	tasks   int
	victims []*victim // the cheapest that suffice
	cost    cost
}

// nodeOptions returns the nodes that could take a share of a job, by ascending cost. If any nodes
// will do, it stops at somewhat more than the job needs. It returns nil if they are too few.
func (pr *Preemptor) nodeOptions(q *fit.Query, set *victimSet) []nodeOption {
	want := len(q.Nodes.List)
	if q.AcceptsAnyNodes() {
		want = q.MinNodes + extraNodesCompared
	}
	var options []nodeOption
	tasks := 0
	add := func(node int) {
		if o, ok := pr.optionOn(q, node, set); ok {
			options = append(options, o)
			tasks += o.tasks
		}
	}

	set.indexByNode()
	for _, node := range set.nodes {
		if len(options) >= want && tasks >= q.Need.Tasks {
			break
		}
		if q.Nodes.Mask.Has(node) {
			add(node)
		}
	}
	if q.Need.MaxNodes != 1 { // some of the job's nodes may need no preemption
		withVictims := len(options)
		others := q.Nodes.Mask
		if set.from <= pr.now {
			others = pr.finder.MayHaveRoomNow(q)
		}
		for node := range others.All() {
			if len(options)-withVictims >= want && tasks >= q.Need.Tasks {
				break
			}
			if len(set.byNode[node]) == 0 {
				add(node)
			}
		}
	}
	if len(options) < q.MinNodes || tasks < q.Need.Tasks {
		return nil
	}
	slices.SortStableFunc(options, func(a, b nodeOption) int { return a.cost.compare(b.cost) })
	return options
}

// optionAmong finds the cheapest of some victims on a node without which a job has room there, not
// before from.
func (pr *Preemptor) optionAmong(q *fit.Query, node int, from job.Time, here []nodeVictim) (nodeOption, bool) {
	minTasks := q.Need.MinTasksPerNode()
	o := nodeOption{node: node, tasks: pr.capacityWithout(q, node, from, here, max(minTasks, q.Need.Tasks))}
	if o.tasks < minTasks {
		return o, false
	}

	if len(here) > 0 && !here[0].share.overlapping {
		tasks := o.tasks
		if q.Need.MaxNodes == 1 || q.Need.Tasks == 0 {
			tasks = minTasks
		}
		suffices := func(some []nodeVictim) bool { return pr.capacityWithout(q, node, from, some, tasks) >= tasks }
		here = here[:sort.Search(len(here), func(n int) bool { return suffices(here[:n]) })]
		for i := len(here) - 2; i >= 0 && len(here) <= maxPruned; i-- { // the last is known to be necessary
			if fewer := slices.Delete(slices.Clone(here), i, i+1); suffices(fewer) {
				here = fewer
			}
		}
	}
	for _, x := range here {
		o.victims = append(o.victims, x.victim)
	}
	o.cost = costOf(o.victims)
	return o, true
}

// capacityWithout returns how many of a job's tasks, at most want, fit on a node once the given
// victims are gone, and not before from.
func (pr *Preemptor) capacityWithout(q *fit.Query, node int, from job.Time, gone []nodeVictim, want int) (tasks int) {
	pr.spent.nodeProbes++
	start := max(pr.now, from)
	for _, x := range gone {
		start = max(start, x.victim.end)
	}
	// For these jobs it matters which cores or GPUs the victims hold.
	if len(gone) > 0 && (gone[0].share.overlapping || q.Need.SocketBound() || q.LimitsCores() || pr.view.Nodes[node].Host.ShardKind() >= 0) {
		victims := make([]*victim, len(gone))
		for i, x := range gone {
			local := *x.victim // on this node only; it may have thousands
			local.shares = []victimShare{*x.share}
			victims[i] = &local
		}
		defer pr.release(victims)()
		return pr.finder.Capacity(q, node, start, want)
	}
	pr.profile.Probe(node, func(t *profile.Timeline) {
		for _, x := range gone {
			if x.share.until > x.victim.end {
				t.Add(x.victim.end, x.share.until, &x.share.freed)
			}
		}
		tasks = pr.finder.Capacity(q, node, start, want)
	})
	return tasks
}

// victimsOn lists all remaining victims on the given nodes, beginning with those of each node's
// option. The first likely of them free as many nodes as the job needs.
func victimsOn(options []nodeOption, set *victimSet, q *fit.Query) (all []*victim, likely int) {
	seen := map[*victim]bool{}
	add := func(v *victim) {
		if !seen[v] && !v.gone {
			seen[v] = true
			all = append(all, v)
		}
	}
	tasks := 0
	for i, o := range options {
		for _, v := range o.victims {
			add(v)
		}
		if i < q.MinNodes || tasks < q.Need.Tasks {
			likely = len(all)
		}
		tasks += o.tasks
	}
	for _, o := range options {
		for _, x := range set.byNode[o.node] {
			add(x.victim)
		}
	}
	return all, likely
}

// fitFunc places a job as if the given victims were gone. More victims must never make it fail.
type fitFunc func(victims []*victim) (fit.Slot, bool)

func (f fitFunc) suffices(victims []*victim) bool {
	_, ok := f(victims)
	return ok
}

// sufficientSet returns a subset of all without which a job fits, or nil. It prefers those at the front,
// of which the first likely are expected to suffice.
func sufficientSet(all []*victim, likely int, fits fitFunc) []*victim {
	n := likely
	if n == 0 || !fits.suffices(all[:n]) {
		if len(all) == 0 || !fits.suffices(all) {
			return nil
		}
		n = 1 + sort.Search(len(all)-1, func(i int) bool { return fits.suffices(all[:i+1]) })
	}
	return onChosenNodes(all[:n], fits)
}

// onChosenNodes reduces a sufficient set to the victims on the nodes that the job then gets. For a
// job that needs neighboring nodes, the cheapest sufficient victims are all over the cluster.
func onChosenNodes(victims []*victim, fits fitFunc) []*victim {
	s, _ := fits(victims)
	nodes := s.NodeSet()
	there := slices.DeleteFunc(slices.Clone(victims), func(v *victim) bool { return !v.isOn(nodes) })
	if len(there) < len(victims) && !fits.suffices(there) {
		return slices.Clone(victims)
	}
	return there
}

// setSearch is a branch-and-bound search for the cheapest sufficient set of victims.
type setSearch struct {
	victims  []*victim // by descending cost
	fits     fitFunc
	allows   func([]*victim) bool // fewer victims must never make it fail
	trials   int                  // remaining
	best     []*victim
	bestCost cost
}

// prune drops the unnecessary victims of a sufficient set.
func (s *setSearch) prune(chosen []*victim) []*victim {
	for i := len(chosen) - 1; i >= 0 && s.trials > 0; i-- {
		s.trials--
		if fewer := slices.Delete(slices.Clone(chosen), i, i+1); s.fits.suffices(fewer) {
			chosen = fewer
		}
	}
	return chosen
}

// cheapest returns the cheapest sufficient and allowed subset of all that the trials let it find. known is
// such a set, or nil.
func (s *setSearch) cheapest(all, known []*victim) []*victim {
	if known == nil && len(all) > maxExhausted {
		return nil
	}
	s.best = known
	s.bestCost = costOf(known)
	for _, v := range all {
		if s.improves(costOf([]*victim{v})) {
			s.victims = append(s.victims, v)
		}
	}
	slices.SortFunc(s.victims, func(a, b *victim) int { return compareCost(b, a) })
	if s.canSucceed(nil, 0) {
		s.branch(nil, 0)
	}
	return s.best
}

func (s *setSearch) improves(c cost) bool { return s.best == nil || c.compare(s.bestCost) < 0 }

// canSucceed reports whether chosen suffices together with all victims from index next on.
func (s *setSearch) canSucceed(chosen []*victim, next int) bool {
	s.trials--
	return s.trials >= 0 && s.fits.suffices(slices.Concat(chosen, s.victims[next:]))
}

// branch decides on the victims from index next on. canSucceed must hold for its arguments.
func (s *setSearch) branch(chosen []*victim, next int) {
	c := costOf(chosen)
	if !s.improves(c) {
		return
	}
	if next == len(s.victims) {
		s.best = slices.Clone(chosen)
		s.bestCost = c
		return
	}
	if s.canSucceed(chosen, next+1) {
		s.branch(chosen, next+1)
	}
	if more := append(slices.Clip(chosen), s.victims[next]); s.allows(more) {
		s.branch(more, next+1)
	}
}
