package pages

import (
	v1 "muster/api/v1"
)

// PlanQuery selects the nodes and the time range of a Plan.
type PlanQuery struct {
	Partition string     `json:"partition" query:"partition"`
	Nodes     string     `json:"nodes" query:"nodes" doc:"Such as n[1-4]."`
	Horizon   v1.Seconds `json:"horizon_seconds" query:"horizon_seconds" minimum:"0" maximum:"31536000" doc:"How far to look ahead, at least a second. 0 chooses a range that fits most jobs."`
	From      v1.Time    `json:"from,omitzero" query:"from" doc:"The start of the range. Together with to, it replaces horizon_seconds."`
	To        v1.Time    `json:"to,omitzero" query:"to" doc:"The end of the range, at most a year after from."`
}

// Plan is a Gantt chart of finished and running jobs, planned starts, incidents and reservations. Its size is
// bounded regardless of the size of the cluster.
type Plan struct {
	Now          v1.Time           `json:"now"`
	From         v1.Time           `json:"from"`
	To           v1.Time           `json:"to"`
	Horizon      v1.Seconds        `json:"horizon_seconds"`
	Partitions   []string          `json:"partitions" doc:"The choices for the partition parameter."`
	Rows         []PlanRow         `json:"rows"`
	Jobs         []PlanJob         `json:"jobs" doc:"The jobs that are large enough for their own bars. The load of the rows covers all other jobs."`
	NextToStart  []PlanJob         `json:"next_to_start" doc:"The earliest planned starts, including any after the range."`
	Reservations []PlanReservation `json:"reservations" doc:"By start time, including any after the range."`
	Running      int               `json:"running" doc:"Running and suspended jobs on the selected nodes."`
	Planned      int               `json:"planned" doc:"Jobs and array tasks with a planned start on the selected nodes."`
	Unplanned    int               `json:"unplanned" doc:"Pending jobs and array tasks of the partition without a planned start."`
	Past         PlanPast          `json:"past"`
}

// PlanPast describes the part of a Plan's range that has passed.
type PlanPast struct {
	Finished      int         `json:"finished" doc:"The attempts that ran in the range on the selected nodes, and have ended."`
	Failed        int         `json:"failed" doc:"Those of them that neither completed nor were canceled."`
	LatestFailed  []PlanJob   `json:"latest_failed" doc:"The last to end first."`
	Events        []PlanEvent `json:"events" doc:"The latest to begin first."`
	OmittedEvents int         `json:"omitted_events" doc:"The number of earlier events that are not listed."`
	ReadThrough   v1.Time     `json:"read_through,omitzero" doc:"Set if the range has too many jobs. Attempts that were queued after about this time are missing."`
	Error         string      `json:"error,omitempty" doc:"Why the history could not be read."`
}

// PlanEvent is an interruption of a job, a time for which a node was out of service, or a reservation that
// has ended.
type PlanEvent struct {
	Kind     string     `json:"kind" enum:"incident,down,drain,not_responding,maintenance,reservation"`
	Name     string     `json:"name" doc:"The job of an incident, or the reservation. Otherwise empty."`
	Incident string     `json:"incident,omitempty" doc:"The ID of an incident."`
	Nodes    string     `json:"nodes" doc:"Empty if no node is to blame for an incident."`
	Detail   string     `json:"detail"`
	Start    v1.Time    `json:"start"`
	End      v1.Time    `json:"end" doc:"About now if it has not ended."`
	Spans    []PlanSpan `json:"spans"`
}

// PlanRow is a node, or a group of nodes if there are too many for a row each.
type PlanRow struct {
	Label       string `json:"label"`
	Nodes       string `json:"nodes" doc:"A value for the nodes parameter."`
	NodeCount   int    `json:"node_count"`
	Group       string `json:"group,omitempty" doc:"The leaf switch or block of a single node."`
	Unavailable int    `json:"unavailable" doc:"Nodes that accept no new jobs."`
	State       string `json:"state,omitempty" enum:"down,drain,unavailable" doc:"Why a single node is unavailable."`
	Reason      string `json:"reason,omitempty"`
	// The loads are empty if every job in the row has its own bar.
	RunningLoad []int `json:"running_load_percent" doc:"The share of the row that running and finished jobs without a bar use, in equal steps over the range, rounded up."`
	PlannedLoad []int `json:"planned_load_percent" doc:"The same for planned jobs."`
}

// PlanSpan is a vertical extent in a Plan. Row i extends from i to i+1, and is divided in proportion to
// the GPUs or CPUs of its nodes.
type PlanSpan struct {
	Top    float64 `json:"top"`
	Bottom float64 `json:"bottom"`
}

// PlanJob is a finished attempt, a running job or a planned start. If private_data hides the job, only its
// state, times and spans are set.
type PlanJob struct {
	ID        string     `json:"id,omitempty" doc:"As squeue names the job, such as 12 or 12_3."`
	Name      string     `json:"name,omitempty"`
	User      string     `json:"user,omitempty"`
	Account   string     `json:"account,omitempty"`
	State     string     `json:"state" enum:"running,suspended,planned,finished"`
	Outcome   string     `json:"outcome,omitempty" doc:"The state of a finished attempt, as sacct prints it."`
	Failed    bool       `json:"failed,omitempty" doc:"The attempt has finished, but neither completed nor was canceled."`
	Start     v1.Time    `json:"start" doc:"After a resize or a restart in place, the time of that."`
	End       v1.Time    `json:"end,omitzero" doc:"When the attempt ended, or when the time limit expires. Absent if that is unknown or there is no limit."`
	NodeCount int        `json:"node_count,omitempty"`
	Nodes     string     `json:"nodes,omitempty" doc:"Absent for a job with more than 32 nodes."`
	CPUs      uint64     `json:"cpus,omitempty"`
	GPUs      uint64     `json:"gpus,omitempty"`
	Spans     []PlanSpan `json:"spans"`
}

// PlanReservation is an advance reservation. If private_data hides it, only its times in the range and its
// spans are set.
type PlanReservation struct {
	Name        string       `json:"name,omitempty"`
	Maintenance bool         `json:"maintenance,omitempty"`
	Recurs      bool         `json:"recurs,omitempty"`
	Users       []string     `json:"users,omitempty"`
	Accounts    []string     `json:"accounts,omitempty"`
	NodeCount   int          `json:"node_count,omitempty"`
	Nodes       string       `json:"nodes,omitempty" doc:"A hostlist."`
	Periods     []PlanPeriod `json:"periods" doc:"The current or next occurrence, and later occurrences in the range."`
	Spans       []PlanSpan   `json:"spans"`
}

// PlanPeriod is one occurrence of a reservation.
type PlanPeriod struct {
	Start v1.Time `json:"start"`
	End   v1.Time `json:"end,omitzero" doc:"Absent if it never ends."`
}

// MaintenanceQuery is a v1.MaintenanceRequest that may be incomplete.
type MaintenanceQuery struct {
	Name       string  `json:"name" query:"name" maxLength:"4096"`
	Nodes      string  `json:"nodes" query:"nodes" maxLength:"16384"`
	StartTime  v1.Time `json:"start_time,omitzero" query:"start_time"`
	IgnoreJobs bool    `json:"ignore_jobs" query:"ignore_jobs"`
}

// MaintenancePreview says what reserving nodes for maintenance would do, or why it would be refused. A problem is a sentence.
type MaintenancePreview struct {
	NameProblem  string           `json:"name_problem,omitempty"`
	NodesProblem string           `json:"nodes_problem,omitempty"`
	StartProblem string           `json:"start_problem,omitempty"`
	JobsProblem  string           `json:"jobs_problem,omitempty"`
	Nodes        string           `json:"nodes" doc:"A hostlist."`
	NodeCount    int              `json:"node_count"`
	JobCount     int              `json:"job_count" doc:"Running jobs that may not have ended by the start."`
	Jobs         []MaintenanceJob `json:"jobs,omitempty" doc:"Those of them that end last."`
	FreeTime     v1.Time          `json:"free_time,omitzero" doc:"When all of them will have ended. Absent if one has no time limit."`
}

// MaintenanceJob is a job in the way of maintenance.
type MaintenanceJob struct {
	JobID   uint32  `json:"job_id"`
	Name    string  `json:"name"`
	User    string  `json:"user"`
	Nodes   string  `json:"nodes" doc:"The hostlist of its nodes among the chosen ones."`
	EndTime v1.Time `json:"end_time,omitzero" doc:"Absent if it has no time limit."`
}
