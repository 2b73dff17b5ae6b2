// Package job says what a job is: the request, its legal states and their
// transitions, arrays, dependencies, steps and the reasons for waiting.
package job

import "muster/internal/bitset"

// NoTask is the array task id of a job that is no array task (Slurm's NO_VAL,
// which file name patterns print as 4294967294).
const NoTask uint32 = 1<<32 - 2

// Job is one record of the job table: a plain job, one started task of an
// array, or the rest of an array that has not been started. Records are
// immutable once they are in a table: copy, change, put back.
type Job struct {
	ID       ID
	Array    Array
	Het      Het
	Owner    *Owner
	Request  *Request
	State    State
	Flags    Flag
	Attempt  uint32 // how often it was started again (Slurm's Restarts)
	Priority uint32 // 0: held
	Held     Hold
	Reason   Reason
	Detail   string // text for people that goes with the reason
	Deps     []Dependency
	AnyDep   bool // one of Deps is enough (joined by ?)
	Times    Times
	Alloc    *Allocation // of the running or the last attempt
	End      Result
	Cancel   *Cancel // somebody asked for the end of the running attempt
	Steps    []Step  // of an attempt that ended, or that run (state.Snapshot.WithSteps has all)
	StepSeq  uint32  // next step number
	Account  string  // the account that is charged (a default filled in)
	QOS      string
	SLUID    uint64 // orders all jobs by submission for ever, requeues included
	// LaunchFails counts attempts in a row that could not be launched.
	LaunchFails uint8
	// Delays are the last times at which its promised start moved later, and why.
	Delays []Delay
	// FixedPriority: somebody set the priority; it is not worked out anew.
	FixedPriority bool
	// PriorityOffsets says for each of Request.Partitions by how much its priority there is below Priority.
	// nil: it is the same in all.
	PriorityOffsets []uint32
	// Imported: it ran under another workload manager, whose record this is.
	Imported bool
	// Notice is the last text for who looks at the running attempt; nil: there was none.
	Notice *Notice
	// Waits says what held the attempt before it started; nil: nothing, or it is not known.
	Waits *Waits
}

// Notice is a text that somebody sent to who looks at a job (scontrol notify).
type Notice struct {
	Number uint32 // counts up within the job
	Text   string
}

// Delay is one move of a promised start to a later time. To is 0 if there was no
// new one at first.
type Delay struct {
	At, From, To Time
	Cause        string // for people: what outside the planner made it so
}

// Array is a job's place in its array.
type Array struct {
	JobID   ID           // the array's own id; 0: no array
	Task    uint32       // index; NoTask for a plain job and for the unstarted rest
	Waiting *bitset.Set  // unstarted indices of the rest; nil otherwise
	Range   string       // the index list as written, without the throttle
	Limit   uint32       // most tasks at once, 0: no throttle
	Aging   uint32       // how many of Waiting gather age, the next first; 0: all, if Times.Accrue is set
	Bounds  *ArrayBounds // shared by all tasks
}

// ArrayBounds is what the array's variables say in each task.
type ArrayBounds struct{ Count, Min, Max, Step uint32 }

// Het is a job's place in a heterogeneous job.
type Het struct {
	Leader ID // id of component 0; 0: no heterogeneous job
	Offset uint32
	IDs    []ID // all components, only in the leader
}

// Hold says by whom a job is held.
type Hold uint8

// The kinds of hold.
const (
	NotHeld Hold = iota
	HeldByUser
	HeldByAdmin
)

// Times of a job; 0 where it has not happened.
type Times struct {
	Submit   Time
	Eligible Time // dependencies, begin time and hold satisfied
	Start    Time // of the running or the last attempt
	End      Time // when it ended; for a running one when its limit ends it
	LimitEnd Time // start plus limit, suspended time not counted, or Allocation.Until; 0: never
	Suspend  Time // when it was last suspended or resumed
	PreSusp  Time // milliseconds that it ran before that
	Planned  Time // promised start of a waiting job
	Accrue   Time // when the job began to gather age; 0: it does not
	Requeued Time // last time it went back to the queue
	Resized  Time // since when it has its present size, if it was larger before; 0: since Start
	Limit    Minutes
}

// Came is the earliest moment that is known of a job.
func (t *Times) Came() Time {
	came := t.Submit
	for _, other := range []Time{t.Eligible, t.Start} {
		if other != 0 && (came == 0 || other < came) {
			came = other
		}
	}
	return came
}

// Suspended is how long, in milliseconds, the job was suspended before it was
// last suspended or resumed; a suspension that lasts is added when it ends.
func (t *Times) Suspended() Time {
	if t.Suspend == 0 {
		return 0
	}
	return t.Suspend - t.Start - t.PreSusp
}

// Result is how the last attempt ended.
type Result struct {
	ExitCode   uint32 // of the script, 0 to 255
	Signal     uint8  // signal that killed the script, 0 if none
	Derived    uint32 // highest exit code of the steps
	DerivedSig uint8
	By         uint32 // uid that cancelled it, when State is Cancelled
	ByUser     bool   // By is meant
	FailedNode string
	Usage      Usage // of the batch script and all that it started

	SystemComment string // what was noted of it afterwards
}

// Usage is what processes used; what could not be measured is 0.
type Usage struct {
	UserUS, SystemUS  uint64 // CPU time in microseconds
	MaxRSSKB          uint64
	MaxVMKB           uint64
	MaxPages          uint64
	ReadKB, WrittenKB uint64
}

// RaisePeaks keeps the highest of what is only known while a process runs.
func (u *Usage) RaisePeaks(now *Usage) {
	u.MaxRSSKB = max(u.MaxRSSKB, now.MaxRSSKB)
	u.MaxVMKB = max(u.MaxVMKB, now.MaxVMKB)
	u.MaxPages = max(u.MaxPages, now.MaxPages)
}

// Cancel is a wish, committed, that the running attempt ends.
type Cancel struct {
	By     uint32 // uid
	At     Time
	To     State  // state it shall end in: Cancelled, Timeout, Preempted, NodeFail, Deadline
	Flags  Flag   // Requeued, RequeueHold
	Reason Reason // for the record
	Grace  uint32 // seconds between the notice to its processes and SIGKILL; 0: KillWait
}

// Allocation is what an attempt holds, node by node, in the order of its ranks.
type Allocation struct {
	Partition   string
	Reservation string
	Nodes       []Share
	CPUs        uint32 // sum over the nodes
	MemoryMB    uint64
	Billing     uint64
	// Joules is what its nodes consumed while it held them, others' jobs there included; of
	// each it is known when the node is given back. 0: nothing is, or was measured.
	Joules      uint64
	BillingRest uint64 // what is billed beyond that, in parts of 1/partition.BillingUnit
	Licenses    []License
	BatchNode   NodeID
	// Lease: seconds after the last answer of a leader at which the nodes freeze it, and
	// so the earliest at which it may start elsewhere; 0: it has none.
	Lease uint32
	// Booting: nothing of it runs before all of its nodes have booted anew (Request.Reboot).
	Booting bool
	// Halted: of a job that is suspended for others (Share.Parked): somebody suspended it, too,
	// and so it does not go on by itself when they are gone.
	Halted bool
	// Until is the end of its reservation, which it does not outlast whatever its time limit; 0: none binds it.
	Until Time
}

// License is a count of one licence.
type License struct {
	Name  string
	Count uint32
}

// Share is one node's part of an allocation.
type Share struct {
	Node     NodeID
	Name     string
	CPUs     uint32
	Cores    *bitset.Set // global core numbers of the node
	MemoryMB uint64
	Tasks    uint32
	Devices  []DeviceShare
	Whole    bool // exclusive
	Shared   bool // others of the partition may be on the same cores (OverSubscribe)
	Released bool // the node has reported that nothing of the attempt is left
	// Parked: the job is suspended for another one, which may have its cores. Its memory and
	// devices it keeps.
	Parked bool
	// Leaving: the job runs on without this node, which has yet to report that nothing of
	// it is left there.
	Leaving bool
	Staging bool // the node still copies the data that the job is to find there
}

// DeviceShare is what a job holds of one kind of device on one node.
type DeviceShare struct {
	Name, Type string
	Count      uint64
	Index      *bitset.Set // device numbers; nil for a kind without device files
}

// StepID numbers the steps of one job; the named ones are at the top as in Slurm.
type StepID uint32

// The steps that are no srun.
const (
	BatchStep       StepID = 0xfffffffb
	ExternStep      StepID = 0xfffffffc
	InteractiveStep StepID = 0xfffffffa
)

// Step is one step of a job, kept after its end for accounting.
type Step struct {
	ID         StepID
	Name       string
	State      State
	Start, End Time
	Nodes      []NodeID
	Tasks      uint32
	CPUs       uint32
	MemoryMB   uint64
	Devices    []DeviceShare // of all its nodes, without numbers
	ExitCode   uint32
	Signal     uint8
	Usage      Usage
	Parts      []StepPart // what it holds on each of Nodes
	Overlap    bool       // --overlap: what it holds is held by others, too
	By         uint32     // uid that cancelled it alone, when State is Cancelled
	ByUser     bool       // By is meant
	Limit      Minutes    // srun --time; 0 and Unlimited: that of the job
	Late       bool       // it was ended for that
	Suspended  Time       // milliseconds; while it runs, minus those of its job before it
	Host       string     // where its srun runs
	PID        uint32     // of that
	Dist       string     // --distribution, where the tasks are not numbered node by node
	Line       string     // the command line of its srun
	Stdin      string     // the files of its tasks, as patterns; "": that of srun
	Stdout     string
	Stderr     string
	Ranges     []UseRange // of what its tasks used, by measure; none: it had one task
	Ports      Ports      // --resv-ports: no other step has them on its nodes
}

// Terminal tells whether nothing more happens to the job: it has ended, its
// nodes have reported, and it does not go back to the queue.
func (j *Job) Terminal() bool {
	return j.State.Ended() && j.Flags&(Completing|Requeued|RequeueHold|SpecialExit|StageOut) == 0
}

// WaitsForAge tells whether a job may run, waits, and gathers no age, since as many do as may.
func (j *Job) WaitsForAge(now Time) bool {
	return j.State == Pending && !j.Held.Is() && j.Times.Accrue == 0 && j.Times.Eligible > 0 && j.Times.Eligible <= now
}

// User is the name of the job's owner; "" if it has none.
func (j *Job) User() string {
	if j.Owner == nil {
		return ""
	}
	return j.Owner.User
}

// IsArrayRest tells whether the record stands for array tasks not yet started.
func (j *Job) IsArrayRest() bool { return j.Array.Waiting != nil }

// Forgotten tells of tasks that a user cancelled before they started, while others of their
// array went on waiting. Slurm keeps no record of such tasks, so that listings, and programs
// that wait until all of an array is COMPLETED, do not meet them; accounting has them.
func (j *Job) Forgotten() bool {
	return j.State == Cancelled && j.End.ByUser && j.Times.Start == 0 && j.Array.JobID != 0 && j.ID != j.Array.JobID
}

// Is tells whether somebody holds the job.
func (h Hold) Is() bool { return h != NotHeld }
