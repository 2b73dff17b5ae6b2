package replace

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/sched/fit"
	"muster/sched/view"
)

// chooser holds the state of one Plan.
type chooser struct {
	finder    *fit.Finder
	view      *view.View
	now       job.Time
	plan      *Plan
	promised  *bitset.Set // IDs of the nodes promised to pending jobs; nil until needed
	vacated   bitset.Set  // IDs of the failed nodes that are fit for their jobs again
	preemptor Preemptor   // may be nil

	// Set only while choosing for a job that could also stay on its nodes.
	isMove bool
	avoid  *bitset.Set
}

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

// option is a possible replacement for one failed node.
type option struct {
	node     int
	source   source
	distance int // see fit.Vacancy.Distance
	risk     int32
	power    int  // see placement.Rank.Power
	fallback bool // see fit.Substitution.IsPreferred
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
	opening *Opening     // set by makeRoom
}

// match chooses a different node for each failed share of a job. It takes no resources.
func (c *chooser) match(j *job.Job) []match {
	vacancies := j.Alloc.Vacancies()
	if len(vacancies) == 0 {
		return nil
	}
	substitution := c.finder.NewSubstitution(j)
	options := c.optionsFor(j, substitution)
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
				m.option, m.found = c.best(j, m, options, &used, onlyNearest)
			}
			if m.found {
				used.Add(m.node)
			}
		}
	}
	c.keepRanks(j, matches)
	return matches
}

// best returns the best unused option for the vacancy of m. With onlyNearest, it considers only free nodes and
// spares in the leaf of the failed node.
func (c *chooser) best(j *job.Job, m *match, options []option, used *bitset.Set, onlyNearest bool) (best option, found bool) {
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
		if o.source == ownSpare || v.HasRoom(o.node) {
			best = o
			found = true
		}
	}
	return best, found
}

// optionsFor returns the nodes that may join a job, without regard to room and distance. s may be nil.
func (c *chooser) optionsFor(j *job.Job, s *fit.Substitution) []option {
	var options []option
	for _, spare := range j.Alloc.Spares() {
		if node, ok := c.finder.NodeIndex(spare.Node); ok && isUsableSpare(j, c.node(node), &spare) {
			options = append(options, option{node: node, source: ownSpare, spare: &spare, risk: c.node(node).Health.Risk(c.now)})
		}
	}
	if s == nil {
		return options
	}
	var current, former bitset.Set // node IDs
	for i := range j.Alloc.Nodes {
		if share := &j.Alloc.Nodes[i]; share.Failed {
			former.Add(int(share.Node))
		} else {
			current.Add(int(share.Node))
		}
	}
	for _, departed := range j.Alloc.Departed {
		former.Add(int(departed.Node))
	}
	for _, node := range s.Nodes() {
		n := c.node(node)
		isInOtherPool := n.SparePool != "" && n.SparePool != j.Alloc.Partition
		isOtherJobs := c.vacated.Has(int(n.ID)) && !former.Has(int(n.ID))
		if isInOtherPool || isOtherJobs || current.Has(int(n.ID)) || c.avoid.Has(node) {
			continue
		}
		o := option{node: node, source: freeNode, risk: n.Health.Risk(c.now), fallback: !s.IsPreferred(node), promised: c.isPromised(n.ID)}
		switch {
		case n.IsOff():
			if former.Has(int(n.ID)) || j.Alloc.IsStraggler(n.ID) {
				continue
			}
			o.source = offNode
			o.power = c.view.Nodes[node].Host.Rank.Power()
		case former.Has(int(n.ID)):
			if !j.Alloc.AcceptsNode(n.ID) {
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
	isLaunched := !spare.Dormant || j.Alloc.Recovery.StopsAllNodes()
	return isLaunched && n.IsFitFor(spare) && !n.RefusesContainersOf(j.EffectiveRequest()) && !spare.Leaving && !spare.Failed && !spare.Released
}

// noteVacated keeps other recoveries off the failed nodes to which a job can return.
func (c *chooser) noteVacated(j *job.Job) {
	for _, at := range j.Alloc.Vacancies() {
		share := &j.Alloc.Nodes[at]
		if node, ok := c.finder.NodeIndex(share.Node); ok && j.CanReuseNodes() && c.node(node).IsFitFor(share) {
			c.vacated.Add(int(share.Node))
		}
	}
}

// keepRanks exchanges matches so that a failed node which serves again returns to its own position.
func (c *chooser) keepRanks(j *job.Job, matches []match) {
	for i := range matches {
		m := &matches[i]
		at := slices.IndexFunc(matches, func(other match) bool { return other.found && c.node(other.node).ID == m.failed.Node })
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

func (c *chooser) node(index int) *partition.Node { return c.view.Nodes[index].Host.Node }

// isPromised reports whether a node is part of a pending job's planned start.
func (c *chooser) isPromised(id job.NodeID) bool {
	if c.promised == nil {
		c.promised = &bitset.Set{}
		for i := range c.view.Promises {
			for k := range c.view.Promises[i].Nodes {
				c.promised.Add(int(c.view.Promises[i].Nodes[k].Node))
			}
		}
	}
	return c.promised.Has(int(id))
}
