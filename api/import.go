package api

import (
	"muster/internal/wire"
	"muster/job"
)

// MethodImport imports the history of jobs that ran under another workload manager. Only
// administrators may call it, and not from a compute node.
const MethodImport = "history.import" // ImportRequest, ImportReply: muster import

// Limits on one ImportRequest, which becomes a single Raft log entry: the number of jobs and the
// encoded size in bytes.
const (
	MaxImportJobs  = 256
	MaxImportBytes = 256 << 10
)

// ImportRequest carries one batch of job history. It is idempotent: a job whose ID, submit time
// and start time are already recorded is skipped.
type ImportRequest struct {
	Name   string // file name for the audit log; set in the first batch only
	Jobs   []job.Job
	Charge bool // count the jobs' usage toward fair share
	// Events records when nodes were in and out of service. An event whose subject and times are
	// already recorded is skipped.
	Events []UsageEvent
}

// Code implements wire.Message.
func (q *ImportRequest) Code(w *wire.Coder) {
	w.String(1, &q.Name)
	wire.Slice(w, 2, &q.Jobs)
	w.Bool(3, &q.Charge)
	wire.Slice(w, 4, &q.Events)
}

// ImportReply counts the outcomes for the jobs and events of one batch.
type ImportReply struct {
	Imported   uint32
	Duplicates uint32 // already recorded
	Expired    uint32 // past retention (limits.keep_jobs and keep_events)
}

// Code implements wire.Message.
func (r *ImportReply) Code(w *wire.Coder) {
	wire.Uint(w, 1, &r.Imported)
	wire.Uint(w, 2, &r.Duplicates)
	wire.Uint(w, 3, &r.Expired)
}
