package shepherd

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"muster/internal/clock"
	"muster/internal/provenance"
	"muster/internal/version"
)

// Key identifies one process managed by the shepherd: the batch script of an attempt, a task of
// one of its steps, or an epilog of either.
type Key struct {
	Job     uint32 `wire:"1"`
	Attempt uint32 `wire:"2"`
	Step    uint64 `wire:"3"` // 0 for the batch script, otherwise the step ID plus 1
	Task    uint32 `wire:"4"` // task rank within the step
	// Epilog is 0 for the process itself, or the number of a program that runs after it.
	Epilog uint32 `wire:"5"`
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

// PIDVariable is the environment variable that the shepherd sets to each process's own PID
// (sbatch(1), OUTPUT ENVIRONMENT VARIABLES).
const PIDVariable = "SLURM_TASK_PID"

// PIDPlaceholder is replaced by the process's PID in Spec.Banner.
const PIDPlaceholder = "\x01"

// Spec describes a process to launch.
type Spec struct {
	Key        Key      `wire:"1"`
	Path       string   `wire:"2"` // absolute path of a binary or script
	Args       []string `wire:"3"` // including Args[0]
	Env        []byte   `wire:"4"` // NUL-separated NAME=value entries
	Dir        string   `wire:"5"` // working directory; unless RequiresDir, falls back to / with a message on stderr
	UID        uint32   `wire:"6"`
	GID        uint32   `wire:"7"`
	Groups     []uint32 `wire:"8"`
	Umask      uint32   `wire:"9"`
	Limits     []Limit  `wire:"10"`
	Stdin      string   `wire:"11"` // absolute path; "" means /dev/null
	Stdout     string   `wire:"12"` // absolute path
	Stderr     string   `wire:"13"` // absolute path; "" shares the open file of Stdout
	Append     bool     `wire:"14"` // append to the output files instead of truncating them
	CgroupsV1  []string `wire:"15"` // v1 cgroup directories that the process joins before it runs
	CgroupV2   string   `wire:"16"` // v2 cgroup directory that the process is created in; "" for none
	SearchPath bool     `wire:"17"` // look up a Path without a slash in the PATH of Env
	// Terminal puts a controlling terminal between the process and the pipes Stdin and Stdout.
	// Rows and Columns give its size, or are 0 if it is unknown.
	Terminal bool         `wire:"18"`
	Rows     uint16       `wire:"25"`
	Columns  uint16       `wire:"26"`
	CPUs     []uint32     `wire:"19"` // CPU affinity as machine CPU numbers; empty allows all of its cpuset
	Memory   MemoryPolicy `wire:"28"`
	Banner   string       `wire:"20"` // written to stderr before the process runs; see PIDPlaceholder
	Lease    Lease        `wire:"21"`
	// HoldIn and HoldOut name pipes that the shepherd keeps open while noded is down: HoldIn for
	// writing until CloseStdin, HoldOut for reading until the exit is acknowledged. Both are
	// optional.
	HoldIn  string   `wire:"22"`
	HoldOut []string `wire:"23"`
	// MountNamespace must be the same for all processes of an attempt. As in Slurm, the standard
	// streams are opened in the node's namespace, unless they are among the job's private files; all other paths are
	// resolved in this one. With a View, so is an input file.
	MountNamespace MountNamespace `wire:"24"`
	// ControlSocket, if set, names a socket created by ListenControl. The process gets a
	// connection to it as descriptor ControlFD.
	ControlSocket string `wire:"27"`
	// OutputTerminal puts a terminal between the process and Stdout, provided that is a pipe in
	// HoldOut, so that the C library flushes every line.
	OutputTerminal bool `wire:"29"`
	// RelayInput makes the process read HoldIn through an anonymous pipe.
	RelayInput bool `wire:"30"`

	// Step, if not nil, holds the data that the process has in common with the rest of its step.
	// Its environment precedes Env, without the variables that Env sets or Unset names.
	Step  *StepData `wire:"-"`
	Unset []string  `wire:"31"`
	// StepArgs appends Step.Args to Args.
	StepArgs bool `wire:"32"`
	// OptionalDir ignores a working directory that cannot be entered, in spite of RequiresDir.
	OptionalDir bool `wire:"156"`
	// IsWrapped means that Path is a wrapper; see WrapperErrorFile.
	IsWrapped bool `wire:"33"`

	// RequiresDir fails the launch if Dir cannot be entered.
	RequiresDir bool `wire:"40,since=2"`
	// FallbackDir, if set, is an empty directory that takes the place of / for a Dir that cannot be entered.
	FallbackDir string `wire:"49,since=2"`
	// GuardsPaths keeps Dir from being created for an output file, root from following other users' links, and output from
	// going where sharedpath.CheckOutput refuses it.
	GuardsPaths bool `wire:"41,since=2"`
	// SharesOutput, if not nil, takes the place of Append: an output file is emptied unless this submission has written
	// to it. IsFirstWriter says that it has written nothing yet.
	SharesOutput  *provenance.Submission `wire:"42,since=2"`
	IsFirstWriter bool                   `wire:"43,since=2"`
	// JoinsStdout and JoinsStderr keep SharesOutput from emptying a file, because an unfinished job writes to it.
	JoinsStdout bool `wire:"50,since=2"`
	JoinsStderr bool `wire:"51,since=2"`
}

// StepData is the part of a Spec that is large and the same for all processes of a step. It is
// sent and stored once, however many tasks the step has.
type StepData struct {
	Env  []byte   `wire:"1"` // NUL-separated NAME=value entries
	Args []string `wire:"2"`
}

// MemoryPolicy is the NUMA memory policy of a process (set_mempolicy(2)).
type MemoryPolicy struct {
	Nodes  uint64 `wire:"1"` // bit mask of NUMA nodes; 0 keeps the kernel's default policy
	Prefer bool   `wire:"2"` // fall back to other nodes when these are full
}

// Limit is the soft value of one resource limit, in the units of setrlimit(2). The hard limit
// remains the node's.
type Limit struct {
	Name     string `wire:"1"` // used in the error message if the limit cannot be set
	Resource int    `wire:"2"` // RLIMIT_* constant
	Value    uint64 `wire:"3"` // ^uint64(0) means unlimited
}

// Exit is the record of an exited process. The shepherd keeps it until it is acknowledged.
type Exit struct {
	Key      Key    `wire:"1"`
	PID      int    `wire:"2"`
	Status   uint32 `wire:"3"` // exit code, 0 to 255
	Signal   uint32 `wire:"4"` // signal that killed it, 0 if none
	UserUS   uint64 `wire:"5"` // CPU time in microseconds, including reaped children
	SystemUS uint64 `wire:"6"`
	MaxRSSKB uint64 `wire:"7"` // largest peak RSS among them; 0 if not above the shepherd's own
	EndMS    int64  `wire:"8"` // exit time, as returned by clock.MonotonicMS

	// ReadKB and WrittenKB count the I/O of the process and its reaped children.
	ReadKB    uint64 `wire:"9"`
	WrittenKB uint64 `wire:"10"`

	OutputFrom Offsets `wire:"185"`
	// WrapperError, if set, says why a wrapper has failed to start the program.
	WrapperError string `wire:"11"`
}

// Time returns when the process exited.
func (e *Exit) Time() time.Time {
	return time.Now().Add(time.Duration(e.EndMS-clock.MonotonicMS()) * time.Millisecond)
}

// Offsets holds the sizes that a process's output files had when it started.
type Offsets struct {
	Stdout int64 `wire:"1"`
	Stderr int64 `wire:"2"`
}

// Process identifies a process that is starting or running.
type Process struct {
	Key Key `wire:"1"`
	PID int `wire:"2"` // 0 while it is still starting
}

// Fault classifies why a launch failed.
type Fault uint8

// Launch failure kinds.
const (
	// FaultNode means that the node failed to set up the process, possibly because of what the job
	// asked for. No job code ran.
	FaultNode Fault = iota + 1
	// FaultOutput means that a file for the standard streams, or a directory of the job, could not be opened. Errno
	// is set only if a file system seems to be missing or broken on this node.
	FaultOutput
	// FaultExec means that the script or its interpreter could not be executed. The reason is on
	// the job's stderr, and Errno is the exit code that Slurm reports.
	FaultExec
	// FaultAborted means that the launch was killed before the process started. No job code ran.
	FaultAborted
)

// Failure is the record of a failed launch. The shepherd keeps it until it is acknowledged.
type Failure struct {
	Key   Key    `wire:"1"`
	Fault Fault  `wire:"2"`
	Errno uint32 `wire:"3"`
	Text  string `wire:"4"`
}

// Error implements error.
func (f *Failure) Error() string { return "job " + f.Key.String() + ": " + f.Text }

// Request is a message from noded to the shepherd. Exactly one field other than Step is set.
type Request struct {
	Launch  *Spec    `wire:"1"`
	Signal  *Signal  `wire:"2"`
	Message *Message `wire:"3"`
	Ack     []Key    `wire:"4"` // exit and failure records that noded has stored durably
	Renew   *Renewal `wire:"5"`
	// Release lists attempts that are fully cleaned up, whose leases and mount namespaces can be
	// dropped.
	Release []Key `wire:"6"`
	// CloseStdin names a process to which noded will send no more input.
	CloseStdin *Key         `wire:"7"`
	Join       *JoinRequest `wire:"8"`
	Resize     *Resize      `wire:"9"`
	// Step accompanies the first Launch of a step on a connection. It applies to all launches of
	// that step until one of its tasks is acknowledged.
	Step *StepData `wire:"10"`
	// Relay opens a socket, which is closed when the attempt is released.
	Relay *Relay `wire:"125"`
	// AddLease puts all current and future processes of an attempt under a lease.
	AddLease *AttemptLease `wire:"120"`
	// ExtendUntil and EndExtension change the Extension of all leases.
	ExtendUntil  int64 `wire:"75"`
	EndExtension bool  `wire:"76"`
	// Witnesses and VouchedFrom change the Vouching.
	Witnesses   []byte `wire:"77,since=2"`
	VouchedFrom int64  `wire:"78,since=2"`
}

// Signal requests that a process, or its process group, be signaled.
type Signal struct {
	Key    Key    `wire:"1"`
	Number uint32 `wire:"2"`
	Group  bool   `wire:"3"`
}

// Resize sets the size of a process's terminal.
type Resize struct {
	Key     Key    `wire:"1"`
	Rows    uint16 `wire:"2"`
	Columns uint16 `wire:"3"`
}

// Message is a text to write to a running process's stderr. A MessageWritten event follows.
type Message struct {
	Key  Key    `wire:"1"`
	Text string `wire:"2"`
}

// Event is a message from the shepherd to noded. Exactly one field is set.
type Event struct {
	Welcome        *Welcome    `wire:"1"`
	Started        *Process    `wire:"2"`
	Failed         *Failure    `wire:"3"`
	Exited         *Exit       `wire:"4"`
	MessageWritten *Key        `wire:"5"`   // a Message was written, or could not be
	LeaseAdded     *Key        `wire:"120"` // the lease of Request.AddLease is being enforced
	Joined         *JoinResult `wire:"6"`
	Extension      *Extension  `wire:"75"`         // after a request to change it
	Vouching       *Vouching   `wire:"76,since=2"` // likewise
	ViewLost       *ViewLoss   `wire:"400,since=2"`
}

// Key returns the key of the process that e is about, or the zero Key if there is none.
func (e *Event) Key() Key {
	switch {
	case e.Started != nil:
		return e.Started.Key
	case e.Failed != nil:
		return e.Failed.Key
	case e.Exited != nil:
		return e.Exited.Key
	case e.MessageWritten != nil:
		return *e.MessageWritten
	case e.ViewLost != nil:
		return e.ViewLost.Key
	}
	return Key{}
}

// Welcome is the first event on a connection and carries the shepherd's full state.
type Welcome struct {
	Instance                string    `wire:"1"` // random ID of this shepherd process
	PID                     int       `wire:"2"`
	Running                 []Process `wire:"3"`
	Exits                   []Exit    `wire:"4"`
	Failures                []Failure `wire:"5"`
	LastRenewal             int64     `wire:"6"` // time of the last lease renewal (SinceBoot); 0 if none
	SupportsMountNamespaces bool      `wire:"8"` // false without root, CAP_SYS_ADMIN and the permission to mount

	// A shepherd outlives upgrades of noded.
	Release       string          `wire:"7"`
	NewestVersion version.Cluster `wire:"9"`

	Extension Extension `wire:"75"`
	Vouching  Vouching  `wire:"76,since=2"`

	SupportsViews bool       `wire:"400,since=2"` // given FUSEDevice and a server
	LostViews     []ViewLoss `wire:"401,since=2"`
}

// JoinRequest asks to move a running process, such as an SSH login, into an attempt's mount
// namespace. The process must be single-threaded and owned by root.
type JoinRequest struct {
	PID            int            `wire:"1"`
	Key            Key            `wire:"2"` // the attempt to join
	UID            uint32         `wire:"3"`
	GID            uint32         `wire:"4"`
	MountNamespace MountNamespace `wire:"5"`
	Groups         []uint32       `wire:"400,since=2"`
}

// JoinResult is the response to a JoinRequest.
type JoinResult struct {
	PID int    `wire:"1"`
	Err string `wire:"2"` // "" on success
}

// MountNamespace describes the private mounts shared by the processes of one attempt. Creating it
// requires root.
type MountNamespace struct {
	Mounts []Mount `wire:"1"`
	// Keep lists directories of noded that must stay visible even if one of the mounts covers
	// them.
	Keep []string `wire:"2"`
	// HostsFile, if it exists, replaces /etc/hosts. noded decides that after it has described the namespace.
	HostsFile string `wire:"3"`
	// ShowsOwn makes each launch add those of the user's files below the mounts that it refers to, such as its working
	// directory, or that Shown names. Unlike the other fields, Shown may differ between processes.
	ShowsOwn bool     `wire:"4,since=2"`
	Shown    []string `wire:"5,since=2"`
	// HasOwnIPC gives the attempt its own System V IPC objects and POSIX message queues.
	HasOwnIPC bool `wire:"6,since=2"`
	// MayUseMPS keeps the node's SharedMemoryDir and IPC objects if a daemon of CUDA's Multi-Process Service is running.
	MayUseMPS bool `wire:"7,since=2"`
	// View, if not nil, is mounted last. It needs Welcome.SupportsViews.
	View *View `wire:"400,since=2"`
}

// ScriptName is the name of the file that holds a batch script, as in Slurm.
const ScriptName = "slurm_script"

// SharedMemoryDir holds the POSIX shared memory and semaphores.
const SharedMemoryDir = "/dev/shm"

// TicketCachePrefix begins the names of Kerberos' ticket caches in /tmp. A job gets a copy, because kinit replaces the file.
const TicketCachePrefix = "krb5cc"

// IsEmpty reports whether the attempt is certain to use the node's namespace.
func (ns *MountNamespace) IsEmpty() bool {
	return len(ns.Mounts) == 0 && ns.HostsFile == "" && ns.View == nil
}

// Mount describes one private directory.
type Mount struct {
	Target string `wire:"1"`         // mount point
	Source string `wire:"2"`         // directory to bind-mount there; "" mounts an empty tmpfs
	Link   string `wire:"3,since=2"` // a symbolic link to Target by which users know it, or ""
}

// Covers reports whether a directory is at or below one of the mount points.
func (ns *MountNamespace) Covers(name string) bool {
	for _, m := range ns.Mounts {
		if _, ok := m.Below(name); ok {
			return true
		}
	}
	return false
}

// Below returns the path of a file relative to the mount point, which is "" for the mount point itself, or false if the
// file is elsewhere.
func (m *Mount) Below(name string) (rest string, ok bool) {
	name = filepath.Clean(name)
	for _, dir := range []string{m.Target, m.Link} {
		if rest, ok := strings.CutPrefix(name, dir); ok && dir != "" && (rest == "" || rest[0] == '/') {
			return strings.TrimPrefix(rest, "/"), true
		}
	}
	return "", false
}

// Relay requests a datagram socket for a job, whose messages the shepherd forwards to a socket of
// noded. A client that is connected to it is therefore not affected by a restart of noded.
type Relay struct {
	Key  Key    `wire:"1"`
	Path string `wire:"2"` // the socket to create, in a directory that users cannot change
	UID  uint32 `wire:"3"` // the only user that may write to it
	To   string `wire:"4"` // noded's socket
}

// ProbeCommand is the muster-shepherd subcommand that does nothing. noded launches it to find out
// whether the node can start processes.
const ProbeCommand = "probe"

// MaxJobThreads is how many launches of one attempt can be in progress at once.
const MaxJobThreads = 64
