package api

import "muster/job"

// Activity is what a job with an allocation is doing. The values up to ActivityRunning are in the order of a start.
type Activity uint8

// The activities.
const (
	ActivityUnknown Activity = iota
	ActivityPoweringUp
	ActivityControllerProlog
	ActivityPreflight
	ActivityProlog
	ActivityLaunching
	ActivityStagingIn
	ActivityPullingImage
	ActivityRunning
	ActivitySuspended
	ActivityRecovering
	ActivityTerminating
	ActivityStagingOut
	ActivityCompleting
	ActivityControllerEpilog
)

// NodeActivity is what a job is doing on one node.
type NodeActivity struct {
	Node     string      `wire:"1"`
	Activity Activity    `wire:"2"`
	Transfer *Transfer   `wire:"3"` // nil unless the node is staging
	Usage    RecentUsage `wire:"4"`
	// Blocked is the percentage of a few looks at the job's processes that found one in uninterruptible sleep.
	Blocked uint32 `wire:"5"`
	// The job's allocation on the node, which the controller fills in.
	CPUs     uint32 `wire:"6"`
	MemoryMB uint64 `wire:"7"`
	// Wait is set if a step on the node is waiting for some of its nodes.
	Wait *StepWait `wire:"8"`
	// Failures has at most MaxStepFailures. They quote the job's output, so the controller does not pass them on.
	Failures []StepFailure `wire:"9"`
	// MemoryKills lists up to MaxStepFailures running steps, or job.BatchStep, that have lost a process for lack of memory.
	MemoryKills []job.StepID `wire:"350,since=2"`
}

// StepFailure is the first failure among some of a step's tasks.
type StepFailure struct {
	Step  job.StepID  `wire:"1"`
	First job.Failure `wire:"2"`
}

// MaxStepFailures bounds NodeActivity.Failures.
const MaxStepFailures = 3

// RecentUsage is the mean usage of a job on one node during the last minute.
type RecentUsage struct {
	Seconds       uint32 `wire:"1"` // the time that was measured
	CPUHundredths uint32 `wire:"2"`
	MemoryMB      uint32 `wire:"3"`
	// IOStall and MemoryStall are the percentages of the time in which some process waited for either. They are 0
	// without the kernel's pressure stall information.
	IOStall     uint32 `wire:"4"`
	MemoryStall uint32 `wire:"5"`
	// The following are per second. NetworkKB is what the whole node received and sent.
	ReadKB    uint32 `wire:"6"`
	WrittenKB uint32 `wire:"7"`
	NetworkKB uint32 `wire:"8"`

	GPUSeconds uint32 `wire:"9"`  // the part of Seconds in which the job's GPUs were measured
	GPUPercent uint32 `wire:"10"` // their mean utilization
	Throttled  uint32 `wire:"11"` // percentage of GPUSeconds in which the hardware slowed any of them down
}

// WhyActivity describes what a job with an allocation is doing.
type WhyActivity struct {
	Activity Activity `wire:"1"`
	Since    job.Time `wire:"2"` // 0 if it is not known
	// Nodes is the hostlist of the nodes that the activity concerns. IsSample is set if other nodes, which were not
	// asked, may be concerned too.
	Nodes    string `wire:"3"`
	IsSample bool   `wire:"4"`
	Image    string `wire:"5"` // with ActivityPullingImage; "" if it is not known
	// IsPreempted is set if the job is suspended or terminated for another job.
	IsPreempted bool      `wire:"6"`
	Steps       []WhyStep `wire:"7"` // the latest of its running steps
	MoreSteps   uint32    `wire:"8"`
	Unreachable string    `wire:"9"`  // hostlist of the nodes that were asked and did not respond
	Usage       *WhyUsage `wire:"10"` // nil unless it is running and the caller may see its usage
	Wait        *StepWait `wire:"11"` // set if a step is waiting for some of its nodes
}

// WhyStep is a running step.
type WhyStep struct {
	ID    job.StepID `wire:"1"`
	Name  string     `wire:"2"`
	Tasks uint32     `wire:"3"`
	Start job.Time   `wire:"4"`
}

// WhyUsage holds the measurements of a running job.
type WhyUsage struct {
	NodeCount uint32 `wire:"1"`
	GPUs      uint64 `wire:"2"` // allocated, without those of spare nodes
	// Load sums the last heartbeats of all of its nodes, and IdleNodes is the hostlist of those with idle GPUs.
	Load       GPULoad `wire:"3"`
	IdleNodes  string  `wire:"4"`
	Stragglers string  `wire:"5"` // hostlist; see job.Allocation.Stragglers
	// Nodes has all of the job's nodes or, of a large job, those that stand out and a sample of the others.
	Nodes []NodeActivity `wire:"6"`
	// Idle says for how long the GPUs of Load.Idle have been idle. It lacks those of nodes that run an older release.
	Idle job.IdleGPUs `wire:"340,since=2"`
}

// StacksReply holds the state of a running job's processes, in the form of a hang report.
type StacksReply struct {
	Text []byte `wire:"1"` // may hold any bytes
}
