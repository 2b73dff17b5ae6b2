package shepherd

import (
	"fmt"

	"muster/internal/wire"
)

// Key identifies one process managed by the shepherd: the batch script of an attempt, a task of
// one of its steps, or an epilog of either.
type Key struct {
	Job     uint32
	Attempt uint32
	Step    uint64 // 0 for the batch script, otherwise the step ID plus 1
	Task    uint32 // task rank within the step
	// Epilog is 0 for the process itself, or the number of a program that runs after it.
	Epilog uint32
}

// String formats the key for logs and file names, as job.attempt or, for a task,
// job.attempt.step.rank.
func (k Key) String() string {
	if k.Step > 0 {
		return fmt.Sprintf("%d.%d.%d.%d", k.Job, k.Attempt, k.Step-1, k.Task)
	}
	return fmt.Sprintf("%d.%d", k.Job, k.Attempt)
}

// AttemptKey returns the key of the attempt that k belongs to.
func (k Key) AttemptKey() Key { return Key{Job: k.Job, Attempt: k.Attempt} }

// Code implements wire.Message.
func (k *Key) Code(w *wire.Coder) {
	wire.Uint(w, 1, &k.Job)
	wire.Uint(w, 2, &k.Attempt)
	w.Uint64(3, &k.Step)
	wire.Uint(w, 4, &k.Task)
	wire.Uint(w, 5, &k.Epilog)
}

// PIDVariable is the environment variable that the shepherd sets to each process's own PID
// (sbatch(1), OUTPUT ENVIRONMENT VARIABLES).
const PIDVariable = "SLURM_TASK_PID"

// PIDPlaceholder is replaced by the process's PID in Spec.Banner.
const PIDPlaceholder = "\x01"

// Spec describes a process to launch.
type Spec struct {
	Key        Key
	Path       string   // absolute path of a binary or #! script
	Args       []string // including Args[0]
	Env        []byte   // NUL-separated NAME=value entries
	Dir        string   // working directory; falls back to /tmp with a message on stderr
	UID        uint32
	GID        uint32
	Groups     []uint32
	Umask      uint32
	Limits     []Limit
	Stdin      string   // absolute path; "" means /dev/null
	Stdout     string   // absolute path
	Stderr     string   // absolute path; "" shares the open file of Stdout
	Append     bool     // append to the output files instead of truncating them
	CgroupsV1  []string // v1 cgroup directories that the process joins before it runs
	CgroupV2   string   // v2 cgroup directory that the process is created in; "" for none
	SearchPath bool     // look up a Path without a slash in the PATH of Env
	// Terminal puts a controlling terminal between the process and the pipes Stdin and Stdout.
	// Rows and Columns give its size, or are 0 if it is unknown.
	Terminal      bool
	Rows, Columns uint16
	CPUs          []uint32 // CPU affinity as machine CPU numbers; empty inherits the shepherd's
	Memory        MemoryPolicy
	Banner        string // written to stderr before the process runs; see PIDPlaceholder
	Lease         Lease
	// HoldIn and HoldOut name pipes that the shepherd keeps open while noded is down: HoldIn for
	// writing until CloseStdin, HoldOut for reading until the exit is acknowledged. Both are
	// optional.
	HoldIn  string
	HoldOut []string
	// MountNamespace must be the same for all processes of an attempt. As in Slurm, the standard
	// streams are opened in the node's namespace; all other paths are resolved in this one.
	MountNamespace MountNamespace
	// ControlSocket, if set, names a socket created by ListenControl. The process gets a
	// connection to it as descriptor ControlFD.
	ControlSocket string
	// OutputTerminal puts a terminal between the process and Stdout, provided that is a pipe in
	// HoldOut, so that the C library flushes every line.
	OutputTerminal bool
	// RelayInput makes the process read HoldIn through an anonymous pipe.
	RelayInput bool

	files *stepFiles // set by the shepherd
}

// Code implements wire.Message.
func (s *Spec) Code(w *wire.Coder) {
	wire.Struct(w, 1, &s.Key)
	w.String(2, &s.Path)
	wire.Texts(w, 3, &s.Args)
	w.Bytes(4, &s.Env)
	w.String(5, &s.Dir)
	wire.Uint(w, 6, &s.UID)
	wire.Uint(w, 7, &s.GID)
	wire.Ints(w, 8, &s.Groups)
	wire.Uint(w, 9, &s.Umask)
	wire.Slice(w, 10, &s.Limits)
	w.String(11, &s.Stdin)
	w.String(12, &s.Stdout)
	w.String(13, &s.Stderr)
	w.Bool(14, &s.Append)
	wire.Texts(w, 15, &s.CgroupsV1)
	w.String(16, &s.CgroupV2)
	w.Bool(17, &s.SearchPath)
	w.Bool(18, &s.Terminal)
	wire.Ints(w, 19, &s.CPUs)
	w.String(20, &s.Banner)
	wire.Struct(w, 21, &s.Lease)
	w.String(22, &s.HoldIn)
	wire.Texts(w, 23, &s.HoldOut)
	wire.Struct(w, 24, &s.MountNamespace)
	wire.Uint(w, 25, &s.Rows)
	wire.Uint(w, 26, &s.Columns)
	w.String(27, &s.ControlSocket)
	wire.Struct(w, 28, &s.Memory)
	w.Bool(29, &s.OutputTerminal)
	w.Bool(30, &s.RelayInput)
}

// MemoryPolicy is the NUMA memory policy of a process (set_mempolicy(2)).
type MemoryPolicy struct {
	Nodes  uint64 // bit mask of NUMA nodes; 0 keeps the kernel's default policy
	Prefer bool   // fall back to other nodes when these are full
}

// Code implements wire.Message.
func (m *MemoryPolicy) Code(w *wire.Coder) {
	w.Uint64(1, &m.Nodes)
	w.Bool(2, &m.Prefer)
}

// Limit is the soft value of one resource limit, in the units of setrlimit(2). The hard limit
// remains the node's.
type Limit struct {
	Name     string // used in the error message if the limit cannot be set
	Resource int    // RLIMIT_* constant
	Value    uint64 // ^uint64(0) means unlimited
}

// Code implements wire.Message.
func (l *Limit) Code(w *wire.Coder) {
	w.String(1, &l.Name)
	wire.Int(w, 2, &l.Resource)
	w.Uint64(3, &l.Value)
}

// Exit is the record of an exited process. The shepherd keeps it until it is acknowledged.
type Exit struct {
	Key      Key
	PID      int
	Status   uint32 // exit code, 0 to 255
	Signal   uint32 // signal that killed it, 0 if none
	UserUS   uint64 // CPU time in microseconds, including reaped children
	SystemUS uint64
	MaxRSSKB uint64 // largest peak RSS among them; 0 if not above the shepherd's own
	EndMS    int64  // exit time in Unix milliseconds

	ReadKB, WrittenKB uint64 // I/O of the process and its reaped children
}

// Code implements wire.Message.
func (e *Exit) Code(w *wire.Coder) {
	wire.Struct(w, 1, &e.Key)
	wire.Int(w, 2, &e.PID)
	wire.Uint(w, 3, &e.Status)
	wire.Uint(w, 4, &e.Signal)
	w.Uint64(5, &e.UserUS)
	w.Uint64(6, &e.SystemUS)
	w.Uint64(7, &e.MaxRSSKB)
	w.Int64(8, &e.EndMS)
	w.Uint64(9, &e.ReadKB)
	w.Uint64(10, &e.WrittenKB)
}

// Process identifies a process that is starting or running.
type Process struct {
	Key Key
	PID int // 0 while it is still starting
}

// Code implements wire.Message.
func (r *Process) Code(w *wire.Coder) {
	wire.Struct(w, 1, &r.Key)
	wire.Int(w, 2, &r.PID)
}

// Fault classifies why a launch failed.
type Fault uint8

// Launch failure kinds.
const (
	// FaultNode means that the node failed to set up the process. No job code ran.
	FaultNode Fault = iota + 1
	// FaultOutput means that a file for the standard streams could not be opened.
	FaultOutput
	// FaultExec means that the script or its interpreter could not be executed. The reason is on
	// the job's stderr, and Errno is the exit code that Slurm reports.
	FaultExec
	// FaultAborted means that the launch was killed before the process started. No job code ran.
	FaultAborted
)

// Failure is the record of a failed launch. The shepherd keeps it until it is acknowledged.
type Failure struct {
	Key   Key
	Fault Fault
	Errno uint32
	Text  string
}

// Code implements wire.Message.
func (f *Failure) Code(w *wire.Coder) {
	wire.Struct(w, 1, &f.Key)
	wire.Uint(w, 2, &f.Fault)
	wire.Uint(w, 3, &f.Errno)
	w.String(4, &f.Text)
}

// Error implements error.
func (f *Failure) Error() string { return "job " + f.Key.String() + ": " + f.Text }

// Request is a message from noded to the shepherd. Exactly one field is set.
type Request struct {
	Launch  *Spec
	Signal  *Signal
	Message *Message
	Ack     []Key // exit and failure records that noded has stored durably
	Renew   *Renewal
	// Release lists attempts that are fully cleaned up, whose leases and mount namespaces can be
	// dropped.
	Release []Key
	// CloseStdin names a process to which noded will send no more input.
	CloseStdin *Key
	Join       *JoinRequest
	Resize     *Resize
}

// Code implements wire.Message.
func (r *Request) Code(w *wire.Coder) {
	wire.Pointer(w, 1, &r.Launch)
	wire.Pointer(w, 2, &r.Signal)
	wire.Pointer(w, 3, &r.Message)
	wire.Slice(w, 4, &r.Ack)
	wire.Pointer(w, 5, &r.Renew)
	wire.Slice(w, 6, &r.Release)
	wire.Pointer(w, 7, &r.CloseStdin)
	wire.Pointer(w, 8, &r.Join)
	wire.Pointer(w, 9, &r.Resize)
}

// Signal requests that a process, or its process group, be signaled.
type Signal struct {
	Key    Key
	Number uint32
	Group  bool
}

// Code implements wire.Message.
func (s *Signal) Code(w *wire.Coder) {
	wire.Struct(w, 1, &s.Key)
	wire.Uint(w, 2, &s.Number)
	w.Bool(3, &s.Group)
}

// Resize sets the size of a process's terminal.
type Resize struct {
	Key           Key
	Rows, Columns uint16
}

// Code implements wire.Message.
func (r *Resize) Code(w *wire.Coder) {
	wire.Struct(w, 1, &r.Key)
	wire.Uint(w, 2, &r.Rows)
	wire.Uint(w, 3, &r.Columns)
}

// Message is a text to write to a running process's stderr. A MessageWritten event follows.
type Message struct {
	Key  Key
	Text string
}

// Code implements wire.Message.
func (n *Message) Code(w *wire.Coder) {
	wire.Struct(w, 1, &n.Key)
	w.String(2, &n.Text)
}

// Event is a message from the shepherd to noded. Exactly one field is set.
type Event struct {
	Welcome        *Welcome
	Started        *Process
	Failed         *Failure
	Exited         *Exit
	MessageWritten *Key // a Message was written, or could not be
	Joined         *JoinResult
}

// Code implements wire.Message.
func (e *Event) Code(w *wire.Coder) {
	wire.Pointer(w, 1, &e.Welcome)
	wire.Pointer(w, 2, &e.Started)
	wire.Pointer(w, 3, &e.Failed)
	wire.Pointer(w, 4, &e.Exited)
	wire.Pointer(w, 5, &e.MessageWritten)
	wire.Pointer(w, 6, &e.Joined)
}

// Welcome is the first event on a connection and carries the shepherd's full state.
type Welcome struct {
	Instance                string // random ID of this shepherd process
	PID                     int
	Running                 []Process
	Exits                   []Exit
	Failures                []Failure
	LastRenewal             int64 // time of the last lease renewal (SinceBoot); 0 if none
	SupportsLeases          bool  // false for an old shepherd that survived a noded upgrade
	SupportsMountNamespaces bool  // false for an old shepherd, or without root
	SupportsControlSockets  bool  // false for an old shepherd that ignores Spec.ControlSocket
}

// Code implements wire.Message.
func (h *Welcome) Code(w *wire.Coder) {
	w.String(1, &h.Instance)
	wire.Int(w, 2, &h.PID)
	wire.Slice(w, 3, &h.Running)
	wire.Slice(w, 4, &h.Exits)
	wire.Slice(w, 5, &h.Failures)
	w.Int64(6, &h.LastRenewal)
	w.Bool(7, &h.SupportsLeases)
	w.Bool(8, &h.SupportsMountNamespaces)
	w.Bool(9, &h.SupportsControlSockets)
}
