package replace

import (
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/fit"
	"muster/sched/view"
)

// ClearTimeout is how long a job waits beyond its deadline for jobs that will make way for it, and how
// long it waits for them beyond their grace time.
const ClearTimeout = 5 * view.Minute

// Preemptor is the scheduler's victim search.
type Preemptor interface {
	// MakeRoom finds a different node for each of the openings of d, on which running jobs make way, and
	// takes its resources. It does nothing and returns false unless d.Suffices holds afterwards.
	MakeRoom(d *Demand) bool
}

// Demand describes the nodes that a running job lacks.
type Demand struct {
	Job      *job.Job
	Openings []*Opening
	// Suffices reports whether the job can run with the openings that have been found.
	Suffices func() bool
}

// Opening is a vacancy for which no node is free.
type Opening struct {
	Vacancy *fit.Vacancy
	Query   *fit.Query // see fit.Vacancy.Query

	// Results of MakeRoom.
	Found bool
	Node  int
	Share *job.Share // set if the node is ready now, because its jobs are suspended
}

// makeRoom improves the matches of a job by preemption, and reports whether it did. It clears nodes
// outside the spare pool only with anyNode, and only for vacancies that have no other prospect.
func (c *chooser) makeRoom(j *job.Job, matches []match, anyNode bool) bool {
	needsRoom := func(m match) bool { return m.vacancy != nil && (!m.found || m.source > freeNode) }
	first := slices.IndexFunc(matches, needsRoom)
	if first < 0 || c.preemptor == nil {
		return false
	}
	var allowed bitset.Set
	for _, o := range c.optionsFor(j, matches[first].vacancy.Substitution) {
		if o.source != ownSpare && o.source != offNode {
			allowed.Add(o.node)
		}
	}
	for _, m := range matches {
		if m.found {
			allowed.Remove(m.node)
		}
	}
	d := &Demand{Job: j, Suffices: func() bool { return c.canRunOn(j, matches) }}
	for i := range matches {
		m := &matches[i]
		if !needsRoom(*m) {
			continue
		}
		hasProspect := m.found && (m.source != offNode || !isOverdue(j, c.now))
		m.opening = &Opening{Vacancy: m.vacancy, Query: m.vacancy.Query(func(node int) bool {
			return allowed.Has(node) && (anyNode && !hasProspect || c.node(node).SparePool != "")
		})}
		d.Openings = append(d.Openings, m.opening)
	}
	if !c.preemptor.MakeRoom(d) {
		return false
	}
	for i := range matches {
		if m := &matches[i]; m.hasOpening() {
			m.found = true
			m.option = option{node: m.opening.Node, source: clearedNode}
			c.plan.Holders[c.node(m.node).ID] = j.ID
		}
	}
	return true
}

func (m *match) hasOpening() bool { return m.opening != nil && m.opening.Found }

// canRunOn reports whether a job can continue with the matches and openings that have been found. A job
// that moves never shrinks for that.
func (c *chooser) canRunOn(j *job.Job, matches []match) bool {
	next := *j.Alloc
	next.Nodes = slices.Clone(next.Nodes)
	isComplete := true
	for i, at := range j.Alloc.Vacancies() {
		isFilled := matches[i].found || matches[i].hasOpening()
		next.Nodes[at].Released = !isFilled
		isComplete = isComplete && isFilled
	}
	return isComplete || !c.isMove && j.MayShrinkTo(&next)
}
