package profile

import (
	"cmp"
	"iter"

	"muster/job"
	"muster/partition/placement"
	"muster/sched/view"
)

const (
	// exactIntervals is the number of intervals that an exact search tries one by one. After that
	// it skips exponentially more time, and may miss a gap.
	exactIntervals = 64
	// maxIntervals ends a search among advance reservations that recur forever.
	maxIntervals = exactIntervals + 24
)

// exactSearch finds the earliest start to the second by reading the timelines.
//
// A job that fits at some time also fits later, until its end runs into a reservation: up to then,
// free resources only grow. The search tries the last moment of each such interval, and bisects
// the first interval in which the job fits. Behind thousands of running jobs, that takes about
// twenty attempts.
type exactSearch struct {
	profile *Profile
	demands []*Demand
	skipper *skipper // may be nil
}

func (s *exactSearch) earliest(w Window, try TryFunc) job.Time {
	from := w.From
	before := cmp.Or(w.Before, farFuture)
	for n := range maxIntervals {
		if s.skipper != nil {
			from = s.skipper.next(from)
		}
		if from >= before || s.profile.Exhausted(w) {
			return view.Never
		}
		if try(from, nil) {
			return from
		}
		next := s.nextChange(from)
		if next >= before {
			return view.Never
		}
		last := s.lastChange(before)
		end := min(s.growsUntil(from), last) / view.Second * view.Second
		if end >= next {
			if try(end, nil) {
				return s.bisect(next, end, w, try)
			}
			next = s.nextChange(end)
		}
		if n >= exactIntervals {
			next = max(next, min(last, s.nextChange(from+view.Minute<<(n-exactIntervals))))
		}
		from = next
	}
	return view.Never
}

// bisect returns the first start in [low, high] that fits. Some timeline changes at low, and high
// is known to fit.
func (s *exactSearch) bisect(low, high job.Time, w Window, try TryFunc) job.Time {
	for low < high && !s.profile.Exhausted(w) {
		mid := low
		if s.nextChange(low) <= high {
			mid += (high - low) / 2 / view.Second * view.Second
		}
		if try(mid, nil) {
			high = mid
		} else {
			low = s.nextChange(mid)
		}
	}
	return high
}

// timelines yields the segments that matter to a demand, once for neighbors that share them.
func (s *exactSearch) timelines(d *Demand) iter.Seq[*segments] {
	return func(yield func(*segments) bool) {
		var previous *segments
		for _, node := range d.Nodes.List {
			seg := s.profile.nodes[node].seg
			if seg != previous && !yield(seg) {
				return
			}
			previous = seg
		}
		if len(d.Licenses.List) > 0 {
			yield(s.profile.licenses.seg)
		}
	}
}

// blockedIntervals yields the start and end of the first occurrence after a time of each advance
// reservation that keeps a demand off a node.
func (s *exactSearch) blockedIntervals(d *Demand, at job.Time) iter.Seq2[job.Time, job.Time] {
	return func(yield func(start, end job.Time) bool) {
		if !s.profile.HasReservations() {
			return
		}
		for _, node := range d.Nodes.List {
			for _, r := range s.profile.calendar.on(node) {
				start, end, ok := r.Occurrence(at, view.Never)
				if ok && r.Excludes(d.Access.Reservation) && !yield(start, view.OrNever(end)) {
					return
				}
			}
		}
	}
}

// nextChange returns the first time after at when more resources may be free.
func (s *exactSearch) nextChange(at job.Time) job.Time {
	next := view.Never
	for _, d := range s.demands {
		for seg := range s.timelines(d) {
			next = min(next, seg.nextChange(at))
		}
		for _, end := range s.blockedIntervals(d, at) {
			next = min(next, end)
		}
	}
	return next
}

// lastChange returns the last change of any timeline before a time.
func (s *exactSearch) lastChange(before job.Time) job.Time {
	last := s.profile.now
	for _, d := range s.demands {
		for seg := range s.timelines(d) {
			last = max(last, seg.starts[seg.find(before-1)])
		}
	}
	return last
}

// growsUntil returns the latest start that runs into no more reservations than start does.
func (s *exactSearch) growsUntil(start job.Time) job.Time {
	until := view.Never
	for _, d := range s.demands {
		if r := d.Access.Reservation; r.ConfinesJobs() && r.End != 0 {
			until = min(until, r.End-view.Second)
		}
		end := view.EndOf(start, d.Limit)
		if end == view.Never {
			continue
		}
		decrease := view.Never
		for seg := range s.timelines(d) {
			decrease = seg.nextDecrease(end, decrease)
		}
		if d.NeedsReserve { // a GPU that becomes idle may keep more than its job frees
			for _, node := range d.Nodes.List {
				h := s.profile.view.Nodes[node].Host
				decrease = s.profile.nodes[node].seg.nextDecreaseOfUnreserved(end, decrease, d.Need.GPUReserve(h), h.GPUs)
			}
		}
		for begin := range s.blockedIntervals(d, end) {
			decrease = min(decrease, max(begin, end))
		}
		until = min(until, decrease-view.Duration(d.Limit))
	}
	return until
}

// maxSkips bounds the loops of a skipper.
const maxSkips = 64

// skipper skips the times at which too few nodes could each take the smallest share of a job.
type skipper struct {
	profile *Profile
	demand  *Demand
	runs    []nodeRun
	later   []nodeRun // buffer
	tasks   int       // in the smallest share

	// The smallest share in cores and memory, for the node group that was examined last.
	group    int32
	minCores int
	minMB    int64
	simple   bool // cores and memory alone decide whether the share fits
	share    placement.NodeShare
}

// nodeRun is consecutive nodes of a demand with the same availability. The first is examined for
// all. Steps are counted as if each were examined, because sharing depends on earlier cycles.
type nodeRun struct {
	node, count int
	required    bool
	earliest    job.Time // when the nodes next have room, as far as computed
}

func newSkipper(p *Profile, d *Demand) *skipper {
	s := &skipper{profile: p, demand: d, tasks: d.Need.MinTasksPerNode(), group: -1}
	if d.Need.Tasks > 0 && len(d.Nodes.List) == 1 {
		s.tasks = d.Need.Tasks
	}
	for k, node := range d.Nodes.List {
		required := d.Nodes.Required[k]
		last := len(s.runs) - 1
		if last >= 0 && s.runs[last].required == required && p.SameAvailability(s.runs[last].node, node) {
			s.runs[last].count++
		} else {
			s.runs = append(s.runs, nodeRun{node: node, count: 1, required: required})
		}
	}
	return s
}

// next returns a time, not before from, such that the job cannot start any earlier.
func (s *skipper) next(from job.Time) job.Time {
	for range maxSkips {
		next := s.requiredReady(from)
		if next == from {
			next = s.enoughReady(from)
		}
		if next == from || next == view.Never {
			return next
		}
		from = next
	}
	return from
}

// requiredReady returns the time by which each required node has had room, starting at from.
func (s *skipper) requiredReady(from job.Time) job.Time {
	latest := from
	if len(s.demand.Nodes.Named) == 0 {
		return latest
	}
	for i := range s.runs {
		if run := &s.runs[i]; run.required {
			s.profile.Steps += s.advance(run, from) * run.count
			latest = max(latest, run.earliest)
		}
	}
	return latest
}

// enoughReady returns the time by which MinNodes nodes have had room, starting at from.
func (s *skipper) enoughReady(from job.Time) job.Time {
	missing := s.demand.MinNodes
	s.later = s.later[:0]
	for i := range s.runs {
		run := &s.runs[i]
		steps := s.advance(run, from)
		if run.earliest > from {
			s.profile.Steps += steps * run.count
			s.later = append(s.later, *run)
			continue
		}
		s.profile.Steps += steps * min(run.count, missing)
		missing -= run.count
		if missing <= 0 {
			return from
		}
	}
	return nthEarliest(s.later, missing)
}

// nthEarliest returns the nth smallest earliest time among the nodes of runs, counting from 1, by
// quickselect. It overwrites runs.
func nthEarliest(runs []nodeRun, n int) job.Time {
	for {
		pivot := runs[len(runs)/2].earliest
		var sooner, equal int
		for _, run := range runs {
			if run.earliest < pivot {
				sooner += run.count
			} else if run.earliest == pivot {
				equal += run.count
			}
		}
		isLater := n > sooner
		if isLater {
			n -= sooner + equal
			if n <= 0 {
				return pivot
			}
		}
		rest := runs[:0]
		for _, run := range runs {
			if run.earliest != pivot && (run.earliest > pivot) == isLater {
				rest = append(rest, run)
			}
		}
		runs = rest
	}
}

// advance updates run.earliest to the first start with room that is not before from. It returns
// the number of segments read.
func (s *skipper) advance(run *nodeRun, from job.Time) (steps int) {
	if run.earliest >= from {
		return 0
	}
	length := view.Duration(s.demand.Limit)
	run.earliest = view.Never
	for range maxSkips {
		start, read := s.firstGap(run.node, from, length)
		steps += read
		if start == view.Never {
			break
		}
		end := view.AddTime(start, length)
		r := s.profile.Conflict(run.node, start, end, s.demand.Access)
		if r == nil || s.demand.Access.Reservation != nil {
			run.earliest = start
			break
		}
		_, from, _ = r.Occurrence(start, end)
		if from == 0 {
			break // the reservation never ends
		}
	}
	return steps
}

// firstGap returns the first start, not before from, of an interval of the given length in which a
// node has room for the smallest share, or Never.
func (s *skipper) firstGap(node int, from, length job.Time) (start job.Time, steps int) {
	host := s.profile.view.Nodes[node].Host
	if group := s.profile.groups[node]; group != s.group {
		s.group = group
		s.minCores, s.minMB, s.simple = s.demand.Need.MinFree(host, s.tasks, &s.share)
	}
	seg := s.profile.nodes[node].seg
	start = from
	for i := seg.find(from); i < len(seg.starts) && seg.starts[i] < view.AddTime(start, length); i++ {
		steps++
		if s.hasRoom(host, seg.at(i)) {
			continue
		}
		if i+1 == len(seg.starts) {
			return view.Never, steps
		}
		start = max(from, seg.starts[i+1])
	}
	return start, steps
}

func (s *skipper) hasRoom(host *placement.Host, free vector) bool {
	if s.simple {
		return free.cores() >= int64(s.minCores) && free.memory() >= s.minMB
	}
	r := &s.profile.scratch
	free.copyTo(r)
	return s.demand.Need.Capacity(host, r, s.tasks, &s.share) >= s.tasks
}
