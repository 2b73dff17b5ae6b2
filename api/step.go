package api

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"muster/internal/bitset"
	"muster/internal/wire"
	"muster/job"
)

// RPC methods of srun and salloc. MethodAllocate submits a job without a script; the agent ends
// that job when the requesting connection closes.
const (
	MethodAllocate  = "job.allocate" // SubmitRequest, SubmitReply
	MethodReady     = "job.ready"    // ReadyRequest, ReadyReply: blocks while the job is pending
	MethodComplete  = "job.complete" // CompleteRequest, ChangeReply
	MethodStep      = "step.create"  // StepRequest, StepReply: blocks until the step has resources
	MethodStepEnd   = "step.end"     // StepEndRequest, ChangeReply
	MethodStepLimit = "step.limit"   // StepLimitRequest, ChangeReply
	MethodAdopt     = "login.adopt"  // AdoptRequest, AdoptReply: served by the agent
	MethodRun       = "step.run"     // StepStart, then StepInput frames; StepEvents: served by the agent
)

// ReadyRequest blocks until a job has started or ended.
type ReadyRequest struct{ Job job.ID }

// Code implements wire.Message.
func (r *ReadyRequest) Code(w *wire.Coder) { wire.Uint(w, 1, &r.Job) }

// ReadyReply holds the state of a job that is no longer pending. Reason and Detail explain why it
// ended, if it has.
type ReadyReply struct {
	Known   bool
	State   job.State
	Attempt uint32
	Reason  job.Reason
	Detail  string
}

// Code implements wire.Message.
func (r *ReadyReply) Code(w *wire.Coder) {
	w.Bool(1, &r.Known)
	wire.Uint(w, 2, &r.State)
	wire.Uint(w, 3, &r.Attempt)
	wire.Uint(w, 4, &r.Reason)
	w.String(5, &r.Detail)
}

// CompleteRequest releases an allocation and records the exit status of the command that used it.
type CompleteRequest struct {
	Job      job.ID
	ExitCode uint32
	Signal   uint8
}

// Code implements wire.Message.
func (r *CompleteRequest) Code(w *wire.Coder) {
	wire.Uint(w, 1, &r.Job)
	wire.Uint(w, 2, &r.ExitCode)
	wire.Uint(w, 3, &r.Signal)
}

// StepRequest creates a step in a running job. Zero fields default to the job's values.
type StepRequest struct {
	Job          job.ID
	Name         string
	Tasks        uint32
	MinNodes     uint32
	MaxNodes     uint32
	CPUsPerTask  uint32
	TasksPerNode uint32
	Nodes        []string // restricts the step to these of the job's nodes
	Exclude      []string
	Relative     int32 // index of the first node (--relative); -1 if not given
	Memory       job.Memory
	Gres         job.GresRequest
	Dist         string
	Exact        bool // allocate only the CPUs that the tasks need
	Overlap      bool // share resources with other steps
	Overcommit   bool
	Immediate    bool // fail instead of waiting for resources
	Hidden       bool // keep the step out of the records (sbcast)
	Attach       bool // create no step; attach to the output of Step
	Step         job.StepID
	HasStepID    bool // use Step as the ID, which earlier components already have
	FillCPUs     bool // without Tasks, run as many tasks as the nodes' CPUs allow
	NoGres       bool // --gres=none: use none of the job's GRES
	Limit        job.Minutes
	Host         string // host on which srun runs
	PID          uint32
	CommandLine  string // the command line as typed
	Constraint   string // required node features
	// --ntasks-per-gpu: minimum tasks for each of the job's GPUs on the step's nodes.
	TasksPerGPU uint16
	Stdin       string // file name patterns for the tasks' I/O; "" uses srun's
	Stdout      string
	Stderr      string
	GPUsFromEnv bool  // Gres.PerJob came from the environment, not the command line
	Ports       int32 // number of ports to reserve, or PortsByTasks
}

// PortsByTasks is the value of StepRequest.Ports for --resv-ports without a count. It reserves one
// port more than the largest number of tasks on a node.
const PortsByTasks = -1

// Code implements wire.Message.
func (r *StepRequest) Code(w *wire.Coder) {
	wire.Uint(w, 1, &r.Job)
	w.String(2, &r.Name)
	wire.Uint(w, 3, &r.Tasks)
	wire.Uint(w, 4, &r.MinNodes)
	wire.Uint(w, 5, &r.MaxNodes)
	wire.Uint(w, 6, &r.CPUsPerTask)
	wire.Uint(w, 7, &r.TasksPerNode)
	wire.Texts(w, 8, &r.Nodes)
	wire.Texts(w, 9, &r.Exclude)
	wire.Int(w, 10, &r.Relative)
	wire.Struct(w, 11, &r.Memory)
	wire.Struct(w, 12, &r.Gres)
	w.String(13, &r.Dist)
	w.Bool(14, &r.Exact)
	w.Bool(15, &r.Overlap)
	w.Bool(16, &r.Overcommit)
	w.Bool(17, &r.Immediate)
	w.Bool(18, &r.Hidden)
	w.Bool(19, &r.Attach)
	wire.Uint(w, 20, &r.Step)
	w.Bool(21, &r.HasStepID)
	w.Bool(22, &r.FillCPUs)
	w.Bool(23, &r.NoGres)
	wire.Uint(w, 24, &r.Limit)
	w.String(25, &r.Host)
	wire.Uint(w, 26, &r.PID)
	w.String(27, &r.CommandLine)
	w.String(28, &r.Constraint)
	w.String(29, &r.Stdin)
	w.String(30, &r.Stdout)
	w.String(31, &r.Stderr)
	wire.Uint(w, 32, &r.TasksPerGPU)
	w.Bool(33, &r.GPUsFromEnv)
	wire.Int(w, 34, &r.Ports)
}

// StepLimitRequest changes the time limit of a running step or, with All, of every step of the
// job.
type StepLimitRequest struct {
	Job    job.ID
	Step   job.StepID
	All    bool
	Limit  job.Minutes
	Change string // "+" or "-" to adjust the limit by Limit; "" to set it
}

// Code implements wire.Message.
func (r *StepLimitRequest) Code(w *wire.Coder) {
	wire.Uint(w, 1, &r.Job)
	wire.Uint(w, 2, &r.Step)
	w.Bool(3, &r.All)
	wire.Uint(w, 4, &r.Limit)
	w.String(5, &r.Change)
}

// StepReply authorizes the launch of a step. Grant holds an encoded Grant, exactly as a controller
// signed it.
type StepReply struct {
	Grant       []byte
	Signature   []byte
	Certificate []byte
}

// Code implements wire.Message.
func (r *StepReply) Code(w *wire.Coder) {
	w.Bytes(1, &r.Grant)
	w.Bytes(2, &r.Signature)
	w.Bytes(3, &r.Certificate)
}

// Secret returns the end of the signature in hexadecimal. It cannot be guessed and is known only
// to those who may launch the step.
func (r *StepReply) Secret() string {
	return fmt.Sprintf("%x", r.Signature[max(0, len(r.Signature)-16):])
}

// Grant is the credential for a step: it states which user may run how many tasks of which job on
// which nodes. Nodes accept it because a controller has signed it.
type Grant struct {
	Cluster  string
	Job      job.ID
	Attempt  uint32
	Step     job.StepID
	UID      uint32
	Expires  job.Time // deadline for launching with this grant
	Tasks    uint32   // total over all nodes
	Nodes    []GrantNode
	Hidden   bool
	Attach   bool      // permits only attaching to the step's output
	GPUBind  string    // --gpu-bind; "" binds according to GrantNode.PerTask
	KillWait uint32    // seconds between SIGTERM and SIGKILL
	Prolog   string    // site program that srun runs before the step; "" for none
	Epilog   string    // site program that srun runs after the step; "" for none
	MPI      string    // default for --mpi; "" for none
	Ports    job.Ports // reserved for the step
}

// Code implements wire.Message.
func (g *Grant) Code(w *wire.Coder) {
	w.String(1, &g.Cluster)
	wire.Uint(w, 2, &g.Job)
	wire.Uint(w, 3, &g.Attempt)
	wire.Uint(w, 4, &g.Step)
	wire.Uint(w, 5, &g.UID)
	wire.Int(w, 6, &g.Expires)
	wire.Uint(w, 7, &g.Tasks)
	wire.Slice(w, 8, &g.Nodes)
	w.Bool(9, &g.Hidden)
	w.Bool(10, &g.Attach)
	w.String(11, &g.GPUBind)
	wire.Uint(w, 12, &g.KillWait)
	w.String(13, &g.Prolog)
	w.String(14, &g.Epilog)
	w.String(15, &g.MPI)
	wire.Struct(w, 16, &g.Ports)
}

// GrantNode is one node's share of a step.
type GrantNode struct {
	Name      string
	Address   string   // host:port of the node's noded
	Tasks     []uint32 // ranks
	CPUs      uint32
	MemoryMB  uint64
	Devices   []job.GresShare
	PerTask   []job.GresShare // GRES for each task; empty gives every task all of Devices
	Cores     *bitset.Set     // cores on the node; nil means the job's cores
	Preferred []string        // host:port pairs from cluster.toml, tried before Address
}

// Route returns all of the node's addresses, comma-separated, in order of preference.
func (n *GrantNode) Route() string {
	return strings.Join(append(slices.Clip(n.Preferred), n.Address), ",")
}

// Code implements wire.Message.
func (n *GrantNode) Code(w *wire.Coder) {
	w.String(1, &n.Name)
	w.String(2, &n.Address)
	wire.Ints(w, 3, &n.Tasks)
	wire.Uint(w, 4, &n.CPUs)
	w.Uint64(5, &n.MemoryMB)
	wire.Slice(w, 6, &n.Devices)
	wire.Slice(w, 7, &n.PerTask)
	wire.Pointer(w, 8, &n.Cores)
	wire.Texts(w, 9, &n.Preferred)
}

// StepEndRequest reports how a step ended.
type StepEndRequest struct {
	Job      job.ID
	Attempt  uint32
	Step     job.StepID
	ExitCode uint32
	Signal   uint8
	Usage    job.Usage
	Ranges   []job.UsageRange // ranges of task usage; Node is an index into Grant.Nodes
}

// Code implements wire.Message.
func (r *StepEndRequest) Code(w *wire.Coder) {
	wire.Uint(w, 1, &r.Job)
	wire.Uint(w, 2, &r.Attempt)
	wire.Uint(w, 3, &r.Step)
	wire.Uint(w, 4, &r.ExitCode)
	wire.Uint(w, 5, &r.Signal)
	wire.Struct(w, 6, &r.Usage)
	wire.Slice(w, 7, &r.Ranges)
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
	r.ExitCode = max(r.ExitCode, e.Status)
	r.Signal = max(r.Signal, e.Signal)
}

// StepStart launches the tasks that a Grant authorizes.
type StepStart struct {
	StepReply
	Programs   []Program
	Env        []byte // NUL-separated NAME=value; nodes add the per-task variables
	Dir        string
	Umask      uint32
	Limits     []job.Rlimit
	Stdin      string // file name pattern, opened on each node; "" reads from srun
	Stdout     string // file name pattern; "" forwards to srun
	Stderr     string // file name pattern; "" follows Stdout
	Append     bool   // append to output files instead of truncating them
	StdinRank  int32  // rank that receives srun's input, or StdinAll or StdinNone
	JobName    string // for file name patterns
	ArrayJob   job.ID
	ArrayTask  uint32
	Terminal   bool // run task 0 in a pseudo terminal
	Rows       uint16
	Columns    uint16
	TaskOffset uint32 // tasks in the earlier components of a heterogeneous step
	TotalTasks uint32 // tasks in all components; 0 if the step has only one

	NodeOffset uint32 // nodes in the earlier components
	TotalNodes uint32 // nodes in all components
	Leader     job.ID // job ID shown to the tasks; 0 for the job's own

	CPUBind     string // --cpu-bind in SLURM_CPU_BIND syntax; "" for automatic
	Dist        string // --distribution
	MPI         string // --mpi: pmi2 or pmix; "" for none
	CPUsPerTask uint32 // 0 means 1
	OneThread   bool   // use only one thread of each core

	TaskProlog string // program run as the user before each task; "" for none
	TaskEpilog string // program run as the user after each task; "" for none

	// World is the MPI program that the step is part of, or nil if the step is the whole program.
	World *World

	// Resume is set when srun reconnects to a step that is already running.
	Resume *StepResume

	// Stat requests only the tasks' current resource usage. The grant is then an attach grant.
	Stat bool
	// Fanout is the number of nodes contacted directly; they relay to the others. 0 selects a
	// suitable default, and DirectNodes contacts all of them.
	Fanout uint32

	MemBind string // --mem-bind

	// ShareDevices lets each task open all of the step's devices, not only those it is bound to.
	ShareDevices bool
	// RelayStderr forwards standard error to srun even though Stdout names a file.
	RelayStderr bool
	// Unbuffered makes standard output a pseudo terminal when it is forwarded to srun
	// (--unbuffered).
	Unbuffered bool
	// WaitForChildren makes a task last until its last descendant exits. With KillOnBadExit, a
	// failed task ends immediately instead.
	WaitForChildren, KillOnBadExit bool

	// InitialPairs holds alternating keys and values that are published to the processes of an MPI
	// program started by MPI_Comm_spawn.
	InitialPairs []string
}

// Special values of StepStart.StdinRank.
const (
	StdinAll  int32 = -1
	StdinNone int32 = -2
)

// Code implements wire.Message.
func (s *StepStart) Code(w *wire.Coder) {
	s.StepReply.Code(w)
	wire.Slice(w, 4, &s.Programs)
	w.Bytes(5, &s.Env)
	w.String(6, &s.Dir)
	wire.Uint(w, 7, &s.Umask)
	wire.Slice(w, 8, &s.Limits)
	w.String(9, &s.Stdin)
	w.String(10, &s.Stdout)
	w.String(11, &s.Stderr)
	w.Bool(12, &s.Append)
	wire.Int(w, 13, &s.StdinRank)
	w.String(14, &s.JobName)
	wire.Uint(w, 15, &s.ArrayJob)
	wire.Uint(w, 16, &s.ArrayTask)
	w.Bool(17, &s.Terminal)
	wire.Uint(w, 18, &s.Rows)
	wire.Uint(w, 19, &s.Columns)
	wire.Uint(w, 20, &s.TaskOffset)
	wire.Uint(w, 21, &s.TotalTasks)
	wire.Uint(w, 22, &s.NodeOffset)
	wire.Uint(w, 23, &s.TotalNodes)
	wire.Uint(w, 24, &s.Leader)
	w.String(25, &s.CPUBind)
	w.String(26, &s.Dist)
	wire.Uint(w, 27, &s.CPUsPerTask)
	w.Bool(28, &s.OneThread)
	w.String(29, &s.MPI)
	w.String(30, &s.TaskProlog)
	w.String(31, &s.TaskEpilog)
	w.Bool(32, &s.Stat)
	wire.Pointer(w, 33, &s.Resume)
	wire.Pointer(w, 34, &s.World)
	wire.Uint(w, 35, &s.Fanout)
	w.String(36, &s.MemBind)
	wire.Texts(w, 37, &s.InitialPairs)
	w.Bool(38, &s.ShareDevices)
	w.Bool(39, &s.RelayStderr)
	w.Bool(40, &s.Unbuffered)
	w.Bool(41, &s.WaitForChildren)
	w.Bool(42, &s.KillOnBadExit)
}

// DirectNodes is the StepStart.Fanout that disables relaying: every node is contacted directly.
const DirectNodes = 1<<32 - 1

// OutputAckBytes is the amount of output that srun receives between acknowledgments to the nodes.
const OutputAckBytes = 256 << 10

// Flow control windows for standard input: how many bytes srun may send beyond those that all
// tasks have consumed. The wide window applies once every node has agreed to it (StepInput.Widen).
const (
	InputWindow     = 256 << 10
	WideInputWindow = 64 << 20
)

// AckAll is the StepInput.Ack that acknowledges a node's final event for a step.
const AckAll = math.MaxUint64

// StepResume is the progress that srun reports when it reconnects to a step. An individual node
// reads only Ack and InputConsumed.
type StepResume struct {
	Nodes       []NodeResume   // indexed like Grant.Nodes
	ExitedTasks []uint32       // tasks whose exit srun has received
	End         StepEndRequest // combined exit status and usage of those tasks

	Ack           uint64 // sequence number of the last event received from this node
	InputConsumed uint64 // bytes of input that this node has consumed
}

// NodeResume is srun's progress with one node. The fields match those of StepResume and StepEvent.
type NodeResume struct {
	Ack           uint64
	InputConsumed uint64
	Done          bool
}

// Code implements wire.Message.
func (r *StepResume) Code(w *wire.Coder) {
	wire.Slice(w, 1, &r.Nodes)
	wire.Ints(w, 2, &r.ExitedTasks)
	wire.Struct(w, 3, &r.End)
	w.Uint64(4, &r.Ack)
	w.Uint64(5, &r.InputConsumed)
}

// Code implements wire.Message.
func (r *NodeResume) Code(w *wire.Coder) {
	w.Uint64(1, &r.Ack)
	w.Uint64(2, &r.InputConsumed)
	w.Bool(3, &r.Done)
}

// Program is the command that a set of tasks runs. If the step has a single program, Ranks is
// empty and all tasks run it.
type Program struct {
	Ranks []uint32
	Args  []string // argv; %t and %o are expanded if Ranks is set
}

// Code implements wire.Message.
func (p *Program) Code(w *wire.Coder) {
	wire.Ints(w, 1, &p.Ranks)
	wire.Texts(w, 2, &p.Args)
}

// StepInput is a message from srun to the nodes of a step.
type StepInput struct {
	Data       []byte
	EOF        bool  // standard input ends after Data
	Signal     uint8 // signal to send to all tasks
	Rows       uint16
	Columns    uint16
	EndReason  uint8  // why Signal terminates the step; reported in its output
	Fence      *Fence // MPI key-value exchange
	Offset     uint64 // offset of Data in the input stream
	Node       uint32 // index of the node that Ack refers to
	Ack        uint64 // srun has received Node's events up to this sequence number
	ClientGone bool   // srun has exited; terminate the tasks
	Widen      bool   // input is stalled; srun requests WideInputWindow
}

// Values of StepInput.EndReason.
const (
	EndKilled     = 1 + iota // by the user, by srun, or because a node was lost
	EndTaskFailed            // a task failed and --kill-on-bad-exit is set
)

// Code implements wire.Message.
func (i *StepInput) Code(w *wire.Coder) {
	w.Bytes(1, &i.Data)
	w.Bool(2, &i.EOF)
	wire.Uint(w, 3, &i.Signal)
	wire.Uint(w, 4, &i.Rows)
	wire.Uint(w, 5, &i.Columns)
	wire.Uint(w, 6, &i.EndReason)
	wire.Pointer(w, 7, &i.Fence)
	w.Uint64(8, &i.Offset)
	wire.Uint(w, 9, &i.Node)
	w.Uint64(10, &i.Ack)
	w.Bool(11, &i.ClientGone)
	w.Bool(12, &i.Widen)
}

// StepEvent is a message from a node to srun. It carries exactly one kind of event.
type StepEvent struct {
	Node          uint32 // index into Grant.Nodes
	Output        *Output
	Started       *TaskStarted
	Exit          *TaskExit
	InputConsumed uint64 // total bytes of input that the node's tasks have consumed
	Lost          string // why the node is unreachable; its tasks are lost
	Done          bool   // this is the node's last event
	Fence         *Fence // MPI key-value exchange
	Terminating   bool   // the step is being terminated with its job or by scancel
	Usage         []TaskUsage
	Notice        string // message for the job's user (scontrol notify)
	Seq           uint64 // per-node sequence number; 0 for an unsequenced event
	Reconnected   bool   // the node was reconnected; resend its unconsumed input
	Widened       bool   // the node accepts WideInputWindow
}

// Code implements wire.Message.
func (e *StepEvent) Code(w *wire.Coder) {
	wire.Uint(w, 1, &e.Node)
	wire.Pointer(w, 2, &e.Output)
	wire.Pointer(w, 3, &e.Started)
	wire.Pointer(w, 4, &e.Exit)
	w.Uint64(5, &e.InputConsumed)
	w.String(6, &e.Lost)
	w.Bool(7, &e.Done)
	w.Bool(8, &e.Terminating)
	wire.Pointer(w, 9, &e.Fence)
	wire.Slice(w, 10, &e.Usage)
	w.String(11, &e.Notice)
	w.Uint64(12, &e.Seq)
	w.Bool(13, &e.Reconnected)
	w.Bool(14, &e.Widened)
}

// TaskUsage is the current resource usage of a running task, summed over its processes.
type TaskUsage struct {
	Task  uint32
	PIDs  []uint32
	Usage job.Usage
}

// Code implements wire.Message.
func (u *TaskUsage) Code(w *wire.Coder) {
	wire.Uint(w, 1, &u.Task)
	wire.Ints(w, 2, &u.PIDs)
	wire.Struct(w, 3, &u.Usage)
}

// Output is a piece of a task's standard output or standard error.
type Output struct {
	Task   uint32
	Stderr bool // Data is from standard error
	Data   []byte
	// End is the stream offset just past Data, or 0 for a message from the node itself. A
	// restarted noded resends output that srun may have missed, so srun uses End to drop
	// duplicates.
	End uint64
	// EOF marks the end of a stream whose last line has no newline. The task's exit may come before it.
	EOF bool
}

// Code implements wire.Message.
func (o *Output) Code(w *wire.Coder) {
	wire.Uint(w, 1, &o.Task)
	w.Bool(2, &o.Stderr)
	w.Bytes(3, &o.Data)
	w.Uint64(4, &o.End)
	w.Bool(5, &o.EOF)
}

// TaskStarted reports that a task has been launched.
type TaskStarted struct {
	Task uint32
	PID  int32
}

// Code implements wire.Message.
func (t *TaskStarted) Code(w *wire.Coder) {
	wire.Uint(w, 1, &t.Task)
	wire.Int(w, 2, &t.PID)
}

// TaskExit reports how a task ended. Failure is set if it could not be launched.
type TaskExit struct {
	Task    uint32
	Status  uint32 // exit code
	Signal  uint8
	Failure string
	Usage   job.Usage
}

// Code implements wire.Message.
func (t *TaskExit) Code(w *wire.Coder) {
	wire.Uint(w, 1, &t.Task)
	wire.Uint(w, 2, &t.Status)
	wire.Uint(w, 3, &t.Signal)
	w.String(4, &t.Failure)
	wire.Struct(w, 5, &t.Usage)
}
