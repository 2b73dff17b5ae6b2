package partition

import "muster/job"

// Cluster is a whole cluster as its file describes it: what enters the
// replicated state by one command and is the configuration from then on.
type Cluster struct {
	Name       string
	TimeZone   string // IANA name
	Source     string // the text of cluster.toml, for show and undo
	Nodes      []Node // ID, state and what nodes report are not set here
	Partitions []Partition
	Licenses   []License
	Options    []SiteOption
	Topologies []*Topology
	Timers     Timers
	Programs   Programs
	Scratch    Scratch
	Rules      []SubmitRule // in the order in which they apply
	JobSubmit  JobSubmitScript
	Limits     Limits
	Policy     Policy
}

// Network is the topology that holds for whatever is not of one partition: the one named
// default, or else the first; nil if the network is flat.
func (c *Cluster) Network() *Topology {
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

// SiteOption is an option of the site's own for jobs.
type SiteOption struct {
	Name, Help string
	Value      bool // it takes one
}

// Timers of a cluster.
type Timers struct {
	KillWait    uint32 // seconds between SIGTERM and SIGKILL
	MinJobAge   uint32 // seconds a finished job stays in memory
	NodeTimeout uint32 // seconds of silence after which a node is down
	Silent      uint32 // seconds of silence after which it is not responding
	Heartbeat   uint32 // milliseconds between heartbeats of a node
	OverTime    uint32 // OverTimeLimit, minutes
	Sampling    uint32 // seconds between samples of memory use
	BatchStart  uint32 // seconds within which a batch script must have started
	Lease       uint32 // seconds that jobs of partitions with FenceLease go on without their leader
	Reboot      uint32 // ResumeTimeout, seconds within which a node must have booted anew
}

// Programs are the site's own. Prolog and Epilog are run by nodes as their own user.
// "" is none.
type Programs struct {
	Prolog string // before the first process of a job, on each of its nodes
	Epilog string // after the last
	Time   uint32 // seconds that each of them may take

	TaskProlog string // as the user, before each task and batch script
	TaskEpilog string // the same after it
	SrunProlog string // by srun, as its user and on its host, before a step
	SrunEpilog string // the same after it

	MPI    string // of steps whose srun has no --mpi; "": none
	Reboot string // boots the node that runs it anew (RebootProgram)

	Ports job.Ports // that steps may reserve (MpiParams=ports=)
}

// Scratch says what directories a job has for itself on its nodes. Where a node makes them
// is Node.Scratch.
type Scratch struct {
	Private []string // directories of the node in whose place the job sees its own
	// Copy is the program that copies for --stage-in and --stage-out, with its first
	// arguments; nil: there is none.
	Copy     []string
	CopyTime uint32 // seconds that one copy may take
}

// JobSubmitScript is the site's own program over jobs that are submitted or changed.
type JobSubmitScript struct {
	Text  string // "": there is none
	Steps uint32 // that it may take for one job
	Admit bool   // a job is taken as it is when the program fails; else it is refused
}

// Limits of a cluster.
type Limits struct {
	MaxArraySize uint32 // the highest index must be below it
	MaxJobs      uint32 // most jobs in memory
	MaxScript    uint32 // bytes
	MaxEnv       uint32 // bytes
	// ArchiveAfter is how many months after its end a month of the ledger is packed; 0: never.
	ArchiveAfter uint32
	Keep         Retention
}

// Retention is for how many months after the one in which they ended records stay in the ledger;
// 0: for good.
type Retention struct{ Jobs, Steps, Events, Usage uint32 }

// The orders of the queue (Policy.Order).
const (
	OrderSlurm    = "slurm"    // by priority, then by time of submission
	OrderBalanced = "balanced" // of jobs of equal priority, short ones first; see sched
)

// Policy holds the switches that decide what jobs may do.
type Policy struct {
	EnforcePartLimits string   // NO, ALL, ANY
	Requeue           bool     // JobRequeue: batch jobs may be requeued by default
	AllocCores        bool     // allocate whole cores (CR_Core), else single CPUs
	TrackMemory       bool     // memory is consumed (CR_*_Memory)
	Enforce           []string // associations, limits, qos, safe
	PropagateExcept   []string // resource limits not to propagate
	PrivateData       []string
	Priority          Priority
	Devices           DevicePolicy
	Preempt           Preemption
	SchedInterval     uint32 // milliseconds, upper bound between two cycles
	Order             string // one of the orders; "" is OrderSlurm
	// OrderClasses are the upper bounds of the classes of length of the balanced
	// order, in seconds, ascending; none: those that sched has chosen.
	OrderClasses []uint32
	DefMemory    job.Memory
	MaxMemory    job.Memory
	// Administrators may change accounts and the configuration as root may.
	Administrators []string
	// CompletionFile gets a line of JSON for each job that has ended, on each
	// controller; "": none.
	CompletionFile string
	// CompletionProgram gets the same lines, from the leader; "": there is none.
	CompletionProgram string
	// Prices are what reports charge for resources; none: nothing is charged.
	Prices     []Price
	Currency   string // as reports show it, such as EUR
	MailProg   string // program that sends mail; "": none is sent
	MailDomain string // added to the name of a user who gave no address
	// ConfigOverrides lets nodes take jobs that have less than the cluster file says.
	ConfigOverrides bool
}

// Price is what one resource costs for an hour: one CPU, device, node or licence, 1 of
// billing, or of memory 1 GiB.
type Price struct {
	TRES       string // as cpu, mem or gres/gpu:a100
	Millionths uint64 // of the currency
}

// DevicePolicy says how generic resources are given to jobs.
type DevicePolicy struct {
	Open         bool     // jobs may open devices that they were not given (ConstrainDevices=no)
	MixTypes     bool     // GPUs of one job may be of several types although it names none
	NICVariables []string // set to the fabric cards near a job's GPUs
}

// Priority holds the weights of the multifactor priority
// (slurm.conf(5), PriorityWeight*).
type Priority struct {
	Multifactor                                    bool
	Age, FairShare, JobSize, Partition, QOS, Assoc uint32
	MaxAge                                         uint32 // seconds
	FavorSmall                                     bool
	QOSTier                                        bool   // the priority of a job's QOS goes before its own
	UserTop                                        bool   // users may reorder their own jobs (scontrol top)
	HalfLife, CalcPeriod                           uint32 // seconds; a half-life of 0: use does not decay
	TRES                                           []TRESWeight
	Classic                                        bool        // fair share by the classic formula, else Fair Tree
	Damp                                           uint32      // FairShareDampeningFactor of the classic formula, at least 1
	Reset                                          UsageReset  // when past use is forgotten
	Billing                                        BillingRule // of jobs in partitions with weights
}

// UsageReset says when past use is forgotten (slurm.conf(5),
// PriorityUsageResetPeriod).
type UsageReset uint8

// The periods. They begin at midnight in the cluster's zone; weeks on Sunday.
const (
	ResetNone UsageReset = iota
	ResetDaily
	ResetWeekly
	ResetMonthly
	ResetQuarterly
	ResetYearly
)

// BillingRule says how the weights of a partition make up what a job is billed
// (slurm.conf(5), PriorityFlags).
type BillingRule uint8

// The rules.
const (
	BillSum        BillingRule = iota // the sum of all
	BillMax                           // MAX_TRES: the highest of CPUs, memory, nodes and gres, and the sum of the rest
	BillMaxAndGres                    // MAX_TRES_GRES: of these the gres are added and not compared
)

// BillingUnit is how many parts make 1 of billing: weights of three decimals for
// each GB or TB come to whole parts for each MB.
const BillingUnit = 1000 << 20

// TRESWeight is a weight of one trackable resource: of priorities in thousandths, of
// billing in parts of 1/BillingUnit for each one (of memory: each MB).
type TRESWeight struct {
	TRES   string
	Weight uint64
}
