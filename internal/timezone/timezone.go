// Package timezone loads the cluster's time zone for display.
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
