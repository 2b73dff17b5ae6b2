package sched

import (
	"math"
	"slices"
)

// Not all waiting jobs get a planned start. One that has none does not starve as long as a job ahead of it has one
// that competes for the same: the queue moves, and its turn comes. That is not so behind jobs that wait for a
// licence, for GPUs or for a few of the nodes. So the head of each such queue has a planned start of its own, beyond
// the budget of the plan.

const (
	// mostHeads is how many queues of one partition and class of length are told apart.
	mostHeads = 64
	// headBudgets is how many times Budget.Steps all heads together may take once those are spent.
	headBudgets = 4
	// turnOnly is the class of a head that keeps its turn and has no planned start.
	turnOnly = math.MaxUint8
)

// head is a job with a planned start that competes for less than all of its partition.
type head struct {
	classPart
	trial *trial
}

// mayPlan tells whether the job that is looked at may have a planned start. In the balanced order only heads
// have one: planned starts of many hold up those that come later and are short.
func (c *cycle) mayPlan() bool {
	return c.planned < c.budget.Planned && !c.view.balanced() || c.budget.Planned > 0 && c.isHead()
}

// isHead tells whether no job ahead stands for the one that is looked at. In the balanced order each class of length
// has heads of its own, while the budget lasts.
func (c *cycle) isHead() bool {
	e := c.balancing.looking
	byClass := c.planned < c.budget.Planned && c.view.balanced()
	if e.in < 0 || !byClass && c.headed[e.in] || byClass && slices.Contains(c.firsts, e.classPart()) || c.follows(e.lane) {
		return false
	}
	if len(c.heads) == 0 || e.lane.of.class.Bad != "" {
		return true
	}
	t := c.lookedTrial()
	for _, h := range c.heads {
		if h.part == e.part() && (!byClass || h.class == e.class) && h.trial.standsFor(t) {
			c.noteFollowing(e.lane, t)
			return false
		}
	}
	return true
}

// rivalry is all that standsFor asks of the jobs behind a head, with their class of length. Thousands of lanes have the same.
type rivalry struct {
	where                 *where
	reservation, licenses string
	devices               bool
	length                uint8
}

// rivalries numbers those of lanes, from 1 on.
type rivalries struct {
	rivalryNumbers map[rivalry]uint32
	followed       []uint32 // by number, less one: the last plan in which a head stood for its jobs
}

// follows tells whether it is known that a head of this plan stands for the jobs of a lane.
func (m *Cache) follows(x *lane) bool { return x.rivalry != 0 && m.followed[x.rivalry-1] == m.round }

func (m *Cache) noteFollowing(x *lane, t *trial) {
	if x.rivalry == 0 {
		key := rivalry{t.where, t.class.Request.Reservation, t.class.Request.Licenses, t.wantsDevices(), x.length}
		if m.rivalryNumbers[key] == 0 {
			m.followed = append(m.followed, 0)
			put(&m.rivalryNumbers, key, uint32(len(m.followed)))
		}
		x.rivalry = m.rivalryNumbers[key]
	}
	m.followed[x.rivalry-1] = m.round
}

// skipsTheQueue tells whether the job that is looked at is a head behind jobs of its partition for which the budget
// did not last. Its planned start is no promise: these may yet need its room.
func (c *cycle) skipsTheQueue() bool {
	part := c.balancing.looking.part()
	return (c.planned >= c.budget.Planned || c.spent()) && c.isHead() && slices.ContainsFunc(c.heads, func(h head) bool { return h.part == part })
}

// lookedTrial is the trial of the job that is looked at, outside of reservations.
func (c *cycle) lookedTrial() *trial {
	x := c.balancing.looking.lane
	if x.full != nil {
		return x.common
	}
	return c.trialIn(x.of, x.of.class, int(x.part), nil)
}

// notePlanned counts a planned start of the job that is looked at, which takes a promise for each component.
func (c *cycle) notePlanned() {
	e := c.balancing.looking
	c.noteHead(e.class)
	if e.array {
		c.throttles.add(c.view.Pending[e.at].Job)
	}
	c.planned += max(1, len(c.view.Pending[e.at].Parts))
	c.waitsUnderLimits(false, nil)
	c.closeOverdraft()
}

// noteHead lets the job that is looked at stand for those behind it.
func (c *cycle) noteHead(class uint8) {
	if !c.isHead() {
		return
	}
	h, others := head{classPart{c.balancing.looking.part(), class}, c.lookedTrial()}, 0
	for i := range c.heads {
		if c.heads[i].classPart == h.classPart {
			others++
		}
	}
	if !h.trial.standsForAll() && others < mostHeads {
		c.heads = append(c.heads, h)
		return
	}
	c.headed[h.part], c.firsts = true, append(c.firsts, h.classPart)
}

// standsFor tells whether all that jobs of a trial may wait for is wanted by those of another, too. Jobs that name
// nodes are one queue: there may be one of them for each node.
func (t *trial) standsFor(other *trial) bool {
	a, b := t.class.Request, other.class.Request
	if a.Reservation != b.Reservation || a.Licenses != "" && a.Licenses != b.Licenses || t.wantsDevices() && !other.wantsDevices() {
		return false
	}
	if len(a.Placement.Nodes) > 0 {
		return len(b.Placement.Nodes) > 0
	}
	for w := other.low; w <= other.high && t.where != other.where; w++ {
		if other.bits[w]&^t.bits[w] != 0 {
			return false
		}
	}
	return true
}

// standsForAll tells whether jobs of a trial wait for nothing but CPUs and memory, on any node of the partition.
func (t *trial) standsForAll() bool {
	r := t.class.Request
	return r.Reservation == "" && r.Licenses == "" && !t.wantsDevices() && !t.named && len(t.nodes)+len(t.missing) == len(t.part.Nodes)
}

func (t *trial) wantsDevices() bool {
	return len(t.need.GRES.Node)+len(t.need.GRES.Task)+len(t.need.GRES.Job) > 0
}

// overdraft is the steps that heads take beyond the budget.
type overdraft struct {
	from, until int // values of finder.steps between which a head may search; 0: none does
	used        int
}

// openOverdraft lets the job that is looked at search on when the steps are spent, if it is a head.
func (c *cycle) openOverdraft() {
	if o := &c.overdraft; c.budget.Steps > 0 && c.isHead() {
		o.from = max(c.steps, c.budget.Steps)
		o.until = o.from + max(0, headBudgets*c.budget.Steps-o.used)
	}
}

func (c *cycle) closeOverdraft() {
	if o := &c.overdraft; o.until != 0 {
		*o = overdraft{used: o.used + max(0, c.steps-o.from)}
	}
}
