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
	JobRequest   JobFields = 1 << iota // Request, Deps, SchedEval
	JobAllocated                       // Alloc
	JobSteps                           // Steps
	JobResources                       // Requested and Used
	JobPlanned                         // SchedNodes and the planned start
	JobEnding                          // End
	JobRanked                          // Ranks; not included in JobAll
	JobAll       = JobRequest | JobAllocated | JobSteps | JobResources | JobPlanned | JobEnding
)

// JobRef is a job reference as accepted by squeue -j, scontrol show job and sacct -j: a job, a
// whole array, an array task, a heterogeneous job component, or a step.
type JobRef struct {
	ID      job.ID
	Task    uint32
	HasTask bool // the reference has the form ID_Task
	Offset  uint32
	HasHet  bool // the reference has the form ID+Offset
	Step    job.StepID
	HasStep bool
	SLUID   uint64 // used instead of ID if not 0
}

// Code implements wire.Message.
func (r *JobRef) Code(w *wire.Coder) {
	wire.Uint(w, 1, &r.ID)
	wire.Uint(w, 2, &r.Task)
	w.Bool(3, &r.HasTask)
	wire.Uint(w, 4, &r.Offset)
	w.Bool(5, &r.HasHet)
	wire.Uint(w, 6, &r.Step)
	w.Bool(7, &r.HasStep)
	w.Uint64(8, &r.SLUID)
}

// JobQuery selects job records. A job must match at least one element of every non-empty list.
type JobQuery struct {
	Fields       JobFields
	Jobs         []JobRef
	Users        []string // names or numeric UIDs
	NotUser      bool     // invert the Users filter
	Names        []string
	Accounts     []string
	Partitions   []string
	QOS          []string
	Reservations []string
	Licenses     []string
	Nodes        []string // matches jobs allocated any of these nodes
	States       uint32   // bit mask of 1<<job.State
	Flags        job.Flag // matches jobs with any of these flags
	AnyState     bool     // ignore States and Flags
	OnlyState    bool     // only job IDs and states are needed
	// A job whose displayed state is a flag, such as COMPLETING, does not match States.
	FlagsMaskState bool
}

// Code implements wire.Message.
func (q *JobQuery) Code(w *wire.Coder) {
	wire.Uint(w, 1, &q.Fields)
	wire.Slice(w, 2, &q.Jobs)
	wire.Texts(w, 3, &q.Users)
	w.Bool(4, &q.NotUser)
	wire.Texts(w, 5, &q.Names)
	wire.Texts(w, 6, &q.Accounts)
	wire.Texts(w, 7, &q.Partitions)
	wire.Texts(w, 8, &q.QOS)
	wire.Texts(w, 9, &q.Reservations)
	wire.Texts(w, 10, &q.Licenses)
	wire.Texts(w, 11, &q.Nodes)
	wire.Uint(w, 12, &q.States)
	wire.Uint(w, 13, &q.Flags)
	w.Bool(14, &q.AnyState)
	w.Bool(15, &q.OnlyState)
	w.Bool(16, &q.FlagsMaskState)
}

// JobList is one chunk of the response to a JobQuery or an AcctQuery.
type JobList struct {
	Now     job.Time // time of the snapshot; elapsed times are measured up to it
	Cluster string
	Zone    string // the cluster's IANA time zone
	Jobs    []JobRecord
}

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

// InvalidNode is the prefix of the error text for a query that names an unknown node.
const InvalidNode = "Invalid node name "

// Code implements wire.Message.
func (l *JobList) Code(w *wire.Coder) {
	wire.Int(w, 1, &l.Now)
	w.String(2, &l.Cluster)
	w.String(3, &l.Zone)
	wire.Slice(w, 4, &l.Jobs)
}

// AcctQuery selects finished, running and pending jobs for sacct. With Duplicates, a requeued job
// has one record per attempt.
type AcctQuery struct {
	Filter     JobQuery
	From, To   job.Time // jobs that existed during [From, To); 0 leaves an end open
	ByState    bool     // Filter.States must have applied within the time window
	Duplicates bool
	Groups     []string
	MinNodes   uint32
	MaxNodes   uint32
	MinCPUs    uint32
	MaxCPUs    uint32
	WCKeys     []string
}

// Code implements wire.Message.
func (q *AcctQuery) Code(w *wire.Coder) {
	wire.Struct(w, 1, &q.Filter)
	wire.Int(w, 2, &q.From)
	wire.Int(w, 3, &q.To)
	w.Bool(4, &q.ByState)
	w.Bool(5, &q.Duplicates)
	wire.Texts(w, 6, &q.Groups)
	wire.Uint(w, 7, &q.MinNodes)
	wire.Uint(w, 8, &q.MaxNodes)
	wire.Uint(w, 9, &q.MinCPUs)
	wire.Uint(w, 10, &q.MaxCPUs)
	wire.Texts(w, 11, &q.WCKeys)
}
