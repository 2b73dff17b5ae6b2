package service

import (
	"fmt"
	"time"

	"muster/internal/crontime"
	"muster/job"
	"muster/state"
)

// NextCronRun returns the first time after the given one that matches a crontab time
// specification, evaluated in the cluster's time zone (scrontab(1), LIMITATIONS).
func NextCronRun(snap *state.Snapshot, spec string, after job.Time) (job.Time, error) {
	s, err := crontime.Parse(spec)
	if err != nil {
		return 0, err
	}
	zone, err := time.LoadLocation(snap.Cluster().TimeZone)
	if err != nil {
		return 0, fmt.Errorf("failed to load the cluster's time zone on this controller: %w", err)
	}
	next := s.Next(after.Std().In(zone))
	if next.IsZero() {
		return 0, fmt.Errorf("time specification %q never matches a date", spec)
	}
	return job.NewTime(next), nil
}
