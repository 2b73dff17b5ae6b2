package pages

import (
	v1 "muster/api/v1"
)

// SubmitChoices lists the values that the caller can use in a JobSubmission.
type SubmitChoices struct {
	Home           string            `json:"home,omitempty" doc:"Omitted if the controller cannot look up the user."`
	Accounts       []string          `json:"accounts"`
	DefaultAccount string            `json:"default_account,omitempty"`
	Partitions     []SubmitPartition `json:"partitions" doc:"Empty if partitions are private."`
	GPUTypes       []v1.GPUCount     `json:"gpu_types,omitempty" doc:"Of the whole cluster. Omitted if nodes are private."`

	Templates       []v1.JobTemplate `json:"templates"`
	TemplateProblem string           `json:"template_problem,omitempty" doc:"Why no gateway would lead a browser to a template's job, and what to do. Omitted if one would."`
}

// SubmitPartition is a partition that accepts the caller's jobs.
type SubmitPartition struct {
	Name    string     `json:"name"`
	Default bool       `json:"default"`
	MaxTime v1.Seconds `json:"max_time_seconds,omitempty" doc:"Omitted if there is no limit."`
}

// SubmitPreview is the request that a script and its options result in, before the cluster adds its defaults and applies its rules.
type SubmitPreview struct {
	Components []RequestPreview `json:"components" doc:"One, except for a heterogeneous job. None if there is a problem."`
	Warnings   []string         `json:"warnings"`
	Problem    string           `json:"problem,omitempty" doc:"Why the submission would be refused."`
}

// RequestPreview is the request of one component. What it leaves to the cluster is omitted.
type RequestPreview struct {
	Name             string        `json:"name"`
	Partitions       []string      `json:"partitions,omitempty"`
	Account          string        `json:"account,omitempty"`
	Array            string        `json:"array,omitempty"`
	MinNodes         uint32        `json:"min_nodes,omitempty"`
	MaxNodes         uint32        `json:"max_nodes,omitempty"`
	Tasks            uint32        `json:"tasks,omitempty"`
	TasksPerNode     uint16        `json:"tasks_per_node,omitempty"`
	CPUsPerTask      uint16        `json:"cpus_per_task,omitempty"`
	CPUsPerGPU       uint16        `json:"cpus_per_gpu,omitempty"`
	GRES             []GRESPreview `json:"gres"`
	Memory           v1.Bytes      `json:"memory_bytes" doc:"With memory_per, 0 means all of a node's memory."`
	MemoryPer        string        `json:"memory_per,omitempty" enum:"node,CPU,GPU"`
	TimeLimit        v1.Seconds    `json:"time_limit_seconds,omitempty"`
	IsUnlimited      bool          `json:"unlimited,omitempty" doc:"The job asks to have no time limit."`
	WorkingDirectory string        `json:"working_directory"`
	ContainerImage   string        `json:"container_image,omitempty"`
}

// GRESPreview is a requested number of GPUs or other devices.
type GRESPreview struct {
	Name  string `json:"name"`
	Type  string `json:"type,omitempty"`
	Count uint64 `json:"count"`
	Per   string `json:"per" enum:"job,node,socket,task"`
}
