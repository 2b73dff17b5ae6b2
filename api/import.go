package api

import "muster/job"

// Limits on one ImportRequest, which becomes a single Raft log entry: the number of jobs and the
// encoded size in bytes.
const (
	MaxImportJobs  = 256
	MaxImportBytes = 256 << 10
)

// ImportRequest carries one batch of job history. It is idempotent: a job whose ID, submit time
// and start time are already recorded is skipped.
type ImportRequest struct {
	Name   string    `wire:"1"` // file name for the audit log; set in the first batch only
	Jobs   []job.Job `wire:"2"`
	Charge bool      `wire:"3"` // count the jobs' usage toward fair share
	// Events records when nodes were in and out of service. An event whose subject and times are
	// already recorded is skipped.
	Events []UsageEvent `wire:"4"`
}

// ImportReply counts the outcomes for the jobs and events of one batch.
type ImportReply struct {
	Imported   uint32 `wire:"1"`
	Duplicates uint32 `wire:"2"` // already recorded
	Expired    uint32 `wire:"3"` // past retention (limits.keep_jobs and keep_events)
}
