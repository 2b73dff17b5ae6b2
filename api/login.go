package api

import (
	"muster/internal/wire"
	"muster/job"
)

// AdoptRequest asks a node's agent for the job that a user's login session belongs to.
type AdoptRequest struct {
	UID uint32 // only root may name a user other than the caller
	// Process to move into the job, with its future children; 0 for none; root only.
	PID uint32
	Job job.ID // 0 selects the user's newest job
}

// Code implements wire.Message.
func (r *AdoptRequest) Code(w *wire.Coder) {
	wire.Uint(w, 1, &r.UID)
	wire.Uint(w, 2, &r.PID)
	wire.Uint(w, 3, &r.Job)
}

// AdoptReply identifies the job that the login session belongs to.
type AdoptReply struct {
	Job  job.ID
	Node string // name of the agent's node
}

// Code implements wire.Message.
func (r *AdoptReply) Code(w *wire.Coder) {
	wire.Uint(w, 1, &r.Job)
	w.String(2, &r.Node)
}
