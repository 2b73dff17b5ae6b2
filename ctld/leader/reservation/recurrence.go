package reservation

import (
	"time"

	"muster/internal/timezone"
	"muster/job"
	"muster/partition"
)

// Advance moves a recurring reservation to its next occurrence, keeping the time of day in zone.
// It returns false if r does not recur. If a daylight saving change skips that time of day, the
// occurrence is delayed by the length of the gap.
func Advance(r *partition.Reservation, zone *time.Location) bool {
	t := (wallClock(r.Start, zone) - r.DSTShift).Std().UTC()
	weekend := func(d time.Weekday) bool { return d == time.Saturday || d == time.Sunday }
	switch {
	case r.HasFlag(partition.FlagHourly):
		r.Start = r.Start.Add(time.Hour)
		r.End = r.End.Add(time.Hour)
		r.DSTShift = 0
		return true
	case r.HasFlag(partition.FlagDaily):
		t = t.AddDate(0, 0, 1)
	case r.HasFlag(partition.FlagWeekly):
		t = t.AddDate(0, 0, 7)
	case r.HasFlag(partition.FlagWeekday):
		for t = t.AddDate(0, 0, 1); weekend(t.Weekday()); {
			t = t.AddDate(0, 0, 1)
		}
	case r.HasFlag(partition.FlagWeekend):
		for t = t.AddDate(0, 0, 1); !weekend(t.Weekday()); {
			t = t.AddDate(0, 0, 1)
		}
	default:
		return false
	}
	moveTo(r, t, zone)
	return true
}

// moveTo moves r, keeping its duration, to the local time in zone that t expresses as UTC.
func moveTo(r *partition.Reservation, t time.Time, zone *time.Location) {
	usual := job.NewTime(t)
	start := job.NewTime(timezone.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), zone))
	duration := r.End - r.Start
	r.Start = start
	r.End = start + duration
	r.DSTShift = wallClock(start, zone) - usual
}

// wallClock returns the local time in zone at the given instant, expressed as if it were UTC.
func wallClock(at job.Time, zone *time.Location) job.Time {
	_, seconds := at.Std().In(zone).Zone()
	return at + job.Time(seconds)*1000
}

// Durations in milliseconds.
const (
	hour job.Time = 3_600_000
	day           = 24 * hour
	week          = 7 * day
)

// advancePast moves r to its first occurrence that ends after t, in a bounded number of steps. It
// returns false if there is none.
func advancePast(r *partition.Reservation, t job.Time, zone *time.Location) bool {
	if r.End == 0 || r.End > t {
		return true
	}
	if !r.Recurs() {
		return false
	}
	if r.HasFlag(partition.FlagHourly) {
		skipped := (t - r.End) / hour * hour
		r.Start += skipped
		r.End += skipped
	} else if weeks := (t-r.End)/week - 1; weeks > 0 { // one week of slack for daylight saving changes
		moveTo(r, (wallClock(r.Start, zone) - r.DSTShift + weeks*week).Std().UTC(), zone)
	}
	for r.End <= t {
		if !Advance(r, zone) {
			return false
		}
	}
	return true
}

// firstCoincidence returns the earliest time at which occurrences of both a and b are in effect,
// or 0 if there is none.
func firstCoincidence(a, b partition.Reservation, zone *time.Location) job.Time {
	from := max(a.Start, b.Start)
	// Every pattern repeats weekly, except that a first occurrence may fall on any day.
	for until := from + 2*week + day; from < until; {
		if !advancePast(&a, from, zone) || !advancePast(&b, from, zone) {
			return 0
		}
		if max(a.Start, b.Start) <= from {
			return from
		}
		from = max(a.Start, b.Start)
	}
	return 0
}
