package profile

import (
	"iter"
	"math"
	"slices"

	"muster/job"
	"muster/partition/placement"
	"muster/sched/view"
)

// Timeline holds the free resources of one node from now on, as a step function. Amounts are
// negative where more is reserved than is free.
//
// A wide job leaves the same resources free on all its nodes, so neighboring timelines share their
// segments and copy them on write. A claim is then applied once for all of them.
type Timeline struct {
	seg      *segments
	modified bool
}

// segments is a step function. Segment i lasts from starts[i] to starts[i+1]; the last has no end.
type segments struct {
	starts []job.Time
	free   []int64 // width values per segment, laid out as a vector
	width  int
	refs   int // timelines that share it
	pool   *segmentPool
}

// vector holds the free resources of one segment: cores, memory in MB, then each kind of device.
type vector []int64

func (v vector) cores() int64  { return v[0] }
func (v vector) memory() int64 { return v[1] }

func (v vector) sumDevices(kinds []int) int64 {
	var sum int64
	for _, k := range kinds {
		sum += v[2+k]
	}
	return sum
}

// unreserved returns the cores and memory that are free besides a reserve for each free GPU.
func (v vector) unreserved(perGPU placement.Reserve, gpuKinds []int) placement.Reserve {
	reserved := perGPU.Times(v.sumDevices(gpuKinds))
	return placement.Reserve{Cores: int(v.cores()) - reserved.Cores, MemoryMB: v.memory() - reserved.MemoryMB}
}

func (v vector) copyTo(out *placement.Resources) {
	out.Cores = int(v.cores())
	out.MemoryMB = v.memory()
	out.Devices = append(out.Devices[:0], v[2:]...)
}

// segmentPool recycles the memory of segments.
type segmentPool struct {
	spare []*segments
}

func (p *segmentPool) get() *segments {
	last := len(p.spare) - 1
	if last < 0 {
		return &segments{pool: p}
	}
	s := p.spare[last]
	p.spare = p.spare[:last]
	return s
}

// FreeNow sets out to the resources that are free now.
func (t *Timeline) FreeNow(out *placement.Resources) { t.seg.at(0).copyTo(out) }

// CoresAt returns the number of free cores at a time.
func (t *Timeline) CoresAt(at job.Time) int { return int(t.seg.at(t.seg.find(at)).cores()) }

// MinFree sets out to the resources that are free throughout [from, to).
func (t *Timeline) MinFree(from, to job.Time, out *placement.Resources) {
	s := t.seg
	first := s.find(from)
	s.at(first).copyTo(out)
	for i := first + 1; i < len(s.starts) && s.starts[i] < to; i++ {
		v := s.at(i)
		out.Cores = min(out.Cores, int(v.cores()))
		out.MemoryMB = min(out.MemoryMB, v.memory())
		for k, n := range v[2:] {
			out.Devices[k] = min(out.Devices[k], n)
		}
	}
}

// MinUnreserved returns the least cores and memory that are free during [from, to), besides a reserve for each free GPU.
// The amounts may be negative.
func (t *Timeline) MinUnreserved(from, to job.Time, perGPU placement.Reserve, gpuKinds []int) placement.Reserve {
	s := t.seg
	least := placement.Reserve{Cores: math.MaxInt, MemoryMB: math.MaxInt64}
	first := s.find(from)
	for i := first; i == first || i < len(s.starts) && s.starts[i] < to; i++ {
		r := s.at(i).unreserved(perGPU, gpuKinds)
		least = placement.Reserve{Cores: min(least.Cores, r.Cores), MemoryMB: min(least.MemoryMB, r.MemoryMB)}
	}
	return least
}

// MinCores returns the number of cores that are free throughout [from, to), at least 0.
func (t *Timeline) MinCores(from, to job.Time) int {
	s := t.seg
	i := s.find(from)
	cores := s.free[i*s.width]
	for i++; cores > 0 && i < len(s.starts) && s.starts[i] < to; i++ {
		cores = min(cores, s.free[i*s.width])
	}
	return int(max(0, cores))
}

// Cores yields the start and the free cores of each segment.
func (t *Timeline) Cores() iter.Seq2[job.Time, int] {
	return func(yield func(job.Time, int) bool) {
		for i, start := range t.seg.starts {
			if !yield(start, int(t.seg.at(i).cores())) {
				return
			}
		}
	}
}

// Modified reports whether the timeline has changed since Profile.Reset.
func (t *Timeline) Modified() bool { return t.modified }

// Add frees resources during [from, to). Call it only within Profile.Probe.
func (t *Timeline) Add(from, to job.Time, r *placement.Resources) { t.add(from, to, r, 1) }

func (t *Timeline) add(from, to job.Time, r *placement.Resources, sign int) {
	t.modified = true
	if t.seg.refs > 1 {
		t.seg = t.seg.fork(1)
	}
	t.seg.add(from, to, r, sign)
}

// reset makes total free from now on, in segments that are not shared.
func (t *Timeline) reset(pool *segmentPool, now job.Time, total *placement.Resources) {
	t.drop()
	s := pool.get()
	s.starts = append(s.starts[:0], now)
	s.free = append(s.free[:0], int64(total.Cores), total.MemoryMB)
	s.free = append(s.free, total.Devices...)
	s.width = len(s.free)
	s.refs = 1
	*t = Timeline{seg: s}
}

func (t *Timeline) share(from *Timeline) {
	s := from.seg
	s.refs++
	t.drop()
	t.seg = s
}

func (t *Timeline) drop() {
	s := t.seg
	if s == nil {
		return
	}
	s.refs--
	if s.refs == 0 {
		s.pool.spare = append(s.pool.spare, s)
	}
	t.seg = nil
}

func (t *Timeline) equal(o *Timeline) bool {
	return t.seg == o.seg || slices.Equal(t.seg.starts, o.seg.starts) && slices.Equal(t.seg.free, o.seg.free)
}

// addToAll applies a claim to the timelines of its nodes. Nodes that share segments and give equal
// resources continue to share them.
func addToAll(timelines []Timeline, c *Claim, sign int) {
	for rest := c.Nodes; len(rest) > 0; {
		first := &rest[0]
		s := timelines[first.Candidate].seg
		run := 1
		for ; run < len(rest); run++ {
			next := &rest[run]
			distinct := next.Candidate > rest[run-1].Candidate
			if !distinct || timelines[next.Candidate].seg != s || !SameResources(&first.Resources, &next.Resources) {
				break
			}
		}
		if s.refs > run {
			s = s.fork(run)
		}
		s.add(c.Start, c.End, &first.Resources, sign)
		for i := range run {
			timelines[rest[i].Candidate] = Timeline{seg: s, modified: true}
		}
		rest = rest[run:]
	}
}

// SameResources reports whether a and b have equal cores, memory and devices.
func SameResources(a, b *placement.Resources) bool {
	return a.Cores == b.Cores && a.MemoryMB == b.MemoryMB && slices.Equal(a.Devices, b.Devices)
}

// fork moves refs references to a new copy of s.
func (s *segments) fork(refs int) *segments {
	c := s.pool.get()
	c.starts = append(c.starts[:0], s.starts...)
	c.free = append(c.free[:0], s.free...)
	c.width = s.width
	c.refs = refs
	s.refs -= refs
	return c
}

func (s *segments) at(i int) vector { return s.free[i*s.width : (i+1)*s.width] }

// find returns the segment that contains t, or the first one if t is in the past.
func (s *segments) find(t job.Time) int {
	if len(s.starts) == 1 || t < s.starts[1] {
		return 0
	}
	i, found := slices.BinarySearch(s.starts, t)
	if found {
		return i
	}
	return i - 1
}

// split makes a segment start at t and returns its index. For Never it returns the segment count.
func (s *segments) split(t job.Time) int {
	if t == view.Never {
		return len(s.starts)
	}
	i := s.find(t)
	if s.starts[i] >= t {
		return i
	}
	s.starts = slices.Insert(s.starts, i+1, t)
	size := len(s.free)
	s.free = slices.Grow(s.free, s.width)[:size+s.width]
	copy(s.free[(i+1)*s.width:], s.free[i*s.width:size])
	return i + 1
}

func (s *segments) add(from, to job.Time, r *placement.Resources, sign int) {
	first := s.split(from)
	end := s.split(to)
	for i := first; i < end; i++ {
		s.addTo(i, r, sign)
	}
}

func (s *segments) addTo(i int, r *placement.Resources, sign int) {
	v := s.at(i)
	v[0] += int64(sign * r.Cores)
	v[1] += int64(sign) * r.MemoryMB
	for k, n := range r.Devices {
		v[2+k] += int64(sign) * n
	}
}

// nextChange returns the first segment start after t, or Never.
func (s *segments) nextChange(t job.Time) job.Time {
	if i := s.find(t) + 1; i < len(s.starts) {
		return s.starts[i]
	}
	return view.Never
}

// nextDecrease returns the first time in [from, before) at which any resource decreases, or before.
func (s *segments) nextDecrease(from, before job.Time) job.Time {
	for i := s.find(from-1) + 1; i < len(s.starts) && s.starts[i] < before; i++ {
		previous := s.at(i - 1)
		for k, n := range s.at(i) {
			if n < previous[k] {
				return s.starts[i]
			}
		}
	}
	return before
}

// nextDecreaseOfUnreserved returns the first time in [from, before) at which fewer cores or less memory are left to a job
// without GPUs, or before. Each free GPU keeps perGPU for itself, so that can happen when a job ends, and not only when one starts.
//
// Example: each GPU keeps 4 cores, and 10 cores are free. A job with 1 GPU and 1 core ends. Now 11 cores are free, but
// only 7 are unreserved.
func (s *segments) nextDecreaseOfUnreserved(from, before job.Time, perGPU placement.Reserve, gpuKinds []int) job.Time {
	for i := s.find(from-1) + 1; i < len(s.starts) && s.starts[i] < before; i++ {
		previous, r := s.at(i-1).unreserved(perGPU, gpuKinds), s.at(i).unreserved(perGPU, gpuKinds)
		if r.Cores < previous.Cores || r.MemoryMB < previous.MemoryMB {
			return s.starts[i]
		}
	}
	return before
}

// Amount is a quantity of the resources that the grid tracks. GPUs of all types count together.
type Amount struct {
	Cores, MemoryMB, GPUs int64
}

// has reports whether segment i has an amount free. gpuKinds lists the node's GPU device kinds.
func (s *segments) has(i int, a *Amount, gpuKinds []int) bool {
	v := s.at(i)
	if v.cores() < a.Cores || v.memory() < a.MemoryMB {
		return false
	}
	return a.GPUs == 0 || v.sumDevices(gpuKinds) >= a.GPUs
}

// hasThroughout reports whether an amount is free throughout [from, to).
func (s *segments) hasThroughout(from, to job.Time, a *Amount, gpuKinds []int) bool {
	first := s.find(from)
	for i := first; i == first || i < len(s.starts) && s.starts[i] < to; i++ {
		if !s.has(i, a, gpuKinds) {
			return false
		}
	}
	return true
}

// gapNeed is what a job needs of one node throughout a gap.
type gapNeed struct {
	Amount
	gpuKinds []int
	// unreserved must be left beside perGPU for each idle GPU, unless perGPU is zero.
	perGPU, unreserved placement.Reserve
}

func (s *segments) meets(i int, n *gapNeed) bool {
	if !s.has(i, &n.Amount, n.gpuKinds) {
		return false
	}
	if n.perGPU == (placement.Reserve{}) {
		return true
	}
	left := s.at(i).unreserved(n.perGPU, n.gpuKinds)
	return left.Cores >= n.unreserved.Cores && left.MemoryMB >= n.unreserved.MemoryMB
}

// nextGap returns the first interval of at least the given length in which a need is met, and
// that begins in [from, latest]. begin is Never if there is none.
func (s *segments) nextGap(from, latest, length job.Time, n *gapNeed) (begin, end job.Time) {
	if from > latest {
		return view.Never, view.Never
	}
	for i := s.find(from); i < len(s.starts) && s.starts[i] <= latest; i++ {
		if !s.meets(i, n) {
			continue
		}
		begin = max(from, s.starts[i])
		i++
		for i < len(s.starts) && s.meets(i, n) {
			i++
		}
		if i == len(s.starts) {
			return begin, view.Never
		}
		if s.starts[i]-begin >= length {
			return begin, s.starts[i]
		}
	}
	return view.Never, view.Never
}
