package explain

import (
	"fmt"
	"slices"

	"muster/gres"
	"muster/internal/english"
	"muster/job"
	"muster/sched/limits"
	"muster/sched/view"
)

// Suggestion is a change to a job's request and the start that it would give.
type Suggestion struct {
	Change    string // such as "2 nodes instead of 3 (--nodes)"
	Start     job.Time
	Reclaims  bool // running jobs would make way for it
	IsShorter bool // the change is a shorter time limit
}

// longestLimit bounds the search for a time limit. If this one helps, any does.
const longestLimit = 365 * 24 * 60

// minGain is how much sooner a change must start the job to be worth suggesting.
const minGain = view.Minute

// suggester tries variations of one request.
type suggester struct {
	cycle  *Cycle
	demand *demand
	before job.Time // a variation helps if it starts before this time
	found  []Suggestion
}

// suggest returns, for each kind of change, the smallest that starts the job sooner.
func suggest(c *Cycle, d *demand) []Suggestion {
	if len(c.Job.Holds(c.Now)) > 0 || hasReason(c.Reasons, job.ReasonJobArrayTaskLimit) {
		return nil
	}
	s := &suggester{cycle: c, demand: d}
	switch {
	case d.slot != nil:
		s.before = min(d.slot.Start-minGain, limits.FarFuture)
	case c.BeyondPlan && c.Guarantee != nil:
		s.before = c.Guarantee.dueFrom(c.Now)
	case c.BeyondPlan:
		s.before = c.Now + 1 // later starts would ignore the unplanned jobs ahead
	default:
		s.before = min(c.Prober.Earliest(d.job.Request, limits.FarFuture).At-minGain, limits.FarFuture)
	}
	if s.before <= c.Now {
		return nil
	}
	s.trySegments()
	s.tryShorterLimit()
	s.tryFewerSpares()
	s.tryFewerNodes()
	s.tryFewerGPUs()
	s.tryFewerCPUs()
	s.tryLessMemory()
	s.tryWithoutOptions()
	s.tryOtherPartitions()
	return s.found
}

// startWith returns when the job would start with a changed request, if that is before a time.
func (s *suggester) startWith(change func(*job.Request), before job.Time) (Start, bool) {
	r := *s.demand.job.Request
	change(&r)
	if r.Recovery.SpareNodes > 0 && r.ValidateRecovery() != nil {
		return Start{}, false // the request would be refused
	}
	start := s.cycle.Prober.Earliest(&r, before)
	ignoresJobsAhead := s.cycle.BeyondPlan && start.At > s.cycle.Now && !start.Reclaims
	return start, start.At < before && !ignoresJobsAhead
}

func (s *suggester) add(text string, start Start) {
	s.found = append(s.found, Suggestion{Change: text, Start: start.At, Reclaims: start.Reclaims})
}

// try records a change if it helps, and reports whether it does.
func (s *suggester) try(text string, change func(*job.Request)) bool {
	start, helps := s.startWith(change, s.before)
	if helps {
		s.add(text, start)
	}
	return helps
}

// tryLargest records the largest value from 1 to high that helps. With guarantees, it also records the
// largest that starts in the time of a reclaim, and the largest that starts now.
func (s *suggester) tryLargest(high int, set func(*job.Request, int), describe func(int) string) {
	goals := []job.Time{s.before}
	if g := s.cycle.Guarantee; g != nil {
		goals = append(goals, g.dueFrom(s.cycle.Now), s.cycle.Now+1)
	}
	reached := view.Never
	for _, before := range goals {
		if reached < before {
			continue
		}
		best, start := s.largestBefore(before, high, set)
		if best == 0 {
			return
		}
		s.add(describe(best), start)
		reached = start.At
		high = best - 1
	}
}

// largestBefore returns the largest value from 1 to high that starts the job before a time, or 0. It assumes
// that a smaller value never starts later.
func (s *suggester) largestBefore(before job.Time, high int, set func(*job.Request, int)) (best int, start Start) {
	for n := 1; best < high; n = best + (high-best+1)/2 {
		if at, helps := s.startWith(func(r *job.Request) { set(r, n) }, before); helps {
			best, start = n, at
		} else {
			high = n - 1
		}
	}
	return best, start
}

// trySegments tries to split a job across blocks, in segments as large as possible.
func (s *suggester) trySegments() {
	t := s.cycle.View.TopologyOf(s.demand.partition)
	if t == nil || !t.Block {
		return
	}
	if s.demand.job.Request.Placement.SpreadSegments {
		s.try("segments that may share a block (no --spread-segments)", func(r *job.Request) { r.Placement.SpreadSegments = false })
	}
	if s.demand.job.Request.Placement.ConsolidateSegments {
		s.try("segments in any blocks (no --consolidate-segments)", func(r *job.Request) { r.Placement.ConsolidateSegments = false })
	}
	nodes := s.workers()
	current := nodes
	if segment := s.demand.job.Request.Placement.Segment; segment > 0 {
		current = min(nodes, int(segment))
	}
	for size := current - 1; size >= 1; size-- {
		text := fmt.Sprintf("segments of %s in different blocks (--segment=%d)", english.Count(size, "node"), size)
		if nodes%size == 0 && s.try(text, func(r *job.Request) { r.Placement.Segment = uint32(size) }) {
			return
		}
	}
}

func (s *suggester) tryShorterLimit() {
	set := func(r *job.Request, minutes int) {
		r.Timing.Limit = job.Minutes(minutes)
		r.Timing.MinLimit = min(r.Timing.MinLimit, r.Timing.Limit)
	}
	first := len(s.found)
	s.tryLargest(int(min(s.demand.limit-1, longestLimit)), set, func(minutes int) string {
		if minutes == longestLimit {
			return "any time limit (--time)"
		}
		return fmt.Sprintf("a time limit of %s or less (--time=%s)", english.Minutes(minutes), formatTimeOption(minutes))
	})
	for i := first; i < len(s.found); i++ {
		s.found[i].IsShorter = true
	}
}

// formatTimeOption formats minutes in the syntax of --time.
func formatTimeOption(minutes int) string {
	const day = 24 * 60
	clock := fmt.Sprintf("%02d:%02d:00", minutes%day/60, minutes%60)
	if minutes < day {
		return clock
	}
	return fmt.Sprintf("%d-%s", minutes/day, clock)
}

func (s *suggester) tryFewerSpares() {
	spares := int(s.demand.job.Request.Recovery.SpareNodes)
	// tryLargest counts from 1, and a job may have no spares at all.
	set := func(r *job.Request, n int) { r.Recovery.SpareNodes = uint32(n - 1) }
	s.tryLargest(spares, set, func(n int) string {
		return fmt.Sprintf("%s instead of %d (--spare-nodes)", english.Count(n-1, "spare node"), spares)
	})
}

// workers returns the fewest nodes that the job needs without its spares.
func (s *suggester) workers() int {
	return s.demand.need.MinNodes - int(s.demand.job.Request.TotalSpares())
}

func (s *suggester) tryFewerNodes() {
	nodes := s.workers()
	set := func(r *job.Request, n int) {
		size := &r.Size
		size.Tasks = uint32(uint64(size.Tasks) * uint64(n) / uint64(nodes))
		size.MinCPUs = uint32(uint64(size.MinCPUs) * uint64(n) / uint64(nodes))
		size.MinNodes = uint32(n)
		size.MaxNodes = uint32(n)
		size.NodeCounts = nil
	}
	s.tryLargest(nodes-1, set, func(n int) string {
		return fmt.Sprintf("%s instead of %d (--nodes)", english.Count(n, "node"), nodes)
	})
}

// tryFewerGPUs lowers the count of a job that has exactly one, per node or in total.
func (s *suggester) tryFewerGPUs() {
	g := &s.demand.job.Request.GRES
	items := slices.Concat(g.PerNode, g.PerJob)
	if len(items) != 1 || items[0].Name != gres.GPU || len(g.PerTask)+len(g.PerSocket) > 0 {
		return
	}
	set := func(r *job.Request, n int) {
		fewer := gres.Spec{items[0]}
		fewer[0].Count = uint64(n)
		if len(g.PerNode) > 0 {
			r.GRES.PerNode = fewer
		} else {
			r.GRES.PerJob = fewer
		}
	}
	format := "%s instead of %d (--gpus)"
	if len(g.PerNode) > 0 {
		format = "%s per node instead of %d (--gres, --gpus-per-node)"
	}
	s.tryLargest(int(items[0].Count)-1, set, func(n int) string { return fmt.Sprintf(format, english.Count(n, "GPU"), items[0].Count) })
}

func (s *suggester) tryFewerCPUs() {
	cpus := int(s.demand.job.Request.Size.CPUsPerTask)
	set := func(r *job.Request, n int) {
		r.Size.CPUsPerTask = uint16(n)
		r.Size.MinCPUs = uint32(uint64(r.Size.MinCPUs) * uint64(n) / uint64(cpus))
		r.Size.MinCPUsPerNode = r.Size.MinCPUsPerNode / uint16(cpus) * uint16(n)
	}
	s.tryLargest(cpus-1, set, func(n int) string {
		return fmt.Sprintf("%s per task instead of %d (--cpus-per-task)", english.Count(n, "CPU"), cpus)
	})
}

func (s *suggester) tryLessMemory() {
	if !s.demand.need.TrackMemory {
		return
	}
	perNode := s.demand.minShare(s.cycle.View).MemoryMB
	set := func(r *job.Request, mb int) { r.Memory = job.Memory{Per: job.MemoryPerNode, MB: uint64(mb)} }
	s.tryLargest(int(perNode)-1, set, func(mb int) string {
		return fmt.Sprintf("%s of memory per node instead of %s (--mem)", english.Megabytes(mb), english.Megabytes(perNode))
	})
}

// tryWithoutOptions drops options that narrow the choice of nodes.
func (s *suggester) tryWithoutOptions() {
	p := &s.demand.job.Request.Placement
	if len(p.Nodes) > 0 {
		s.try("any nodes (no --nodelist)", func(r *job.Request) {
			r.Placement.Nodes = nil
			r.Size.MinNodes = uint32(s.workers())
		})
	}
	if p.Sharing == job.Exclusive {
		s.try("sharing its nodes (no --exclusive)", func(r *job.Request) { r.Placement.Sharing = 0 })
	}
	if p.Contiguous {
		s.try("nodes in any order (no --contiguous)", func(r *job.Request) { r.Placement.Contiguous = false })
	}
}

func (s *suggester) tryOtherPartitions() {
	for _, p := range s.cycle.View.Partitions {
		if p.Hidden || slices.Contains(s.demand.job.Request.Partitions, p.Name) {
			continue
		}
		s.try(fmt.Sprintf("partition %s (--partition)", p.Name), func(r *job.Request) { r.Partitions = []string{p.Name} })
	}
}
