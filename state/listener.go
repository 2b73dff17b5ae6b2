package state

import (
	"fmt"

	"muster/job"
)

// applyListener records what the node with the given share has reported about a job's endpoint.
func (m *Machine) applyListener(r *jobRow, next job.Listener, share int) Result {
	if r.Request.Endpoint == nil || !r.State.IsActive() || !r.Alloc.IsBatchShare(share) {
		return Result{Code: Stale, Text: fmt.Sprintf("job %d has no endpoint on that node", r.ID)}
	}
	next.Attempt = r.Attempt.Number
	next.ChangedAt = m.work.now
	next.FirstReadyAt = 0
	if old := r.CurrentListener(); old != nil {
		next.FirstReadyAt = old.FirstReadyAt
		if old.IsReady == next.IsReady {
			next.ChangedAt = old.ChangedAt
		}
	}
	if next.IsReady && next.FirstReadyAt == 0 {
		next.FirstReadyAt = m.work.now
		m.recordStartup(&r.Job)
	}
	r.Listener = &next
	m.put(r)
	return Result{Jobs: []job.ID{r.ID}}
}

// dropSecret removes the secret of the job's listener from a row that is about to enter the history.
func (r *jobRow) dropSecret() {
	if r.Listener != nil {
		r.Listener = new(*r.Listener)
		r.Listener.Secret = ""
	}
}
