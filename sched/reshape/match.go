package reshape

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/sched/fit"
	"muster/sched/view"
)

// source is the origin of a replacement. The constants are in order of preference.
type source uint8

const (
	ownSpare source = iota
	freePoolNode
	freeNode
	clearedNode // a node on which other jobs make way
	offNode     // a node that must power up first
	failedNode  // one of the job's failed nodes, which is in service again or has other GPUs
)

// option is a node that may join a job.
type option struct {
	node     int
	source   source
	distance int // see fit.Vacancy.Distance
	risk     int32
	power    int  // see placement.Rank.Power
	fallback bool // see fit.Substitution.IsPreferred
	isShort  bool // see fit.Vacancy.IsShortOn
	promised bool
	spare    *job.Share // for ownSpare
	borrowed bool       // the spare is that of another segment
}

// isBetter reports whether o is a better replacement than other.
func (o *option) isBetter(other *option) bool {
	return cmp.Or(
		cmp.Compare(max(o.source, freeNode), max(other.source, freeNode)), // sources up to freeNode tie, so distance decides among them
		cmp.Compare(o.power, other.power),
		cmp.Compare(o.distance, other.distance),
		cmp.Compare(o.source, other.source),
		compareBools(o.borrowed, other.borrowed),
		compareBools(o.fallback, other.fallback),
		compareBools(o.isShort, other.isShort),
		cmp.Compare(o.risk, other.risk),
		compareBools(o.promised, other.promised),
	) < 0
}

// compareBools orders false before true.
func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// match is a failed share and its best replacement, if found is set.
type match struct {
	option
	found   bool
	failed  *job.Share
	vacancy *fit.Vacancy // nil if the job can use only its own spares
	share   *job.Share   // of a clearedNode that is ready now, because its jobs are suspended
}

// match chooses a different node for each failed share of a job. It takes no resources.
func (p *Planner) match(r request) []match {
	j := r.job
	vacancies := j.Alloc.Vacancies()
	if len(vacancies) == 0 {
		return nil
	}
	substitution := p.finder.NewSubstitution(j)
	options := p.optionsFor(r, substitution)
	matches := make([]match, len(vacancies))
	for i, at := range vacancies {
		matches[i].failed = &j.Alloc.Nodes[at]
		if substitution != nil {
			matches[i].vacancy = substitution.Vacancy(matches[i].failed)
		}
	}
	// The first round matches only within a leaf, so that a vacancy elsewhere cannot take a node that is
	// needed in its own leaf.
	var used bitset.Set
	for _, onlyNearest := range [...]bool{true, false} {
		for i := range matches {
			m := &matches[i]
			if !m.found {
				m.option, m.found = p.best(j, m, options, &used, onlyNearest)
			}
			if m.found {
				used.Add(m.node)
			}
		}
	}
	p.keepRanks(j, matches)
	return matches
}

// best returns the best unused option for the vacancy of m. With onlyNearest, it considers only free nodes and
// spares in the leaf of the failed node.
func (p *Planner) best(j *job.Job, m *match, options []option, used *bitset.Set, onlyNearest bool) (best option, found bool) {
	v := m.vacancy
	for _, o := range options {
		if used.Has(o.node) || o.source == ownSpare && !j.MayStandIn(o.spare, m.failed) {
			continue
		}
		allowed := true
		if v != nil {
			o.distance, allowed = v.Distance(o.node)
		}
		o.borrowed = o.source == ownSpare && o.spare.Segment != m.failed.Segment
		isNearest := o.distance == 0 && o.source <= freeNode
		if !allowed || onlyNearest && !isNearest || found && !o.isBetter(&best) {
			continue
		}
		switch { // the costly criterion comes last
		case o.source == ownSpare:
			o.isShort = o.spare.IsShort()
		case v.HasRoom(o.node):
			o.isShort = v.IsShortOn(o.node)
		default:
			continue
		}
		if !found || o.isBetter(&best) {
			best = o
			found = true
		}
	}
	return best, found
}

// optionsFor returns the nodes that may join a job, without regard to room and distance. s may be nil.
func (p *Planner) optionsFor(r request, s *fit.Substitution) []option {
	j, may := r.job, rightsOf[r.purpose]
	var options []option
	for _, spare := range j.Alloc.Spares() {
		if node, ok := p.finder.NodeIndex(spare.Node); ok && may.replaces && isUsableSpare(j, p.node(node), &spare) {
			options = append(options, option{node: node, source: ownSpare, spare: &spare, risk: p.node(node).Health.Risk(p.now)})
		}
	}
	if s == nil {
		return options
	}
	var current, former bitset.Set // node IDs
	for i := range j.Alloc.Nodes {
		if share := &j.Alloc.Nodes[i]; share.HasFailed() {
			former.Add(int(share.Node))
		} else {
			current.Add(int(share.Node))
		}
	}
	for _, departed := range j.Alloc.Departed {
		former.Add(int(departed.Node))
	}
	for _, node := range s.Nodes() {
		n := p.node(node)
		isInOtherPool := n.SparePool != "" && n.SparePool != j.Alloc.Partition
		isOtherJobs := p.vacated.Has(int(n.ID)) && !former.Has(int(n.ID))
		if isInOtherPool || isOtherJobs || current.Has(int(n.ID)) || r.avoid.Has(node) {
			continue
		}
		onlyReplaces := n.SparePool != "" || j.Alloc.IsStraggler(n.ID) || former.Has(int(n.ID)) && j.Alloc.ShareIndex(n.ID) >= 0
		if onlyReplaces && !may.replaces {
			continue
		}
		o := option{node: node, source: freeNode, risk: n.Health.Risk(p.now), fallback: !s.IsPreferred(node), promised: p.isPromised(n.ID)}
		switch {
		case n.IsOff():
			if !may.powersUp || former.Has(int(n.ID)) || j.Alloc.IsStraggler(n.ID) {
				continue
			}
			o.source = offNode
			o.power = p.view.Nodes[node].Host.Rank.Power()
		case former.Has(int(n.ID)):
			if may.replaces && !j.Alloc.AcceptsNode(n.ID) {
				continue
			}
			o.source = failedNode
		case j.Alloc.IsStraggler(n.ID):
			o.source = failedNode
		case n.SparePool != "":
			o.source = freePoolNode
		}
		options = append(options, o)
	}
	return options
}

// isUsableSpare reports whether a job's spare, on node n, can run tasks.
func isUsableSpare(j *job.Job, n *partition.Node, spare *job.Share) bool {
	return j.Alloc.MayPromote(spare) && n.IsFitFor(spare) && !n.LacksMeansFor(j.EffectiveRequest()) && spare.IsInUse()
}

// noteVacated keeps other recoveries off the failed nodes to which a job can return.
func (p *Planner) noteVacated(j *job.Job) {
	for _, at := range j.Alloc.Vacancies() {
		share := &j.Alloc.Nodes[at]
		if node, ok := p.finder.NodeIndex(share.Node); ok && j.CanReuseNodes() && p.node(node).IsFitFor(share) {
			p.vacated.Add(int(share.Node))
		}
	}
}

// keepRanks exchanges matches so that a failed node which serves again returns to its own position.
func (p *Planner) keepRanks(j *job.Job, matches []match) {
	for i := range matches {
		m := &matches[i]
		at := slices.IndexFunc(matches, func(other match) bool { return other.found && p.node(other.node).ID == m.failed.Node })
		if at < 0 || at == i {
			continue
		}
		other := &matches[at]
		if m.accepts(j, other.option) && (!m.found || other.accepts(j, m.option)) {
			m.option, other.option = other.option, m.option
			m.found, other.found = other.found, m.found
		}
	}
}

func (m *match) accepts(j *job.Job, o option) bool {
	_, isInReach := m.vacancy.Distance(o.node)
	if o.source == ownSpare {
		return isInReach && j.MayStandIn(o.spare, m.failed)
	}
	return isInReach && m.vacancy.HasRoom(o.node)
}

func (p *Planner) node(index int) *partition.Node { return p.view.Nodes[index].Host.Node }

// isPromised reports whether a node is part of a pending job's planned start.
func (p *Planner) isPromised(id job.NodeID) bool {
	if p.promised == nil {
		p.promised = &bitset.Set{}
		for i := range p.view.Promises {
			for k := range p.view.Promises[i].Nodes {
				p.promised.Add(int(p.view.Promises[i].Nodes[k].Node))
			}
		}
	}
	return p.promised.Has(int(id))
}

// awaitBoot requests that the node of a match be powered up, and keeps other jobs off it. The boot
// does not extend the job's deadline.
func (p *Planner) awaitBoot(j *job.Job, m *match) {
	id := p.node(m.node).ID
	p.finder.HoldNode(m.node, view.AllocEnd(j.Times.LimitEnd, p.now))
	p.note(j, job.ReasonResources.Withf("node %s is powering up", p.node(m.node).Name))
	p.cycle.Held[id] = j.ID
	p.PowerUp = append(p.PowerUp, id)
}

// take allocates or holds the matched nodes, and returns the replacement by those that are ready.
func (p *Planner) take(j *job.Job, matches []match) (ready job.Reshape, awaitsVictims bool) {
	ready = j.NewReshape(job.Replace, nil)
	for _, m := range matches {
		switch {
		case !m.found:
		case m.source == ownSpare:
			m.share = &job.Share{Node: p.node(m.node).ID}
		case m.source == clearedNode:
			awaitsVictims = awaitsVictims || m.share == nil
		case m.source != offNode || !isOverdue(j, p.now):
			m.share = p.takeNode(j, &m)
		}
		if m.share != nil {
			ready.Leave = append(ready.Leave, m.failed.Node)
			ready.Join = append(ready.Join, *m.share)
		}
	}
	return ready, awaitsVictims
}

// takeNode sets the node of a match aside for a job, and returns the job's share of it. It returns nil if the node is off or
// has no room now.
func (p *Planner) takeNode(j *job.Job, m *match) *job.Share {
	if m.source == offNode {
		p.awaitBoot(j, m)
		return nil
	}
	share, ok := m.vacancy.Take(m.node)
	if !ok {
		return nil
	}
	p.cycle.Held[share.Node] = j.ID
	return &share
}
