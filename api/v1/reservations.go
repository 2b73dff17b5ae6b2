package v1

// MaintenanceRequest describes a maintenance reservation.
type MaintenanceRequest struct {
	Name       string  `json:"name" minLength:"1"`
	Nodes      string  `json:"nodes" minLength:"1" doc:"A hostlist, or ALL."`
	StartTime  Time    `json:"start_time"`
	Duration   Seconds `json:"duration_seconds" minimum:"1" maximum:"1000000000" doc:"Rounded up to whole minutes."`
	IgnoreJobs bool    `json:"ignore_jobs,omitempty" doc:"Reserve the nodes even if running jobs may not have ended by the start."`
}
