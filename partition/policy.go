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
	// An empty Order means OrderSlurm.
	Order             string   `wire:"15" toml:"policy.order" default:"slurm" recommended:"balanced" values:"slurm,balanced" common:"true" doc:"Queue order: slurm (by priority, then by submit time) or balanced (by priority plus points for a short time limit, which every job earns in full within 36 hours of waiting). The default is slurm with multifactor = false. See docs/admin/queue-order.md."`
	ReservationDepth  uint32   `wire:"151" toml:"policy.reservation_depth" default:"0" doc:"Number of waiting jobs that get a backfill reservation, among the jobs of equal precedence that compete for the same resources of a partition (SchedulerParameters=bf_job_part_count_reserve). Backfill never delays a job of a higher QOS, tier or explicit priority. 0 means 1 in the balanced order, and all jobs in the slurm order."`
	AllocCores        bool     `wire:"3" toml:"policy.allocate_cores" default:"true" doc:"Allocate whole cores to jobs. If false, individual hardware threads are allocated."`
	OneTaskPerCore    bool     `wire:"24" toml:"policy.one_task_per_core" default:"false" doc:"Give each task whole cores, unless its job has --ntasks-per-core, --hint=multithread or --overcommit (CR_ONE_TASK_PER_CORE). Otherwise tasks can share a core with several hardware threads."`
	TrackMemory       bool     `wire:"4" toml:"policy.track_memory" default:"true" doc:"Treat memory as a consumable resource, like CPUs. If false, jobs share a node's memory."`
	Enforce           []string `wire:"5" toml:"policy.enforce" values:"associations,limits,qos,safe,wckeys" common:"true" doc:"Accounting rules to enforce on jobs, in addition to enforce_defined: associations, limits, qos, safe, wckeys (AccountingStorageEnforce). Each of them refuses users without an association."`
	EnforceDefined    bool     `wire:"30,since=2" toml:"policy.enforce_defined" since:"2" default:"false" recommended:"true" common:"true" doc:"Enforce all limits of accounts, users and QOS, and refuse a job that names an account or QOS that is not its user's, but admit users without an association. The default is false with enforce = []. See [Accounts](../admin/accounts.md#what-is-enforced)."`
	EnforcePartLimits string   `wire:"1" toml:"policy.enforce_part_limits" default:"NO" values:"NO,ANY,ALL" doc:"Whether to reject at submission a job that exceeds partition limits (EnforcePartLimits): NO (it stays pending), ANY (reject if it fits none of its partitions) or ALL (reject unless it fits all of them)."`
	KillInvalidDepend bool     `wire:"248" toml:"policy.kill_invalid_depend" default:"false" doc:"Cancel a job whose dependencies can never be satisfied, instead of leaving it pending. sbatch --kill-on-invalid-dep overrides it (DependencyParameters=kill_invalid_depend)."`
	ResizeInterval    uint32   `wire:"290" toml:"policy.resize_interval" type:"seconds" default:"10m" doc:"Time that a job with --elastic runs after its start or a change of its nodes before it may grow."`
	ConfigOverrides   bool     `wire:"23" toml:"policy.config_overrides" default:"false" doc:"Let nodes run jobs even if they have fewer CPUs or GPUs, or over 2% less memory, than configured (SlurmdParameters=config_overrides). Otherwise such nodes stay in state INVAL."`
	OpenMode          OpenMode `wire:"320,since=2" toml:"policy.open_mode" since:"2" default:"shared" values:"shared,append,truncate" doc:"What a job without --open-mode does with an existing output file (JobFileAppend). With shared, it replaces the file of an older submission that has ended, and its own attempts, tasks and steps append. With append, it keeps every file. With truncate, each script and step empties the file, unless its attempt continues from a checkpoint or a recovery."`

	Priority    Priority        `wire:"8"`
	GRES        GRESPolicy      `wire:"14"`
	Preempt     Preemption      `wire:"16" subject:"Preemption"`
	DefMemory   job.Memory      `wire:"10"`
	MaxMemory   job.Memory      `wire:"11"`
	GPUDefaults job.GPUDefaults `wire:"105" subject:"Memory and CPUs of jobs"` // see GPUDefaultsFor
	SharePerGPU bool            `wire:"9" toml:"policy.def_share_per_gpu" default:"false" recommended:"true" subject:"Memory and CPUs of jobs" doc:"Give a job that requests GPUs the same fraction of each node's cores and memory as it has of the node's GPUs, unless it names them or def_cpu_per_gpu and def_mem_per_gpu do. This per-GPU share yields to the job's limits, and in part to other jobs on the node."`

	GPUNodeReserves bool   `wire:"25" toml:"policy.gpu_node_reserves" default:"false" recommended:"true" subject:"Memory and CPUs of jobs" doc:"Keep a quarter of its cores and half of its memory for each idle GPU, and leave room for a small job beside the shares of def_share_per_gpu. A job that needs more than the rest of a node may take from the reserve."`
	MemSpecPercent  uint32 `wire:"26" toml:"policy.mem_spec_percent" default:"0" recommended:"5" max:"50" subject:"Memory and CPUs of jobs" doc:"Percentage of a node's memory that is reserved for the system, unless the node has mem_spec. The default is lowered on a node where a default or limit of memory in this file needs the rest, and is 0 with track_memory = false."`

	// DefMemoryCeiling is set if DefMemory is the recommended default. The state machine then keeps DefMemory at this many MB
	// per CPU, or less for small nodes, and it yields to the limits on memory.
	DefMemoryCeiling uint64 `wire:"27,since=2"`
	// StatedMemory is set if MemSpecPercent is the recommended default. It lists the defaults and limits to which that yields.
	StatedMemory []job.Memory `wire:"28,since=2"`
	// DefBilling holds the recommended billing weights, for the partitions that scontrol creates.
	DefBilling []job.TRESWeight `wire:"29,since=2"`

	Requeueing  RequeuePolicy `wire:"2" subject:"Requeueing"`
	Tasks       TaskPolicy    `wire:"6" subject:"Tasks"`
	Permissions Permissions   `wire:"7" subject:"Permissions"`
}

// RequeuePolicy decides which jobs return to the queue, and when. The exit codes are in ascending order.
type RequeuePolicy struct {
	Requeue          bool     `wire:"2" toml:"policy.requeue" default:"true" doc:"Whether batch jobs may be requeued by default (JobRequeue)."`
	ExpeditedRequeue bool     `wire:"80" toml:"policy.expedited_requeue" default:"true" doc:"Whether jobs may be submitted with --requeue=expedite, which puts them at the head of the queue after a node failure (SlurmctldParameters=enable_expedited_requeue). If false, such submissions are refused."`
	HoldOnPrologFail bool     `wire:"247" toml:"policy.hold_on_prolog_fail" default:"true" doc:"Hold a job that is requeued because its prolog failed. If false, it can start on other nodes, and is held only after three failed launches (SchedulerParameters=nohold_on_prolog_fail)."`
	RequeueExit      []uint32 `wire:"75" toml:"policy.requeue_exit" type:"exit codes" doc:"Exit codes of a batch script that requeue the job, such as 99, [85, 99] or \"1-9,18\" (RequeueExit). It can start again after requeue_delay. Canceled jobs and jobs with --no-requeue are exempt."`
	RequeueExitHold  []uint32 `wire:"76" toml:"policy.requeue_exit_hold" type:"exit codes" doc:"Like requeue_exit, but the job is held in the state SPECIAL_EXIT until its owner releases it (RequeueExitHold)."`
	RequeueDelay     uint32   `wire:"265" toml:"policy.requeue_delay" type:"seconds" default:"120s" doc:"How long a job waits after scontrol requeue, an exit code in requeue_exit or a failed controller prolog before it can start again. A job that lost a node does not wait."`
}

// TaskPolicy controls how nodes confine, signal and end a job's processes.
type TaskPolicy struct {
	ConstrainMemory bool     `wire:"245" toml:"policy.constrain_memory" default:"true" doc:"Kill the processes of a job or step that exceed its memory. If false, a job can use all the memory of its nodes, at the expense of other jobs (ConstrainRAMSpace in cgroup.conf)."`
	ConstrainCores  bool     `wire:"246" toml:"policy.constrain_cores" default:"true" doc:"Confine each job to the cores allocated to it. If false, a job can run on all cores of its nodes; srun still binds tasks according to --cpu-bind (ConstrainCores in cgroup.conf)."`
	KillOnBadExit   bool     `wire:"85" toml:"policy.kill_on_bad_exit" default:"false" doc:"Terminate a step when any of its tasks fails (KillOnBadExit). srun --kill-on-bad-exit overrides it."`
	OOMKillStep     bool     `wire:"86" toml:"policy.oom_kill_step" default:"false" doc:"Kill a step on all its nodes when any of its processes is killed for exceeding the memory limit (TaskPluginParam=OOMKillStep). The --oom-kill-step option of the job or of srun overrides it."`
	SignalChildren  bool     `wire:"70" toml:"policy.signal_children_processes" default:"false" doc:"Signal the child processes of a task together with the task. When a job is terminated or suspended, also signal the children of its batch shell. This kills child processes that do not handle them, such as data loader workers (SignalChildrenProcesses in cgroup.conf)."`
	PropagateExcept []string `wire:"6" toml:"policy.propagate_except" recommended:"MEMLOCK" values:"ALL,NONE,AS,CORE,CPU,DATA,FSIZE,MEMLOCK,NOFILE,NPROC,RSS,STACK" doc:"Resource limits of the submitting shell that are not propagated to a job or step, unless --propagate names them (PropagateResourceLimitsExcept). A shell's MEMLOCK is usually too low for InfiniBand and GPU libraries. With [], all are propagated."`
}

// Permissions says who may change the cluster, and what users may see of each other.
type Permissions struct {
	Administrators []string `wire:"19" toml:"policy.administrators" names:"user" common:"true" doc:"Users who, like root and sacctmgr administrators, may change accounts and the configuration. Their jobs get no extra privileges."`
	PrivateData    []string `wire:"7" toml:"policy.private_data" values:"accounts,events,jobs,nodes,partitions,reservations,usage,users" doc:"Information hidden from other users: jobs, usage, accounts, users, nodes, partitions, reservations, events (PrivateData). Root and operators see everything; coordinators see the jobs and usage of their accounts. Nodes and partitions are hidden entirely, so sinfo lists no partitions. nodes and events also hide the node and health events of muster events, and the reliability report. Users see only the reservations they may use."`
}

// DefaultRequeueDelay is the default of Policy.Requeueing.RequeueDelay, here and in Slurm.
const DefaultRequeueDelay = 120

// BeginAfterRequeue returns when a job can start again after scontrol requeue, an exit code in RequeueExit or
// a failed PrologSlurmctld. As in Slurm, that is one second more than the delay (slurm.conf(5), requeue_delay).
func (pol *Policy) BeginAfterRequeue(now job.Time) job.Time {
	return now.Add(time.Duration(pol.Requeueing.RequeueDelay)*time.Second + time.Second)
}

// BackfillDepth returns how many jobs get a backfill reservation among those of equal precedence that compete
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
	return request.OOMKillStep == job.Yes || request.OOMKillStep == job.Default && pol.Tasks.OOMKillStep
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

// GRESPolicy controls how generic resources are allocated and isolated. The zero value, which a node has until the
// leader has sent its settings, confines jobs.
type GRESPolicy struct {
	Unconstrained bool     `wire:"1" toml:"gres.constrain" type:"negated" default:"true" doc:"Restrict each job to the devices allocated to it; indexes such as CUDA_VISIBLE_DEVICES then start at 0 in every job. If false, jobs can open all devices and see the node's indexes (ConstrainDevices)."`
	CloseToLogins bool     `wire:"4" toml:"gres.close_to_logins" default:"false" doc:"Keep login sessions, including root's, from opening the GPUs that a node offers to jobs, and tell users at login to use srun. Jobs and system services are not affected. It needs systemd-logind."`
	MixTypes      bool     `wire:"2" toml:"gres.one_type" type:"negated" default:"true" doc:"Give a job GPUs of a single type, even if it does not request a type. If false, types may be mixed, as in Slurm."`
	OneNode       bool     `wire:"86" toml:"gres.one_node" default:"false" recommended:"true" doc:"Keep a job that has --gpus, but names neither nodes nor tasks, on one node if one is large enough. If false, its GPUs may be on several nodes, as in Slurm."`
	UntypedSlices bool     `wire:"85" toml:"gres.untyped_slices" default:"false" doc:"Let a job that does not request a GPU type get MIG slices, as in Slurm. If false, it gets only whole GPUs, and slices must be requested by type, as in --gres=gpu:1g.10gb:1."`
	IMEXChannels  uint32   `wire:"230" toml:"gres.imex_channel_count" default:"2048" max:"65535" doc:"Highest IMEX channel to give to a job; a node's driver may allow fewer. Each GPU job on a node whose NVIDIA driver has IMEX channels gets one, and cannot open the others. With 0, channels are left to the site (SwitchParameters=imex_channel_count)."`
	NICVariables  []string `wire:"3" toml:"gres.nic_variables" doc:"Environment variables to set, in GPU jobs, to the RDMA NICs nearest to the job's GPUs, such as NCCL_IB_HCA or UCX_NET_DEVICES. MUSTER_JOB_NICS is always set."`
}

// Priority holds the weights of the multifactor priority
// (slurm.conf(5), PriorityWeight*).
type Priority struct {
	Multifactor bool   `wire:"1" toml:"priority.multifactor" default:"true" doc:"Order jobs by the factors below. If false, order them by submit time."`
	Age         uint32 `wire:"2" toml:"priority.age" default:"0" doc:"Weight of the time that a job has been pending (PriorityWeightAge)."`
	FairShare   uint32 `wire:"3" toml:"priority.fair_share" default:"0" common:"true" doc:"Weight of the fair-share factor (PriorityWeightFairshare)."`
	JobSize     uint32 `wire:"4" toml:"priority.job_size" default:"0" doc:"Weight of the job's size, which is the mean of its shares of the cluster's nodes and CPUs (PriorityWeightJobSize)."`
	Partition   uint32 `wire:"5" toml:"priority.partition" default:"0" doc:"Weight of the partition's priority_job_factor (PriorityWeightPartition)."`
	QOS         uint32 `wire:"6" toml:"priority.qos" default:"0" recommended:"100000" doc:"Weight of the QOS priority (PriorityWeightQOS). The default is 0 if the file sets another weight, or multifactor = false."`
	Assoc       uint32 `wire:"7" toml:"priority.association" default:"0" recommended:"10000" doc:"Weight of the association priority (PriorityWeightAssoc). The default is 0 in the same cases as that of qos."`
	Shortness   uint32 `wire:"151" toml:"priority.shortness" default:"0" doc:"Weight of the shortness factor of the balanced order. 0 means the sum of age, fair_share and job_size, or 10000 if those are 0."`
	MaxAge      uint32 `wire:"8" toml:"priority.max_age" type:"seconds" default:"7d" min:"1s" doc:"Pending time at which the age factor reaches its maximum (PriorityMaxAge)."`
	FavorSmall  bool   `wire:"9" toml:"priority.favor_small" default:"false" doc:"Give small jobs the higher size factor (PriorityFavorSmall)."`
	QOSTier     bool   `wire:"17" toml:"priority.qos_tier" default:"false" doc:"Within a priority_tier, schedule jobs with a higher QOS priority first, regardless of job priority. Jobs with a lower QOS priority can still be backfilled."`
	UserTop     bool   `wire:"18" toml:"priority.user_top" default:"false" doc:"Let users reorder their own pending jobs with scontrol top. Otherwise only operators can (SchedulerParameters=enable_user_top)."`

	TakeTurns bool `wire:"19" toml:"priority.take_turns" default:"false" recommended:"true" doc:"Let users take turns by fair share, counting what their jobs hold now. Users need no association. It replaces the fair_share weight; age, job_size, tres and shortness then only order the jobs of one user. The default is false with order = \"slurm\", a fair_share weight, the classic fair_share_rule or multifactor = false."`

	HalfLife        uint32           `wire:"10" toml:"priority.half_life" type:"seconds" default:"7d" doc:"Half-life of past usage; 0 disables decay (PriorityDecayHalfLife)."`
	Classic         bool             `wire:"13" toml:"priority.fair_share_rule" default:"fair_tree" values:"fair_tree,classic" doc:"Fair-share algorithm: fair_tree or classic."`
	DampeningFactor uint32           `wire:"14" toml:"priority.fair_share_damping" default:"1" doc:"Dampening factor of the classic algorithm (FairShareDampeningFactor)."`
	Reset           UsageReset       `wire:"15" toml:"priority.usage_reset" default:"NONE" values:"NONE,DAILY,WEEKLY,MONTHLY,QUARTERLY,YEARLY" doc:"When past usage is reset, at midnight in the cluster's time zone: NONE, DAILY, WEEKLY, MONTHLY, QUARTERLY or YEARLY (PriorityUsageResetPeriod)."`
	Billing         job.BillingRule  `wire:"16" toml:"priority.billing" default:"SUM" recommended:"MAX_TRES" values:"SUM,MAX_TRES,MAX_TRES_GRES" doc:"How a partition's tres_billing_weights are combined: SUM, MAX_TRES (the largest of CPUs, memory, nodes and GRES, plus the other TRES) or MAX_TRES_GRES (like MAX_TRES, but GRES are added)."`
	CalcPeriod      uint32           `wire:"11" toml:"priority.calc_period" type:"seconds" default:"5m" min:"1s" doc:"Interval between updates of usage and priorities (PriorityCalcPeriod)."`
	TRES            []job.TRESWeight `wire:"12" toml:"priority.tres" type:"TRES weight" doc:"Weights of TRES (cpu, mem, node, gres/NAME or license/NAME), such as cpu=1000 or gres/gpu=2.5. Each adds its weight times the fraction of the partition's total that the job requests (PriorityWeightTRES)."`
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

// OpenMode is a cluster's default for --open-mode.
type OpenMode uint8

// Append returns the mode as a value of job.Batch.Append.
func (m OpenMode) Append() job.TriState {
	return [...]job.TriState{OpenShared: job.Default, OpenAppend: job.Yes, OpenTruncate: job.No}[m]
}

// The values of OpenMode.
const (
	OpenShared   OpenMode = iota // since version 2
	OpenAppend                   // since version 2
	OpenTruncate                 // since version 2
)
