package v1

// RolloutNone is the State of a Rollout on a cluster that has never had one.
const RolloutNone = "none"

// Rollout is the progress of the latest rolling update of nodes.
type Rollout struct {
	State         string         `json:"state" doc:"none, running, paused, stopped (by a failure), canceled or completed."`
	Summary       string         `json:"summary" doc:"What happens next, for people. The wording may change."`
	StartedBy     string         `json:"started_by,omitempty"`
	StartTime     Time           `json:"start_time,omitzero"`
	MaxConcurrent int            `json:"max_concurrent,omitempty"`
	Program       string         `json:"program,omitempty" doc:"Only operators and administrators see it."`
	NodeCount     int            `json:"node_count"`
	UpdatedCount  int            `json:"updated_count"`
	Groups        []RolloutGroup `json:"groups" doc:"Every node is in one group. Failed nodes come first, and then those in progress."`
}

// RolloutGroup holds the nodes of a rolling update that have the same phase and detail. A node in progress has a group
// of its own.
type RolloutGroup struct {
	Nodes     string   `json:"nodes" doc:"A hostlist."`
	NodeCount int      `json:"node_count"`
	Phase     string   `json:"phase" doc:"queued, draining, program, rebooting, checking, testing, updated, failed or skipped."`
	SinceTime Time     `json:"since_time" doc:"When the last of the nodes reached the phase."`
	Detail    string   `json:"detail,omitempty" doc:"What the nodes wait for, or why they have failed or were skipped, for people. The wording may change."`
	JobIDs    []uint32 `json:"job_ids,omitempty" doc:"Up to 100 of the jobs that a draining node waits for, without those that the caller may not see."`
}
