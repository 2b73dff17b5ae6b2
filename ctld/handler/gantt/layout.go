package gantt

import (
	"cmp"
	"math"
	"slices"
	"time"

	"muster/api/pages"
	"muster/job"
	"muster/state"
)

const (
	// lanesPerRow is the vertical resolution of a row. It is divisible by the usual numbers of GPUs.
	lanesPerRow = 480
	// loadSteps is the horizontal resolution of a row's load.
	loadSteps = 112
	// maxPieces bounds the pieces that are drawn as bars.
	// Finished attempts have as many again.
	maxPieces = 1000
	// minBarWidth is the share of the range that a finished attempt must last to become a bar.
	minBarWidth = 1.0 / 500
	// A piece becomes a bar if it takes at least minBarShare of its row. Charts with up to fewRows rows
	// have taller rows, and use minTallBarShare.
	minBarShare     = 1.0 / 8
	minTallBarShare = 1.0 / 32
	fewRows         = 8
	// epsilon absorbs the rounding errors in sums of shares.
	epsilon = 1e-6
	// startTolerance is by how much a planned job may overlap its predecessor in a lane, because the
	// scheduler rounds times.
	startTolerance = time.Second
)

// piece is the part of a booking that lies in one row.
type piece struct {
	booking int     // index
	share   float64 // of the row, from 0 to 1
}

// rowLayout holds the contents of a row. A load is nil until a piece is added to it. Its elements are the
// changes from the previous step.
type rowLayout struct {
	pieces                   []piece
	runningLoad, plannedLoad []float64
}

// layout places bookings in the rows of an axis, for the range [from, to).
type layout struct {
	axis     *axis
	from, to job.Time
	rows     []rowLayout
}

func newLayout(a *axis, from, to job.Time) *layout {
	return &layout{axis: a, from: from, to: to, rows: make([]rowLayout, len(a.rows))}
}

// place returns the spans of each booking's bars, and adds the rest of it to the loads.
func (l *layout) place(snap *state.Snapshot, bookings []booking) [][]pages.PlanSpan {
	l.divide(snap, bookings)
	spans := make([][]pages.PlanSpan, len(bookings))
	for i := range l.rows {
		pieces := l.rows[i].pieces
		// With the longest running jobs on top, the free space is in one piece for the planned jobs.
		slices.SortStableFunc(pieces, func(x, y piece) int { return compareBookings(&bookings[x.booking], &bookings[y.booking]) })
		future := newLanes(pieces, bookings)
		// Finished attempts are placed backward from the present, in lanes whose times are negated.
		past := slices.Repeat(lanes{-forever}, len(future))
		for _, p := range pieces {
			for _, lane := range takeLanes(future, past, laneCount(p.share), &bookings[p.booking]) {
				top := float64(i) + float64(lane)/float64(len(future))
				spans[p.booking] = appendSpan(spans[p.booking], top, top+1/float64(len(future)))
			}
		}
	}
	return spans
}

// takeLanes assigns count lanes of a row to a booking.
func takeLanes(future, past lanes, count int, b *booking) []int {
	if count == lanesPerRow && (b.isPlanned() || b.finished != nil) {
		count = len(future)
	}
	switch {
	case b.finished != nil:
		return past.take(count, (-b.end).Add(startTolerance), -b.start)
	case b.isPlanned():
		return future.take(count, b.start.Add(startTolerance), b.until())
	}
	taken := future.take(count, 0, b.until())
	for _, lane := range taken {
		past[lane] = -b.start
	}
	return taken
}

// compareBookings orders running jobs and then finished attempts by descending end, followed by planned jobs
// by start.
func compareBookings(x, y *booking) int {
	switch {
	case x.isPlanned() && y.isPlanned():
		return cmp.Compare(x.start, y.start)
	case x.isPlanned():
		return 1
	case y.isPlanned():
		return -1
	case x.finished != nil && y.finished == nil:
		return 1
	case x.finished == nil && y.finished != nil:
		return -1
	}
	return cmp.Compare(y.until(), x.until())
}

// divide splits the bookings into pieces, and adds each piece to the bars or the load of its row.
func (l *layout) divide(snap *state.Snapshot, bookings []booking) {
	minShare := minBarShare
	if len(l.rows) <= fewRows {
		minShare = minTallBarShare
	}
	pieces := map[bool]int{} // by whether they have finished
	minLength := l.shortestFinishedBar(bookings)
	nodesInRow := make([]float64, len(l.rows))
	var rows []int
	for i := range bookings {
		b := &bookings[i]
		if b.start >= l.to || b.until() <= l.from {
			continue
		}
		rows = rows[:0]
		b.uses(snap, func(use nodeUse) {
			n := l.axis.nodes[use.node]
			if n == nil {
				return
			}
			if nodesInRow[n.row] == 0 {
				rows = append(rows, n.row)
			}
			nodesInRow[n.row] += n.share(use)
		})
		for _, r := range rows {
			share := nodesInRow[r] / float64(len(l.axis.rows[r].nodes))
			nodesInRow[r] = 0
			hasFinished := b.finished != nil
			isLargeEnough := share >= minShare-epsilon && (!hasFinished || b.end-b.start >= minLength)
			switch {
			case isLargeEnough && pieces[hasFinished] < maxPieces:
				l.rows[r].pieces = append(l.rows[r].pieces, piece{booking: i, share: share})
				pieces[hasFinished]++
			case hasFinished:
				l.addFinishedLoad(&l.rows[r], b, share)
			default:
				l.addLoad(&l.rows[r], b, share)
			}
		}
	}
}

// shortestFinishedBar returns how long a finished attempt must have run to become a bar. If there are too many,
// the longest get one.
func (l *layout) shortestFinishedBar(bookings []booking) job.Time {
	var lengths []job.Time
	for i := range bookings {
		if b := &bookings[i]; b.finished != nil {
			lengths = append(lengths, b.end-b.start)
		}
	}
	shortest := job.Time(float64(l.to-l.from) * minBarWidth)
	if len(lengths) <= maxPieces {
		return shortest
	}
	slices.Sort(lengths)
	return max(shortest, lengths[len(lengths)-maxPieces])
}

// addFinishedLoad adds a share to each step in proportion to the booking's time in it. Many short jobs that ran
// one after another would otherwise fill the row.
func (l *layout) addFinishedLoad(r *rowLayout, b *booking, share float64) {
	const minWeight = 1e-4 // keeps the shortest job from being taken for a rounding error
	if r.runningLoad == nil {
		r.runningLoad = make([]float64, loadSteps+1)
	}
	position := func(t job.Time) float64 {
		return float64(min(max(t, l.from), l.to)-l.from) * loadSteps / float64(l.to-l.from)
	}
	start, end := position(b.start), position(b.end)
	for step := int(start); float64(step) < end; step++ {
		weight := max(minWeight, min(end, float64(step+1))-max(start, float64(step)))
		r.runningLoad[step] += share * weight
		r.runningLoad[step+1] -= share * weight
	}
}

// addLoad adds a share to every step that the booking overlaps.
func (l *layout) addLoad(r *rowLayout, b *booking, share float64) {
	load := &r.runningLoad
	if b.isPlanned() {
		load = &r.plannedLoad
	}
	if *load == nil {
		*load = make([]float64, loadSteps+1)
	}
	step := func(t job.Time) job.Time { return (min(max(t, l.from), l.to-1) - l.from) * loadSteps / (l.to - l.from) }
	(*load)[step(b.start)] += share
	(*load)[step(b.until()-1)+1] -= share
}

func (l *layout) describeRows() []pages.PlanRow {
	rows := make([]pages.PlanRow, len(l.rows))
	for i := range rows {
		rows[i] = l.axis.rows[i].describe()
		rows[i].RunningLoad = loadPercent(l.rows[i].runningLoad)
		rows[i].PlannedLoad = loadPercent(l.rows[i].plannedLoad)
	}
	return rows
}

// loadPercent sums up the changes of a load. It rounds up, so that no occupied row looks free.
func loadPercent(changes []float64) []int {
	percent := []int{}
	var load float64
	for _, change := range changes[:min(len(changes), loadSteps)] {
		load += change
		percent = append(percent, min(100, int(math.Ceil(100*load-epsilon))))
	}
	return percent
}

// appendSpan appends a span, or extends the last span if they touch.
func appendSpan(spans []pages.PlanSpan, top, bottom float64) []pages.PlanSpan {
	const precision = 1000 // keeps the JSON short
	bottom = math.Round(bottom*precision) / precision
	if last := len(spans) - 1; last >= 0 && top-spans[last].Bottom < 1.0/precision {
		spans[last].Bottom = bottom
		return spans
	}
	return append(spans, pages.PlanSpan{Top: math.Round(top*precision) / precision, Bottom: bottom})
}

func laneCount(share float64) int { return int(share*lanesPerRow + epsilon) }

// lanes holds the time from which each lane of a row is free.
type lanes []job.Time

// newLanes returns enough lanes for the running jobs. Their shares can exceed the row if they
// oversubscribe it, or if some are limited by CPUs and others by GPUs.
func newLanes(pieces []piece, bookings []booking) lanes {
	running := 0
	for _, p := range pieces {
		if b := &bookings[p.booking]; !b.isPlanned() && b.finished == nil {
			running += laneCount(p.share)
		}
	}
	return make(lanes, max(lanesPerRow, running))
}

// take occupies count lanes until the given time, and returns them in ascending order. It prefers adjacent lanes.
// If too few are free by freeBy, as for a job that will preempt others, it takes the lanes that are free first.
func (l lanes) take(count int, freeBy, until job.Time) []int {
	taken := l.findAdjacent(count, freeBy)
	if taken == nil {
		all := make([]int, len(l))
		for i := range all {
			all[i] = i
		}
		slices.SortStableFunc(all, func(x, y int) int { return cmp.Compare(max(l[x], freeBy), max(l[y], freeBy)) })
		taken = all[:count]
		slices.Sort(taken)
	}
	for _, i := range taken {
		l[i] = until
	}
	return taken
}

// findAdjacent returns the first count adjacent lanes that are free by the given time, or nil.
func (l lanes) findAdjacent(count int, freeBy job.Time) []int {
	run := make([]int, 0, count)
	for i, free := range l {
		if free > freeBy {
			run = run[:0]
			continue
		}
		run = append(run, i)
		if len(run) == count {
			return run
		}
	}
	return nil
}
