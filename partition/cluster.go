package partition

import (
	"muster/event"
	"muster/health"
	"muster/job"
)

// Cluster is the parsed cluster configuration (cluster.toml). A single command installs it in the
// replicated state.
type Cluster struct {
	Name       string             `wire:"1"`
	TimeZone   string             `wire:"2"` // IANA name
	Source     string             `wire:"3"` // text of cluster.toml, for `muster conf show` and `undo`
	Nodes      []Node             `wire:"4"` // declared fields only: no ID, state or reported values
	NodeSets   []NodeSet          `wire:"200"`
	Partitions []Partition        `wire:"5"`
	Licenses   []License          `wire:"6"`
	Options    []SiteOption       `wire:"15"`
	Topologies []*Topology        `wire:"10"`
	Timers     Timers             `wire:"7"`
	Programs   Programs           `wire:"11"`
	Scratch    Scratch            `wire:"14"`
	Rules      []SubmitRule       `wire:"12"` // applied in order
	JobSubmit  JobSubmitScript    `wire:"13"`
	Limits     Limits             `wire:"8"`
	Policy     Policy             `wire:"9"`
	Health     health.Config      `wire:"20"`
	Notify     event.NotifyConfig `wire:"76"`
	HTTP       HTTP               `wire:"66"`
	Recovery   Recovery           `wire:"110"`
	Power      Power              `wire:"210"`
	// User is the account that controllers run as (SlurmUser), or "" for the account that starts them.
	User string `wire:"211"`

	Containers Containers `wire:"150"`
	Cache      Cache      `wire:"151"`
	Access     Access     `wire:"212"`
}

// MainTopology returns the topology to use outside any partition: the one named "default", or else
// the first. It returns nil if the network is flat.
func (c *Cluster) MainTopology() *Topology {
	for _, t := range c.Topologies {
		if t.Name == DefaultTopology {
			return t
		}
	}
	if len(c.Topologies) > 0 {
		return c.Topologies[0]
	}
	return nil
}

// SiteOption is a site-defined command-line option of sbatch, salloc and srun.
type SiteOption struct {
	Name       string `wire:"1"`
	Help       string `wire:"2"`
	TakesValue bool   `wire:"3"` // whether the option takes an argument
}

// Timers holds the cluster's timeouts and intervals.
type Timers struct {
	KillWait              uint32 `wire:"1"`  // seconds between SIGTERM and SIGKILL
	MinJobAge             uint32 `wire:"2"`  // seconds a finished job stays in memory
	NodeTimeout           uint32 `wire:"3"`  // seconds without a heartbeat until a node is down
	NotRespondingTimeout  uint32 `wire:"4"`  // seconds without a heartbeat until a node is NOT_RESPONDING
	HeartbeatInterval     uint32 `wire:"5"`  // milliseconds between node heartbeats
	OverTimeLimit         uint32 `wire:"6"`  // OverTimeLimit, minutes
	SampleInterval        uint32 `wire:"7"`  // seconds between memory usage samples
	BatchStartTimeout     uint32 `wire:"8"`  // seconds allowed for a batch script to start
	Lease                 uint32 `wire:"9"`  // seconds that FenceLease jobs keep running without the leader
	RebootTimeout         uint32 `wire:"10"` // ResumeTimeout: seconds allowed for a node to reboot
	WaitTime              uint32 `wire:"85"` // default for srun --wait, in seconds
	UnkillableStepTimeout uint32 `wire:"86"` // seconds that processes may survive SIGKILL before their node is drained
}

// Programs holds the paths of site-provided hooks; an empty path disables a hook. Prolog and
// Epilog run as the user of noded, normally root.
type Programs struct {
	Prolog  []string `wire:"1"` // glob patterns; run on each node before the job's first process
	Epilog  []string `wire:"2"` // glob patterns; run on each node after the job's last process
	Timeout uint32   `wire:"3"` // seconds allowed for each prolog and epilog

	PrologSlurmctld []string `wire:"75"` // run by the leader before the job is launched
	EpilogSlurmctld []string `wire:"76"` // run by the leader when an attempt has ended

	TaskProlog string `wire:"4"` // runs as the job's user before each task and batch script
	TaskEpilog string `wire:"5"` // runs as the job's user after each task and batch script
	SrunProlog string `wire:"6"` // run by srun, on its host, before a step
	SrunEpilog string `wire:"7"` // run by srun, on its host, after a step

	MPI    string `wire:"8"` // default for srun --mpi; empty means none
	Reboot string `wire:"9"` // RebootProgram: reboots the node that runs it

	UnkillableStep string `wire:"85"` // runs on a node where processes survive SIGKILL

	HealthCheck HealthCheck `wire:"43"`

	Ports job.Ports `wire:"10"` // range that steps may reserve (MpiParams=ports=)

	UseInteractiveStep     bool   `wire:"90"` // salloc without a command runs srun with InteractiveStepOptions
	InteractiveStepOptions string `wire:"91"` // in shell syntax
}

// Scratch configures the per-job directories on compute nodes, which are created under
// Node.Scratch.
type Scratch struct {
	Base    string   `wire:"200"` // Node.Scratch of dynamic nodes
	Private []string `wire:"1"`   // paths, such as /tmp, that each job sees as a private directory
	// Copy is the command and leading arguments that copy data for --stage-in and --stage-out. Nil
	// disables staging.
	Copy        []string `wire:"2"`
	CopyTimeout uint32   `wire:"3"` // seconds allowed for one copy
}

// JobSubmitScript is the site's Starlark script that inspects submitted and updated jobs.
type JobSubmitScript struct {
	Source   string `wire:"1"` // source code; empty means no script
	MaxSteps uint32 `wire:"2"` // limit on interpreter steps per job
	FailOpen bool   `wire:"3"` // accept the job unchanged if the script fails, instead of rejecting it
}

// Limits holds cluster-wide size limits and retention periods.
type Limits struct {
	MaxArraySize uint32 `wire:"1"` // array indices must be below this
	MaxJobs      uint32 `wire:"2"` // maximum number of jobs in memory
	MaxScript    uint32 `wire:"3"` // maximum size of a batch script in bytes
	MaxEnv       uint32 `wire:"4"` // maximum size of a job's environment in bytes
	// ArchiveAfter is the age in months at which a month of the ledger is compressed; 0 means
	// never.
	ArchiveAfter uint32    `wire:"5"`
	Retention    Retention `wire:"6"`
	// MaxUserRecordsMB limits the options and steps of one user's jobs, and MaxUserScriptsMB their
	// scripts and environments, in units of 2^20 bytes. 0 means no limit.
	MaxUserRecordsMB uint64 `wire:"20"`
	MaxUserScriptsMB uint64 `wire:"21"`
	// FirstJobID is the lowest ID that a new job gets (FirstJobId).
	FirstJobID job.ID `wire:"245"`
	// MaxNodeCount limits the number of nodes; see Cluster.NodeLimit.
	MaxNodeCount uint32 `wire:"200"`
}

// Retention is the number of months that each kind of record stays in the ledger after the month
// in which it ended; 0 means forever.
type Retention struct {
	Jobs   uint32 `wire:"1"`
	Steps  uint32 `wire:"2"`
	Events uint32 `wire:"3"`
	Usage  uint32 `wire:"4"`
}

// Values of Policy.Order.
const (
	OrderSlurm    = "slurm"    // by priority, then by submit time
	OrderBalanced = "balanced" // by priority, then shorter jobs first; see package sched/queue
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
	SchedInterval     uint32     `wire:"9"`  // maximum milliseconds between two scheduling cycles
	Order             string     `wire:"15"` // OrderSlurm or OrderBalanced; empty means OrderSlurm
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

// GRESPolicy controls how generic resources are allocated and isolated.
type GRESPolicy struct {
	Unconstrained bool     `wire:"1"`   // jobs may open devices not allocated to them (ConstrainDevices=no)
	MixTypes      bool     `wire:"2"`   // a job that names no GPU type may get several types
	NICVariables  []string `wire:"3"`   // environment variables that list the NICs near a job's GPUs
	UntypedSlices bool     `wire:"85"`  // a job that names no GPU type may get MIG slices
	SharedNICs    bool     `wire:"165"` // jobs may open the fabric NICs of GPUs that they do not hold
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
	MaxAge      uint32 `wire:"8"` // seconds of waiting at which the age factor reaches its maximum
	FavorSmall  bool   `wire:"9"`
	QOSTier     bool   `wire:"17"` // order jobs by QOS priority before job priority
	UserTop     bool   `wire:"18"` // users may reorder their own jobs (scontrol top)
	// HalfLife and CalcPeriod are in seconds. A HalfLife of 0 disables usage decay.
	HalfLife        uint32       `wire:"10"`
	CalcPeriod      uint32       `wire:"11"`
	TRES            []TRESWeight `wire:"12"`
	Classic         bool         `wire:"13"` // use the classic fair-share formula instead of Fair Tree
	DampeningFactor uint32       `wire:"14"` // FairShareDampeningFactor of the classic formula, at least 1
	Reset           UsageReset   `wire:"15"` // when accumulated usage is reset
	Billing         BillingRule  `wire:"16"` // how TRESBillingWeights are combined
	// Lookahead is the number of seconds for which running jobs are charged in advance when
	// fair-share factors are computed. 0 counts only past usage, as Slurm does.
	Lookahead uint32 `wire:"70"`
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

// BillingRule defines how a partition's weighted TRES are combined into a job's billing value
// (slurm.conf(5), PriorityFlags).
type BillingRule uint8

// Billing rules.
const (
	BillSum BillingRule = iota // sum of all weighted TRES
	// MAX_TRES: the largest of CPUs, memory, nodes and GRES, plus the other TRES.
	BillMax
	BillMaxAndGRES // MAX_TRES_GRES: like BillMax, but GRES are added instead of compared
)

// BillingUnit is the fixed-point scale of billing values. It is chosen so that a weight with three
// decimals per GB or TB is still an integer per MB.
const BillingUnit = 1000 << 20

// TRESWeight is the weight of one trackable resource. Priority weights are in thousandths. Billing
// weights are in units of 1/BillingUnit per item, or per MB for memory.
type TRESWeight struct {
	TRES   string `wire:"1"`
	Weight uint64 `wire:"2"`
}
