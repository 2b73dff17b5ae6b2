package reservation

import (
	"time"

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
	usual := job.NewTime(t)
	start := job.NewTime(time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), zone))
	start += max(0, usual-wallClock(start, zone)) // time.Date may return a time before the gap
	duration := r.End - r.Start
	r.Start = start
	r.End = start + duration
	r.DSTShift = wallClock(start, zone) - usual
	return true
}

// wallClock returns the local time in zone at the given instant, expressed as if it were UTC.
func wallClock(at job.Time, zone *time.Location) job.Time {
	_, seconds := at.Std().In(zone).Zone()
	return at + job.Time(seconds)*1000
}
