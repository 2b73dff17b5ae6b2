package pages

import (
	v1 "muster/api/v1"
)

// Attention names what is out of order in the cluster, as far as the caller may see it.
type Attention struct {
	InterruptedCount int              `json:"interrupted_count" doc:"Jobs that have neither resumed nor ended since a fault."`
	Interrupted      []InterruptedJob `json:"interrupted,omitempty" doc:"The first of them."`
	DownCount        int              `json:"down_count" doc:"Nodes that are down or do not respond."`
	Down             []DownNode       `json:"down,omitempty" doc:"The first of them."`
	Rollout          *v1.Rollout      `json:"rollout,omitempty" doc:"The rolling update, until it has ended."`
}

// InterruptedJob is a job with its first open incident.
type InterruptedJob struct {
	Name      string      `json:"name"`
	Incident  v1.Incident `json:"incident"`
	Vacancies string      `json:"vacancies,omitempty" doc:"The hostlist of the failed nodes whose replacements it waits for."`
}

// DownNode is a node that is down or does not respond.
type DownNode struct {
	Name       string `json:"name"`
	Responding bool   `json:"responding"`
	Reason     string `json:"reason,omitempty"`
}
