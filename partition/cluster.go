package partition

import "muster/job"

// Cluster is the parsed cluster configuration (cluster.toml). A single command installs it in the
// replicated state.
type Cluster struct {
	Name       string
	TimeZone   string // IANA name
	Source     string // text of cluster.toml, for `muster conf show` and `undo`
	Nodes      []Node // declared fields only: no ID, state or reported values
	Partitions []Partition
	Licenses   []License
	Options    []SiteOption
	Topologies []*Topology
	Timers     Timers
	Programs   Programs
	Scratch    Scratch
	Rules      []SubmitRule // applied in order
	JobSubmit  JobSubmitScript
	Limits     Limits
	Policy     Policy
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
	Name, Help string
	TakesValue bool // whether the option takes an argument
}

// Timers holds the cluster's timeouts and intervals.
type Timers struct {
	KillWait             uint32 // seconds between SIGTERM and SIGKILL
	MinJobAge            uint32 // seconds a finished job stays in memory
	NodeTimeout          uint32 // seconds without a heartbeat until a node is down
	NotRespondingTimeout uint32 // seconds without a heartbeat until a node is NOT_RESPONDING
	HeartbeatInterval    uint32 // milliseconds between node heartbeats
	OverTimeLimit        uint32 // OverTimeLimit, minutes
	SampleInterval       uint32 // seconds between memory usage samples
	BatchStartTimeout    uint32 // seconds allowed for a batch script to start
	Lease                uint32 // seconds that FenceLease jobs keep running without the leader
	RebootTimeout        uint32 // ResumeTimeout: seconds allowed for a node to reboot
}

// Programs holds the paths of site-provided hooks; an empty path disables a hook. Prolog and
// Epilog run as the user of noded, normally root.
type Programs struct {
	Prolog  string // runs on each node before the job's first process
	Epilog  string // runs on each node after the job's last process
	Timeout uint32 // seconds allowed for each of Prolog and Epilog

	TaskProlog string // runs as the job's user before each task and batch script
	TaskEpilog string // runs as the job's user after each task and batch script
	SrunProlog string // run by srun, on its host, before a step
	SrunEpilog string // run by srun, on its host, after a step

	MPI    string // default for srun --mpi; empty means none
	Reboot string // RebootProgram: reboots the node that runs it

	Ports job.Ports // range that steps may reserve (MpiParams=ports=)
}

// Scratch configures the per-job directories on compute nodes, which are created under
// Node.Scratch.
type Scratch struct {
	Private []string // paths, such as /tmp, that each job sees as a private directory
	// Copy is the command and leading arguments that copy data for --stage-in and --stage-out. Nil
	// disables staging.
	Copy        []string
	CopyTimeout uint32 // seconds allowed for one copy
}

// JobSubmitScript is the site's Starlark script that inspects submitted and updated jobs.
type JobSubmitScript struct {
	Source   string // source code; empty means no script
	MaxSteps uint32 // limit on interpreter steps per job
	FailOpen bool   // accept the job unchanged if the script fails, instead of rejecting it
}

// Limits holds cluster-wide size limits and retention periods.
type Limits struct {
	MaxArraySize uint32 // array indices must be below this
	MaxJobs      uint32 // maximum number of jobs in memory
	MaxScript    uint32 // maximum size of a batch script in bytes
	MaxEnv       uint32 // maximum size of a job's environment in bytes
	// ArchiveAfter is the age in months at which a month of the ledger is compressed; 0 means
	// never.
	ArchiveAfter uint32
	Retention    Retention
}

// Retention is the number of months that each kind of record stays in the ledger after the month
// in which it ended; 0 means forever.
type Retention struct{ Jobs, Steps, Events, Usage uint32 }

// Values of Policy.Order.
const (
	OrderSlurm    = "slurm"    // by priority, then by submit time
	OrderBalanced = "balanced" // by priority, then shorter jobs first; see package sched
)

// Policy holds the cluster-wide scheduling and admission settings.
type Policy struct {
	EnforcePartLimits string   // NO, ALL, ANY
	Requeue           bool     // JobRequeue: batch jobs may be requeued by default
	AllocCores        bool     // allocate whole cores (CR_Core) instead of single CPUs
	TrackMemory       bool     // memory is a consumable resource (CR_*_Memory)
	Enforce           []string // AccountingStorageEnforce: associations, limits, qos, safe
	PropagateExcept   []string // resource limits (ulimits) that jobs do not inherit
	PrivateData       []string
	Priority          Priority
	GRES              GRESPolicy
	Preempt           Preemption
	SchedInterval     uint32 // maximum milliseconds between two scheduling cycles
	Order             string // OrderSlurm or OrderBalanced; empty means OrderSlurm
	// OrderClasses are the upper bounds, in seconds and ascending, of the time limit classes of
	// the balanced order. Empty selects the scheduler's defaults.
	OrderClasses []uint32
	DefMemory    job.Memory
	MaxMemory    job.Memory
	// Administrators are the users who may change accounts and the configuration, as root may.
	Administrators []string
	// CompletionFile is a file on each controller that receives one JSON line per finished job.
	// Empty disables it.
	CompletionFile string
	// CompletionProgram is run by the leader and receives one JSON line per finished job. Empty
	// disables it.
	CompletionProgram string
	// Prices are the rates that usage reports charge. Empty means no charges.
	Prices     []Price
	Currency   string // currency shown in reports, such as EUR
	MailProg   string // program that sends job mail; empty disables mail
	MailDomain string // appended to the user name if a job gives no mail address
	// ConfigOverrides lets a node run jobs even if it reports fewer resources than cluster.toml
	// declares.
	ConfigOverrides bool
}

// Price is the hourly cost of one unit of a TRES: one CPU, GRES, node, license or billing unit, or
// 1 GiB of memory.
type Price struct {
	TRES       string // such as cpu, mem or gres/gpu:a100
	Millionths uint64 // millionths of the currency unit
}

// GRESPolicy controls how generic resources are allocated and isolated.
type GRESPolicy struct {
	Unconstrained bool     // jobs may open devices not allocated to them (ConstrainDevices=no)
	MixTypes      bool     // a job that names no GPU type may get several types
	NICVariables  []string // environment variables that list the NICs near a job's GPUs
}

// Priority holds the weights of the multifactor priority
// (slurm.conf(5), PriorityWeight*).
type Priority struct {
	Multifactor                                    bool
	Age, FairShare, JobSize, Partition, QOS, Assoc uint32
	MaxAge                                         uint32 // seconds of waiting at which the age factor reaches its maximum
	FavorSmall                                     bool
	QOSTier                                        bool   // order jobs by QOS priority before job priority
	UserTop                                        bool   // users may reorder their own jobs (scontrol top)
	HalfLife, CalcPeriod                           uint32 // seconds; a HalfLife of 0 disables usage decay
	TRES                                           []TRESWeight
	Classic                                        bool        // use the classic fair-share formula instead of Fair Tree
	DampeningFactor                                uint32      // FairShareDampeningFactor of the classic formula, at least 1
	Reset                                          UsageReset  // when accumulated usage is reset
	Billing                                        BillingRule // how TRESBillingWeights are combined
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
	TRES   string
	Weight uint64
}
