package state

import (
	"muster/internal/bitset"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
)

// Entry is the payload of one Raft log entry: a batch of the commands that arrived while earlier
// entries were being replicated.
type Entry struct {
	Now      job.Time // timestamp assigned by the leader
	Commands []Envelope
	// Blobs holds new blobs that the commands refer to by hash. The controller stores them; the
	// state machine only counts references.
	Blobs []Blob
}

// Blob is a large part of a submission: a batch script or an environment.
type Blob struct {
	Hash job.Hash
	Data []byte
}

// Envelope is an encoded command together with its sender and request metadata.
type Envelope struct {
	Kind     Kind
	Body     []byte // the wire-encoded command
	By       Actor
	Request  RequestID // zero disables deduplication, as for the daemons' own commands
	FirstTry job.Time  // when the client first sent the request, by the leader's clock
	// AuditText describes the user's request for the audit log. If it is empty, the command is not
	// audited. Text beyond the audit log's length limit is truncated.
	Asked string
}

// RequestID identifies a client request for deduplication. The client generates it at random and
// reuses it for every retry.
type RequestID [16]byte

// Actor identifies the user who requested a change and the host they called from.
type Actor struct {
	UID  uint32
	User string
	Host string
}

// Command is a change to the replicated state. All commands are defined in this package.
type Command interface {
	wire.Message
	// Kind returns the number that identifies the command's type in the Raft log.
	Kind() Kind
	// apply executes the command on the machine's working state. It must be deterministic.
	apply(m *Machine) Result
}

// Kind identifies a command type. The values are persisted; never reuse one.
type Kind uint16

// Command kinds.
const (
	KindConfigure Kind = iota + 1
	KindSubmit
	KindEnd
	KindUpdate
	KindRequeue
	KindSuspend
	KindStart
	KindNodeRegister
	KindNodeUnresponsive
	KindNodeAdmin
	KindReport
	KindTick
	KindPurge
	KindOutboxDone
	KindPromise
	KindReservation
	KindPartition
	KindStep
	KindReprioritize
	KindAccounting
	_ // 21 is reserved; it was a license command that was never used
	KindStepEnd
	KindComplete
	KindStartHet
	KindMailDue
	KindMailDone
	KindSetCrontab
	KindDecay
	KindSetNodeConfigStatus
	KindChangeTrust
	KindAuditEvent
	KindImport
	KindSetJobCompCursor
	KindAge
	KindRetain
	KindReboot
	KindStepCancel
	KindStepLimit
	KindAmendHistory
	KindSetTimeLimits
)

// Configure replaces the cluster configuration. Nodes and partitions that the new one does not
// list are removed.
//
// If running jobs would no longer fit, the command fails with InUse unless Force is set, in which
// case those jobs end as NODE_FAIL. Force does not apply to fenced jobs on removed nodes (see
// ConfigConflict.Fenced).
type Configure struct {
	Cluster partition.Cluster
	Base    uint64 // serial of the configuration that was edited; 0 skips the check
	Force   bool
	Undo    uint64 // serial of the earlier configuration being restored, or 0
}

// Submit queues a job, a job array, or the components of a heterogeneous job. Everything that
// needs a clock, a name service or randomness is resolved before the command is created.
type Submit struct {
	Jobs []NewJob // more than one makes a heterogeneous job
}

// NewJob describes a job to be created by Submit.
type NewJob struct {
	Owner           job.Owner
	Request         job.Request
	Account         string
	QOS             string
	Held            job.Hold
	Priority        uint32
	Fixed           bool        // Priority was requested explicitly and is never recomputed
	Tasks           *bitset.Set // array indices; nil if the job is not an array
	Range           string      // array indices as written, for display
	Limit           uint32      // maximum number of simultaneous array tasks
	Bounds          job.ArrayBounds
	Deps            []job.Dependency
	AnyDep          bool
	PriorityOffsets []uint32 // see job.Job.PriorityOffsets
}

// Target selects a job, a whole array, or some tasks of an array.
type Target struct {
	Job   job.ID
	Tasks *bitset.Set // array indices; nil selects the whole job or array
	Alone bool        // select only this component of a heterogeneous job
}

// Terminate ends jobs. Pending jobs end immediately; running jobs are killed by their nodes.
// FinalState is Cancelled, Timeout, Deadline, Preempted or NodeFail, and Flags may contain
// Requeued or RequeueHold.
type End struct {
	Targets []Target
	To      job.State
	Flags   job.Flag
	Reason  job.Reason
	Detail  string
	Attempt *uint32 // if set, apply only to this attempt; used by the controller itself
	Grace   uint32  // seconds between the warning signal and SIGKILL; 0 means KillWait
	// EvenInGrace also ends a job that is in its grace time, immediately. Otherwise the earlier
	// termination request stands.
	EvenInGrace bool
}

// Update modifies a job. Nil and zero fields leave the job unchanged.
type Update struct {
	Target   Target
	Request  *job.Request
	Held     *job.Hold
	Priority *uint32
	Deps     *Dependencies
	Limit    *job.Minutes // new time limit
	Throttle *uint32      // maximum number of simultaneous array tasks
	Account  *string
	QOS      *string
	Comment  *string      // other texts, such as the admin comment, are set through Request
	Notice   *string      // message for a running job (scontrol notify)
	Keep     []job.NodeID // shrink a running job to these nodes
	Split    bool         // with KeepNodes, write an accounting record for the old size
	AgeAnew  bool         // restart the age priority of a pending job
	Stopped  job.Tri      // Yes after SIGSTOP was sent to the job, No after SIGCONT
	// SetLicenses replaces the licenses that a running job holds with Licenses.
	Relicense bool
	Licenses  []job.License
}

// Dependencies is a complete set of job dependencies. If Any is set, one of them suffices.
type Dependencies struct {
	List []job.Dependency
	Any  bool
}

// Requeue returns running or ended batch jobs to the queue.
type Requeue struct {
	Targets []Target
	Hold    job.Hold
	Special bool // hold the jobs in the SPECIAL_EXIT state
	Detail  string
	Begin   job.Time // earliest time of the next start; 0 means immediately
}

// Suspend suspends or resumes running jobs.
type Suspend struct {
	Targets []Target
	Resume  bool
	// Preempt marks a suspension by preemption, which lets other jobs use the cores. Combined with
	// Resume it means that the preemptors have ended; the jobs resume unless they were also
	// suspended explicitly.
	Displaced bool
}

// Start allocates resources to a pending job. The allocation is validated against the current
// state, and the command fails with NoLongerFits if it is no longer possible.
type Start struct {
	Job   job.ID
	Task  uint32 // array index to start; job.NoTask for an ordinary job
	Alloc job.Allocation
	Limit job.Minutes
	Waits *job.Waits // why the job was pending; nil if it did not wait or is unknown
}

// StartHet starts all pending components of a heterogeneous job atomically. If one component no
// longer fits, none is started.
type StartHet struct{ Components []Start }

// NodeRegister registers a noded that has started or reconnected, along with the hardware it
// detected.
type NodeRegister struct {
	Name     string
	BootID   string
	Journal  string
	BootTime job.Time
	Started  job.Time
	Address  []string
	Port     uint16
	HostName string
	OS, Arch string
	Version  string
	Found    partition.Shape
	Gres     partition.Node // only the Gres field is used
	Running  []AttemptID    // attempts that are still present on the node
	Problem  string         // why the node must not run jobs; "" if it is healthy
}

// AttemptID identifies one attempt of a job.
type AttemptID struct {
	Job     job.ID
	Attempt uint32
}

// NodeUnresponsive marks nodes as not responding. With Down it also sets them DOWN, and their jobs
// end as NODE_FAIL or are requeued.
type NodeUnresponsive struct {
	Nodes  []job.NodeID
	Down   bool
	Heard  bool // the nodes respond again; clears the mark
	Reason string
	// ExpiredLease, if not 0, leaves the nodes unchanged and instead gives up their attempts whose
	// lease is at most this many seconds. The nodes have frozen those attempts by now.
	LeaseOver uint32
}

// UpdateNodes changes the state or attributes of nodes (scontrol update NodeName=).
type NodeAdmin struct {
	Names    []string
	State    string // DOWN, DRAIN, RESUME, UNDRAIN, FAIL, IDLE, FUTURE, CANCEL_REBOOT or ""
	Reason   *string
	Weight   *uint32
	Features []string // available features with SetFeatures, otherwise active features
	SetFeat  bool
	Comment  *string
	Extra    *string
	// SetActive sets the active features: the subset of available features that jobs may request.
	// They are taken from Active if SetFeatures is also set, and from Features otherwise.
	SetActive bool
	Active    []string
}

// Reboot requests a reboot of nodes (scontrol reboot), or advances reboots that were requested
// earlier.
type Reboot struct {
	Names  []string // nodes to reboot as soon as they are idle
	Reason string   // "" keeps the current reason or sets a default
	ASAP   bool     // drain the nodes until they have rebooted
	Force  bool     // terminate the jobs on the nodes
	Resume bool     // return the nodes to service afterwards, even if they were drained
	Down   bool     // leave the nodes DOWN afterwards
	// Issue lists nodes to reboot now, provided they are still idle. TimedOut lists rebooting
	// nodes that did not come back in time.
	Issue, Late []job.NodeID
}

// AttemptReport is a node's report on an attempt, for example that the batch script has exited or
// that cleanup is complete.
type Report struct {
	Job     job.ID
	Attempt uint32
	Node    string
	BootID  string
	// Ended is set if the batch script on this node has exited, with the outcome in Result.
	Ended  bool
	Result job.Result
	OOM    bool
	// TimedOut is set if the node is killing, or has killed, the attempt for exceeding its time
	// limit.
	TimedOut bool
	// Released is set once all processes have exited and cleanup is complete.
	Released bool
	// Failed is set if the attempt could not be launched, with the cause in Detail. It implies
	// Released.
	Failed bool
	Detail string
	At     job.Time
	// NotAfter is the latest plausible value of At. It comes from the controllers' wall clocks,
	// which are ahead of state time after all controllers were paused. 0 means the current state
	// time.
	Latest job.Time
	// DrainReason, if set, drains the node because its prolog or epilog failed.
	Drain string
	// Staged is set once the node has staged in the job's data.
	Staged bool
	// Joules is the energy that the node consumed during the attempt. It is sent with Released.
	Joules uint64
}

// Tick is an empty command that advances state time, so that begin times and dependency delays
// expire.
type Tick struct{}

// Purge removes finished jobs from memory. Their records remain in the ledger.
type Purge struct{ Jobs []job.ID }

// AckOutbox removes the outbox records numbered up to and including Through, once all voters have
// written them to their ledgers.
type OutboxDone struct{ Through uint64 }

// SetReservation creates, replaces or deletes a reservation.
type Reservation struct {
	Delete bool
	Create bool // fail if the name is taken
	Value  partition.Reservation
	// HoldJobs, with Delete, removes the reservation from the requests of pending jobs and holds
	// those jobs, unless the reservation has the flag NO_HOLD_JOBS_AFTER_END.
	Hold bool
}

// SetPartition creates, replaces or deletes a partition (scontrol create, update or delete
// PartitionName=). The change lasts until the next Configure.
type Partition struct {
	Value  partition.Partition
	Create bool // fail if the name is taken
	Delete bool // fail if a job is pending or running in the partition
}

// Reprioritize stores recomputed priorities of pending jobs.
type Reprioritize struct{ List []Priority }

// JobPriority is the new priority of a pending job.
type Priority struct {
	Job      job.ID
	Priority uint32
	Offsets  []uint32 // see job.Job.PriorityOffsets
	// SetNice also sets the job's nice value to Nice, so that the change survives the next
	// priority calculation.
	SetNice bool
	Nice    int32
}

// Result is the outcome of one command.
type Result struct {
	Code Code
	Text string   // human-readable explanation if Code is not OK
	Jobs []job.ID // IDs of the jobs that were created or changed
	// Skipped lists the targets that could not be changed, each with the reason.
	Skipped []Skip
	// Step is the ID that StepCreate assigned.
	Step job.StepID
	// Duplicate is set if the request had already been applied and this is its stored result.
	Repeated bool
}

// Skip explains why one target of a command was not changed.
type Skip struct {
	Job  job.ID
	Code Code
	Text string
}

// Code classifies the outcome of a command.
type Code uint16

// Result codes. The values are persisted; only append to this list.
const (
	OK Code = iota
	NoSuchJob
	NoSuchNode
	NoSuchPartition
	NoSuchReservation
	AlreadyDone    // the job has already ended
	WrongState     // not possible in the job's current state
	NotRequeueable // the job was submitted with --no-requeue
	NoLongerFits   // the state changed after the start was scheduled
	Stale          // refers to an earlier attempt or boot
	TooOld         // a retry that is older than the deduplication window
	Exists
	InUse
	Invalid   // see Result.Text
	StepWaits // other steps hold the resources; not stored for deduplication
	NoBatch   // requires a batch job
	Conflict  // based on outdated state; not stored for deduplication
	OverLimit // an accounting limit would be exceeded
)
