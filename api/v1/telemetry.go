package v1

// Telemetry is the live use of nodes, jobs and GPUs, as muster top --json prints it. A nil pointer is a
// value that was not measured.
type Telemetry struct {
	Cluster          string            `json:"cluster"`
	Time             Time              `json:"time"`
	Summary          *TelemetrySummary `json:"summary,omitempty" doc:"Of the selected nodes. Omitted if nodes are private."`
	Nodes            []TelemetryNode   `json:"nodes"`
	Jobs             []TelemetryJob    `json:"jobs"`
	GPUs             []TelemetryGPU    `json:"gpus"`
	UnreachableNodes string            `json:"unreachable_nodes,omitempty" doc:"The hostlist of the nodes whose GPUs are missing from gpus."`
}

// TelemetrySummary sums up the selected nodes.
type TelemetrySummary struct {
	NodeCount          int             `json:"node_count"`
	ReportingNodeCount int             `json:"reporting_node_count"`
	OffNodeCount       int             `json:"off_node_count" doc:"Nodes that do not report because they are powering down, powered down or powering up."`
	JobCount           int             `json:"job_count"`
	TotalGPUs          uint64          `json:"gpus_total"`
	GPUs               TelemetryGPUSet `json:"gpus"`

	GPUTypes    []GPUCount   `json:"gpu_types,omitempty"`
	OutsideUses []OutsideUse `json:"outside_uses,omitempty"`
}

// GPUCount divides the GPUs of one type by their use. A shard is a fraction of a GPU, and a MIG slice counts as a GPU.
type GPUCount struct {
	GRES         string  `json:"gres" doc:"Such as gpu or npu."`
	Type         string  `json:"type,omitempty" doc:"Such as h100. Omitted for GPUs without a type."`
	Total        float64 `json:"total" doc:"The sum of the other counts."`
	Free         float64 `json:"free"`
	Allocated    float64 `json:"allocated"`
	Reserved     float64 `json:"reserved" doc:"Kept for a reservation, a spare pool, or the planned start of a pending job."`
	UsedOutside  float64 `json:"used_outside" doc:"Used by processes that belong to no job."`
	OutOfService float64 `json:"out_of_service" doc:"Faulty, or on a node that accepts no new jobs."`
}

// OutsideUse is a GPU that takes no new jobs, because processes outside any job use it.
type OutsideUse struct {
	Node string `json:"node"`
	GPU  string `json:"gpu"`
	By   string `json:"by,omitempty" doc:"The processes and their users. Untrusted. Omitted if jobs are private."`
}

// TelemetryGPUSet is the use of the GPUs of a node, a job or the cluster.
type TelemetryGPUSet struct {
	Allocated   uint64  `json:"allocated"`
	Measured    uint32  `json:"measured"`
	Busy        *uint64 `json:"busy,omitempty"`
	Idle        *uint64 `json:"idle,omitempty"`
	Utilization *uint64 `json:"utilization_percent,omitempty"`
	MemoryUsed  *Bytes  `json:"memory_used_bytes,omitempty"`
	MemoryTotal *Bytes  `json:"memory_total_bytes,omitempty"`
	Celsius     *uint64 `json:"temperature_celsius,omitempty"`
	Watts       *uint64 `json:"power_watts,omitempty"`

	Activity GPUActivity `json:"activity"`
}

// GPUActivity holds means per GPU. Each covers only the GPUs that measure it, and is nil if none does.
type GPUActivity struct {
	SM           *uint64 `json:"sm_percent,omitempty" doc:"The share of the compute units that had work."`
	Occupancy    *uint64 `json:"occupancy_percent,omitempty" doc:"Resident warps, of the most possible."`
	Tensor       *uint64 `json:"tensor_percent,omitempty" doc:"The time in which the tensor cores worked."`
	PCIeReceived *Bytes  `json:"pcie_received_bytes_per_second,omitempty"`
	PCIeSent     *Bytes  `json:"pcie_sent_bytes_per_second,omitempty"`
	LinkReceived *Bytes  `json:"link_received_bytes_per_second,omitempty" doc:"On the links between GPUs, such as NVLinks."`
	LinkSent     *Bytes  `json:"link_sent_bytes_per_second,omitempty"`
}

// TelemetryNode is the use of one node. CPUsUsed and MemoryUsed count only its jobs.
type TelemetryNode struct {
	Name          string          `json:"name"`
	Reporting     bool            `json:"reporting"`
	JobCount      uint32          `json:"job_count"`
	CPUs          uint32          `json:"cpus_total"`
	AllocatedCPUs uint32          `json:"cpus_allocated"`
	CPUsUsed      *float64        `json:"cpus_used,omitempty"`
	Memory        Bytes           `json:"memory_total_bytes"`
	MemoryUsed    *Bytes          `json:"memory_used_bytes,omitempty"`
	TotalGPUs     uint64          `json:"gpus_total"`
	GPUs          TelemetryGPUSet `json:"gpus"`
	GPUTypes      []GPUCount      `json:"gpu_types,omitempty"`
}

// TelemetryJob is the use of one running job on its reporting nodes.
type TelemetryJob struct {
	JobID              uint32          `json:"job_id"`
	ID                 string          `json:"id" doc:"As squeue prints it."`
	Name               string          `json:"name"`
	User               string          `json:"user"`
	NodeCount          uint32          `json:"node_count"`
	ReportingNodeCount uint32          `json:"reporting_node_count"`
	AllocatedCPUs      uint32          `json:"cpus_allocated"`
	CPUsUsed           *float64        `json:"cpus_used,omitempty"`
	Memory             Bytes           `json:"memory_allocated_bytes"`
	MemoryUsed         *Bytes          `json:"memory_used_bytes,omitempty"`
	Read               *Bytes          `json:"read_bytes,omitempty"`
	Written            *Bytes          `json:"written_bytes,omitempty"`
	GPUs               TelemetryGPUSet `json:"gpus"`

	IdleGPUs *IdleGPUs `json:"idle_gpus,omitempty" doc:"Set if the job has not used some of its GPUs for a minute."`
}

// IdleGPUs says for how long a job has not used some of its GPUs. Time in which it was suspended, or in which a GPU was
// not measured, does not count.
type IdleGPUs struct {
	Count     uint32  `json:"count"`
	Allocated uint64  `json:"allocated" doc:"All GPUs of the job."`
	Shortest  Seconds `json:"shortest_seconds" doc:"Each of the idle GPUs has been unused for at least this long."`
	Longest   Seconds `json:"longest_seconds"`
}

// TelemetryGPU is the latest sample of one physical GPU.
type TelemetryGPU struct {
	Node        string   `json:"node"`
	Name        string   `json:"name"`
	Model       string   `json:"model"`
	JobIDs      []uint32 `json:"job_ids"`
	Utilization *uint64  `json:"utilization_percent,omitempty"`
	MemoryUsed  *Bytes   `json:"memory_used_bytes,omitempty"`
	MemoryTotal *Bytes   `json:"memory_total_bytes,omitempty"`
	Celsius     *uint64  `json:"temperature_celsius,omitempty"`
	Watts       *uint64  `json:"power_watts,omitempty"`
	Unused      Seconds  `json:"unused_seconds" doc:"While allocated."`
	Idle        bool     `json:"idle"`
	Error       string   `json:"error,omitempty"`
	Obstacle    string   `json:"obstacle,omitempty" enum:"reserved,used_outside,out_of_service" doc:"What keeps new jobs off it, apart from the jobs that hold it."`
	Cause       string   `json:"cause,omitempty" doc:"Of the obstacle, such as a fault or the processes outside any job. Untrusted."`

	Activity GPUActivity `json:"activity"`
}
