package api

import "muster/job"

// AdoptRequest asks a node's agent for the job that a user's login session belongs to.
type AdoptRequest struct {
	UID uint32 `wire:"1"` // only root may name a user other than the caller
	// Process to move into the job, with its future children; 0 for none; root only.
	PID uint32 `wire:"2"`
	Job job.ID `wire:"3"` // 0 selects the user's newest job
}

// AdoptReply identifies the job that the login session belongs to.
type AdoptReply struct {
	Job  job.ID `wire:"1"`
	Node string `wire:"2"` // name of the agent's node
}
