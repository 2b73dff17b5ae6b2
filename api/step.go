package api

import (
	"crypto/sha256"
	"fmt"
	"math"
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

// StepStart launches the tasks that a Grant authorizes.
type StepStart struct {
	StepReply  `wire:"inline"`
	Programs   []Program    `wire:"4"`
	Env        []byte       `wire:"5"` // NUL-separated NAME=value; nodes add the per-task variables
	Dir        string       `wire:"6"`
	Umask      uint32       `wire:"7"`
	Limits     []job.Rlimit `wire:"8"`
	Stdin      string       `wire:"9"`  // file name pattern, opened on each node; "" reads from srun
	Stdout     string       `wire:"10"` // file name pattern; "" forwards to srun
	Stderr     string       `wire:"11"` // file name pattern; "" follows Stdout
	Append     bool         `wire:"12"` // append to output files instead of truncating them
	StdinRank  int32        `wire:"13"` // rank that receives srun's input, or StdinAll or StdinNone
	JobName    string       `wire:"14"` // for file name patterns
	ArrayJob   job.ID       `wire:"15"`
	ArrayTask  uint32       `wire:"16"`
	Terminal   bool         `wire:"17"` // run task 0 in a pseudo terminal
	Rows       uint16       `wire:"18"`
	Columns    uint16       `wire:"19"`
	TaskOffset uint32       `wire:"20"` // tasks in the earlier components of a heterogeneous step
	TotalTasks uint32       `wire:"21"` // tasks in all components; 0 if the step has only one

	NodeOffset uint32 `wire:"22"` // nodes in the earlier components
	TotalNodes uint32 `wire:"23"` // nodes in all components
	Leader     job.ID `wire:"24"` // job ID shown to the tasks; 0 for the job's own

	CPUBind string `wire:"25"` // --cpu-bind in SLURM_CPU_BIND syntax; "" for automatic
	Dist    string `wire:"26"` // --distribution
	MPI     string `wire:"29"` // --mpi: pmi2 or pmix; "" for none

	TaskProlog string `wire:"30"` // program run as the user before each task; "" for none
	TaskEpilog string `wire:"31"` // program run as the user after each task; "" for none

	// World is the MPI program that the step is part of, or nil if the step is the whole program.
	World *World `wire:"34"`

	// Resume is set when srun reconnects to a step that is already running.
	Resume *StepResume `wire:"33"`

	// Stat requests only the tasks' current resource usage. The grant is then an attach grant.
	Stat bool `wire:"32"`

	MemBind string `wire:"36"` // --mem-bind

	// ShareDevices lets each task open all of the step's devices, not only those it is bound to.
	ShareDevices bool `wire:"38"`
	// RelayStderr forwards standard error to srun even though Stdout names a file.
	RelayStderr bool `wire:"39"`
	// Unbuffered makes standard output a pseudo terminal when it is forwarded to srun
	// (--unbuffered).
	Unbuffered bool `wire:"40"`
	// WaitForChildren makes a task last until its last descendant exits. With KillOnBadExit, a
	// failed task ends immediately instead.
	WaitForChildren bool `wire:"41"`
	KillOnBadExit   bool `wire:"42"`
	// NoKill lets the step continue when one of its nodes fails.
	NoKill bool `wire:"85"`
	// OOMKillStep kills all of a node's tasks when any process of the step is killed for memory.
	OOMKillStep bool `wire:"86"`

	// X11Nodes lists the nodes, as indexes into Grant.Nodes, whose tasks get a forwarded display.
	X11Nodes []uint32 `wire:"90"`

	// InitialPairs holds alternating keys and values that are published to the processes of an MPI
	// program started by MPI_Comm_spawn.
	InitialPairs []string `wire:"37"`

	// Container is nil if the tasks run on the host.
	Container *job.Container `wire:"150"`
	// StderrIsTerminal is set if srun shows the tasks' standard error on a terminal that may have a progress bar.
	StderrIsTerminal bool `wire:"155"`

	// SharesOutput empties an output file only if an older submission has written it.
	SharesOutput bool `wire:"43,since=2"`
	// RequiresDir fails a task that cannot enter Dir.
	RequiresDir bool `wire:"44,since=2"`
}

// Special values of StepStart.StdinRank.
const (
	StdinAll  int32 = -1
	StdinNone int32 = -2
)

// OutputAckBytes is the amount of output that srun receives between acknowledgments to the nodes.
const OutputAckBytes = 256 << 10

// Flow control windows for standard input: how many bytes srun may send to a node beyond those that all
// of its tasks have consumed. The wide window applies once the node has agreed to it (StepInput.Widen).
const (
	InputWindow     = 256 << 10
	WideInputWindow = 64 << 20
)

// AckAll is the StepInput.Ack that acknowledges a node's final event for a step.
const AckAll = math.MaxUint64

// StepResume is the progress that srun reports when it reconnects to a step. An individual node
// reads only Ack, InputConsumed and NoLaunch.
type StepResume struct {
	Nodes       []NodeResume   `wire:"1"` // indexed like Grant.Nodes
	ExitedTasks []uint32       `wire:"2"` // tasks whose exit srun has received
	End         StepEndRequest `wire:"3"` // combined exit status and usage of those tasks

	Ack           uint64 `wire:"4"` // sequence number of the last event received from this node
	InputConsumed uint64 `wire:"5"` // bytes of input that this node has consumed
	NoLaunch      bool   `wire:"6"` // the step is ending, so tasks that were not launched must not be
}

// NodeResume is srun's progress with one node. The fields match those of StepResume and StepEvent.
type NodeResume struct {
	Ack           uint64 `wire:"1"`
	InputConsumed uint64 `wire:"2"`
	Done          bool   `wire:"3"`
}

// Program is the command that a set of tasks runs. If the step has a single program, Ranks is
// empty and all tasks run it.
type Program struct {
	Ranks []uint32 `wire:"1"`
	Args  []string `wire:"2"` // argv; %t and %o are expanded if Ranks is set
}

// StepInput is a message from srun to the nodes of a step.
type StepInput struct {
	Data       []byte `wire:"1,nocopy"`
	EOF        bool   `wire:"2"` // standard input ends after Data
	Signal     uint8  `wire:"3"` // signal to send to all tasks
	Rows       uint16 `wire:"4"`
	Columns    uint16 `wire:"5"`
	EndReason  uint8  `wire:"6"`  // why Signal terminates the step; reported in its output
	Fence      *Fence `wire:"7"`  // MPI key-value exchange
	Offset     uint64 `wire:"8"`  // offset of Data in the input stream
	Ack        uint64 `wire:"10"` // srun has received the node's events up to this sequence number
	ClientGone bool   `wire:"11"` // srun has exited; terminate the tasks
	Widen      bool   `wire:"12"` // input is stalled; srun requests WideInputWindow
	X11        []byte `wire:"90"` // frame of the node's X11 tunnel

	// Wait replaces what the node tells muster why about the step. It has no nodes once the wait is over.
	Wait *StepWait `wire:"13"`
}

// AddressedInput is the payload of a FrameInput, which the agent passes to nodes of the step.
type AddressedInput struct {
	To    []Destination `wire:"1"`        // empty for all nodes
	Input []byte        `wire:"2,nocopy"` // an encoded StepInput
}

// Destination is a node that receives a StepInput.
type Destination struct {
	Node uint32 `wire:"1"` // index into Grant.Nodes
	// FenceSeq is this node's Fence.Seq. It travels beside the input, so that all nodes can share one encoding of that.
	FenceSeq uint64 `wire:"2"`
}

// StepWait names the nodes for which the other nodes of a step are waiting.
type StepWait struct {
	Step    job.StepID `wire:"1"`
	Nodes   string     `wire:"2"` // hostlist, truncated to MaxWaitBytes
	IsFence bool       `wire:"3"` // they have not reached a fence; otherwise they have not started their tasks
}

// MaxWaitBytes limits StepWait.Nodes.
const MaxWaitBytes = 1024

// String returns a phrase such as "waiting for n5 to start tasks".
func (w *StepWait) String() string {
	if w.IsFence {
		return "waiting for " + w.Nodes + " to reach a PMI fence, as in MPI_Init or MPI_Finalize"
	}
	return "waiting for " + w.Nodes + " to start tasks"
}

// Values of StepInput.EndReason.
const (
	EndKilled     = 1 + iota // by the user, by srun, or because a node was lost
	EndTaskFailed            // a task failed and --kill-on-bad-exit is set
)

// StepEvent is a message from a node to srun. It carries exactly one kind of event. The agent passes on only the fields
// that have a rule in its stepScope.
type StepEvent struct {
	Node          uint32       `wire:"1"` // index into Grant.Nodes
	Output        *Output      `wire:"2"`
	Started       *TaskStarted `wire:"3"`
	Exit          *TaskExit    `wire:"4"`
	InputConsumed uint64       `wire:"5"`   // total bytes of input that the node's tasks have consumed
	Lost          string       `wire:"6"`   // why the node is unreachable; its tasks are lost
	Done          bool         `wire:"7"`   // this is the node's last event
	Fence         *Fence       `wire:"9"`   // MPI key-value exchange
	Terminating   bool         `wire:"8"`   // the step is being terminated with its job or by scancel
	Quiet         bool         `wire:"135"` // with Terminating: the job will resume, so the end of the tasks is no error
	Usage         []TaskUsage  `wire:"10"`
	Notice        string       `wire:"11"` // message for the job's user (scontrol notify)
	Seq           uint64       `wire:"12"` // per-node sequence number; 0 for an unsequenced event
	Reconnected   bool         `wire:"13"` // the node was reconnected; resend its unconsumed input
	Widened       bool         `wire:"14"` // the node accepts WideInputWindow
	X11           []byte       `wire:"90"` // frame of the node's X11 tunnel
	NodeFailed    bool         `wire:"85"` // the controllers have declared the node failed
	Unreachable   bool         `wire:"86"` // the agent has lost the node, and tries until Reconnected, Lost or Done
	// Failure qualifies Done: it is the first failure among the node's tasks, or nil.
	Failure *job.Failure `wire:"185"`
}

// TaskUsage is the current resource usage of a running task, summed over its processes.
type TaskUsage struct {
	Task  uint32    `wire:"1"`
	PIDs  []uint32  `wire:"2"`
	Usage job.Usage `wire:"3"`
	// CurrentGPU is the latest sample, whereas Usage.GPU holds the peaks.
	CurrentGPU job.TaskGPUUsage `wire:"61"`
}

// Output is a piece of a task's standard output or standard error.
type Output struct {
	Task   uint32 `wire:"1"`
	Stderr bool   `wire:"2"` // Data is from standard error
	Data   []byte `wire:"3,nocopy"`
	// End is the stream offset just past Data, or 0 for a message from the node itself. A
	// restarted noded resends output that srun may have missed, so srun uses End to drop
	// duplicates.
	End uint64 `wire:"4"`
	// EOF marks the end of a stream whose last line has no newline. The task's exit may come before it.
	EOF bool `wire:"5"`
}

// TaskStarted reports that a task has been launched.
type TaskStarted struct {
	Task uint32 `wire:"1"`
	PID  int32  `wire:"2"`
}

// TaskExit reports how a task ended. Failure is set if it could not be launched.
type TaskExit struct {
	Task    uint32    `wire:"1"`
	Status  uint32    `wire:"2"` // exit code
	Signal  uint8     `wire:"3"`
	Failure string    `wire:"4"`
	Usage   job.Usage `wire:"5"`
}
