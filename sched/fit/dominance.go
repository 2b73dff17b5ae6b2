package fit

import (
	"slices"

	"muster/gres"
	"muster/job"
	"muster/sched/profile"
	"muster/sched/view"
)

// Apart from preemption (see Finder.NoteFreed), a cycle only takes resources away. So if a job does not fit before
// some time, no job that needs at least as much of everything fits before then on the same nodes. This file shares
// such results among the classes of a candidate set.

// maxBounds limits the results that one list keeps.
const maxBounds = 96

// size is a request reduced to comparable quantities.
type size struct {
	perNode      profile.Amount
	gpuType      string
	takesSlices  bool
	wholeNodes   bool
	needsReserve bool // more GPUs may then make a job fit, since they bring their reserve
	nodes        int
	duration     job.Time
}

// within reports whether s needs no more of anything than o.
func (s *size) within(o *size) bool {
	perNode := s.perNode.Cores <= o.perNode.Cores && s.perNode.MemoryMB <= o.perNode.MemoryMB && s.perNode.GPUs <= o.perNode.GPUs
	if !perNode || s.nodes > o.nodes || s.duration > o.duration || s.needsReserve && s.perNode.GPUs != o.perNode.GPUs {
		return false
	}
	// A request without a type accepts every GPU but MIG slices.
	acceptsGPUs := s.gpuType == o.gpuType || s.gpuType == "" && (s.perNode.GPUs == 0 && !s.wholeNodes || !o.takesSlices)
	return acceptsGPUs && (o.wholeNodes || !s.wholeNodes)
}

// size returns the query's size, or false if its fit depends on more than that.
func (q *Query) size() (size, bool) {
	need := q.Need
	derived := q.excluded != nil || q.extraCores != nil
	ownNodes := q.namesNodes() || q.Target.Reservation != nil || q.request().Placement.Prefer != ""
	splitsTasks := need.Tasks > 0 && need.MaxNodes != 1
	otherResources := len(q.Target.Class.Licenses.List) > 0 || len(need.GRES.Task) > 0 || len(need.GRES.Node) > 1
	if q.uneven || !q.interchangeable || derived || ownNodes || splitsTasks || otherResources {
		return size{}, false
	}
	s := size{perNode: q.perNode, wholeNodes: need.WholeNodes || need.Isolated, needsReserve: q.needsReserve, nodes: q.MinNodes, duration: view.Duration(q.Limit)}
	for _, item := range need.GRES.Node {
		if item.Name != gres.GPU {
			return size{}, false
		}
		s.gpuType = item.Type
		s.takesSlices = item.Type == gres.AnyType || gres.IsSliceType(item.Type)
	}
	return s, true
}

// bound says that a job of some size does not fit before a time.
type bound struct {
	size      size
	notBefore job.Time
}

type bounds []bound

// notBefore returns the latest bound that applies to a size, or 0.
func (l bounds) notBefore(s *size) job.Time {
	var latest job.Time
	for i := range l {
		if b := &l[i]; b.notBefore > latest && b.size.within(s) {
			latest = b.notBefore
		}
	}
	return latest
}

// add records a bound, in place of a weaker one if there is any or the list is full.
func (l *bounds) add(b bound) {
	list := *l
	earliest := 0
	for i := range list {
		old := &list[i]
		if old.size.within(&b.size) && old.notBefore >= b.notBefore {
			return
		}
		if b.size.within(&old.size) && b.notBefore >= old.notBefore {
			*old = b
			return
		}
		if old.notBefore < list[earliest].notBefore {
			earliest = i
		}
	}
	if len(list) < maxBounds {
		*l = append(list, b)
	} else if list[earliest].notBefore < b.notBefore {
		list[earliest] = b
	}
}

func (l bounds) rulesOut(s *size) bool { return l.notBefore(s) > 0 }

func (l *bounds) addFailure(s size) { l.add(bound{size: s, notBefore: view.Never}) }

// run returns the result of test, which checks a query against the resources that are free now. It
// skips the test if a smaller job has failed it. Only searches on the grid are worth that.
func (l *bounds) run(q *Query, test func() bool) bool {
	if q.filter == nil {
		return test()
	}
	s, comparable := q.size()
	if comparable && l.rulesOut(&s) {
		return false
	}
	passed := test()
	if comparable && !passed {
		l.addFailure(s)
	}
	return passed
}

// setMemo holds one cycle's results for a candidate set.
type setMemo struct {
	cycle      uint32
	later      bounds // on planned starts
	freedSeen  int    // entries of Finder.freed that later allows for
	now        bounds // failed immediate starts
	unreserved bounds // the same, ignoring advance reservations

	shared       bounds // the same, on shared cores
	sharedStarts int    // allocator.sharedStarts for which shared is valid

	fitting   []size // sizes that would fit now
	fittingAt int    // profile version for which fitting is valid
}

func (m *setMemo) reset(cycle uint32) {
	*m = setMemo{cycle: cycle, later: m.later[:0], now: m.now[:0], unreserved: m.unreserved[:0]}
}

// NoteFreed records that the profile has more free resources from a time on than earlier searches of the cycle
// have seen. Later searches no longer rely on their failures beyond that time.
func (f *Finder) NoteFreed(from job.Time) { f.freed = append(f.freed, from) }

// lowerBounds corrects the bounds on a query's planned start for what has been freed since they were found.
func (f *Finder) lowerBounds(q *Query) {
	if news := f.freed[q.memo.freedSeen:]; len(news) > 0 {
		q.memo.notBefore = min(q.memo.notBefore, max(slices.Min(news), f.earliestAllowed(q)))
		q.memo.freedSeen = len(f.freed)
	}
	m := &q.set.memo
	if news := f.freed[m.freedSeen:]; len(news) > 0 {
		from := slices.Min(news)
		for i := range m.later {
			m.later[i].notBefore = min(m.later[i].notBefore, from)
		}
		m.freedSeen = len(f.freed)
	}
}

// isKnownToFit reports whether a job at least as large fits now.
func (m *setMemo) isKnownToFit(s *size, version int) bool {
	if m.fittingAt != version {
		m.fitting = m.fitting[:0]
		m.fittingAt = version
	}
	return slices.ContainsFunc(m.fitting, func(larger size) bool { return s.within(&larger) })
}

func (m *setMemo) addFitting(s size) {
	if len(m.fitting) < maxBounds {
		m.fitting = slices.DeleteFunc(m.fitting, func(smaller size) bool { return smaller.within(&s) })
		m.fitting = append(m.fitting, s)
	}
}

// Failures records queries that have failed some test which larger jobs must fail too. The zero
// value is empty.
type Failures struct {
	queries map[*Query]bool
	sizes   map[*profile.NodeSet]*bounds
}

// AddExactly records that q has failed, without conclusions about other queries.
func (f *Failures) AddExactly(q *Query) {
	if f.queries == nil {
		f.queries = map[*Query]bool{}
		f.sizes = map[*profile.NodeSet]*bounds{}
	}
	f.queries[q] = true
}

// Add records that q has failed, and with it every larger query on the same nodes.
func (f *Failures) Add(q *Query) {
	f.AddExactly(q)
	s, comparable := q.size()
	if !comparable {
		return
	}
	if f.sizes[q.Nodes] == nil {
		f.sizes[q.Nodes] = &bounds{}
	}
	f.sizes[q.Nodes].addFailure(s)
}

// Has reports whether q is known to fail.
func (f *Failures) Has(q *Query) bool {
	if f.queries[q] {
		return true
	}
	list := f.sizes[q.Nodes]
	if list == nil {
		return false
	}
	s, comparable := q.size()
	if !comparable || !list.rulesOut(&s) {
		return false
	}
	f.queries[q] = true
	return true
}
