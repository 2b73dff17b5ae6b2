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
