package pages

import (
	v1 "muster/api/v1"
)

// OverviewQuery selects the history in an Overview.
type OverviewQuery struct {
	Resource  string     `query:"resource" enum:"gpu,cpu" doc:"The resource of the history. The default is gpu if the cluster has GPUs."`
	History   v1.Seconds `query:"history_seconds" minimum:"0" maximum:"86400" doc:"The length of the history. 0 omits it." default:"3600"`
	AllEvents bool       `query:"all_events" json:",omitempty" doc:"Returns up to 256 events instead of the latest few."`
}

// Overview summarizes the cluster.
type Overview struct {
	Time          v1.Time             `json:"time"`
	Load          *ClusterLoad        `json:"load,omitempty" doc:"Omitted if nodes are private."`
	History       *LoadHistory        `json:"history,omitempty" doc:"Omitted if nodes are private."`
	Nodes         *NodeOverview       `json:"nodes,omitempty" doc:"Omitted if nodes are private."`
	Queue         QueueOverview       `json:"queue"`
	Partitions    []PartitionOverview `json:"partitions" doc:"Empty if partitions are private. Only operators get hidden partitions."`
	OwnJobs       OwnJobs             `json:"own_jobs"`
	Events        []NotableEvent      `json:"events" doc:"The latest events of nodes, controllers and interrupted jobs, newest first."`
	HasMoreEvents bool                `json:"has_more_events"`
	Attention     Attention           `json:"attention"`
	KeptGPUs      []v1.KeptGPUs       `json:"kept_gpus,omitempty" doc:"What the reserved GPUs are kept for. Omitted if nodes are private."`
}

// ClusterLoad compares the allocation of the cluster's resources with their use.
type ClusterLoad struct {
	GPUs ResourceLoad `json:"gpus"`
	CPUs ResourceLoad `json:"cpus"`

	GPUTypes []v1.GPUCount `json:"gpu_types,omitempty"`

	IdleGPUs              *uint32  `json:"idle_gpus,omitempty" doc:"Allocated GPUs that their job has not used for a minute. Omitted if busy is."`
	SilentGPUs            uint64   `json:"silent_gpus,omitempty" doc:"Allocated GPUs whose node has stopped reporting. They count as neither busy nor idle."`
	GPUUtilizationPercent *float64 `json:"gpu_utilization_percent,omitempty" doc:"The mean over the allocated GPUs that were measured."`
}

// ResourceLoad counts GPUs or CPUs. A shard is a fraction of a GPU.
type ResourceLoad struct {
	Total       float64  `json:"total"`
	Allocated   float64  `json:"allocated"`
	Unavailable float64  `json:"unavailable" doc:"Not allocated, and unhealthy or on a node that accepts no new jobs."`
	Busy        *float64 `json:"busy,omitempty" doc:"GPUs with a utilization above 0, or the CPU time that jobs use per second. Omitted if no node has measured it, and until a new leader has heard from the nodes with jobs."`
}

// LoadHistory is the recent load of one resource.
type LoadHistory struct {
	Resource string       `json:"resource" enum:"gpu,cpu"`
	Step     v1.Seconds   `json:"step_seconds" doc:"The distance between samples. A longer distance is a gap in the measurements."`
	Samples  []LoadSample `json:"samples" doc:"Oldest first."`
}

// LoadSample is the mean of a ResourceLoad during one step of a LoadHistory.
type LoadSample struct {
	Time      v1.Time  `json:"time"`
	InService float64  `json:"in_service" doc:"The total without the unavailable part."`
	Allocated float64  `json:"allocated"`
	Busy      *float64 `json:"busy,omitempty"`
}

// NodeOverview summarizes the states and the health of the nodes.
type NodeOverview struct {
	Total          int                 `json:"total"`
	States         map[string]int      `json:"states" doc:"The number of nodes in each state that occurs."`
	ConditionCount int                 `json:"condition_count" doc:"The number of open health conditions."`
	Conditions     []ConditionOverview `json:"conditions" doc:"The most serious open conditions."`
	DriftCount     int                 `json:"drift_count" doc:"The number of differences between like nodes."`
	Drift          []v1.HealthDrift    `json:"drift" doc:"The first of them."`
	BreakerOpen    bool                `json:"breaker_open" doc:"The circuit breaker of a check withholds evictions and repairs."`
}

// ConditionOverview describes an open health condition.
type ConditionOverview struct {
	Node     string  `json:"node"`
	Summary  string  `json:"summary" doc:"Such as \"gpu3: Xid 79: GPU has fallen off the bus\"."`
	Severity string  `json:"severity" enum:"info,application,degraded,broken"`
	Blocks   bool    `json:"blocks" doc:"The condition keeps new jobs off the node or the device."`
	Since    v1.Time `json:"since"`
}

// QueueOverview counts the jobs that the caller may see. Each array task counts as a job.
type QueueOverview struct {
	IsPartial bool          `json:"is_partial" doc:"Jobs are private, so other users' jobs may be missing."`
	Running   uint64        `json:"running"`
	Pending   uint64        `json:"pending"`
	Reasons   []QueueReason `json:"reasons" doc:"Most frequent first."`
}

// QueueReason counts the jobs that are pending for one reason.
type QueueReason struct {
	Reason       string  `json:"reason" doc:"Slurm's code, such as Resources."`
	Text         string  `json:"text" doc:"The reason in plain words."`
	Jobs         uint64  `json:"jobs"`
	GPUs         uint64  `json:"gpus" doc:"The least number of GPUs that these jobs request."`
	OldestSubmit v1.Time `json:"oldest_submit"`
}

// PartitionOverview summarizes a partition.
type PartitionOverview struct {
	Name    string         `json:"name"`
	State   string         `json:"state" doc:"UP, DOWN, DRAIN or INACTIVE."`
	Default bool           `json:"default"`
	Running uint64         `json:"running"`
	Pending uint64         `json:"pending" doc:"A job counts in each partition that it requests."`
	Load    *PartitionLoad `json:"load,omitempty" doc:"Omitted if nodes are private."`
}

// PartitionLoad sums up the nodes of a partition, including the jobs of other partitions on them.
type PartitionLoad struct {
	Nodes         int    `json:"nodes"`
	GPUs          uint64 `json:"gpus"`
	AllocatedGPUs uint64 `json:"allocated_gpus"`
	CPUs          uint64 `json:"cpus"`
	AllocatedCPUs uint64 `json:"allocated_cpus"`
}

// OwnJobs summarizes the caller's running and pending jobs.
type OwnJobs struct {
	Running uint64          `json:"running"`
	Pending uint64          `json:"pending"`
	Jobs    []v1.JobSummary `json:"jobs" doc:"The newest running jobs, then the oldest pending jobs."`
}

// NotableEvent is the short form of an event.
type NotableEvent struct {
	Cursor     uint64  `json:"cursor"`
	Time       v1.Time `json:"time"`
	Type       string  `json:"type"`
	Message    string  `json:"message"`
	Node       string  `json:"node,omitempty"`
	JobID      uint32  `json:"job_id,omitempty"`
	FailedNode string  `json:"failed_node,omitempty" doc:"Of a job's incident."`
}
