package api

import (
	"slices"

	"muster/internal/wire"
	"muster/job"
)

// JobFields selects the optional parts of a JobRecord. The controller always sends the base fields
// and omits the parts that are not selected.
type JobFields uint32

// Optional parts of a JobRecord, with the fields that each one fills.
const (
	JobRequest    JobFields = 1 << iota // Request, Deps, SchedEval
	JobAllocated                        // Alloc
	JobSteps                            // Steps and WaitingSteps
	JobResources                        // Requested and Used
	JobPlanned                          // SchedNodes and the planned start
	JobEnding                           // End
	JobRanked                           // Ranks; not included in JobAll
	JobStanding                         // Standing; not included in JobAll
	JobPeriod                           // Period, and the steps that have ended; always set for an AcctQuery
	JobShaped                           // Shape; not included in JobAll
	JobPlaced                           // Place; not included in JobAll
	JobAll        = JobRequest | JobAllocated | JobSteps | JobResources | JobPlanned | JobEnding
	JobAccounting = JobRequest | JobAllocated | JobSteps | JobEnding | JobPeriod
)

// JobRef is a job reference as accepted by squeue -j, scontrol show job and sacct -j: a job, a
// whole array, an array task, a heterogeneous job component, or a step.
type JobRef struct {
	ID      job.ID     `wire:"1"`
	Task    uint32     `wire:"2"`
	HasTask bool       `wire:"3"` // the reference has the form ID_Task
	Offset  uint32     `wire:"4"`
	HasHet  bool       `wire:"5"` // the reference has the form ID+Offset
	Step    job.StepID `wire:"6"`
	HasStep bool       `wire:"7"`
	SLUID   uint64     `wire:"8"` // used instead of ID if not 0
}

// JobQuery selects job records. A job must match at least one element of every non-empty list.
type JobQuery struct {
	Fields       JobFields `wire:"1"`
	Jobs         []JobRef  `wire:"2"`
	Users        []string  `wire:"3"` // names or numeric UIDs
	NotUser      bool      `wire:"4"` // invert the Users filter
	Names        []string  `wire:"5"`
	Accounts     []string  `wire:"6"`
	Partitions   []string  `wire:"7"`
	QOS          []string  `wire:"8"`
	Reservations []string  `wire:"9"`
	Licenses     []string  `wire:"10"`
	Nodes        []string  `wire:"11"` // matches jobs allocated any of these nodes
	States       uint32    `wire:"12"` // bit mask of 1<<job.State
	Flags        job.Flag  `wire:"13"` // matches jobs with any of these flags
	AnyState     bool      `wire:"14"` // ignore States and Flags
	// A job whose displayed state is a flag, such as COMPLETING, does not match States.
	FlagsMaskState bool `wire:"16"`
}

// JobList is one chunk of the response to a JobQuery or an AcctQuery. The steps of its last record
// may continue in the following chunks (see MoreSteps), so a response that includes steps must be
// decoded into a single JobList, or by DecodeJobs.
type JobList struct {
	Now     job.Time // time of the snapshot; elapsed times are measured up to it
	Cluster string
	Zone    string // the cluster's IANA time zone
	Jobs    []JobRecord
}

// Code implements wire.Message.
func (l *JobList) Code(c *wire.Coder) {
	wire.Int(c, 1, &l.Now)
	c.String(2, &l.Cluster)
	c.String(3, &l.Zone)
	wire.Slice(c, 4, &l.Jobs)
	if !c.Decoding() {
		return
	}
	if len(l.Jobs) > 0 {
		(*MoreSteps)(&l.Jobs[len(l.Jobs)-1].Steps).Code(c)
		return
	}
	var orphans MoreSteps
	orphans.Code(c)
	if len(orphans) > 0 {
		c.Fail("job list has steps but no job")
	}
}

// DecodeJobs decodes the chunks that read yields, and retains. It passes f a few complete jobs at a time, which are valid
// until f returns. Unless it fails, it calls f at least once.
func DecodeJobs(read func(onChunk func([]byte) error) error, f func(*JobList) error) error {
	var list JobList
	err := read(func(chunk []byte) error {
		if err := wire.Decode(chunk, &list); err != nil || len(list.Jobs) < 2 {
			return err
		}
		last := list.Jobs[len(list.Jobs)-1] // the next chunk may hold more of its steps
		complete := list
		complete.Jobs = list.Jobs[:len(list.Jobs)-1]
		err := f(&complete)
		clear(list.Jobs)
		list.Jobs = append(list.Jobs[:0], last)
		return err
	})
	if err != nil {
		return err
	}
	return f(&list)
}

// MoreSteps is appended to an encoded JobList to add steps to the last job sent, which may be in
// an earlier chunk. No job may follow it in the same chunk.
type MoreSteps []job.Step

// Code implements wire.Message.
func (s *MoreSteps) Code(c *wire.Coder) { wire.Slice(c, 5, (*[]job.Step)(s)) }

// RecordsPerChunk returns the maximum number of job records with the given fields in one chunk.
// Records that include the request are large, about 8 kB each as JSON, and clients format one
// chunk at a time.
func RecordsPerChunk(fields JobFields) int {
	if fields&JobRequest != 0 {
		return 64
	}
	return 256
}

// Grow preallocates l.Jobs for a response of the given number of chunks, so that decoding never
// has to move records.
func (l *JobList) Grow(chunks int, fields JobFields) {
	l.Jobs = slices.Grow(l.Jobs, chunks*RecordsPerChunk(fields))
}

// AcctQuery selects finished, running and pending jobs for sacct. With Duplicates, a requeued job
// has one record per attempt.
type AcctQuery struct {
	Filter JobQuery `wire:"1"`
	// From and To select the jobs that existed during [From, To). 0 leaves that end open.
	From       job.Time `wire:"2"`
	To         job.Time `wire:"3"`
	ByState    bool     `wire:"4"` // Filter.States must have applied within the time window
	Duplicates bool     `wire:"5"`
	Groups     []string `wire:"6"`
	MinNodes   uint32   `wire:"7"`
	MaxNodes   uint32   `wire:"8"`
	MinCPUs    uint32   `wire:"9"`
	MaxCPUs    uint32   `wire:"10"`
	WCKeys     []string `wire:"11"`
}

// FindJobsRequest selects among the caller's jobs.
type FindJobsRequest struct {
	Name       string `wire:"1"` // "" selects the latest job that is neither a replica nor from scrontab
	Unfinished bool   `wire:"2"` // omit the jobs that have ended
}

// FoundJobs holds the first matches: running jobs, then other unfinished ones, then the rest, each latest first.
type FoundJobs struct {
	Jobs []FoundJob `wire:"1"`
	// IsTruncated is set if there are more matches, or older jobs that were not searched.
	IsTruncated bool `wire:"2"`
}

// FoundJob is a job, a whole array or a whole heterogeneous job.
type FoundJob struct {
	ID     job.ID    `wire:"1"`
	Name   string    `wire:"2"`
	State  job.State `wire:"3"` // of its most active task or component, or else of one that did not complete
	Submit job.Time  `wire:"4"`
}
