// Package rollup aggregates job usage and cluster capacity by hour, day and month in the cluster's
// time zone, for reports such as sreport.
//
// A Batch turns ledger records into per-period Totals (one per Key) and hourly ClusterTotals,
// which package ledger stores. A Report combines the stored periods with records not yet rolled up
// to answer a query for a time range. Calendar defines the period boundaries.
package rollup

import "time"

// Grain is the length of a rollup period.
type Grain uint8

// Grains, from coarsest to finest.
const (
	Month Grain = iota
	Day
	Hour
)

// Grains returns all grains, from coarsest to finest.
func Grains() []Grain { return []Grain{Month, Day, Hour} }

// Calendar divides time into the hours, days and months of a time zone. All times are Unix
// seconds.
//
// The periods of a grain have no gaps or overlaps, and finer periods nest in coarser ones, even
// across clock changes. A day then has 23 or 25 hours. Some hours are shorter if the clock shifts
// by a fraction of an hour, or if midnight is skipped or repeated.
type Calendar struct{ Zone *time.Location }

// Start returns the start of the period that contains t.
func (c Calendar) Start(g Grain, t int64) int64 {
	at := time.Unix(t, 0).In(c.Zone)
	y, m, d := at.Date()
	switch g {
	case Month:
		return c.midnight(y, m, 1)
	case Day:
		day := c.midnight(y, m, d)
		if next := c.midnight(y, m, d+1); t >= next {
			return next // a repeated evening belongs to the day that had already begun
		}
		return day
	}
	_, offset := at.Zone()
	start := t - mod(t+int64(offset), 3600)
	if from, _ := at.ZoneBounds(); offsetChanges(from) {
		start = max(start, from.Unix())
	}
	return max(start, c.Start(Day, t))
}

// Next returns the start of the period after the one that begins at start.
func (c Calendar) Next(g Grain, start int64) int64 {
	at := time.Unix(start, 0).In(c.Zone)
	y, m, d := at.Date()
	switch g {
	case Month:
		return c.midnight(y, m+1, 1)
	case Day:
		return c.midnight(y, m, d+1)
	}
	_, offset := at.Zone()
	next := start - mod(start+int64(offset), 3600) + 3600
	if _, to := at.ZoneBounds(); offsetChanges(to) {
		next = min(next, to.Unix())
	}
	return min(next, c.Next(Day, c.Start(Day, start)))
}

// offsetChanges reports whether the UTC offset really changes at a boundary returned by
// ZoneBounds. Some zone databases have a spurious boundary in 2038 that is visible from one side
// only.
func offsetChanges(at time.Time) bool {
	_, after := at.Zone()
	_, before := at.Add(-time.Second).Zone()
	return !at.IsZero() && before != after
}

// midnight returns the first instant of a day. Out-of-range months and days are normalized as in
// time.Date.
func (c Calendar) midnight(y int, m time.Month, d int) int64 {
	want := time.Date(y, m, d, 0, 0, 0, 0, time.UTC)
	t := time.Date(y, m, d, 0, 0, 0, 0, c.Zone)
	if dateBefore(t, want) { // midnight is skipped: the day starts at the transition
		if _, to := t.ZoneBounds(); !to.IsZero() {
			t = to
		}
	}
	if from, _ := t.ZoneBounds(); !from.IsZero() && !dateBefore(from, want) && dateBefore(from.Add(-time.Second), want) {
		t = from
	}
	return t.Unix()
}

// dateBefore reports whether the local date of t is before the date u, which is given as midnight
// UTC.
func dateBefore(t, u time.Time) bool {
	y, m, d := t.Date()
	return time.Date(y, m, d, 0, 0, 0, 0, time.UTC).Before(u)
}

func mod(a, b int64) int64 { return ((a % b) + b) % b }
