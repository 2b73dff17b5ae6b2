package partition

import (
	"cmp"
	"math"
	"time"

	"muster/job"
)

// Values of Policy.Order.
const (
	OrderSlurm    = "slurm"    // by priority, then by submit time
	OrderBalanced = "balanced" // by priority plus points for shortness; see package sched/queue
)

// Policy holds the cluster-wide scheduling and admission settings.
type Policy struct {
	EnforcePartLimits string     `wire:"1"`  // NO, ALL, ANY
	Requeue           bool       `wire:"2"`  // JobRequeue: batch jobs may be requeued by default
	ExpeditedRequeue  bool       `wire:"80"` // jobs may be submitted with --requeue=expedite
	RequeueExit       []uint32   `wire:"75"` // exit codes that requeue a batch job, ascending
	RequeueExitHold   []uint32   `wire:"76"` // exit codes that requeue it in SPECIAL_EXIT, ascending
	AllocCores        bool       `wire:"3"`  // allocate whole cores (CR_Core) instead of single CPUs
	TrackMemory       bool       `wire:"4"`  // memory is a consumable resource (CR_*_Memory)
	Enforce           []string   `wire:"5"`  // AccountingStorageEnforce: associations, limits, qos, safe
	PropagateExcept   []string   `wire:"6"`  // resource limits (ulimits) that jobs do not inherit
	PrivateData       []string   `wire:"7"`
	KillOnBadExit     bool       `wire:"85"` // default for srun --kill-on-bad-exit
	OOMKillStep       bool       `wire:"86"` // default for --oom-kill-step
	Priority          Priority   `wire:"8"`
	GRES              GRESPolicy `wire:"14"`
	Preempt           Preemption `wire:"16"`
	Order             string     `wire:"15"`  // OrderSlurm or OrderBalanced; empty means OrderSlurm
	ReservationDepth  uint32     `wire:"151"` // 0 means the default of Order; see BackfillDepth
	ResizeInterval    uint32     `wire:"290"` // seconds from an elastic job's start or change of nodes until it may grow
	DefMemory         job.Memory `wire:"10"`
	MaxMemory         job.Memory `wire:"11"`
	// SignalChildren sends the signals for a task or batch shell to its descendants as well
	// (SignalChildrenProcesses).
	SignalChildren bool `wire:"70"`
	// GPUDefaults applies to jobs that request GPUs; see GPUDefaultsFor.
	GPUDefaults job.GPUDefaults `wire:"105"`
	// Administrators are the users who may change accounts and the configuration, as root may.
	Administrators []string `wire:"19"`
	// CompletionFile is a file on each controller that receives one JSON line per finished job.
	// Empty disables it.
	CompletionFile string `wire:"18"`
	// CompletionProgram is run by the leader and receives one JSON line per finished job. Empty
	// disables it.
	CompletionProgram string `wire:"22"`
	// Prices are the rates that usage reports charge. Empty means no charges.
	Prices     []Price `wire:"20"`
	Currency   string  `wire:"21"` // currency shown in reports, such as EUR
	MailProg   string  `wire:"12"` // program that sends job mail; empty disables mail
	MailDomain string  `wire:"13"` // appended to the user name if a job gives no mail address
	// ConfigOverrides lets a node run jobs even if it reports fewer resources than cluster.toml
	// declares.
	ConfigOverrides bool `wire:"23"`
	// UnconstrainedMemory and UnconstrainedCores let a job use more memory, and other cores, than it
	// was allocated.
	UnconstrainedMemory bool `wire:"245"`
	UnconstrainedCores  bool `wire:"246"`
	// NoHoldOnPrologFail makes a failed prolog count like any other failed launch, instead of holding
	// the job at once.
	NoHoldOnPrologFail bool `wire:"247"`
	// KillInvalidDepend is the default for --kill-on-invalid-dep.
	KillInvalidDepend bool `wire:"248"`
	// RequeueDelay is in seconds; see BeginAfterRequeue.
	RequeueDelay uint32 `wire:"265"`
}

// DefaultRequeueDelay is the default of Policy.RequeueDelay, here and in Slurm.
const DefaultRequeueDelay = 120

// BeginAfterRequeue returns when a job can start again after scontrol requeue, an exit code in RequeueExit or
// a failed PrologSlurmctld. As in Slurm, that is one second more than the delay (slurm.conf(5), requeue_delay).
func (pol *Policy) BeginAfterRequeue(now job.Time) job.Time {
	return now.Add(time.Duration(pol.RequeueDelay)*time.Second + time.Second)
}

// BackfillDepth returns how many jobs get a backfill reservation among those of equal rank that compete
// for the same resources. 0 means all of them.
func (pol *Policy) BackfillDepth() int {
	if pol.ReservationDepth == 0 && pol.Order == OrderBalanced {
		return 1
	}
	return int(pol.ReservationDepth)
}

// loneShortnessWeight is the default weight of shortness where no factor competes with it.
const loneShortnessWeight = 10_000

// ShortnessWeight returns the weight of the shortness factor, which is 0 unless the order is balanced.
// The default follows the scale of the site's other weights.
func (pol *Policy) ShortnessWeight() uint32 {
	if pol.Order != OrderBalanced {
		return 0
	}
	p := &pol.Priority
	competing := min(uint64(p.Age)+uint64(p.FairShare)+uint64(p.JobSize), math.MaxUint32)
	return cmp.Or(p.Shortness, uint32(competing), loneShortnessWeight)
}

// KillsStepOnOOM reports whether an out-of-memory kill ends a whole step of the job that request
// describes, unless srun says otherwise.
func (pol *Policy) KillsStepOnOOM(request *job.Request) bool {
	return request.OOMKillStep == job.Yes || request.OOMKillStep == job.Default && pol.OOMKillStep
}

// KillsOnInvalidDep reports whether the job that request describes is canceled when its dependencies
// can no longer be satisfied.
func (pol *Policy) KillsOnInvalidDep(request *job.Request) bool {
	return request.KillOnInvalidDep == job.Yes || request.KillOnInvalidDep == job.Default && pol.KillInvalidDepend
}

// Price is the hourly cost of one unit of a TRES: one CPU, GRES, node, license or billing unit, or
// 1 GiB of memory.
type Price struct {
	TRES       string `wire:"1"` // such as cpu, mem or gres/gpu:a100
	Millionths uint64 `wire:"2"` // millionths of the currency unit
}

// Tariff is a list of prices, which applies to the jobs that start from Since until the next tariff. A cluster's first
// tariff also applies to all earlier jobs.
type Tariff struct {
	Since    job.Time `wire:"1"`
	Prices   []Price  `wire:"2"`
	Currency string   `wire:"3"`
}

// GRESPolicy controls how generic resources are allocated and isolated.
type GRESPolicy struct {
	Unconstrained bool     `wire:"1"`   // jobs may open devices not allocated to them (ConstrainDevices=no)
	MixTypes      bool     `wire:"2"`   // a job that names no GPU type may get several types
	NICVariables  []string `wire:"3"`   // environment variables that list the NICs near a job's GPUs
	UntypedSlices bool     `wire:"85"`  // a job that names no GPU type may get MIG slices
	SharedNICs    bool     `wire:"165"` // jobs may open the fabric NICs of GPUs that they do not hold
	// IMEXChannels is the highest IMEX channel that jobs may get. With 0, channels are left to the site.
	IMEXChannels uint32 `wire:"230"`
}

// Priority holds the weights of the multifactor priority
// (slurm.conf(5), PriorityWeight*).
type Priority struct {
	Multifactor bool   `wire:"1"`
	Age         uint32 `wire:"2"`
	FairShare   uint32 `wire:"3"`
	JobSize     uint32 `wire:"4"`
	Partition   uint32 `wire:"5"`
	QOS         uint32 `wire:"6"`
	Assoc       uint32 `wire:"7"`
	Shortness   uint32 `wire:"151"` // 0 means a default; see Policy.ShortnessWeight
	MaxAge      uint32 `wire:"8"`   // seconds of waiting at which the age factor reaches its maximum
	FavorSmall  bool   `wire:"9"`
	QOSTier     bool   `wire:"17"` // order jobs by QOS priority before job priority
	UserTop     bool   `wire:"18"` // users may reorder their own jobs (scontrol top)
	// HalfLife and CalcPeriod are in seconds. A HalfLife of 0 disables usage decay.
	HalfLife        uint32           `wire:"10"`
	CalcPeriod      uint32           `wire:"11"`
	TRES            []job.TRESWeight `wire:"12"`
	Classic         bool             `wire:"13"` // use the classic fair-share formula instead of Fair Tree
	DampeningFactor uint32           `wire:"14"` // FairShareDampeningFactor of the classic formula, at least 1
	Reset           UsageReset       `wire:"15"` // when accumulated usage is reset
	Billing         job.BillingRule  `wire:"16"` // how TRESBillingWeights are combined
}

// UsageReset is the period at which accumulated fair-share usage is reset (slurm.conf(5),
// PriorityUsageResetPeriod).
type UsageReset uint8

// Reset periods begin at midnight in the cluster's time zone. Weeks begin on Sunday.
const (
	ResetNone UsageReset = iota
	ResetDaily
	ResetWeekly
	ResetMonthly
	ResetQuarterly
	ResetYearly
)

// BillingUnit is the fixed-point scale of billing values. It is chosen so that a weight with three
// decimals per GB or TB is still an integer per MB.
const BillingUnit = 1000 << 20
