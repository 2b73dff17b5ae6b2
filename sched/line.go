package sched

import (
	"math"
	"slices"

	"muster/job"
	"muster/partition/placement"
)

// never is later than all times.
const never = job.Time(math.MaxInt64)

// line is what is free on one node over time. Its segments may be those of other lines, too
// (lineshare.go): only begin, copy and change may alter a line.
type line struct {
	*segments
	changed bool // since it was drawn from the holds of a node
}

// begin starts a line at now with the room that is there without any hold. Its segments are its own.
func (l *line) begin(st *lineStore, now job.Time, all *placement.Resources) {
	l.drop()
	s := st.next()
	s.at = append(s.at[:0], now)
	s.free = append(append(s.free[:0], int64(all.Cores), all.MemoryMB), all.Devices...)
	s.width, s.users, l.segments = len(s.free), 1, s
}

// equal tells whether two lines have the same segments.
func (l *line) equal(o *line) bool {
	return l.segments == o.segments || slices.Equal(l.at, o.at) && slices.Equal(l.free, o.free)
}

// segment is the place of the segment that t lies in.
func (l *segments) segment(t job.Time) int {
	if len(l.at) == 1 || t < l.at[1] { // most questions are about now
		return 0
	}
	low, high := 0, len(l.at) // by hand: nothing is asked more often
	for low < high {
		if mid := (low + high) / 2; l.at[mid] <= t {
			low = mid + 1
		} else {
			high = mid
		}
	}
	return max(0, low-1)
}

// split makes a segment start at t and returns its place; never is the end.
func (l *segments) split(t job.Time) int {
	if t == never {
		return len(l.at)
	}
	i := l.segment(t)
	if l.at[i] >= t {
		return i
	}
	i++
	w := l.width
	n := len(l.free)
	l.free = slices.Grow(l.free, w)[:n+w]
	copy(l.free[i*w:], l.free[(i-1)*w:n])
	l.at = append(l.at, 0)
	copy(l.at[i+1:], l.at[i:])
	l.at[i] = t
	return i
}

// change adds r (sign 1) to what is free from one time to another, or takes it
// off (sign -1).
func (l *line) change(from, to job.Time, r *placement.Resources, sign int) {
	if l.changed = true; l.users > 1 {
		l.segments = l.fork(1)
	}
	l.apply(from, to, r, sign)
}

// apply does so for all lines that have the segments.
func (l *segments) apply(from, to job.Time, r *placement.Resources, sign int) {
	i := l.split(from)
	if i == 0 {
		l.store.changesNow++
	}
	for end := l.split(to); i < end; i++ {
		l.add(i, r, sign)
	}
}

// add does so in one segment.
func (l *segments) add(i int, r *placement.Resources, sign int) {
	s := l.free[i*l.width:]
	s[0] += int64(sign * r.Cores)
	s[1] += int64(sign) * r.MemoryMB
	for k, n := range r.Devices {
		s[2+k] += int64(sign) * n
	}
}

// room sets out to what is free in a segment.
func (l *line) room(i int, out *placement.Resources) {
	w := l.width
	s := l.free[i*w : (i+1)*w]
	out.Cores, out.MemoryMB = int(s[0]), s[1]
	out.Devices = append(out.Devices[:0], s[2:]...)
}

// least sets out to what is free during the whole of a stretch of time.
func (l *line) least(from, to job.Time, out *placement.Resources) {
	i, w := l.segment(from), l.width
	l.room(i, out)
	for i++; i < len(l.at) && l.at[i] < to; i++ {
		s := l.free[i*w : (i+1)*w]
		out.Cores = min(out.Cores, int(s[0]))
		out.MemoryMB = min(out.MemoryMB, s[1])
		for k, n := range s[2:] {
			out.Devices[k] = min(out.Devices[k], n)
		}
	}
}

// leastCores is least for cores alone, but not below 0.
func (l *segments) leastCores(from, to job.Time) int {
	i := l.segment(from)
	cores := l.free[i*l.width]
	for i++; cores > 0 && i < len(l.at) && l.at[i] < to; i++ {
		cores = min(cores, l.free[i*l.width])
	}
	return int(max(0, cores))
}

// after is the first time past t at which something changes, or never.
func (l *line) after(t job.Time) job.Time {
	if i := l.segment(t) + 1; i < len(l.at) {
		return l.at[i]
	}
	return never
}

// lowers tells whether less of something is free in a segment than in the one before.
func (l *line) lowers(i, width int) bool {
	now, before := l.free[i*width:(i+1)*width], l.free[(i-1)*width:i*width]
	for k := range now {
		if now[k] < before[k] {
			return true
		}
	}
	return false
}

// falls is the first time, from one on and before another, at which less of something comes to be free;
// the second time if there is none.
func (l *line) falls(from, before job.Time) job.Time {
	for i := l.segment(from-1) + 1; i < len(l.at) && l.at[i] < before; i++ {
		if l.lowers(i, l.width) {
			return l.at[i]
		}
	}
	return before
}

// least is an amount that a node must have free: cores, MB, and GPUs of some kinds
// together.
type least struct {
	cores, memory, gpus int64
	kinds               []int // places of GPUs among the devices
}

// has tells whether a segment has an amount free.
func (l *line) has(i, width int, a *least) bool {
	s := l.free[i*width : (i+1)*width]
	if s[0] < a.cores || s[1] < a.memory {
		return false
	}
	if a.gpus == 0 {
		return true
	}
	sum := int64(0)
	for _, k := range a.kinds {
		sum += s[2+k]
	}
	return sum >= a.gpus
}

// hasAll tells whether an amount is free during the whole of a stretch of time.
func (l *line) hasAll(from, to job.Time, a *least) bool {
	for i := l.segment(from); i < len(l.at) && (l.at[i] < to || l.at[i] <= from); i++ {
		if !l.has(i, l.width, a) {
			return false
		}
	}
	return true
}

// lasts finds the first stretch of time with an amount free that begins between from and latest, and is at least
// so long. begin is never if there is none. The stretch goes on up to until.
func (l *line) lasts(from, latest, length job.Time, a *least) (begin, until job.Time) {
	at, w := l.at, l.width
	if from > latest {
		return never, never
	}
	for i := l.segment(from); i < len(at) && at[i] <= latest; i++ {
		if !l.has(i, w, a) {
			continue
		}
		begin = max(from, at[i])
		for i++; i < len(at) && l.has(i, w, a); i++ {
		}
		if i == len(at) {
			return begin, never
		}
		if at[i]-begin >= length {
			return begin, at[i]
		}
	}
	return never, never
}

// plus adds a length to a time; what is too long is never.
func plus(t, length job.Time) job.Time {
	if length >= never-t {
		return never
	}
	return t + length
}

// second rounds a time up to a full second, so that ends that are close together
// make one segment.
func second(t job.Time) job.Time {
	if t >= never-1000 {
		return never
	}
	return (t + 999) / 1000 * 1000
}
