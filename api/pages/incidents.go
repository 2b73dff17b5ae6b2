package pages

import (
	v1 "muster/api/v1"
)

// IncidentTableQuery selects a page of an IncidentTable.
type IncidentTableQuery struct {
	v1.IncidentFilter
	Offset int `json:"offset" query:"offset" minimum:"0"`
	Limit  int `json:"limit" query:"limit" minimum:"1" maximum:"500" default:"50"`
}

// IncidentTable is one page of the incidents that match a filter.
type IncidentTable struct {
	Incidents []v1.Incident   `json:"incidents" doc:"Newest first."`
	Total     int             `json:"total" doc:"Matching incidents on all pages."`
	Summary   IncidentSummary `json:"summary"`
}

// IncidentSummary describes all the incidents that match a filter.
type IncidentSummary struct {
	Open           int         `json:"open" doc:"Incidents whose job has neither resumed nor ended."`
	Resumed        int         `json:"resumed"`
	Jobs           int         `json:"jobs" doc:"Interrupted jobs."`
	MedianRecovery *v1.Seconds `json:"median_recovery_seconds,omitempty" doc:"From the fault until the job resumed."`
	Lost           v1.Seconds  `json:"lost_seconds" doc:"Unproductive time, summed over the jobs."`
	ETTRPercent    *float64    `json:"ettr_percent,omitempty" doc:"Effective training time ratio of the most recently interrupted jobs, without those whose first progress is unknown."`
	ETTRJobs       int         `json:"ettr_jobs" doc:"The number of jobs examined for ettr_percent, at most 100."`
}
