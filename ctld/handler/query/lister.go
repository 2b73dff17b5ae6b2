package query

import (
	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// JobLister describes jobs as squeue and muster top do, for listings outside this package. It does not
// apply private_data and is not safe for concurrent use.
type JobLister struct {
	jobs  *jobView
	loads *loadView
}

// NewJobLister returns a JobLister for the jobs of snap and of the ledger.
func NewJobLister(core service.Core, snap *state.Snapshot) *JobLister {
	return &JobLister{jobs: newJobView(core, snap, api.JobResources), loads: newLoadView(core, snap)}
}

// Record returns the base fields of j and its requested and allocated resources.
func (l *JobLister) Record(j *job.Job) *api.JobRecord {
	var record api.JobRecord
	l.jobs.fill(&record, j)
	return &record
}

// Reason returns the Reason of j's record without building the record.
func (l *JobLister) Reason(j *job.Job) job.Reason {
	var record api.JobRecord
	l.jobs.fillReason(&record, j)
	return record.Reason
}

// Load returns the current usage of an active job. Only the leader knows it.
func (l *JobLister) Load(j *job.Job) api.JobLoad { return l.loads.jobRow(j).Load }
