package sched

import (
	"math/bits"
	"slices"

	"muster/job"
	"muster/sched/limits"
)

// entry is a waiting record in one of its partitions. What most are answered by lies here: records are
// gone through in another order than that of the view.
type entry struct {
	lane     *lane    // nil if it names no partition
	state    *several // nil if it names one
	at       int32    // place in view.Waiting
	in       int16    // see part
	class    uint8    // of its length, in the balanced order
	clear    bool     // nothing of its own holds it, as far as is known
	array    bool     // it is of an array
	outranks bool     // in the balanced order: a job of a lower tier or priority waits
	lower    bool     // it is the first of a lower QOS tier, or of those whom jobs ahead may preempt
	reserved bool     // it names a reservation, or stands for those that draw it
	payer    uint32   // see Brief
	limits.MinUsage
	id job.ID
}

// part is the place of its partition in view.Partitions, -1 if there is none; see also inMagnets.
func (e *entry) part() int { return int(e.in) }

// shape is what a cycle knows of a class.
type shape struct {
	class  *Class
	lanes  []lane   // one for each partition that it names
	trials []*trial // all that were made of it
}

// several is how far a job of several partitions is.
type several struct {
	left    int // partitions still to be looked at
	started bool
	verdict *Diagnosis
	planned *spot
	by      *trial   // what found planned
	looked  []waiter // where no rule holds the job
	task    uint32   // of an array: the last that has started, job.NoTask if none has
	tasks   int      // how many have
}

// newSeveral is for a job of so many partitions, in memory for many.
func (s *scratch) newSeveral(partitions int) *several {
	if len(s.severals) == cap(s.severals) { // those before stay where they are
		s.severals = make([]several, 0, 2*cap(s.severals)+8)
	}
	s.severals = append(s.severals, several{left: partitions, task: job.NoTask})
	return &s.severals[len(s.severals)-1]
}

// begun is the last task of an array that was started in a partition before, and how
// many were; nil is a job of one partition.
func (s *several) begun() (task uint32, tasks int) {
	if s == nil {
		return job.NoTask, 0
	}
	return s.task, s.tasks
}

// begin notes that a task starts.
func (s *several) begin(task uint32) {
	if s != nil {
		s.task = task
		s.tasks++
	}
}

// order lists the waiting records by tier; within a tier the order of the view,
// which is by priority, stays. A quick plan, which only starts jobs, leaves those out that
// something of their own holds; the balanced order needs them all.
func (c *cycle) order() []entry {
	out := slices.Grow(c.entries[:0], len(c.view.Pending))
	all := !c.budget.Quick || c.view.balanced()
	c.severals = c.severals[:0]
	reserved := false
	for i := range c.view.Pending {
		w := &c.view.Pending[i]
		if !all && w.JobSummary.Clear > c.now && w.Info != nil && w.Info.Clear > c.now {
			continue
		}
		out = append(out, entry{})
		e := &out[len(out)-1] // filled where it lies: this is done for each job of each plan
		e.at, e.in, e.clear, e.array = int32(i), -1, w.JobSummary.ID != 0 && w.JobSummary.Clear <= c.now, w.JobSummary.Array
		e.payer = w.Subject
		e.MinUsage = w.MinUsage
		if e.id = w.JobSummary.ID; e.id == 0 {
			e.id, e.array = w.Job.ID, w.Job.Array.JobID != 0
		}
		x := c.knownShape(w)
		if x.reserved {
			e.reserved, reserved = true, true
			c.drawing = c.drawing || namesSeveral(w.Class.Request)
		}
		if len(x.lanes) > 1 {
			e.state = c.newSeveral(len(x.lanes))
		}
		if len(x.lanes) > 0 {
			e.lane, e.in = &x.lanes[0], x.part
		}
		for k := 1; k < len(x.lanes); k++ {
			next := *e
			next.lane, next.in = &x.lanes[k], x.lanes[k].part
			out = append(out, next)
		}
	}
	c.entries = out
	if len(c.severals) > 0 {
		c.view.byPartitionPriority(out)
	}
	if c.view.balanced() {
		out = (&balancer{Cache: c.Cache, view: c.view, now: c.now}).balance(out)
	} else {
		out = c.byTier(out)
	}
	if c.drawing = c.drawing || c.magnetic; c.drawing {
		return c.orderWithMagnets(out)
	}
	if reserved {
		c.view.reservedFirst(out)
	}
	return c.byQOS(out)
}

// reservedFirst moves the jobs that name a reservation ahead of the others, as Slurm's order does, but not
// ahead of a tier that preempts. The list is sorted by tier.
func (v *View) reservedFirst(list []entry) {
	withinTiers := v.Policy != nil && v.preempts() && !v.preemptsByQOS()
	var moved []entry // met so far from the end on
	for i, e := range slices.Backward(list) {
		if e.reserved {
			moved = append(moved, e)
		} else {
			list[i+len(moved)] = e
		}
		if i == 0 || withinTiers && v.tier(list[i-1].part()) != v.tier(e.part()) {
			slices.Reverse(moved)
			copy(list[i:], moved)
			moved = moved[:0]
		}
	}
}

// byTier sorts entries by descending tier; the order within a tier stays.
func (c *cycle) byTier(list []entry) []entry {
	tiers := []int{c.view.tier(-1)}
	for p := range c.view.Partitions {
		tiers = append(tiers, c.view.tier(p))
	}
	slices.Sort(tiers)
	tiers = slices.Compact(tiers)
	ranks := make([]int, len(c.view.Partitions)+1) // by place of the partition, from -1 on
	for k := range ranks {
		at, _ := slices.BinarySearch(tiers, c.view.tier(k-1))
		ranks[k] = len(tiers) - 1 - at
	}
	next := make([]int, len(tiers)+1) // place of the next entry of a rank
	for i := range list {
		next[ranks[list[i].in+1]+1]++
	}
	if slices.Max(next) == len(list) {
		return list // all are of one tier
	}
	for r := range tiers {
		next[r+1] += next[r]
	}
	out := slices.Grow(c.tiered[:0], len(list))[:len(list)]
	c.tiered = out
	for i := range list {
		r := ranks[list[i].in+1]
		out[next[r]] = list[i]
		next[r]++
	}
	return out
}

// sortedPlaces lists the places of the keys from the lowest on; of equal ones the order stays. It is a radix sort
// over the bytes in which they differ.
func (m *Cache) sortedPlaces() []int32 {
	keys, differ := m.keys, uint64(0)
	m.places = roomFor(m.places, 2*len(keys))
	from, to := m.places[:len(keys)], m.places[len(keys):]
	for i, key := range keys {
		from[i], differ = int32(i), differ|(key^keys[0])
	}
	for differ != 0 {
		shift := bits.TrailingZeros64(differ)
		differ &^= 0xff << shift
		var next [257]int32
		for _, key := range keys {
			next[key>>shift&0xff+1]++
		}
		for i := range 256 {
			next[i+1] += next[i]
		}
		for _, at := range from {
			digit := keys[at] >> shift & 0xff
			to[next[digit]] = at
			next[digit]++
		}
		from, to = to, from
	}
	return from
}

func (v *View) partition(name string) int {
	for i := range v.Partitions {
		if v.Partitions[i].Name == name {
			return i
		}
	}
	return -1
}

func (v *View) tier(part int) int {
	if part < 0 {
		return 0
	}
	return int(v.Partitions[part].PriorityTier)
}
