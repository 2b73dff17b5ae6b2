package v1

// IncidentFilter selects incidents. An incident must match every field that is set.
type IncidentFilter struct {
	Job   string `json:"job" query:"job" doc:"A job, array or array task, such as 12 or 12_3. Name a component of a heterogeneous job by its job_id."`
	Nodes string `json:"nodes" query:"nodes" doc:"Failed nodes, such as n[1-4]."`
	User  string `json:"user" query:"user" doc:"A name or UID."`
	Since Time   `json:"since,omitzero" query:"since" doc:"The earliest time of detection."`
}

// IncidentList holds incidents, newest first.
type IncidentList struct {
	List[Incident]
	Uptimes []JobUptime `json:"uptimes,omitempty" doc:"Set, on every page, if a job was named. For an array, it has only the tasks that were interrupted."`
}

// JobUptime compares the elapsed and the productive time of a job.
type JobUptime struct {
	Job           string   `json:"job" doc:"As squeue prints it."`
	JobID         uint32   `json:"job_id"`
	IncidentCount uint32   `json:"incident_count"`
	Elapsed       Seconds  `json:"elapsed_seconds" doc:"From the first start to the last end, or until now."`
	Productive    *Seconds `json:"productive_seconds,omitempty" doc:"Omitted if the first progress after a start is unknown."`
	ETTRPercent   *float64 `json:"ettr_percent,omitempty" doc:"The effective training time ratio: productive, of elapsed."`
}

// Incident is one interruption of a job. The times and durations of the stages that it has not reached are omitted.
// docs/reference/recovery.md defines the stages.
type Incident struct {
	ID      string `json:"id" doc:"The job_id and the incident's number within the job, such as 12-1."`
	Job     string `json:"job" doc:"As squeue prints it, such as 12 or 12_3."`
	JobID   uint32 `json:"job_id"`
	Attempt uint32 `json:"attempt" doc:"The number of the interrupted attempt. It starts at 1."`
	User    string `json:"user"`
	UID     uint32 `json:"uid"`
	Account string `json:"account,omitempty"`

	Cause      string `json:"cause" doc:"health_check, not_responding, reboot, node_down, node_fault, freeze, node_change, hang, crash, drain or node_stop."`
	Node       string `json:"node,omitempty" doc:"Omitted if no node is to blame."`
	OtherNodes string `json:"other_nodes,omitempty" doc:"A hostlist."`
	Evidence   string `json:"evidence"`

	Open              bool   `json:"open" doc:"The job has neither resumed nor ended."`
	Outcome           string `json:"outcome" doc:"recovering, restarted_job, restarted_step, continued, shrunk, requeued, failed or cancelled."`
	Replacement       string `json:"replacement,omitempty" doc:"The node that took the failed one's place."`
	ReplacementSource string `json:"replacement_source,omitempty" enum:"own_spare,other_node"`

	FaultTime         Time `json:"fault_time"`
	DetectTime        Time `json:"detect_time"`
	FenceTime         Time `json:"fence_time,omitzero"`
	ResumeTime        Time `json:"resume_time,omitzero"`
	FirstStepTime     Time `json:"first_step_time,omitzero"`
	FirstProgressTime Time `json:"first_progress_time,omitzero"`

	ToDetect        *Seconds `json:"to_detect_seconds,omitempty"`
	ToFence         *Seconds `json:"to_fence_seconds,omitempty"`
	ToReplace       *Seconds `json:"to_replace_seconds,omitempty"`
	ToFirstStep     *Seconds `json:"to_first_step_seconds,omitempty"`
	ToFirstProgress *Seconds `json:"to_first_progress_seconds,omitempty"`
	Lost            Seconds  `json:"lost_seconds" doc:"From the fault until the job made progress, resumed or ended, or until now."`
}

// IncidentDetail is an incident with its evidence.
type IncidentDetail struct {
	Incident
	JobName          string             `json:"job_name,omitempty"`
	JobIncidentCount int                `json:"job_incident_count" doc:"All incidents of the job."`
	ETTRPercent      *float64           `json:"ettr_percent,omitempty" doc:"The job's effective training time ratio."`
	Condition        *IncidentCondition `json:"condition,omitempty" doc:"Absent if no health check caused the incident, or if the history of nodes is private or has expired."`
	Leaderless       *LeaderlessPeriod  `json:"leaderless,omitempty" doc:"Set if the node fell silent in a period without a leader, or within seconds of its end. Its last heartbeat is then unknown, and fault_time is only the latest possible time. Absent once the events of that time have expired."`
}

// LeaderlessPeriod is a time in which no controller received heartbeats.
type LeaderlessPeriod struct {
	StartTime Time `json:"start_time"`
	EndTime   Time `json:"end_time"`
}

// IncidentCondition is the health condition that caused an incident.
type IncidentCondition struct {
	Check    string           `json:"check"`
	Device   string           `json:"device,omitempty"`
	Severity string           `json:"severity"`
	Action   string           `json:"action" doc:"record, drain, repair or fail."`
	Evidence string           `json:"evidence" doc:"The kernel message or the readings. Empty if jobs are private."`
	Changes  []IncidentChange `json:"changes" doc:"The node's health history from the raising of the condition until it cleared."`
}

// IncidentChange is a change of the failed node's health.
type IncidentChange struct {
	Time   Time   `json:"time"`
	Kind   string `json:"kind" doc:"As in muster health history, such as raised, repair-started or cleared."`
	Detail string `json:"detail,omitempty"`
}
