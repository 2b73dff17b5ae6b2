package gantt

import (
	"cmp"
	"math"
	"slices"
	"time"

	v1 "muster/api/v1"
	"muster/job"
	"muster/state"
)

const (
	// lanesPerRow is the vertical resolution of a row. It is divisible by the usual numbers of GPUs.
	lanesPerRow = 480
	// loadSteps is the horizontal resolution of a row's load.
	loadSteps = 112
	// maxPieces bounds the pieces that are drawn as bars.
	maxPieces = 1000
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
func (l *layout) place(snap *state.Snapshot, bookings []booking) [][]v1.PlanSpan {
	l.divide(snap, bookings)
	spans := make([][]v1.PlanSpan, len(bookings))
	for i := range l.rows {
		pieces := l.rows[i].pieces
		// With the longest running jobs on top, the free space is in one piece for the planned jobs.
		slices.SortStableFunc(pieces, func(x, y piece) int { return compareBookings(&bookings[x.booking], &bookings[y.booking]) })
		lanes := newLanes(pieces, bookings)
		for _, p := range pieces {
			for _, lane := range lanes.take(laneCount(p.share), &bookings[p.booking]) {
				top := float64(i) + float64(lane)/float64(len(lanes))
				spans[p.booking] = appendSpan(spans[p.booking], top, top+1/float64(len(lanes)))
			}
		}
	}
	return spans
}

// compareBookings orders running jobs by descending end, followed by planned jobs by start.
func compareBookings(x, y *booking) int {
	switch {
	case x.isPlanned() && y.isPlanned():
		return cmp.Compare(x.start, y.start)
	case x.isPlanned():
		return 1
	case y.isPlanned():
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
	pieces := 0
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
			if share >= minShare-epsilon && pieces < maxPieces {
				l.rows[r].pieces = append(l.rows[r].pieces, piece{booking: i, share: share})
				pieces++
			} else {
				l.addLoad(&l.rows[r], b, share)
			}
		}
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

func (l *layout) describeRows() []v1.PlanRow {
	rows := make([]v1.PlanRow, len(l.rows))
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
func appendSpan(spans []v1.PlanSpan, top, bottom float64) []v1.PlanSpan {
	const precision = 1000 // keeps the JSON short
	bottom = math.Round(bottom*precision) / precision
	if last := len(spans) - 1; last >= 0 && top-spans[last].Bottom < 1.0/precision {
		spans[last].Bottom = bottom
		return spans
	}
	return append(spans, v1.PlanSpan{Top: math.Round(top*precision) / precision, Bottom: bottom})
}

func laneCount(share float64) int { return int(share*lanesPerRow + epsilon) }

// lanes holds the time from which each lane of a row is free.
type lanes []job.Time

// newLanes returns enough lanes for the running jobs. Their shares can exceed the row if they
// oversubscribe it, or if some are limited by CPUs and others by GPUs.
func newLanes(pieces []piece, bookings []booking) lanes {
	running := 0
	for _, p := range pieces {
		if !bookings[p.booking].isPlanned() {
			running += laneCount(p.share)
		}
	}
	return make(lanes, max(lanesPerRow, running))
}

// take assigns count lanes to a booking, and returns them in ascending order. It prefers adjacent lanes.
// If too few are free, as for a job that will preempt others, it takes the lanes that are free first.
func (l lanes) take(count int, b *booking) []int {
	if b.isPlanned() && count == lanesPerRow {
		count = len(l)
	}
	freeBy := job.Time(0)
	if b.isPlanned() {
		freeBy = b.start.Add(startTolerance)
	}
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
		l[i] = b.until()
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
