package v1

// Classes of node states. Each of Slurm's states belongs to one class.
const (
	NodeIdle      = "idle"
	NodeMixed     = "mixed"
	NodeAllocated = "allocated"
	NodeReserved  = "reserved" // without jobs, and in a reservation, a spare pool or maintenance
	NodeOff       = "off"      // in service and without jobs, and powering down, powered down or powering up
	NodeUnknown   = "unknown"  // has never registered, or is FUTURE
	NodeDrain     = "drain"    // draining, drained, failing or rebooting
	NodeDown      = "down"     // down, not responding, or registered with too few resources
)

// NodeUnhealthy selects the nodes with a health condition in NodeFilter.State.
const NodeUnhealthy = "unhealthy"

// NodeFilter selects nodes. A node must match every field that is set.
type NodeFilter struct {
	Name      string `query:"name" maxLength:"4096" doc:"Part of a name, or a hostlist such as n[1-4],n7."`
	Partition string `query:"partition"`
	Group     string `query:"group"`
	State     string `query:"state" enum:"idle,mixed,allocated,reserved,off,unknown,drain,down,unhealthy" doc:"A class of states, or unhealthy for the nodes with a health condition."`
}

// NodeSearch selects a page of nodes, which are sorted by name.
type NodeSearch struct {
	NodeFilter
	Limit  int    `json:"limit" query:"limit" minimum:"1" maximum:"1000" default:"1000"`
	Cursor string `json:"cursor" query:"cursor" maxLength:"512" doc:"The next_cursor of the previous page. The other parameters must be unchanged."`
}

// NodeSummary is the state and use of a node.
type NodeSummary struct {
	Name           string   `json:"name"`
	State          string   `json:"state" enum:"idle,mixed,allocated,reserved,off,unknown,drain,down" doc:"The class of slurm_state. A mixed node without a free GPU counts as allocated."`
	SlurmState     string   `json:"slurm_state" doc:"As sinfo prints it, such as draining or idle*."`
	Reason         string   `json:"reason,omitempty" doc:"Why the node or a device is out of service, or else its worst health condition."`
	Group          string   `json:"group" doc:"Its block or leaf switch, or else its smallest partition or the prefix of its name."`
	Partitions     []string `json:"partitions"`
	ConditionCount int      `json:"condition_count" doc:"The number of open health conditions."`
	JobCount       int      `json:"job_count"`
	GPUs           int      `json:"gpus_total" doc:"MIG slices count individually."`
	AllocatedGPUs  int      `json:"gpus_allocated"`
	GPUStates      []string `json:"gpu_states" enum:"free,allocated,reserved,used_outside,out_of_service" doc:"One element for each GPU; see GPUCount. A GPU that a job holds can be out of service."`
	CPUs           int      `json:"cpus_total"`
	AllocatedCPUs  int      `json:"cpus_allocated"`
	Reporting      bool     `json:"reporting" doc:"The node has sent a recent heartbeat."`
	Utilization    *int     `json:"utilization_percent,omitempty" doc:"The mean over all GPUs or, on a node without GPUs, all CPUs."`
	Celsius        *int     `json:"temperature_celsius,omitempty" doc:"Of the hottest GPU."`
}

// Node describes one node.
type Node struct {
	NodeSummary
	Drift           []HealthDrift `json:"drift" doc:"The facts in which this node differs from most of the nodes like it."`
	ReasonBy        string        `json:"reason_by,omitempty" doc:"The user who set the reason; muster for a health condition."`
	ReasonAutomatic bool          `json:"reason_automatic,omitempty" doc:"The controller set the reason, although reason_by is slurm, as in sinfo."`
	ReasonTime      Time          `json:"reason_time,omitzero"`
	KeptGPUs        []KeptGPUs    `json:"kept_gpus,omitempty" doc:"What the reserved GPUs are kept for."`
	Actions         []string      `json:"actions" enum:"drain,resume" doc:"The actions that the user may take and that would have an effect."`
	Reservation     string        `json:"reservation,omitempty"`
	SparePool       string        `json:"spare_pool,omitempty" doc:"The partition whose spare pool contains the node."`
	System          NodeSystem    `json:"system"`
	Usage           TelemetryNode `json:"usage"`
	AllocatedMemory Bytes         `json:"memory_allocated_bytes"`
	Devices         []NodeDevice  `json:"devices"`
	Topology        NodeTopology  `json:"topology"`
	Network         []string      `json:"network" doc:"The node's switches from the root down, or its block."`
	Health          HealthNode    `json:"health"`

	Jobs           []JobSummary `json:"jobs" doc:"At most 100 of the jobs on the node."`
	HiddenJobCount int          `json:"hidden_job_count" doc:"The number of jobs on the node that private_data hides."`

	History       []NodeChange `json:"history" doc:"The latest 50 changes, newest first."`
	HistoryHidden bool         `json:"history_hidden" doc:"private_data hides the history."`
}

// NodeSystem describes a node's hardware and software.
type NodeSystem struct {
	Sockets        int      `json:"sockets"`
	CoresPerSocket int      `json:"cores_per_socket"`
	ThreadsPerCore int      `json:"threads_per_core"`
	GRES           string   `json:"gres,omitempty"`
	Features       []string `json:"features"`
	Address        string   `json:"address,omitempty"`
	OS             string   `json:"os,omitempty"`
	Arch           string   `json:"arch,omitempty"`
	Version        string   `json:"version,omitempty" doc:"The version of Muster that the node's daemon runs."`
	BootTime       Time     `json:"boot_time,omitzero"`
	Comment        string   `json:"comment,omitempty"`
}

// NodeDevice is a GPU of a node. It is a physical GPU if the node has sent readings, and otherwise
// an allocatable device, such as a MIG slice.
type NodeDevice struct {
	Reading   TelemetryGPU `json:"reading"`
	Allocated bool         `json:"allocated" doc:"A job has the GPU, even if private_data hides the job."`
	Blocked   bool         `json:"blocked" doc:"A health condition keeps new jobs off the GPU."`
	Condition string       `json:"condition,omitempty" doc:"The summary of the GPU's worst health condition."`
}

// NodeChange is one entry of a node's history.
type NodeChange struct {
	Cursor uint64 `json:"cursor" doc:"The position in the event stream."`
	Time   Time   `json:"time"`
	Type   string `json:"type" doc:"The type of the event, such as node.drained, health.raised or job.interrupted."`
	Detail string `json:"detail,omitempty"`
	User   string `json:"user,omitempty" doc:"The user who caused the change."`
	Job    string `json:"job,omitempty" doc:"The job that the node interrupted."`
}

// NodeDrainRequest is the body of a request to drain a node.
type NodeDrainRequest struct {
	Reason string `json:"reason" minLength:"1" doc:"Shown by sinfo -R."`
}

// KeptGPUs says what some of the GPUs that count as reserved are kept for.
type KeptGPUs struct {
	GPUs      float64 `json:"gpus"`
	Cause     string  `json:"cause" enum:"job,reservation,spare_pool,stranded,other" doc:"Jobs have taken the cores or the memory of a stranded GPU. other sums up the rest of a long list."`
	Name      string  `json:"name,omitempty" doc:"Of the job, the reservation, or the spare pool's partition. Like job_id, user and start_time, it is omitted if private_data hides it."`
	JobID     uint32  `json:"job_id,omitempty"`
	User      string  `json:"user,omitempty"`
	Planned   bool    `json:"planned,omitempty" doc:"The job has a planned start, and jobs that end before it may use the GPUs. Otherwise, jobs with a time limit may."`
	StartTime Time    `json:"start_time,omitzero" doc:"The job's planned start."`
}
