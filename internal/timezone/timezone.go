// Package timezone loads the cluster's time zone for display, and converts its local times.
package timezone

import "time"

// LoadOrUTC returns the zone with the given IANA name, or UTC if this host does not know it. Code that
// schedules by the zone must call time.LoadLocation and handle the error instead.
func LoadOrUTC(name string) *time.Location {
	zone, err := time.LoadLocation(name)
	if err != nil {
		return time.UTC
	}
	return zone
}

// Date is like time.Date, but delays a time that a clock change skips by the length of the gap. time.Date does not
// promise that, and returns an earlier time west of Greenwich.
func Date(year int, month time.Month, day, hour, minute, second, nanosecond int, zone *time.Location) time.Time {
	wanted := time.Date(year, month, day, hour, minute, second, nanosecond, time.UTC)
	t := time.Date(year, month, day, hour, minute, second, nanosecond, zone)
	_, offset := t.Zone()
	return t.Add(max(0, wanted.Sub(t)-time.Duration(offset)*time.Second))
}
