package api

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/internal/bitset"
	"muster/internal/provenance"
	"muster/internal/wire"
	"muster/job"
)

// ReadyRequest blocks until a job has started or ended.
type ReadyRequest struct {
	Job job.ID `wire:"1"`
}

// ReadyReply holds the state of a job that is no longer pending. Detail explains why it
// ended, if it has.
type ReadyReply struct {
	Known  bool      `wire:"1"`
	State  job.State `wire:"2"`
	Detail string    `wire:"5"`
	// ShortShare is set if the job, or one of its components, has started with a short share.
	ShortShare *job.ShortShare `wire:"6,since=2"`
}

// CompleteRequest releases an allocation and records the exit status of the command that used it.
type CompleteRequest struct {
	Job      job.ID `wire:"1"`
	ExitCode uint32 `wire:"2"`
	Signal   uint8  `wire:"3"`
}

// StepRequest creates a step in a running job. Zero fields default to the job's values.
type StepRequest struct {
	Job          job.ID          `wire:"1"`
	Name         string          `wire:"2"`
	Tasks        uint32          `wire:"3"`
	MinNodes     uint32          `wire:"4"`
	MaxNodes     uint32          `wire:"5"`
	CPUsPerTask  uint32          `wire:"6"`
	TasksPerNode uint32          `wire:"7"`
	Nodes        []string        `wire:"8"` // restricts the step to these of the job's nodes
	Exclude      []string        `wire:"9"`
	Relative     int32           `wire:"10"` // index of the first node (--relative); -1 if not given
	Memory       job.Memory      `wire:"11"`
	GRES         job.GRESRequest `wire:"12"`
	Dist         string          `wire:"13"`
	Exact        bool            `wire:"14"` // allocate only the CPUs that the tasks need
	Overlap      bool            `wire:"15"` // share resources with other steps
	Overcommit   bool            `wire:"16"`
	Immediate    bool            `wire:"17"` // fail instead of waiting for resources
	Hidden       bool            `wire:"18"` // an unrecorded step that runs CopyProgram (sbcast)
	Attach       bool            `wire:"19"` // create no step; attach to the output of Step
	Step         job.StepID      `wire:"20"`
	HasStepID    bool            `wire:"21"` // use Step as the ID, which earlier components already have
	FillCPUs     bool            `wire:"22"` // without Tasks, run as many tasks as the nodes' CPUs allow; see OwnJob
	NoGRES       bool            `wire:"23"` // --gres=none: use none of the job's GRES
	Limit        job.Minutes     `wire:"24"`
	Host         string          `wire:"25"` // host on which srun runs
	PID          uint32          `wire:"26"`
	CommandLine  string          `wire:"27"`  // the command line as typed
	Container    string          `wire:"152"` // image or bundle, for display
	Constraint   string          `wire:"28"`  // required node features
	// ThreadsPerCore is how many threads of a core the tasks may use, and TasksPerCore how many tasks may share one.
	// 0 takes the job's value; see job.TaskSize.
	ThreadsPerCore uint16 `wire:"35"`
	TasksPerCore   uint16 `wire:"36"`
	// --ntasks-per-gpu: minimum tasks for each of the step's GPUs.
	TasksPerGPU uint16        `wire:"32"`
	Stdin       string        `wire:"29"` // file name patterns for the tasks' I/O; "" uses srun's
	Stdout      string        `wire:"30"`
	Stderr      string        `wire:"31"`
	Files       job.StepFiles `wire:"171"`
	GPUsFromEnv bool          `wire:"33"` // Gres.PerJob came from the environment, not the command line
	Ports       int32         `wire:"34"` // number of ports to reserve, or PortsByTasks
	Interactive bool          `wire:"90"` // create job.InteractiveStep, which holds no resources
	// Queue stores a step that has to wait as pending, and returns a grant without nodes.
	Queue bool `wire:"85"`
	// Dequeue starts the pending step Step instead of creating one.
	Dequeue bool `wire:"86"`
	// OwnJob is set if srun created the job for this step. The step then takes its GRES counts and its CPUs per GPU from
	// the job, and FillCPUs fills only whole nodes.
	OwnJob bool `wire:"80"`
	// AllGRES gives the step all of the job's GRES on its nodes (--external-launcher).
	AllGRES bool `wire:"81"`
	// AutoResume selects whether srun launches the step again after a node failure. The default is yes
	// only in a job that was submitted with --on-node-fail=restart-step.
	AutoResume job.TriState `wire:"120"`
	// Previous is the layout of the interrupted step that this step resumes, in rank order, or empty. The
	// step waits until the job has recovered, and keeps that layout as far as possible.
	Previous []NodeTaskCount `wire:"121"`
	// Interrupted is the ID of that step. It is valid only with Previous.
	Interrupted job.StepID `wire:"123"`
	// TasksFromEnv is set if Tasks came from the environment, which may predate a node failure.
	TasksFromEnv bool `wire:"122"`
}

// NodeTaskCount is the number of tasks that a step has on a node.
type NodeTaskCount struct {
	Node  string `wire:"1"`
	Tasks uint32 `wire:"2"`
}

// DiagnoseStepRequest asks whether a node is the reason that tasks of a step with auto-resume have
// failed. If so, the job begins to recover. The step may be running or have ended.
type DiagnoseStepRequest struct {
	Job     job.ID     `wire:"1"`
	Attempt uint32     `wire:"2"`
	Step    job.StepID `wire:"3"`
	// Generation is GrantJob.Generation of the step's grant.
	Generation uint32 `wire:"4"`
	AgeMS      uint32 `wire:"5"` // time since the tasks failed
}

// DiagnoseStepReply names the nodes that interrupted a step. It is empty if the step must not be
// launched again: its nodes are healthy, it was canceled, or its attempt is ending.
type DiagnoseStepReply struct {
	FailedNodes []string `wire:"1"`
}

// RecordBroadcastRequest reports a completed sbcast, or a step whose nodes have received what they had missed.
type RecordBroadcastRequest struct {
	Job      job.ID         `wire:"1"`
	Sent     *job.Broadcast `wire:"2"`
	CaughtUp job.StepID     `wire:"3"` // used if Sent is nil
}

// Programs with which hidden steps copy a named container between nodes. Their argument is its name.
const (
	FindContainerProgram   = "find-container"   // prints the node's name if it has the container
	ExportContainerProgram = "export-container" // writes the container to standard output
	ImportContainerProgram = "import-container" // creates it from standard input, unless it exists
)

// CopyProgram is the program with which a hidden step receives a file. It is built into the nodes, and writes
// its standard input to a file. Its arguments are:
//  1. the destination
//  2. "force" to replace an existing file, or "create" to also create its directory
//  3. the file mode in octal
//  4. the modification time in Unix seconds, or empty
//  5. the file name to use if the destination is a directory
//  6. if not empty, the node name is appended to the destination
//  7. if set, the name of a library of the program copied before, or "/" to create their directory
const CopyProgram = "sbcast"

// NewCopyRequest returns the request for a hidden step with one task on each of the given nodes,
// or on all nodes of the job if there are none.
func NewCopyRequest(id job.ID, nodes []string) *StepRequest {
	return &StepRequest{Job: id, Name: CopyProgram, TasksPerNode: 1, Nodes: nodes, Relative: -1, Overlap: true, Hidden: true}
}

// TaskEnvironmentVariable makes srun read its tasks' environment from file descriptor 3, as NUL-separated
// entries. muster ssh passes a job's variables that way, so that they affect no program on the caller's host.
const TaskEnvironmentVariable = "MUSTER_SRUN_TASK_ENVIRONMENT"

// PortsByTasks is the value of StepRequest.Ports for --resv-ports without a count. It reserves one
// port more than the largest number of tasks on a node.
const PortsByTasks = -1

// StepLimitRequest changes the time limit of a running step or, with All, of every step of the
// job.
type StepLimitRequest struct {
	Job    job.ID      `wire:"1"`
	Step   job.StepID  `wire:"2"`
	All    bool        `wire:"3"`
	Limit  job.Minutes `wire:"4"`
	Change string      `wire:"5"` // "+" or "-" to adjust the limit by Limit; "" to set it
}

// StepReply authorizes the launch of a step. Grant holds an encoded Grant, exactly as a controller
// signed it.
type StepReply struct {
	Grant       []byte `wire:"1"`
	Signature   []byte `wire:"2"`
	Certificate []byte `wire:"3"`
}

// Secret returns the end of the signature in hexadecimal. It cannot be guessed and is known only
// to users who may launch the step.
func (r *StepReply) Secret() string {
	return fmt.Sprintf("%x", r.Signature[max(0, len(r.Signature)-16):])
}

// Fingerprint identifies the signed grant, as text that is safe in a file name. A host that has verified a grant keeps
// its fingerprint, so that the step can be resumed when the signer's certificate is no longer valid.
func (r *StepReply) Fingerprint() string {
	return fmt.Sprintf("%x", sha256.Sum256(wire.Encode(nil, r)))
}

// GrantLifetime is how long a grant remains valid for launching tasks. It is long enough to tolerate clock skew.
const GrantLifetime = 10 * time.Minute

// Grant is the credential for a step: it states which user may run how many tasks of which job on
// which nodes. Nodes accept it because a controller has signed it.
type Grant struct {
	Cluster  string     `wire:"1"`
	Job      job.ID     `wire:"2"`
	Attempt  uint32     `wire:"3"`
	Step     job.StepID `wire:"4"`
	UID      uint32     `wire:"5"`
	Expires  job.Time   `wire:"6"` // deadline for launching with this grant
	Tasks    uint32     `wire:"7"` // total over all nodes
	Nodes    GrantNodes `wire:"8"`
	Hidden   bool       `wire:"9"`
	Attach   bool       `wire:"10"` // permits only attaching to the step's input and output
	GPUBind  string     `wire:"11"` // --gpu-bind; "" binds according to GrantNode.PerTask
	KillWait uint32     `wire:"12"` // seconds between SIGTERM and SIGKILL
	Prolog   string     `wire:"13"` // site program that srun runs before the step; "" for none
	Epilog   string     `wire:"14"` // site program that srun runs after the step; "" for none
	MPI      string     `wire:"15"` // default for --mpi; "" for none
	Ports    job.Ports  `wire:"16"` // reserved for the step
	JobInfo  GrantJob   `wire:"80"`
	// Task is the size of the step's tasks, by which the nodes bind them.
	Task job.TaskSize `wire:"19"`
	// Holder is the host that requested the grant, and the only one that may use it. Each node of the step gets a copy,
	// with which it could otherwise run anything as the user on the others.
	Holder job.Credential `wire:"17"`
	// History is the End.History under which Job and Step are valid.
	History uint64 `wire:"18"`

	// Defaults for --kill-on-bad-exit, --wait (in seconds) and --oom-kill-step.
	KillOnBadExit bool `wire:"85"`
	// PropagateExcept lists the resource limits that srun does not propagate, unless it has --propagate.
	PropagateExcept []string `wire:"301,since=2"`
	WaitTime        uint32   `wire:"86"`
	OOMKillStep     bool     `wire:"87"`

	// ReportsEarlyExit is set if the controllers accept StepEndRequest.EarlyExit.
	ReportsEarlyExit bool `wire:"350,since=2"`

	// OnNodeFail is job.NodeFailRestartStep if srun launches the step again after a node failure,
	// job.NodeFailContinue if the step keeps running, and otherwise job.NodeFailDefault.
	OnNodeFail job.NodeFailAction `wire:"120"`

	// These are set only after a recovery in place.
	Broadcasts []job.Broadcast `wire:"75"` // see job.Allocation; those of other hosts have no Source
	Survivor   string          `wire:"76"` // a working node that is not a replacement, or ""
}

// GrantJob describes a job at the time when one of its steps is created, for the environment of the
// step's tasks.
type GrantJob struct {
	SLUID     uint64   `wire:"1"`
	GID       uint32   `wire:"2"`
	User      string   `wire:"3"`
	Group     string   `wire:"4"`
	Partition string   `wire:"5"`
	Account   string   `wire:"6"`
	QOS       string   `wire:"7"`
	Licenses  string   `wire:"8"`
	Start     job.Time `wire:"9"`
	End       job.Time `wire:"10"` // 0 if the job has no time limit

	Generation uint32 `wire:"120"` // see job.Allocation
	// NodeVariables holds the NAME=value entries that list and count the job's nodes. It is empty unless
	// a recovery has made the inherited values obsolete.
	NodeVariables []string `wire:"121"`

	// Submission is nil before cluster version 2, whose rules for output files and --chdir it turns on.
	Submission *provenance.Submission `wire:"11,since=2"`
	Append     job.TriState           `wire:"12,since=2"` // the site's default for --open-mode
}

// GrantNode is one node's share of a step.
type GrantNode struct {
	Name      string          `wire:"1"`
	Address   string          `wire:"2"` // host:port of the node's noded
	Tasks     []uint32        `wire:"3"` // ranks
	CPUs      uint32          `wire:"4"`
	MemoryMB  uint64          `wire:"5"`
	Devices   []job.GRESShare `wire:"6"`
	PerTask   []job.GRESShare `wire:"7"`  // GRES for each task; empty gives every task all of Devices
	Cores     *bitset.Set     `wire:"8"`  // cores on the node; nil means the job's cores
	Preferred []string        `wire:"9"`  // host:port pairs from cluster.toml, tried before Address
	X11       bool            `wire:"90"` // the job's --x11 selects this node

	IsReplacement    bool   `wire:"75"` // the node has taken over a rank during this attempt
	MissedBroadcasts uint64 `wire:"76"` // see job.Share
}

// Route returns all of the node's addresses, comma-separated, in order of preference.
func (n *GrantNode) Route() string {
	return strings.Join(append(slices.Clip(n.Preferred), n.Address), ",")
}

// StepEndRequest reports how a step ended.
type StepEndRequest struct {
	Job      job.ID           `wire:"1"`
	Attempt  uint32           `wire:"2"`
	Step     job.StepID       `wire:"3"`
	ExitCode uint32           `wire:"4"`
	Signal   uint8            `wire:"5"`
	Usage    job.Usage        `wire:"6"`
	Ranges   []job.UsageRange `wire:"7"` // ranges of task usage; Node is an index into Grant.Nodes
	// SucceededOn holds the indexes into Grant.Nodes of the nodes on which all tasks exited with status 0.
	SucceededOn []uint32 `wire:"9"`
	// Failure is the first failure among the tasks, or nil.
	Failure *job.Failure `wire:"185"`
	// EarlyExit may be set only with Grant.ReportsEarlyExit.
	EarlyExit *job.EarlyExit `wire:"350,since=2"`
}

// StepEndReply names the nodes of the step that failed while it ran.
type StepEndReply struct {
	FailedNodes []string `wire:"1"`
}

// Add merges one task's exit status and usage into r. node is an index into Grant.Nodes.
func (r *StepEndRequest) Add(node uint32, e *TaskExit) {
	r.Ranges = job.AddTaskUsage(r.Ranges, node, e.Task, &e.Usage)
	u := &e.Usage
	sum := &r.Usage
	sum.UserUS += u.UserUS
	sum.SystemUS += u.SystemUS
	sum.MaxRSSKB = max(sum.MaxRSSKB, u.MaxRSSKB)
	sum.MaxVMKB = max(sum.MaxVMKB, u.MaxVMKB)
	sum.MaxPages = max(sum.MaxPages, u.MaxPages)
	sum.ReadKB = max(sum.ReadKB, u.ReadKB)
	sum.WrittenKB = max(sum.WrittenKB, u.WrittenKB)
	sum.GPU.UpdatePeaks(u.GPU)
	r.ExitCode = max(r.ExitCode, e.Status)
	r.Signal = max(r.Signal, e.Signal)
}
