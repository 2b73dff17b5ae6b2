package job

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/internal/taskset"
)

// NoTask is the array task ID of a job that is not an array task. It equals Slurm's NO_VAL, which
// file name patterns print as 4294967294.
const NoTask uint32 = 1<<32 - 2

// Job is one record of the job table: an ordinary job, a single array task, or an array meta
// record, which stands for all tasks that have not started yet.
//
// A record is immutable once it is stored in a table. To change it, modify a copy and store that.
type Job struct {
	ID       ID           `wire:"1"`
	Array    Array        `wire:"2"`
	Het      Het          `wire:"3"`
	Owner    *Owner       `wire:"4"`
	Request  *Request     `wire:"5"`
	State    State        `wire:"6"` // derived from Attempt, like Flags; see DeriveState
	Flags    Flag         `wire:"7"`
	Attempt  Attempt      `wire:"8"` // the current or most recent one
	Priority uint32       `wire:"9"` // 0 while the job is held
	Hold     Hold         `wire:"10"`
	Reason   Reason       `wire:"11"`
	Detail   string       `wire:"12"` // human-readable explanation of Reason
	Deps     []Dependency `wire:"13"`
	AnyDep   bool         `wire:"14"` // one fulfilled dependency suffices (Deps were joined by "?")
	// After lists the first MaxAfter jobs that were in Deps when the job started, so that its pipeline can still be found.
	After []ID        `wire:"380,since=2"`
	Times Times       `wire:"15"`
	Alloc *Allocation `wire:"16"` // resources of the current or most recent attempt

	Account string `wire:"21"` // account that is charged, with the default resolved
	QOS     string `wire:"22"`
	SLUID   uint64 `wire:"23"` // unique for all time; orders jobs by submission or requeue
	// ResizedSLUID identifies the accounting record that the attempt's latest resize began. It is 0
	// if the attempt has not been resized.
	ResizedSLUID uint64 `wire:"100"`
	// Rejections describes the consecutive attempts that nodes have rejected. It is nil if there are none.
	Rejections *Rejections `wire:"45"`
	// Delays records the most recent postponements of the job's promised start.
	Delays []Delay `wire:"26"`
	// Revision counts the updates of the job's request, account, QOS and time limit.
	Revision uint32 `wire:"31"`
	// FixedPriority is set if the priority was set explicitly and must not be recomputed.
	FixedPriority bool `wire:"25"`
	// LoweredPriority is set if it was the owner who fixed the priority, and not an operator.
	LoweredPriority bool `wire:"151"`
	// PriorityOffsets holds, for each of Request.Partitions, how far the job's priority in that
	// partition is below Priority. It is nil if the priority is the same in all of them.
	PriorityOffsets []uint32 `wire:"30"`
	// Imported is set if the record was imported from another workload manager.
	Imported bool `wire:"27"`
	// Notice is the latest message sent to the running attempt, or nil.
	Notice *Notice `wire:"28"`
	// Preemption is the job's most recent preemption, in this or an earlier attempt, or nil.
	Preemption *Preemption `wire:"76"`
	// Faults lists the most important faults of nodes that have affected the job, in this or an
	// earlier attempt, oldest first.
	Faults []Fault `wire:"42"`
	// Expedited is set while a pending job leads the queue after a node failure; see WillBeExpedited.
	Expedited bool `wire:"80"`
	// MoveDeadline is set when the job is warned to leave a degraded node. Until then, or until it runs
	// again, the scheduler keeps its next place free.
	MoveDeadline Time    `wire:"74"`
	Past         History `wire:"110"`
	// DeferredUntil is the begin time that the latest requeue has set, or 0; see Begin.
	DeferredUntil Time `wire:"111"`
	// StartsContainers is set once a node has failed to start a container for a step of the job, or of its array.
	StartsContainers bool `wire:"112"`
	// HasDeliveredResults is set if an attempt that succeeded after a warning had all results of --stage-out, and did not
	// fail to save them. It may have finished the job, so a later one need not have them.
	HasDeliveredResults bool `wire:"113"`
	// Incidents is nil if the job has never been interrupted.
	Incidents *IncidentLog `wire:"140"`
	// Resizes lists the latest changes of an elastic job's size, oldest first.
	Resizes []Resize `wire:"290"`

	ImagePins []ImagePin `wire:"150"` // in the order of first use
	// Listener is nil until a node has reported on Request.Endpoint; see CurrentListener.
	Listener *Listener `wire:"270"`
	// RetiredAt is when the leader took a replica of a service out of the gateways' routes for good, or 0.
	RetiredAt Time `wire:"271"`
	// RetiredFor says why, in words that complete "job 12 ...".
	RetiredFor string `wire:"275"`
	// IsSurplus is set for a replica above its service's minimum, which is preempted before other jobs.
	IsSurplus bool `wire:"276"`
}

// Notice is a message for the user of a running job, such as that of scontrol notify.
type Notice struct {
	Number uint32 `wire:"1"` // per-job sequence number
	Text   string `wire:"2"`
	// IsAdvice is set for a message from Muster itself, which the output does not mark as an error.
	IsAdvice bool `wire:"3,since=2"`
	// Earlier holds the texts of a few notices before this one, so that muster why can tell them from errors.
	Earlier []string `wire:"4,since=2"`
}

// maxEarlierNotices bounds Notice.Earlier.
const maxEarlierNotices = 7

// Next returns the notice that follows n, which may be nil.
func (n *Notice) Next(text string) *Notice {
	if n == nil {
		return &Notice{Number: 1, Text: text}
	}
	texts := n.Texts()
	return &Notice{Number: n.Number + 1, Text: text, Earlier: texts[max(len(texts)-maxEarlierNotices, 0):]}
}

// Texts returns the known texts of n, which may be nil, and of the notices before it.
func (n *Notice) Texts() []string {
	if n == nil {
		return nil
	}
	return slices.Concat(n.Earlier, []string{n.Text})
}

// Delay records that a job's promised start was postponed.
type Delay struct {
	At    Time   `wire:"1"`
	Cause string `wire:"4"` // human-readable cause, which is external to the scheduler
}

// Array describes a job's membership in a job array.
type Array struct {
	JobID    ID           `wire:"1"` // ID of the array; 0 if the job is not part of one
	Task     uint32       `wire:"2"` // task index; NoTask for an ordinary job or a meta record
	Pending  *taskset.Set `wire:"3"` // indices that have not started; nil except in a meta record
	Throttle uint32       `wire:"5"` // maximum number of simultaneous tasks; 0 means no limit
	// Accruing is how many of the Pending tasks, counted from the next to start, accrue age
	// priority. 0 means all of them, provided Times.Accrue is set.
	Accruing uint32       `wire:"7"`
	Bounds   *ArrayBounds `wire:"6"` // shared by all tasks
}

// ArrayBounds holds the values of the SLURM_ARRAY_TASK_COUNT, _MIN, _MAX and _STEP variables,
// which are the same for every task.
type ArrayBounds struct {
	Count uint32 `wire:"1"`
	Min   uint32 `wire:"2"`
	Max   uint32 `wire:"3"`
	Step  uint32 `wire:"4"`
	// Submitted is the number of tasks of an array that repeats a part of another, whose bounds it has.
	// It is 0 for other arrays.
	Submitted uint32 `wire:"170"`
}

// Het describes a job's membership in a heterogeneous job.
type Het struct {
	Leader ID     `wire:"1"` // ID of component 0; 0 if the job is not heterogeneous
	Offset uint32 `wire:"2"` // index of this component
	IDs    []ID   `wire:"3"` // IDs of all components; set only in the leader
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
	Submit   Time `wire:"1"`
	Eligible Time `wire:"2"` // when dependencies, begin time and hold allowed it to start
	Start    Time `wire:"3"` // start of the current or most recent attempt
	End      Time `wire:"4"` // actual end; for a running job, when its time limit expires
	// LimitEnd is when the job times out: Start plus Limit, Allocation.LostTime and the time for which IsLimitPaused, or
	// Allocation.ReservationEnd if that is earlier. 0 means never.
	LimitEnd   Time    `wire:"5"`
	Suspend    Time    `wire:"6"`   // most recent suspend or resume
	PreSuspend Time    `wire:"7"`   // milliseconds of run time before Suspend
	Planned    Time    `wire:"8"`   // promised start of a pending job
	Accrue     Time    `wire:"9"`   // when the job began to accrue age priority
	Requeued   Time    `wire:"10"`  // most recent requeue
	Resized    Time    `wire:"12"`  // when the job last changed its nodes or restarted in place, or 0
	Restarted  Time    `wire:"140"` // when the job last restarted in place, or 0
	Limit      Minutes `wire:"11"`
	Queued     Time    `wire:"75"` // Eligible of an earlier, preempted attempt; see QueuedSince
	// SuspendedBefore is the part of TotalSuspended that precedes Resized.
	SuspendedBefore Time `wire:"13"`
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
	ExitCode        uint32 `wire:"1"` // exit code of the batch script, 0 to 255
	Signal          uint8  `wire:"2"` // signal that killed the script, 0 if none
	DerivedExitCode uint32 `wire:"3"` // highest exit code of any step
	DerivedSignal   uint8  `wire:"4"`
	CancelledBy     uint32 `wire:"5"` // UID that cancelled the job, if State is Cancelled
	UserCancelled   bool   `wire:"6"` // whether CancelledBy is valid
	FailedNode      string `wire:"7"`
	Usage           Usage  `wire:"8"` // resources used by the batch script and its descendants

	SystemComment string `wire:"9"` // note added to the record afterwards
	// CancelledByUser is the name that CancelledBy had, or "" if it is not known.
	CancelledByUser string `wire:"185"`
}

// Usage is the resource usage of a set of processes. Values that could not be measured are 0.
type Usage struct {
	// UserUS and SystemUS are the CPU times in microseconds.
	UserUS    uint64 `wire:"1"`
	SystemUS  uint64 `wire:"2"`
	MaxRSSKB  uint64 `wire:"3"`
	MaxVMKB   uint64 `wire:"4"`
	MaxPages  uint64 `wire:"5"`
	ReadKB    uint64 `wire:"6"`
	WrittenKB uint64 `wire:"7"`

	GPU TaskGPUUsage `wire:"61"` // peak values
}

// UpdatePeaks raises the peak values of u to those of sample. Peaks can only be sampled while a
// process is running.
func (u *Usage) UpdatePeaks(sample *Usage) {
	u.MaxRSSKB = max(u.MaxRSSKB, sample.MaxRSSKB)
	u.MaxVMKB = max(u.MaxVMKB, sample.MaxVMKB)
	u.MaxPages = max(u.MaxPages, sample.MaxPages)
	u.GPU.UpdatePeaks(sample.GPU)
}

// Cancel is a committed request to terminate the running attempt.
type Cancel struct {
	By         uint32 `wire:"1"` // UID of the requester
	At         Time   `wire:"2"`
	FinalState State  `wire:"3"` // Cancelled, Timeout, Preempted, NodeFail or Deadline
	Cause      Cause  `wire:"4"`
	Requested  Action `wire:"7"` // what the requester wants to follow; Attempt.Ending has the decision
	Reason     Reason `wire:"5"` // reason to record for the attempt
	Grace      uint32 `wire:"6"` // seconds that the job keeps running before it is terminated
	// SkipKillWait is set if Grace takes the place of KillWait, so that SIGKILL follows it at once.
	SkipKillWait bool `wire:"135"`
	// ByUser is the name of By, or "" if it is not known.
	ByUser string `wire:"185"`
}

// IsAttempt reports whether the job's current attempt has the given number and Allocation.AllocatedAt. A time of 0 matches any.
func (j *Job) IsAttempt(number uint32, allocatedAt Time) bool {
	return j.Attempt.Number == number && (allocatedAt == 0 || j.Alloc != nil && j.Alloc.AllocatedAt == allocatedAt)
}

// Allocation lists the resources that an attempt holds on each node, in rank order.
type Allocation struct {
	Partition   string  `wire:"1"`
	Reservation string  `wire:"2"`
	Nodes       []Share `wire:"3"`
	CPUs        uint32  `wire:"4"` // total over all nodes
	MemoryMB    uint64  `wire:"5"`
	Billing     uint64  `wire:"6"`
	// Joules is the energy that the nodes consumed while the attempt held them, including energy
	// used by other jobs on those nodes. Each node's part is added when the node is released. It
	// is 0 if nothing has been measured.
	Joules          uint64    `wire:"13"`
	BillingFraction uint64    `wire:"9"` // fractional part of Billing, in units of 1/partition.BillingUnit
	Licenses        []License `wire:"7"`
	BatchNode       NodeID    `wire:"8"`
	// Task is the size of the job's tasks, as resolved at the start.
	Task TaskSize `wire:"25"`
	// BillingWeights and BillingRule are those of the start, and also apply to later sizes.
	BillingWeights []TRESWeight `wire:"23"`
	BillingRule    BillingRule  `wire:"24"`
	// AllocatedAt is the state time of the start. Unlike Times.Start it never moves, and unlike the job's ID it is not
	// reused after a rollback of the controllers.
	AllocatedAt Time `wire:"310"`
	// Lease is the number of seconds after their last response from a leader at which the nodes
	// freeze the attempt, and therefore the earliest it may restart elsewhere. 0 means no lease.
	Lease uint32 `wire:"10"`
	// AwaitsPower is set in PhaseBooting if nodes must power up first. The wait is not charged.
	AwaitsPower bool `wire:"210"`
	// PrologPending and EpilogPending are set from the start of the attempt until its
	// PrologSlurmctld or EpilogSlurmctld has exited. The job is COMPLETING until the latter has.
	PrologPending bool `wire:"75"`
	EpilogPending bool `wire:"76"`
	// PreflightPending is set until all nodes have passed their preflight checks, except in a job for
	// which IsSingleNodeBatch holds.
	PreflightPending bool `wire:"43"`
	// AdminSuspended is set if a job that is suspended by preemption (Share.PreemptSuspended) was
	// also suspended explicitly. It then does not resume automatically when its preemptors end.
	AdminSuspended bool `wire:"12"`
	// SuspendedByUser is set while the job is suspended by a user who is not an operator. Its time limit
	// keeps running, or it could hold its resources forever.
	SuspendedByUser bool `wire:"17"`
	// Requeueable is Request.IsRequeueable at the start of the attempt. It decides whether the attempt
	// can be reclaimed, whatever Requeue has been set to since.
	Requeueable bool `wire:"15"`
	// Priority is what preemption compares: the job's priority at the start of the attempt, or the one
	// that an operator has set since. Holding and releasing the job do not change it.
	Priority uint32 `wire:"16"`
	// ReservationEnd is the end of the job's reservation, at which the job ends regardless of its
	// time limit. It is 0 if no reservation bounds the job.
	ReservationEnd Time `wire:"14"`
	// UnconfirmedSince is the start of an outage of the controllers after which the attempt's node
	// has not yet confirmed that the attempt is running. It is 0 otherwise.
	UnconfirmedSince Time `wire:"20"`
	// ClockLag is how far, in milliseconds, the attempt clock is behind state time. Nodes measure
	// the attempt's end and time limit on that clock. It falls behind when state time passes but
	// the attempt does not run, for example while its machine is suspended.
	ClockLag Time `wire:"21"`
	// SettledUntil is the time up to which the attempt's earlier sizes have been charged, or 0 if it has had none.
	SettledUntil Time `wire:"22"`
	// GPUUsage summarizes the use of the attempt's GPUs. Each node's part is added when the node is
	// released. It is nil if nothing has been measured.
	GPUUsage *GPUUsage `wire:"61"`
	// Profile is the attempt's usage over time. Each node's part is added when the node is released. It is nil
	// for a short attempt.
	Profile *Profile `wire:"180"`
	// Recovery is the recovery in place that is in progress, or nil.
	Recovery *Recovery `wire:"110"`
	// Resize is the resize of an elastic job that is in progress, or nil.
	Resize *PendingResize `wire:"290"`
	// Generation grows with each recovery in place and each growth that has completed in this allocation.
	Generation uint32 `wire:"111"`
	// Broadcasts lists the files that sbcast has sent.
	Broadcasts []Broadcast `wire:"77"`
	// Departed lists the nodes that have left the current attempt.
	Departed []DepartedNode `wire:"112"`
	// FailedSpares counts the spares that have reported a failure to launch or keep the job, and SpareFailedAt is
	// when the latest did; see ForgetFailedSpares.
	FailedSpares  uint32 `wire:"70"`
	SpareFailedAt Time   `wire:"78"`
	// AutoResume is set once a step has enabled NodeFailRestartStep in a job that was submitted without
	// an action. It lasts as long as the allocation.
	AutoResume bool `wire:"120"`
	// DroppedNodes and DroppedTasks count the failed nodes that the current attempt continues without,
	// and their tasks.
	DroppedNodes uint32 `wire:"121"`
	DroppedTasks uint32 `wire:"122"`
	// ProgressAt is when a job with --hang-timeout first showed progress after its start or its latest
	// recovery, or 0 if it has not.
	ProgressAt Time `wire:"125"`
	// Stragglers lists the nodes that have been reported as slow and have not caught up.
	Stragglers []NodeID `wire:"130"`
	// MailedLimits holds the warnings of the time limit that have been mailed.
	MailedLimits uint32 `wire:"135"`
	// StageOut is set once an attempt with --stage-out has ended, and Unsaved once a node has failed to stage out.
	StageOut *StageOutPhase  `wire:"160"`
	Unsaved  *UnsavedResults `wire:"161"`
	// Leftovers is set once a node has found files in the attempt's private directories after its end.
	Leftovers *Leftovers `wire:"163,since=2"`
	// FreezeAfter is for how many seconds a node that has lost the leader lets an attempt without a Lease run, unless
	// the witnesses have lost the leader too. It is 0 if the attempt is never frozen.
	FreezeAfter uint32 `wire:"330,since=2"`
	// LostTime is the milliseconds in which a fault kept the attempt from running. They do not count toward its time limit.
	LostTime Time `wire:"331,since=2"`
}

// HasActiveSteps reports whether any step of the job's current attempt has not ended.
func (j *Job) HasActiveSteps() bool {
	for i := range j.Attempt.Steps {
		if j.Attempt.Steps[i].IsActive() {
			return true
		}
	}
	return false
}

// AwaitsProlog reports whether the job has started and waits for its PrologSlurmctld.
func (j *Job) AwaitsProlog() bool { return j.State.IsActive() && j.Alloc.PrologPending }

// AwaitsPreflight reports whether the job has started and waits for its nodes' preflight checks.
func (j *Job) AwaitsPreflight() bool { return j.State.IsActive() && j.Alloc.PreflightPending }

// IsSingleNodeBatch reports whether a job with an allocation is a batch job of which nothing can run
// before its only node launches it.
func (j *Job) IsSingleNodeBatch() bool {
	return len(j.Alloc.Nodes) == 1 && !j.Request.Interactive && j.Het.Leader == 0
}

// AwaitsEpilog reports whether the job's attempt has ended and waits for its EpilogSlurmctld.
func (j *Job) AwaitsEpilog() bool {
	return j.HasOutcome() && j.Alloc != nil && j.Alloc.EpilogPending
}

// IsUnconfirmed reports whether it is unknown what happened to the job's running attempt during an
// outage of the controllers.
func (j *Job) IsUnconfirmed() bool { return j.Alloc != nil && j.Alloc.UnconfirmedSince != 0 }

// ConfirmedUntil returns the latest time at which the job's running attempt is known to have been
// running: now, unless the job is unconfirmed.
func (j *Job) ConfirmedUntil(now Time) Time {
	if !j.IsUnconfirmed() {
		return now
	}
	return max(j.Alloc.UnconfirmedSince, j.Times.Start, j.Times.Suspend)
}

// License is a number of licenses of one name.
type License struct {
	Name  string `wire:"1"`
	Count uint32 `wire:"2"`
}

// GRESShare is the amount of one GRES that a job holds on one node.
type GRESShare struct {
	Name  string      `wire:"1"`
	Type  string      `wire:"2"`
	Count uint64      `wire:"3"` // 0 for a non-consumable GRES
	Index *bitset.Set `wire:"4"` // device indices; nil for a GRES without device files
}

// StepID identifies a step within a job. As in Slurm, the special steps have the highest values.
type StepID uint32

// Special steps, which are not created by srun.
const (
	BatchStep       StepID = 0xfffffffb
	ExternStep      StepID = 0xfffffffc
	InteractiveStep StepID = 0xfffffffa
)

// UnnumberedStep is the StepID under which a WaitingStep is displayed. It is neither stored nor sent.
const UnnumberedStep = 0xfffffffd

// Step is a job step. It is kept after it ends, for accounting.
type Step struct {
	ID            StepID      `wire:"1"`
	Name          string      `wire:"2"`
	State         State       `wire:"3"`
	Start         Time        `wire:"4"`
	End           Time        `wire:"5"`
	Nodes         []NodeID    `wire:"6"`
	Tasks         uint32      `wire:"7"`
	CPUs          uint32      `wire:"8"`
	MemoryMB      uint64      `wire:"9"`
	GRES          []GRESShare `wire:"10"` // totals over all nodes, without device indices
	ExitCode      uint32      `wire:"11"`
	Signal        uint8       `wire:"12"`
	Usage         Usage       `wire:"13"`
	Parts         []StepPart  `wire:"14"` // resources held on each of Nodes; dropped when the step reports its end
	Overlap       bool        `wire:"15"` // --overlap: the step shares its resources with other steps
	CancelledBy   uint32      `wire:"16"` // UID that cancelled only this step, if State is Cancelled
	UserCancelled bool        `wire:"17"` // whether CancelledBy is valid
	Limit         Minutes     `wire:"18"` // srun --time; 0 and Unlimited mean the job's limit
	TimedOut      bool        `wire:"19"` // the step was terminated for exceeding Limit
	// Suspended is the number of milliseconds that the step was suspended. While the step runs, it
	// holds the negated suspended time of the job at the step's start.
	Suspended   Time         `wire:"23"`
	Host        string       `wire:"20"`  // host on which srun runs
	PID         uint32       `wire:"21"`  // process ID of srun
	Dist        string       `wire:"22"`  // --distribution, if tasks are not numbered node by node
	CommandLine string       `wire:"24"`  // srun command line
	Container   string       `wire:"152"` // image or bundle, for display
	Stdin       string       `wire:"25"`  // file name patterns for the tasks; "" means srun's own stream
	Stdout      string       `wire:"26"`
	Stderr      string       `wire:"27"`
	Ranges      []UsageRange `wire:"28"` // per-task usage by metric; empty for a single-task step
	Ports       Ports        `wire:"29"` // --resv-ports; exclusive to this step on its nodes
	TRES        *StepTRES    `wire:"80"` // nil if the step requested and inherited nothing to show
	// FailedNodes are those of Nodes that failed while the step ran, in order of failure.
	FailedNodes []NodeID `wire:"85"`
	// Holder is the host of the step's srun, if it is known. It is dropped when the step reports its end.
	Holder *Host `wire:"87"`
	// FailedAt is when the first task failed, and SucceededOn holds the indexes of the Nodes on which none did. They are
	// set only for a step that failed.
	FailedAt    Time        `wire:"88"`
	SucceededOn *bitset.Set `wire:"89"`
	// QueueKey is equal for pending steps (srun --async) that request the same resources.
	QueueKey uint64 `wire:"86"`
	// AutoResume is set if srun launches the step again after a node failure.
	AutoResume bool `wire:"120"`
	// IsRestart is set if the step is such a launch, and Interrupted is then the step that it repeats. That step has no
	// FailedNodes if its tasks had all exited before the node's failure was known.
	IsRestart   bool   `wire:"121"`
	Interrupted StepID `wire:"122"`
	// TaskNodes holds the index in Nodes of each task's node. It is set only if the step has several nodes
	// and each task has an output file of its own.
	TaskNodes []uint32 `wire:"170"`
	// CancelledByUser is the name that CancelledBy had.
	CancelledByUser string `wire:"185"`
	// Files completes the patterns in Stdin, Stdout and Stderr. It is zero if none of them names a file.
	Files StepFiles `wire:"171"`
	// EarlyExit is nil unless the step was stopped long after one of its tasks had succeeded.
	EarlyExit *EarlyExit `wire:"350,since=2"`
}

// StepFiles holds the values for a step's file names that srun takes from its own process. They can differ
// from the job's.
type StepFiles struct {
	Dir       string `wire:"1"` // base of relative names; it is not a pattern
	JobName   string `wire:"2"` // %x
	ArrayJob  ID     `wire:"3"` // %A; 0 outside an array
	ArrayTask uint32 `wire:"4"` // %a; 0 outside an array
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

// Tasks returns the array indices that the record stands for, or nil if it is not part of an array.
func (j *Job) Tasks() *taskset.Set {
	if j.Array.JobID == 0 || j.IsArrayMeta() {
		return j.Array.Pending
	}
	return taskset.Of(int(j.Array.Task))
}

// TaskCount returns the number of array tasks that the record stands for, or 1 for another job.
func (j *Job) TaskCount() int {
	if j.IsArrayMeta() {
		return j.Array.Pending.Len()
	}
	return 1
}

// HasFailed reports whether the job has ended in a failure and will not be requeued.
func (j *Job) HasFailed() bool { return j.State.IsFailure() && !j.IsRequeuing() }

// IsUnlistedTask reports whether the record holds array tasks that a user cancelled out of the
// array's own record, while the rest of it stayed pending. Slurm keeps no job record for such tasks,
// so they appear in accounting but not in listings, and programs that wait for a whole array to be
// COMPLETED do not see them.
func (j *Job) IsUnlistedTask() bool {
	isSplitOff := j.Array.JobID != 0 && j.ID != j.Array.JobID
	cancelledByUser := j.State == Cancelled && j.Attempt.Result.UserCancelled
	return isSplitOff && !j.Attempt.HasOwnRecord && cancelledByUser && j.Times.Start == 0
}

// IsHeld reports whether the job is held by its user or by an administrator.
func (h Hold) IsHeld() bool { return h != NotHeld }

// MaxTasksPerNode is the maximum number of a step's tasks on a node that has fewer CPUs than that
// (slurm.conf(5), MaxTasksPerNode).
const MaxTasksPerNode = 512

// RecordSLUID returns the SLUID of the job's accounting record, which is unique among all records.
func (j *Job) RecordSLUID() uint64 { return cmp.Or(j.ResizedSLUID, j.SLUID) }
