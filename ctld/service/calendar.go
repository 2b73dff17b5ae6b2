package service

import (
	"time"

	"muster/accounting"
	"muster/internal/timezone"
	"muster/job"
	"muster/state"
)

// ClusterZone returns the cluster's time zone, or UTC if this host lacks it.
func ClusterZone(snap *state.Snapshot) *time.Location {
	if z, err := time.LoadLocation(snap.Cluster().TimeZone); err == nil {
		return z
	}
	return time.UTC
}

// MonthStart returns the midnight at which a month begins.
func MonthStart(m accounting.Month, zone *time.Location) job.Time {
	year, month := m.Date()
	return job.NewTime(timezone.Date(year, time.Month(month), 1, 0, 0, 0, 0, zone))
}

// CalendarAt returns the month that contains now.
func CalendarAt(now job.Time, zone *time.Location) *accounting.Calendar {
	year, month, _ := now.Std().In(zone).Date()
	m := accounting.NewMonth(year, int(month))
	return &accounting.Calendar{Month: m, Start: MonthStart(m, zone), End: MonthStart(m+1, zone)}
}
