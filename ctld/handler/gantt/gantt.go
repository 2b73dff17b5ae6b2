// Package gantt lays out the Gantt chart of /api/v1/ui/plan.
//
// The chart has a row for each node, or for each group of nodes if there are many. A job gets a lane in a
// row in proportion to its share of the row's resources. Shares that are too small to see are added to
// the row's load instead, which bounds the size of the chart.
//
// Planned starts are the scheduler's committed promises, so building a chart runs no scheduling cycle. The
// past comes from a bounded read of the ledger.
package gantt

import (
	"context"
	"slices"
	"time"

	"muster/api"
	"muster/api/convert"
	"muster/api/pages"
	"muster/ctld/service"
	"muster/job"
	"muster/partition"
	"muster/state"
)

const (
	day        = 24 * time.Hour
	maxHorizon = 365 * day
	// pastDivisor is the ratio of the horizon to the part of the range that lies in the past.
	pastDivisor    = 6
	maxNextToStart = 25
	// defaultHorizon is the horizon if no job has an end or a planned start.
	defaultHorizon = time.Hour
)

// automaticHorizons are the horizons from which one is chosen if the query has none.
var automaticHorizons = []time.Duration{15 * time.Minute, time.Hour, 6 * time.Hour, 12 * time.Hour, day, 3 * day, 7 * day}

// Chart is a layout of the jobs and reservations of all users. It is immutable.
type Chart struct {
	now, from, to job.Time
	frame         pages.Plan // the range and the rows
	axis          *axis
	hasAllNodes   bool
	bars          []ownedJob
	failed        []booking // the last to end first
	events        []nodeEvent
	planned       []ownedJob // by start time
	reservations  []pages.PlanReservation
	counts        map[owner]*jobCounts
}

// owner holds the fields that decide who may see a job.
type owner struct {
	uid     uint32
	account string
}

func ownerOf(j *job.Job) owner { return owner{uid: j.Owner.UID, account: j.Account} }

type ownedJob struct {
	owner owner
	job   pages.PlanJob
}

type jobCounts struct{ running, planned, finished, failed int }

// New lays out a chart whose rows follow topology, which may be nil. It returns an *api.Error if the query
// is invalid.
func New(ctx context.Context, ledger service.Ledger, snap *state.Snapshot, topology *partition.Topology, q *pages.PlanQuery, now job.Time) (*Chart, error) {
	if err := checkRange(q); err != nil {
		return nil, err
	}
	axis, err := newAxis(snap, topology, q)
	if err != nil {
		return nil, err
	}
	bookings := listBookings(snap, axis, now)
	c := &Chart{now: now, axis: axis, hasAllNodes: q.Nodes == "" && q.Partition == "", counts: map[owner]*jobCounts{}}
	c.setRange(q, bookings)
	bookings = append(bookings, c.readPast(ctx, ledger, snap)...)
	layout := newLayout(axis, c.from, c.to)
	spans := layout.place(snap, bookings)
	for i := range bookings {
		b := &bookings[i]
		if len(spans[i]) > 0 {
			c.bars = append(c.bars, b.describe(snap, spans[i]))
		}
		switch {
		case b.finished != nil:
			c.addFinished(b)
		case b.isPlanned():
			c.planned = append(c.planned, b.describe(snap, []pages.PlanSpan{}))
			c.countsOf(ownerOf(b.job)).planned++
		default:
			c.countsOf(ownerOf(b.job)).running++
		}
	}
	c.frame.Rows = layout.describeRows()
	c.reservations = listReservations(snap, axis, now, c.to)
	return c, ctx.Err()
}

func checkRange(q *pages.PlanQuery) error {
	if horizon := q.Horizon.Duration(); q.Horizon != 0 && (horizon < time.Second || horizon > maxHorizon) {
		return api.Errorf(api.ErrInvalid, "horizon_seconds must be 0, or from 1 to %.0f", maxHorizon.Seconds())
	}
	if q.From.IsZero() && q.To.IsZero() {
		return nil
	}
	const (
		maxLength = maxHorizon + day // of a leap year
		maxTime   = 1 << 46          // keeps the arithmetic on times from overflowing
	)
	if length := q.To.Sub(q.From.Time); length < time.Second || length > maxLength {
		return api.Errorf(api.ErrInvalid, "the range needs a start and an end, which must be from a second to a year apart")
	}
	if q.From.UnixMilli() <= 0 || q.To.UnixMilli() >= maxTime {
		return api.Errorf(api.ErrInvalid, "the range lies too far in the past or the future")
	}
	return nil
}

// setRange sets the times of the chart and of its frame.
func (c *Chart) setRange(q *pages.PlanQuery, bookings []booking) {
	c.from = convert.StateTime(q.From)
	c.to = convert.StateTime(q.To)
	var horizon time.Duration
	if c.to == 0 {
		horizon = q.Horizon.Duration()
		if horizon == 0 {
			horizon = fitHorizon(bookings, c.now)
		}
		c.from = c.now.Add(-horizon / pastDivisor)
		c.to = c.now.Add(horizon)
	}
	c.frame = pages.Plan{Now: convert.Time(c.now), From: convert.Time(c.from), To: convert.Time(c.to), Horizon: convert.Duration(horizon)}
}

// addFinished counts a finished attempt. It keeps enough of each owner's failures for any caller's list.
func (c *Chart) addFinished(b *booking) {
	counts := c.countsOf(b.finished.owner)
	counts.finished++
	if !b.finished.job.Failed {
		return
	}
	counts.failed++
	if counts.failed <= maxLatestFailed {
		c.failed = append(c.failed, *b)
	}
}

// fitHorizon returns the shortest automatic horizon that covers most ends and most planned starts.
func fitHorizon(bookings []booking, now job.Time) time.Duration {
	var ends, starts []job.Time
	for i := range bookings {
		b := &bookings[i]
		if b.end != 0 {
			ends = append(ends, b.end)
		}
		if b.isPlanned() {
			starts = append(starts, b.start)
		}
	}
	if len(ends)+len(starts) == 0 {
		return defaultHorizon
	}
	needed := max(upperQuartile(ends), upperQuartile(starts)).Sub(now)
	for _, horizon := range automaticHorizons {
		if needed <= horizon {
			return horizon
		}
	}
	return slices.Max(automaticHorizons)
}

// upperQuartile sorts times and returns their upper quartile, or 0 if there are none.
func upperQuartile(times []job.Time) job.Time {
	if len(times) == 0 {
		return 0
	}
	slices.Sort(times)
	return times[len(times)*3/4]
}

func (c *Chart) countsOf(key owner) *jobCounts {
	counts := c.counts[key]
	if counts == nil {
		counts = &jobCounts{}
		c.counts[key] = counts
	}
	return counts
}

// Viewer says what a caller may see.
type Viewer struct {
	Jobs             service.Visibility
	HidesReservation func(name string) bool
	HidesNodeHistory bool
	Incidents        []*job.Incident // the visible incidents of any time
}

// Plan returns the chart as a caller may see it, without Unplanned and Partitions.
//
// Hidden jobs and reservations keep their place, so that
// their nodes do not look free, but are neither identified, listed nor counted.
func (c *Chart) Plan(snap *state.Snapshot, viewer *Viewer) *pages.Plan {
	isVisible := func(o owner) bool { return viewer.Jobs.CanSeeJobOf(o.uid, "", o.account) }
	plan := c.frame
	plan.Partitions = []string{}
	plan.Jobs = make([]pages.PlanJob, len(c.bars))
	for i, bar := range c.bars {
		plan.Jobs[i] = bar.job
		if !isVisible(bar.owner) {
			plan.Jobs[i] = pages.PlanJob{State: bar.job.State, Start: bar.job.Start, End: bar.job.End, Spans: bar.job.Spans}
		}
	}
	plan.NextToStart = []pages.PlanJob{}
	for i := range c.planned {
		if len(plan.NextToStart) < maxNextToStart && isVisible(c.planned[i].owner) {
			plan.NextToStart = append(plan.NextToStart, c.planned[i].job)
		}
	}
	for o, counts := range c.counts {
		if isVisible(o) {
			plan.Running += counts.running
			plan.Planned += counts.planned
			plan.Past.Finished += counts.finished
			plan.Past.Failed += counts.failed
		}
	}
	plan.Past.LatestFailed = []pages.PlanJob{}
	for i := range c.failed {
		if b := &c.failed[i]; len(plan.Past.LatestFailed) < maxLatestFailed && isVisible(b.finished.owner) {
			plan.Past.LatestFailed = append(plan.Past.LatestFailed, b.describe(snap, []pages.PlanSpan{}).job)
		}
	}
	plan.Past.Events, plan.Past.OmittedEvents = c.listEvents(snap, viewer)
	plan.Reservations = []pages.PlanReservation{}
	for _, r := range c.reservations {
		switch {
		case !viewer.HidesReservation(r.Name):
			plan.Reservations = append(plan.Reservations, r)
		case r.Periods[0].Start.Before(plan.To.Time):
			plan.Reservations = append(plan.Reservations, pages.PlanReservation{Periods: r.Periods, Spans: r.Spans})
		}
	}
	return &plan
}
