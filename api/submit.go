package api

import (
	"muster/internal/wire"
	"muster/job"
)

// SubmitRequest submits a batch job, a job array, or the components of a heterogeneous job. Script
// and Environment are shared by all components.
type SubmitRequest struct {
	Jobs        []SubmitJob
	Script      []byte // the batch script, unmodified
	Environment []byte // NUL-separated NAME=value
	TestOnly    bool   // only estimate when and where the job would start
	Keep        bool   // MethodAllocate: the allocation outlives the connection
	Immediate   bool   // MethodAllocate: the caller waits at most a second (--immediate)
}

// Code implements wire.Message.
func (r *SubmitRequest) Code(w *wire.Coder) {
	wire.Slice(w, 1, &r.Jobs)
	w.BytesNoCopy(2, &r.Script)
	w.BytesNoCopy(3, &r.Environment)
	w.Bool(4, &r.TestOnly)
	w.Bool(5, &r.Keep)
	w.Bool(6, &r.Immediate)
}

// SubmitJob is one component of a submission. Its times are absolute; the client resolves them in
// the user's time zone. The controller fills in the hashes, owner and priority.
type SubmitJob struct {
	Request     job.Request
	Array       string // --array as given
	Dependency  string // --dependency as given
	Hold        bool
	HasPriority bool
	Priority    uint32
	Requeue     job.TriState // --requeue, --no-requeue or the cluster's default
}

// Code implements wire.Message.
func (j *SubmitJob) Code(w *wire.Coder) {
	wire.Struct(w, 1, &j.Request)
	w.String(2, &j.Array)
	w.String(3, &j.Dependency)
	w.Bool(4, &j.Hold)
	w.Bool(5, &j.HasPriority)
	wire.Uint(w, 6, &j.Priority)
	wire.Uint(w, 7, &j.Requeue)
}

// SubmitReply is the response to a SubmitRequest. Messages are lines for the user's stderr.
type SubmitReply struct {
	Jobs     []job.ID // one for each component
	Messages []string
	Cluster  string
	Test     TestResult // set for a TestOnly request
}

// Code implements wire.Message.
func (r *SubmitReply) Code(w *wire.Coder) {
	wire.Ints(w, 1, &r.Jobs)
	wire.Texts(w, 2, &r.Messages)
	w.String(3, &r.Cluster)
	wire.Struct(w, 4, &r.Test)
}

// TestResult is the estimate of where and when a job would start.
type TestResult struct {
	Job       job.ID
	Start     job.Time
	CPUs      uint32
	Nodes     string // hostlist
	Partition string
}

// Code implements wire.Message.
func (r *TestResult) Code(w *wire.Coder) {
	wire.Uint(w, 1, &r.Job)
	wire.Int(w, 2, &r.Start)
	wire.Uint(w, 3, &r.CPUs)
	w.String(4, &r.Nodes)
	w.String(5, &r.Partition)
}

// CancelRequest cancels or signals jobs for scancel. The other selectors filter Jobs or, if Jobs
// is empty, all jobs.
type CancelRequest struct {
	Jobs         []string // 12, 12_3, 12_[1-3,7], 12+1, 12.0
	Users        []string // names or UIDs
	Names        []string
	Partitions   []string
	Accounts     []string
	QOS          []string
	Reservations []string
	WCKeys       []string
	Nodes        []string
	States       []job.State // pending, running, suspended
	Signal       uint8       // 0 cancels the jobs
	Batch        bool        // signal only the batch shell
	Full         bool        // signal the batch shell and all steps
	List         bool        // only list the matching jobs
	Cron         bool        // include scrontab jobs
}

// Code implements wire.Message.
func (r *CancelRequest) Code(w *wire.Coder) {
	wire.Texts(w, 1, &r.Jobs)
	wire.Texts(w, 2, &r.Users)
	wire.Texts(w, 3, &r.Names)
	wire.Texts(w, 4, &r.Partitions)
	wire.Texts(w, 5, &r.Accounts)
	wire.Texts(w, 6, &r.QOS)
	wire.Texts(w, 7, &r.Reservations)
	wire.Texts(w, 8, &r.WCKeys)
	wire.Texts(w, 9, &r.Nodes)
	wire.Ints(w, 10, &r.States)
	wire.Uint(w, 11, &r.Signal)
	w.Bool(12, &r.Batch)
	w.Bool(13, &r.Full)
	w.Bool(14, &r.List)
	w.Bool(15, &r.Cron)
}

// CancelReply holds the outcome for each selected job.
type CancelReply struct{ Jobs []CancelResult }

// Code implements wire.Message.
func (r *CancelReply) Code(w *wire.Coder) { wire.Slice(w, 1, &r.Jobs) }

// CancelResult is the outcome for one selected job. Failure is Slurm's error text, or "" if the
// job was canceled or signaled.
type CancelResult struct {
	Job       string // as scancel prints it: 12, 12_3, 12_[1-3]
	Name      string
	Partition string
	Failure   string
	Finished  bool // the job had already ended
	Known     bool // the job exists
	Step      bool // the target is a step of the job
}

// Code implements wire.Message.
func (r *CancelResult) Code(w *wire.Coder) {
	w.String(1, &r.Job)
	w.String(2, &r.Name)
	w.String(3, &r.Partition)
	w.String(4, &r.Failure)
	w.Bool(5, &r.Finished)
	w.Bool(6, &r.Known)
	w.Bool(7, &r.Step)
}

// UpdateRequest is an scontrol update, create or delete command for a job, node, partition or
// reservation. Pairs holds the arguments as typed, except that the client has converted times to
// Unix seconds.
type UpdateRequest struct {
	Action string // update, create, delete
	Pairs  []Pair
}

// Code implements wire.Message.
func (r *UpdateRequest) Code(w *wire.Coder) {
	w.String(1, &r.Action)
	wire.Slice(w, 2, &r.Pairs)
}

// Pair is one Name=Value argument. Op is "", "+" or "-" for =, += and -=.
type Pair struct{ Name, Op, Value string }

// Code implements wire.Message.
func (p *Pair) Code(w *wire.Coder) {
	w.String(1, &p.Name)
	w.String(2, &p.Op)
	w.String(3, &p.Value)
}

// ControlRequest applies an scontrol command to jobs: hold, uhold, release, requeue, requeuehold,
// suspend, resume or top.
type ControlRequest struct {
	Verb    string
	Jobs    []string
	Special bool   // requeuehold State=SpecialExit
	Text    string // message for notify
	// Incomplete makes requeue and requeuehold skip jobs that are not running.
	Incomplete bool
}

// Code implements wire.Message.
func (r *ControlRequest) Code(w *wire.Coder) {
	w.String(1, &r.Verb)
	wire.Texts(w, 2, &r.Jobs)
	w.Bool(3, &r.Special)
	w.String(4, &r.Text)
	w.Bool(5, &r.Incomplete)
}

// ChangeReply is the outcome of a write. The write fully succeeded if Failures is empty.
type ChangeReply struct {
	Failures []Failure
	Output   string // a line for stdout
}

// Code implements wire.Message.
func (r *ChangeReply) Code(w *wire.Coder) {
	wire.Slice(w, 1, &r.Failures)
	w.String(2, &r.Output)
}

// Failure names a target that could not be changed, with Slurm's error text.
type Failure struct {
	Target, Text string
	// PerTask marks a target in a job array, for which Slurm reports each task separately.
	PerTask bool
	// UsageError marks a nonsensical request, which scontrol reports as its own error.
	UsageError bool
}

// Code implements wire.Message.
func (f *Failure) Code(w *wire.Coder) {
	w.String(1, &f.Target)
	w.String(2, &f.Text)
	w.Bool(3, &f.PerTask)
	w.Bool(4, &f.UsageError)
}

// WaitRequest blocks until a job, array or heterogeneous job ends. With Start it returns as soon
// as the job is running or has ended; with Steps, once none of its steps is running.
type WaitRequest struct {
	Job     job.ID
	Start   bool
	Steps   bool
	Notices bool // also stream messages for the job's user as they arrive
}

// Code implements wire.Message.
func (r *WaitRequest) Code(w *wire.Coder) {
	wire.Uint(w, 1, &r.Job)
	w.Bool(2, &r.Start)
	w.Bool(3, &r.Notices)
	w.Bool(4, &r.Steps)
}

// WaitReply holds the highest exit code of all tasks. Signal is set if the script was killed.
type WaitReply struct {
	Exit   uint32
	Signal uint8
	Known  bool // false if there is no such job
	State  job.State
	// Notice is a message for the job's user. A reply that carries one is followed by another
	// reply.
	Notice string
}

// Code implements wire.Message.
func (r *WaitReply) Code(w *wire.Coder) {
	wire.Uint(w, 1, &r.Exit)
	wire.Uint(w, 2, &r.Signal)
	w.Bool(3, &r.Known)
	wire.Uint(w, 4, &r.State)
	w.String(5, &r.Notice)
}
