package api

import (
	"math"

	"muster/job"
)

// The messages between srun and the nodes of a step.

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
	// IsSpared keeps the job's checkpoint signal from the tasks (--no-checkpoint-signal).
	IsSpared bool `wire:"370,since=2"`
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
