package v1

// Event is a change of a job, a node, its health or the controllers. Only the fields that apply to its type are present.
type Event struct {
	Cursor  uint64 `json:"cursor" doc:"The position in the event stream. It is the same on every controller."`
	Time    Time   `json:"time"`
	Type    string `json:"type" example:"job.ended" doc:"dropped means that earlier events of a category are no longer retained."`
	Message string `json:"message" doc:"For people. The wording may change."`

	JobID uint32    `json:"job_id,omitempty"`
	Job   *EventJob `json:"job,omitempty"`

	Node           string           `json:"node,omitempty"`
	Reason         string           `json:"reason,omitempty"`
	User           string           `json:"user,omitempty" doc:"The author of reason."`
	Condition      *HealthCondition `json:"condition,omitempty"`
	AffectedJobIDs []uint32         `json:"affected_job_ids,omitempty"`

	Leader          string `json:"leader,omitempty"`
	OutageStartTime Time   `json:"outage_start_time,omitzero" doc:"When the cluster lost its previous leader."`
	Category        string `json:"category,omitempty" doc:"Of the events that were dropped."`
}

// EventJob is the job of an Event, as it was at that time.
type EventJob struct {
	ID            string  `json:"id" doc:"The ID for use in paths: 12 or 12_3. For several tasks of an array, it is the array's ID, and for a component of a heterogeneous job its job_id."`
	Name          string  `json:"name"`
	User          string  `json:"user"`
	UID           uint32  `json:"uid"`
	Account       string  `json:"account,omitempty"`
	Partition     string  `json:"partition"`
	State         string  `json:"state"`
	Restarts      uint32  `json:"restarts"`
	ArrayJobID    uint32  `json:"array_job_id,omitempty"`
	ArrayTasks    string  `json:"array_tasks,omitempty"`
	HetJobID      uint32  `json:"het_job_id,omitempty"`
	Nodes         string  `json:"nodes,omitempty"`
	ExitCode      *uint32 `json:"exit_code,omitempty" doc:"Set when an attempt that started has ended. As in sacct, it may be 0 for a job that was killed, so judge success by state."`
	Signal        uint8   `json:"signal,omitempty"`
	FailedNode    string  `json:"failed_node,omitempty"`
	Requeuing     bool    `json:"requeuing,omitempty" doc:"The attempt has ended, but the job will run again."`
	Cause         string  `json:"cause,omitempty"`
	Outcome       string  `json:"outcome,omitempty"`
	FromNodeCount uint32  `json:"from_node_count,omitempty"`
	ToNodeCount   uint32  `json:"to_node_count,omitempty"`
	Replacement   string  `json:"replacement,omitempty"`

	IdleGPUs *IdleGPUs `json:"idle_gpus,omitempty" doc:"Set for job.gpus-idle. It counts only the GPUs that have been idle for idle_gpu_notice."`
}

// Some values of Event.Type. docs/reference/events.md lists all.
const (
	EventJobSubmitted = "job.submitted"
	EventJobStarted   = "job.started"
	EventJobEnded     = "job.ended"
	// EventDropped tells a reader that it may have missed events, which are no longer retained.
	EventDropped = "dropped"
)

// EventFilter selects events. An event must match every field that is set.
type EventFilter struct {
	After uint64   `query:"after" doc:"Only the events after the one with this cursor. The default starts with the oldest retained event."`
	Types []string `query:"type" doc:"Types, such as job.ended, or categories: job, node, health, controller."`
	Jobs  string   `query:"job" doc:"Comma-separated job or array IDs, or array tasks such as 12_[0-9]."`
	Nodes string   `query:"nodes" doc:"A hostlist. It selects the events of these nodes and of the jobs on them."`
	Since Time     `query:"since" doc:"The earliest time of an event."`
}

// EventList is a page of events, oldest first.
type EventList struct {
	List[Event]
	LastCursor uint64 `json:"last_cursor" doc:"Of the last event that was examined. As the parameter after, it selects only newer events."`
}
