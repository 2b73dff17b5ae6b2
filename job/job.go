package job

import "muster/internal/bitset"

// NoTask is the array task ID of a job that is not an array task. It equals Slurm's NO_VAL, which
// file name patterns print as 4294967294.
const NoTask uint32 = 1<<32 - 2

// Job is one record of the job table: an ordinary job, a single array task, or an array meta
// record, which stands for all tasks that have not started yet.
//
// A record is immutable once it is stored in a table. To change it, modify a copy and store that.
type Job struct {
	ID       ID
	Array    Array
	Het      Het
	Owner    *Owner
	Request  *Request
	State    State
	Flags    Flag
	Attempt  uint32 // number of times the job was requeued (Slurm's Restarts)
	Priority uint32 // 0 while the job is held
	Hold     Hold
	Reason   Reason
	Detail   string // human-readable explanation of Reason
	Deps     []Dependency
	AnyDep   bool // one fulfilled dependency suffices (Deps were joined by "?")
	Times    Times
	Alloc    *Allocation // resources of the current or most recent attempt
	Result   Result
	Cancel   *Cancel // set once termination of the running attempt is requested
	// Steps holds the running steps of an active attempt, or all steps of one that has ended. Use
	// state.Snapshot.WithSteps to get all steps in either case.
	Steps   []Step
	StepSeq uint32 // next step number
	Account string // account that is charged, with the default resolved
	QOS     string
	SLUID   uint64 // unique for all time; orders jobs by submission or requeue
	// LaunchFailures counts consecutive attempts that failed to launch.
	LaunchFailures uint8
	// Delays records the most recent postponements of the job's promised start.
	Delays []Delay
	// FixedPriority is set if the priority was set explicitly and must not be recomputed.
	FixedPriority bool
	// PriorityOffsets holds, for each of Request.Partitions, how far the job's priority in that
	// partition is below Priority. It is nil if the priority is the same in all of them.
	PriorityOffsets []uint32
	// Imported is set if the record was imported from another workload manager.
	Imported bool
	// Notice is the latest message sent to the running attempt, or nil.
	Notice *Notice
	// WaitTimes breaks down why the attempt was pending. It is nil if the attempt did not wait or
	// the reasons are unknown.
	WaitTimes *WaitTimes
}

// Notice is a message sent to a running job with scontrol notify.
type Notice struct {
	Number uint32 // per-job sequence number
	Text   string
}

// Delay records that a job's promised start was postponed. To is 0 if no new start time was known
// at the time.
type Delay struct {
	At, From, To Time
	Cause        string // human-readable cause, which is external to the scheduler
}

// Array describes a job's membership in a job array.
type Array struct {
	JobID    ID          // ID of the array; 0 if the job is not part of one
	Task     uint32      // task index; NoTask for an ordinary job or a meta record
	Pending  *bitset.Set // indices that have not started; nil except in a meta record
	Range    string      // index list as the user wrote it, without the throttle
	Throttle uint32      // maximum number of simultaneous tasks; 0 means no limit
	// Accruing is how many of the Pending tasks, counted from the next to start, accrue age
	// priority. 0 means all of them, provided Times.Accrue is set.
	Accruing uint32
	Bounds   *ArrayBounds // shared by all tasks
}

// ArrayBounds holds the values of the SLURM_ARRAY_TASK_COUNT, _MIN, _MAX and _STEP variables,
// which are the same for every task.
type ArrayBounds struct{ Count, Min, Max, Step uint32 }

// Het describes a job's membership in a heterogeneous job.
type Het struct {
	Leader ID     // ID of component 0; 0 if the job is not heterogeneous
	Offset uint32 // index of this component
	IDs    []ID   // IDs of all components; set only in the leader
}

// Hold records whether a job is held, and by whom.
type Hold uint8

// Hold values.
const (
	NotHeld Hold = iota
	HeldByUser
	HeldByAdmin
)

// Times holds a job's timestamps and time limit. A timestamp is 0 if the event has not happened.
type Times struct {
	Submit   Time
	Eligible Time // when dependencies, begin time and hold allowed it to start
	Start    Time // start of the current or most recent attempt
	End      Time // actual end; for a running job, when its time limit expires
	// LimitEnd is when the job times out: Start plus Limit plus the time spent suspended, or
	// Allocation.ReservationEnd if that is earlier. 0 means never.
	LimitEnd   Time
	Suspend    Time // most recent suspend or resume
	PreSuspend Time // milliseconds of run time before Suspend
	Planned    Time // promised start of a pending job
	Accrue     Time // when the job began to accrue age priority
	Requeued   Time // most recent requeue
	Resized    Time // when the job last shrank; 0 if it has its original size
	Limit      Minutes
}

// Earliest returns the earliest of the submit, eligible and start times that are set.
func (t *Times) Earliest() Time {
	earliest := t.Submit
	for _, other := range []Time{t.Eligible, t.Start} {
		if other != 0 && (earliest == 0 || other < earliest) {
			earliest = other
		}
	}
	return earliest
}

// TotalSuspended returns the milliseconds that the job has spent suspended. An ongoing suspension
// is not included until it ends.
func (t *Times) TotalSuspended() Time {
	if t.Suspend == 0 {
		return 0
	}
	return t.Suspend - t.Start - t.PreSuspend
}

// Result describes how an attempt ended.
type Result struct {
	ExitCode        uint32 // exit code of the batch script, 0 to 255
	Signal          uint8  // signal that killed the script, 0 if none
	DerivedExitCode uint32 // highest exit code of any step
	DerivedSignal   uint8
	CancelledBy     uint32 // UID that cancelled the job, if State is Cancelled
	UserCancelled   bool   // whether CancelledBy is valid
	FailedNode      string
	Usage           Usage // resources used by the batch script and its descendants

	SystemComment string // note added to the record afterwards
}

// Usage is the resource usage of a set of processes. Values that could not be measured are 0.
type Usage struct {
	UserUS, SystemUS  uint64 // CPU time in microseconds
	MaxRSSKB          uint64
	MaxVMKB           uint64
	MaxPages          uint64
	ReadKB, WrittenKB uint64
}

// UpdatePeaks raises the peak values of u to those of sample. Peaks can only be sampled while a
// process is running.
func (u *Usage) UpdatePeaks(sample *Usage) {
	u.MaxRSSKB = max(u.MaxRSSKB, sample.MaxRSSKB)
	u.MaxVMKB = max(u.MaxVMKB, sample.MaxVMKB)
	u.MaxPages = max(u.MaxPages, sample.MaxPages)
}

// Cancel is a committed request to terminate the running attempt.
type Cancel struct {
	By         uint32 // UID of the requester
	At         Time
	FinalState State  // Cancelled, Timeout, Preempted, NodeFail or Deadline
	Flags      Flag   // may contain Requeued or RequeueHold
	Reason     Reason // reason to record for the attempt
	Grace      uint32 // seconds between the warning signal and SIGKILL; 0 means KillWait
}

// Allocation lists the resources that an attempt holds on each node, in rank order.
type Allocation struct {
	Partition   string
	Reservation string
	Nodes       []Share
	CPUs        uint32 // total over all nodes
	MemoryMB    uint64
	Billing     uint64
	// Joules is the energy that the nodes consumed while the attempt held them, including energy
	// used by other jobs on those nodes. Each node's part is added when the node is released. It
	// is 0 if nothing has been measured.
	Joules          uint64
	BillingFraction uint64 // fractional part of Billing, in units of 1/partition.BillingUnit
	Licenses        []License
	BatchNode       NodeID
	// Lease is the number of seconds after their last response from a leader at which the nodes
	// freeze the attempt, and therefore the earliest it may restart elsewhere. 0 means no lease.
	Lease uint32
	// Booting is set until all nodes have rebooted for Request.Reboot. Nothing runs before then.
	Booting bool
	// AdminSuspended is set if a job that is suspended by preemption (Share.PreemptSuspended) was
	// also suspended explicitly. It then does not resume automatically when its preemptors end.
	AdminSuspended bool
	// ReservationEnd is the end of the job's reservation, at which the job ends regardless of its
	// time limit. It is 0 if no reservation bounds the job.
	ReservationEnd Time
}

// License is a number of licenses of one name.
type License struct {
	Name  string
	Count uint32
}

// Share is the part of an allocation that lies on one node.
type Share struct {
	Node      NodeID
	Name      string
	CPUs      uint32
	Cores     *bitset.Set // node-wide core indices
	MemoryMB  uint64
	Tasks     uint32
	Gres      []GresShare
	WholeNode bool // the node is allocated exclusively
	Shared    bool // jobs of the same partition may share the cores (OverSubscribe)
	Released  bool // the node has reported that the attempt is cleaned up
	// PreemptSuspended is set while the job is suspended for a preemptor, which may use its cores.
	// The job keeps its memory and GRES.
	PreemptSuspended bool
	// Leaving is set if the job continues without this node and the node has not yet reported that
	// it has cleaned up.
	Leaving bool
	Staging bool // the node is still staging in the job's data
}

// GresShare is the amount of one GRES that a job holds on one node.
type GresShare struct {
	Name, Type string
	Count      uint64
	Index      *bitset.Set // device indices; nil for a GRES without device files
}

// StepID identifies a step within a job. As in Slurm, the special steps have the highest values.
type StepID uint32

// Special steps, which are not created by srun.
const (
	BatchStep       StepID = 0xfffffffb
	ExternStep      StepID = 0xfffffffc
	InteractiveStep StepID = 0xfffffffa
)

// Step is a job step. It is kept after it ends, for accounting.
type Step struct {
	ID            StepID
	Name          string
	State         State
	Start, End    Time
	Nodes         []NodeID
	Tasks         uint32
	CPUs          uint32
	MemoryMB      uint64
	Gres          []GresShare // totals over all nodes, without device indices
	ExitCode      uint32
	Signal        uint8
	Usage         Usage
	Parts         []StepPart // resources held on each of Nodes
	Overlap       bool       // --overlap: the step shares its resources with other steps
	CancelledBy   uint32     // UID that cancelled only this step, if State is Cancelled
	UserCancelled bool       // whether CancelledBy is valid
	Limit         Minutes    // srun --time; 0 and Unlimited mean the job's limit
	TimedOut      bool       // the step was terminated for exceeding Limit
	// Suspended is the number of milliseconds that the step was suspended. While the step runs, it
	// holds the negated suspended time of the job at the step's start.
	Suspended   Time
	Host        string // host on which srun runs
	PID         uint32 // process ID of srun
	Dist        string // --distribution, if tasks are not numbered node by node
	CommandLine string // srun command line
	Stdin       string // file name patterns for the tasks; "" means srun's own stream
	Stdout      string
	Stderr      string
	Ranges      []UsageRange // per-task usage by metric; empty for a single-task step
	Ports       Ports        // --resv-ports; exclusive to this step on its nodes
}

// IsTerminal reports whether the job is completely finished: it has ended, all its nodes have
// cleaned up, and it will not be requeued.
func (j *Job) IsTerminal() bool {
	return j.State.HasEnded() && j.Flags&(Completing|Requeued|RequeueHold|SpecialExit|StageOut) == 0
}

// AwaitsAccrual reports whether the job is pending and eligible but accrues no age priority,
// because a limit on accruing jobs has been reached.
func (j *Job) AwaitsAccrual(now Time) bool {
	isEligible := j.Times.Eligible > 0 && j.Times.Eligible <= now
	isRunnable := j.State == Pending && !j.Hold.IsHeld()
	return isRunnable && isEligible && j.Times.Accrue == 0
}

// User returns the name of the job's owner, or "" if it has none.
func (j *Job) User() string {
	if j.Owner == nil {
		return ""
	}
	return j.Owner.User
}

// IsArrayMeta reports whether the record stands for array tasks that have not started.
func (j *Job) IsArrayMeta() bool { return j.Array.Pending != nil }

// IsUnlistedTask reports whether the record holds array tasks that a user cancelled before they
// started, while the rest of the array stayed pending. Slurm keeps no job record for such tasks,
// so they appear in accounting but not in listings, and programs that wait for a whole array to be
// COMPLETED do not see them.
func (j *Job) IsUnlistedTask() bool {
	isSplitOff := j.Array.JobID != 0 && j.ID != j.Array.JobID
	cancelledByUser := j.State == Cancelled && j.Result.UserCancelled
	return isSplitOff && cancelledByUser && j.Times.Start == 0
}

// IsHeld reports whether the job is held by its user or by an administrator.
func (h Hold) IsHeld() bool { return h != NotHeld }
