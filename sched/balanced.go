package sched

import (
	"math"
	"math/bits"
	"slices"

	"muster/job"
	"muster/partition"
	"muster/sched/priority"
)

// The balanced order puts short jobs before long ones where priority makes no
// difference. Most jobs of most clusters are short and hold little of the
// machine, so that they wait far less while the others wait hardly longer. What
// keeps the others from starving:
//
//   - Within a class of length jobs stay in the order of submission.
//   - The first waiting job of each class and partition has a planned start,
//     which jobs behind it do not delay (heads.go). It may have slack (slack.go).
//   - The oldest job that waits for so long that it can no longer end within
//     dueTurnaround of its submission comes before all others of its priority.
//
// The numbers were chosen by simulation, one set for all traces
// (docs/admin/simulator.md).

// dueTurnaround is the turnaround in seconds after which a job is overdue.
const dueTurnaround = 4 * 86_400

// balancedClasses are the upper bounds of the classes of length, in seconds, of
// a job that asks for all CPUs of its partition. A job that asks for less may be
// longer by the fourth root of the ratio: size counts, but less than length.
func (b *balancer) balancedClasses() []uint32 {
	if own := b.view.Policy.OrderClasses; len(own) > 0 {
		return own
	}
	return []uint32{75, 1050, 1260}
}

// keyOf is what a queue is ordered by in the balanced order, lower first: from the highest bit
// on the partition's tier, the priority, whether the job is overdue, and its class, which is below
// 256. Of equal ones the order stays.
func keyOf(tier int, priority uint32, class int) uint64 {
	return uint64(math.MaxUint16-min(tier, math.MaxUint16))<<41 | uint64(math.MaxUint32-priority)<<9 | notDue | uint64(class)
}

// rankOf is the part of a key that tier and priority give.
func rankOf(key uint64) uint64 { return key >> 9 }

// notDue is set in the keys of all jobs but overdue ones.
const notDue = 1 << 8

// balancing is what a cycle has found out for the balanced order.
type balancing struct {
	looking *entry   // that is being looked at
	skipped []waiter // that are to be told when to expect their start
	slack   []taking // planned starts that have slack
}

// balancer puts one queue into the balanced order.
type balancer struct {
	*Cache
	view *View
	now  job.Time
}

// classPart is a class of length in a partition, by its place in the view.
type classPart struct {
	part  int
	class uint8
}

// classPart is the one that an entry is of.
func (e *entry) classPart() classPart { return classPart{e.part(), e.class} }

// mostExpected is how many jobs without a planned start are told when to expect theirs.
const mostExpected = DefaultPlanned

// expect tells the jobs that have no planned start because the first of their
// class has one, and those whose start has slack, when they may start if nothing changes: the earliest room after
// all that is planned. Nothing is kept for them, so this comes when all starts are
// decided.
func (c *cycle) expect() {
	if len(c.balancing.skipped) == 0 {
		return
	}
	skipped := c.balancing.skipped[:min(len(c.balancing.skipped), mostExpected)]
	at := c.verdictsOf(skipped)
	loose := make(map[job.ID]bool, len(c.balancing.slack))
	for i := range c.balancing.slack {
		x := &c.balancing.slack[i]
		loose[x.job] = true
		c.take(&x.spot, 1)
	}
	for _, w := range skipped {
		i, waits := at[w.job.ID]
		if !waits || c.plan.Diagnoses[i].Planned != 0 && !loose[w.job.ID] {
			continue
		}
		s, ok := c.ifSteps(w.trial)
		if !ok {
			continue
		}
		c.take(&s, -1)
		c.noteForecast(w.job.ID, w.trial, &s)
		if v := &c.plan.Diagnoses[i]; v.Planned == 0 || s.start < v.Planned {
			v.Planned, v.Nodes = s.start, c.view.nodeIDs(s.placed)
		}
	}
}

// verdictsOf finds the places of the verdicts of some jobs, which are near the head of the queue.
func (c *cycle) verdictsOf(list []waiter) map[job.ID]int {
	at, wanted := make(map[job.ID]int, len(list)), make(map[job.ID]bool, len(list))
	for i := range list {
		wanted[list[i].job.ID] = true
	}
	for i := 0; i < len(c.plan.Diagnoses) && len(at) < len(wanted); i++ {
		if id := c.plan.Diagnoses[i].Job; wanted[id] {
			at[id] = i
		}
	}
	return at
}

// balanced tells whether the cluster orders jobs of equal priority so.
func (v *View) balanced() bool {
	return v.Policy != nil && v.Policy.Order == partition.OrderBalanced
}

// balance lists entries, which are in Slurm's order, in the balanced order.
func (b *balancer) balance(list []entry) []entry {
	same := b.samePriority(list)
	b.keys = roomFor(b.keys, len(list))
	for i := range list {
		b.keys[i] = b.precedence(&list[i], same)
	}
	b.promote(list, b.keys)
	b.markOutranking(list)
	sorted := roomFor(b.tiered, len(list))
	b.tiered = sorted
	if !b.deal(list, sorted) {
		for i, at := range b.sortedPlaces() {
			sorted[i] = list[at]
		}
	}
	return sorted
}

// markOutranking marks the entries that have a higher tier or priority than some job that is not held.
func (b *balancer) markOutranking(list []entry) {
	lowest := uint64(0)
	for i, key := range b.keys {
		if rankOf(key) > lowest && b.view.Pending[list[i].at].seniority().Priority != 0 {
			lowest = rankOf(key)
		}
	}
	for i, key := range b.keys {
		list[i].outranks = rankOf(key) < lowest
	}
}

// mostDealt is up to how many different keys are gone through one by one.
const mostDealt = 8

// deal sorts a list by going through it once for each key that occurs. It is false if there are many.
func (b *balancer) deal(list, sorted []entry) bool {
	var few [mostDealt]uint64
	keys := few[:0]
	for _, k := range b.keys {
		if slices.Contains(keys, k) {
			continue
		}
		if len(keys) == mostDealt {
			return false
		}
		keys = append(keys, k)
	}
	slices.Sort(keys)
	next := 0
	for _, key := range keys {
		for i := range list {
			if b.keys[i] == key {
				sorted[next] = list[i]
				next++
			}
		}
	}
	return true
}

// samePriority is the priority that stands for all that nobody set, in a cluster
// without multifactor priority: there it only numbers the jobs. It is the highest
// of them, so that a priority that somebody set is before all of them or behind.
func (b *balancer) samePriority(list []entry) uint32 {
	if b.view.Policy.Priority.Multifactor {
		return 0
	}
	same := priority.Min
	for i := range list {
		if j := b.view.Pending[list[i].at].seniority(); !j.Fixed {
			same = max(same, j.Priority)
		}
	}
	return same
}

// precedence is the key of an entry, whose class it notes.
func (b *balancer) precedence(e *entry, same uint32) uint64 {
	w := &b.view.Pending[e.at]
	own := w.seniority()
	rank := own.Priority
	if e.state != nil && b.view.weighsPartitions() {
		rank = b.view.priorityOf(e)
	}
	if same != 0 && !own.Fixed && rank != 0 {
		rank = same
	}
	e.class = uint8(len(b.balancedClasses()))
	if x := e.lane; x != nil && x.part >= 0 {
		if !x.measured {
			x.length, x.measured = uint8(b.lengthClass(w.Job, &b.view.Partitions[x.part])), true
		}
		e.class = x.length
	}
	return keyOf(b.view.tier(e.part()), rank, int(e.class))
}

// lengthClass is the class of a job's length in a partition.
func (b *balancer) lengthClass(j *job.Job, p *Partition) int {
	bounds := b.balancedClasses()
	limit := p.TimeLimitFor(j.Request)
	if limit == job.Unlimited {
		return len(bounds)
	}
	cpus := max(1, uint64(j.Request.Size.MinCPUs))
	// The root of the ratio of all CPUs to those asked for, in 256ths.
	root := squareRoot(squareRoot(max(1, b.partCPUs(b.view, p)) << 32 / cpus))
	for k, bound := range bounds {
		if uint64(limit)*60*256 <= uint64(bound)*root {
			return k
		}
	}
	return len(bounds)
}

// partCPUs is the number of CPUs of a partition's nodes.
func (m *Cache) partCPUs(v *View, p *Partition) uint64 {
	if n, ok := m.cpus[p]; ok {
		return n
	}
	n := uint64(0)
	for _, i := range p.Nodes {
		n += uint64(v.Nodes[i].Host.Size.CPUs)
	}
	if m.cpus == nil {
		m.cpus = map[*Partition]uint64{}
	}
	m.cpus[p] = n
	return n
}

// promote marks, of the jobs of one tier and priority, the oldest that is overdue.
// Only one at a time goes ahead: if all did, a backlog would turn the queue into
// one without any order but that of submission.
func (b *balancer) promote(list []entry, keys []uint64) {
	var oldest map[uint64]int // by the key without class
	for i := range list {
		since := b.view.Pending[list[i].at].seniority().Eligible
		if since == 0 || list[i].part() < 0 || b.now-since+expected(list[i].lane.limit) <= dueTurnaround*1000 {
			continue
		}
		if oldest == nil {
			oldest = map[uint64]int{}
		}
		g := rankOf(keys[i])
		if k, ok := oldest[g]; !ok || since < b.view.Pending[list[k].at].seniority().Eligible {
			oldest[g] = i
		}
	}
	if len(oldest) == 0 {
		return
	}
	for i := range list {
		if k, ok := oldest[rankOf(keys[i])]; ok && list[k].at == list[i].at {
			keys[i] &^= notDue
		}
	}
}

// expected is how long a job with a limit may run, in milliseconds; 0 of one without, of
// which only the wait counts.
func expected(limit job.Minutes) job.Time {
	if limit == job.Unlimited {
		return 0
	}
	return job.Time(limit) * 60_000
}

// squareRoot is the whole part of a square root, by Newton's method from above.
func squareRoot(n uint64) uint64 {
	if n < 2 {
		return n
	}
	x := uint64(1) << ((bits.Len64(n) + 1) / 2)
	for {
		next := (x + n/x) / 2
		if next >= x {
			return x
		}
		x = next
	}
}
