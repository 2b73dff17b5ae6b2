package api

import "muster/job"

// IncidentQuery selects incidents. A field with its zero value does not filter.
type IncidentQuery struct {
	// Job names a job, an array or an array task. Only ID, Task and HasTask are used.
	Job   JobRef   `wire:"1"`
	Since job.Time `wire:"2"` // earliest time of detection
	Nodes string   `wire:"3"` // hostlist expression for the failed nodes
	User  string   `wire:"4"` // name or UID
}

// IncidentList holds the incidents that the caller may see, in the order of their detection.
type IncidentList struct {
	Now       job.Time       `wire:"1"`
	Incidents []job.Incident `wire:"3"`
	// Jobs is set if the query names a job. For an array, it has only the tasks that were interrupted.
	// The query's other filters do not affect it.
	Jobs []Uptime `wire:"4"`
}

// Uptime holds the elapsed and productive time of a job, from which its ETTR is computed. Durations are
// in milliseconds. docs/reference/recovery.md defines them.
type Uptime struct {
	Job       job.ID `wire:"1"`
	ArrayID   job.ID `wire:"2"`
	Task      uint32 `wire:"3"`
	Incidents uint32 `wire:"4"`
	// Elapsed is the time from the first start to the last end, or until now.
	Elapsed job.Time `wire:"5"`
	// Productive is the part of Elapsed in which the job ran and was not starting, suspended or interrupted.
	Productive job.Time `wire:"6"`
	// IsMeasured is false if the first progress after a start is unknown. Productive is then 0.
	IsMeasured bool `wire:"7"`
}

// ETTR returns the effective training time ratio, from 0 to 1, and whether it is known.
func (u *Uptime) ETTR() (float64, bool) {
	if !u.IsMeasured || u.Elapsed <= 0 {
		return 0, false
	}
	return float64(u.Productive) / float64(u.Elapsed), true
}
