package api

import (
	"muster/internal/taskset"
	"muster/job"
)

// SubmitRequest submits a batch job, a job array, or the components of a heterogeneous job. Script
// and Environment are shared by all components.
type SubmitRequest struct {
	Jobs        []SubmitJob `wire:"1"`
	Script      []byte      `wire:"2,nocopy"` // the batch script, unmodified
	Environment []byte      `wire:"3,nocopy"` // NUL-separated NAME=value
	TestOnly    bool        `wire:"4"`        // only estimate when and where the job would start
	Keep        bool        `wire:"5"`        // MethodAllocate: the allocation outlives the connection
	Immediate   bool        `wire:"6"`        // MethodAllocate: the caller waits at most a second (--immediate)
	// Fingerprint stands for the content of a submission whose request ID a user has chosen. A request that repeats the ID
	// with another fingerprint is rejected, instead of being answered with the first job.
	Fingerprint []byte `wire:"7"`
	// A job that could never start is queued with a warning, unless these refuse it: the first because of its request, and the
	// second because of a dependency.
	RefuseImpossible bool `wire:"380,since=2"`
	RefuseBlocked    bool `wire:"381,since=2"`
	// RefuseRepeated refuses a job with Invocation.RerunOf if all its tasks have another rerun that has not failed. The client
	// cannot decide that, because the other rerun may be an earlier try of the same request.
	RefuseRepeated bool `wire:"382,since=2"`
	// From is the job with --checkpoint-signal in which sbatch runs, or 0.
	From job.ID `wire:"370,since=2"`
}

// SubmitJob is one component of a submission. Its times are absolute; the client resolves them in
// the user's time zone. The controller fills in the hashes, owner and priority.
type SubmitJob struct {
	Request     job.Request  `wire:"1"`
	Array       string       `wire:"2"` // --array as given
	Dependency  string       `wire:"3"` // --dependency as given
	Hold        bool         `wire:"4"`
	HasPriority bool         `wire:"5"`
	Priority    uint32       `wire:"6"`
	Requeue     job.TriState `wire:"7"` // --requeue, --no-requeue or the cluster's default
	// Bounds, if set, replaces the bounds that follow from Array. Tasks that run again must see those of
	// their original array, because scripts divide their work by them.
	Bounds *job.ArrayBounds `wire:"170"`
}

// OriginalRequest asks how a job was submitted.
type OriginalRequest struct {
	Job JobRef `wire:"1"`
	// ForRerun also asks for the environment and the outcome of an array's tasks, which only the owner gets.
	ForRerun bool `wire:"2"`
	// IsPlanned leaves out the RerunTerms that depend on other jobs. A ResumePlan has settled those for all its jobs at once.
	IsPlanned bool `wire:"380,since=2"`
}

// Original describes the submission of a job, an array or a whole heterogeneous job.
type Original struct {
	Job     string       `wire:"1"` // 12 or 12_3
	Request *job.Request `wire:"2"` // of the first component, with any later updates
	IsOwn   bool         `wire:"3"` // the caller owns the job
	// WasUpdated is set if the job was changed after its submission.
	WasUpdated bool `wire:"4"`

	Script      []byte `wire:"5"` // empty if the job had none, or it is no longer stored
	Environment []byte `wire:"6"`
	// LacksEnvironment is set if the environment is no longer stored.
	LacksEnvironment bool `wire:"7"`

	Array job.Array `wire:"8"` // Task is job.NoTask for a whole array, and Pending is nil
	// Failed holds the array's tasks that have failed, and Unfinished counts those that may yet fail.
	Failed     *taskset.Set `wire:"9"`
	Unfinished uint32       `wire:"10"`
	Tasks      *taskset.Set `wire:"11"` // all tasks of the array

	// SilentNodes is a host list of the nodes that do not respond, and on which the job may still be running although it has ended.
	// For an array, SilentTasks holds the tasks concerned.
	SilentNodes string       `wire:"12,since=2"`
	SilentTasks *taskset.Set `wire:"13,since=2"`

	Terms *RerunTerms `wire:"380,since=2"` // set with the environment, except by the controllers of release 0.1
}

// SubmitReply is the response to a SubmitRequest. Messages are lines for the user's stderr.
type SubmitReply struct {
	Jobs     []job.ID   `wire:"1"` // one for each component
	Messages []string   `wire:"2"`
	Cluster  string     `wire:"3"`
	Test     TestResult `wire:"4"` // set for a TestOnly request
	// Submitted identifies Jobs[0] for Client.Follow. It is zero if that job has been purged already.
	Submitted JobIdentity `wire:"5"`
	// InteractiveStepOptions holds the arguments, in shell syntax, of the srun that salloc runs if
	// it has no command. If it is empty, salloc runs a local shell.
	InteractiveStepOptions string `wire:"90"`
}

// TestResult is the estimate of where and when a job would start.
type TestResult struct {
	Job       job.ID   `wire:"1"`
	Start     job.Time `wire:"2"`
	CPUs      uint32   `wire:"3"`
	Nodes     string   `wire:"4"` // hostlist
	Partition string   `wire:"5"`
}

// CancelRequest cancels or signals jobs for scancel. The other selectors filter Jobs or, if Jobs
// is empty, all jobs.
type CancelRequest struct {
	Jobs         []string    `wire:"1"` // 12, 12_3, 12_[1-3,7], 12+1, 12.0
	Users        []string    `wire:"2"` // names or UIDs
	Names        []string    `wire:"3"`
	Partitions   []string    `wire:"4"`
	Accounts     []string    `wire:"5"`
	QOS          []string    `wire:"6"`
	Reservations []string    `wire:"7"`
	WCKeys       []string    `wire:"8"`
	Nodes        []string    `wire:"9"`
	States       []job.State `wire:"10"` // pending, running, suspended
	Signal       uint8       `wire:"11"` // 0 cancels the jobs
	Batch        bool        `wire:"12"` // signal only the batch shell
	Full         bool        `wire:"13"` // signal the batch shell and all steps
	List         bool        `wire:"14"` // only list the matching jobs
	Cron         bool        `wire:"15"` // include scrontab jobs
}

// MaxJobsInRequest is the number of jobs that one request may name. The commands divide a longer list.
const MaxJobsInRequest = 10_000

// JobsInPart is the number of jobs for which a command requests a change other than canceling at once. It is small enough
// for the command to show progress, and to say where it has stopped.
const JobsInPart = 1000

// CancelReply holds the outcome for each selected job.
type CancelReply struct {
	Jobs []CancelResult `wire:"1"`
}

// CancelResult is the outcome for one selected job. Failure is Slurm's error text, or "" if the
// job was canceled or signaled.
type CancelResult struct {
	Job       string `wire:"1"` // as scancel prints it: 12, 12_3, 12_[1-3]
	Name      string `wire:"2"`
	Partition string `wire:"3"`
	Failure   string `wire:"4"`
	Finished  bool   `wire:"5"` // the job had already ended
	Known     bool   `wire:"6"` // the job exists
	Step      bool   `wire:"7"` // the target is a step of the job
	Errno     Code   `wire:"8"` // of Failure; 0 if Slurm has no number for it
}

// Fail records why the job was not canceled or signaled.
func (r *CancelResult) Fail(err error) {
	r.Errno = CodeOf(err)
	r.Failure = err.Error()
}

// UpdateRequest is an scontrol update, create or delete command for a job, node, partition or
// reservation. Pairs holds the arguments as typed, except that the client has converted times to
// Unix seconds.
type UpdateRequest struct {
	Action string `wire:"1"` // update, create, delete
	Pairs  []Pair `wire:"2"`
}

// Pair is one Name=Value argument. Op is "", "+" or "-" for =, += and -=.
type Pair struct {
	Name  string `wire:"1"`
	Op    string `wire:"2"`
	Value string `wire:"3"`
}

// ControlRequest applies an scontrol command to jobs: hold, uhold, release, requeue, requeuehold,
// suspend, resume or top.
type ControlRequest struct {
	Verb    string   `wire:"1"`
	Jobs    []string `wire:"2"`
	Special bool     `wire:"3"` // requeuehold State=SpecialExit
	Text    string   `wire:"4"` // message for notify
	// Incomplete makes requeue and requeuehold skip jobs that are not running.
	Incomplete bool `wire:"5"`
}

// ChangeReply is the outcome of a write. The write fully succeeded if Failures is empty.
type ChangeReply struct {
	Failures []Failure `wire:"1"`
	Output   string    `wire:"2"`   // a line for stdout
	Messages []string  `wire:"250"` // lines for stderr, from the job submit script
}

// Failure names a target that could not be changed, with Slurm's error text.
type Failure struct {
	Target string `wire:"1"`
	Text   string `wire:"2"`
	// PerTask marks a target in a job array, for which Slurm reports each task separately.
	PerTask bool `wire:"3"`
	// UsageError marks a nonsensical request, which scontrol reports as its own error.
	UsageError bool `wire:"4"`
	Errno      Code `wire:"5"` // 0 if Slurm has no number for Text
	// Succeeded marks the tasks of an array that were changed, which Slurm lists with the others.
	Succeeded bool `wire:"6"`
}

// Err returns the failure as an ErrInvalid error.
func (f *Failure) Err() *Error { return &Error{Kind: ErrInvalid, Errno: f.Errno, Text: f.Text} }

// WaitRequest blocks until a job, array or heterogeneous job ends. With Start it returns as soon
// as the job is running or has ended; with Steps, once none of its steps is running.
type WaitRequest struct {
	Job     job.ID `wire:"1"`
	Start   bool   `wire:"2"`
	Steps   bool   `wire:"4"`
	Notices bool   `wire:"3"` // also stream messages for the job's user as they arrive
	// SeenNotice is the latest WaitReply.NoticeNumber that the caller has. A later notice is sent even if it precedes the call.
	SeenNotice uint32 `wire:"5"`
	// Failures, if set, makes the call wait for node failures in a step instead.
	Failures *FailureWatch `wire:"85"`
}

// FailureWatch waits until more than Known nodes of a running step have failed. The reply has
// FailedNodes and the job's State.
type FailureWatch struct {
	Attempt uint32     `wire:"1"`
	Step    job.StepID `wire:"2"`
	Known   uint32     `wire:"3"`
	// AsksIfEnding asks for an immediate reply that says whether the step is ending.
	AsksIfEnding bool `wire:"4"`
}

// WaitReply holds the highest exit code of all tasks. Signal is set if the script was killed.
type WaitReply struct {
	Exit   uint32    `wire:"1"`
	Signal uint8     `wire:"2"`
	Known  bool      `wire:"3"` // false if there is no such job
	State  job.State `wire:"4"`
	// Notice is a message for the job's user. A reply that carries one is followed by another
	// reply.
	Notice      string   `wire:"5"`
	FailedNodes []string `wire:"85"` // see FailureWatch
	// IsStepEnding means that the step has ended, was canceled or has reached its time limit; see FailureWatch.
	IsStepEnding bool `wire:"6"`
	// NoticeNumber is the sequence number, from 1, of a Notice that was sent with scontrol notify. It is 0 otherwise.
	NoticeNumber uint32 `wire:"7"`
}
