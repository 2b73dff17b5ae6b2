package conf

// schema is the whole of cluster.toml. The tags are data: toml is the key,
// default what holds without it, doc the line of the reference page. A key with
// the tag later is read, kept and shown, but nothing acts on it yet; a file that
// sets it gets a warning. Checks that need more than one value are in build.go.
type schema struct {
	Name     string `toml:"name" default:"cluster" doc:"Name of the cluster, as squeue --clusters and sacct show it."`
	TimeZone string `toml:"time_zone" default:"UTC" doc:"The cluster's one time zone (IANA name such as Europe/Berlin): periods of muster report, scrontab, recurring reservations and usage_reset are meant in it. Commands read and show times in the zone of whoever calls them, as those of Slurm do."`
	User     string `toml:"user" doc:"User that controllers become when they are started as root (SlurmUser); one of each controller's host. Their data directories and certificates are given to that user. Without it they stay root."`

	Controllers []controllerTable `toml:"controller" doc:"A controller; write one, three or five that vote. Without any there is one on this host, for trying things."`
	Nodes       []nodeTable       `toml:"node" doc:"Nodes of one shape. At least one is needed."`
	Partitions  []partitionTable  `toml:"partition" doc:"A partition. Without any there is one, named main, of all nodes."`
	Switches    []switchTable     `toml:"switch" doc:"A switch of the network (topology.conf(5), topology/tree). Partitions that name its topology place the nodes of a job near each other."`
	Blocks      []blockTable      `toml:"block" doc:"Nodes that are near each other (topology/block)."`
	Topologies  []topologyTable   `toml:"topology" doc:"What holds for a whole topology. Not needed for one that has only switches or blocks."`
	Licenses    []licenseTable    `toml:"license" doc:"A kind of licence that the cluster counts."`
	Options     []optionTable     `toml:"option" doc:"An option of the site's own for sbatch, salloc and srun, as SPANK plug-ins give them. What a user gives it stands in the job's environment, in that of its steps, and in that of prolog and epilog: MUSTER_OPTION_IMAGE for --image. A job's programs and [programs] act on it."`
	Rules       []ruleTable       `toml:"rule" doc:"A rule for jobs that are submitted, and for changes of waiting jobs by their users. A job must meet every condition that is written; of a list, one entry is enough; without any the rule is for all jobs. Rules apply in the order of the file, and each sees what those before it have set. A rule either refuses or sets."`

	Submit submitTable `toml:"submit" doc:"The site's own program over jobs that are submitted, and over changes of waiting jobs by their users, for what rules can't say. It runs after the rules. docs/policy.md has its language and examples; muster policy test tries it on past jobs."`

	Timers   timersTable   `toml:"timers" doc:"Times that daemons go by."`
	Programs programsTable `toml:"programs" doc:"Programs of the site that nodes run around jobs."`
	Scratch  scratchTable  `toml:"scratch" doc:"Directories that each job has for itself on its nodes, from before its first process until after its last (NamespaceType=namespace/tmpfs, job_container.conf(5))."`
	Limits   limitsTable   `toml:"limits" doc:"Bounds of what the controllers keep."`
	Policy   policyTable   `toml:"policy" doc:"What jobs may do and what they get by default."`
	Gres     gresTable     `toml:"gres" doc:"How devices are given to jobs."`
	Priority priorityTable `toml:"priority" doc:"Weights of the multifactor priority."`
}

type controllerTable struct {
	Name      string   `toml:"name" doc:"Name of the controller, shown by scontrol ping."`
	Addresses []string `toml:"addresses" doc:"Host names or IP addresses (version 4 or 6) that others reach it by, the best first. The name, if not given."`
	Bind      string   `toml:"bind" doc:"Address to listen on; all of them, if not given."`
	Port      ports    `toml:"port" default:"6817" doc:"Port that nodes and other controllers connect to."`
	Votes     bool     `toml:"votes" default:"true" doc:"It counts in the majority that every change needs. With false it follows the others and answers reads. Of a running cluster, muster controllers changes it."`
	DataDir   string   `toml:"data_dir" default:"/var/lib/muster/ctld" doc:"Directory for the replicated log, snapshots and finished jobs, on a local disk; musterd ctld --data takes its place."`
}

type nodeTable struct {
	Names     string            `toml:"names" doc:"Host-list expression: n[1-4], gpu[001-128]."`
	Addresses []string          `toml:"addresses" doc:"Host-list expressions that give one address for each node: 10.0.0.[1-4]. They are tried in this order, and after them the one that the node listens on, or has towards the controllers."`
	Bind      string            `toml:"bind" doc:"Address to listen on; all of them, if not given. This, port and data_dir are flags of the node's daemon: muster join prints the command with them."`
	Port      ports             `toml:"port" default:"6818" doc:"Port of the node daemon: one for all of these nodes, or a list with one for each."`
	DataDir   string            `toml:"data_dir" default:"/var/lib/muster/noded" doc:"Directory for the node's own records, on a local disk."`
	CPUs      count             `toml:"cpus" doc:"CPUs of the node. Sockets times cores times threads, if not given; this or cores is needed."`
	Boards    count             `toml:"boards" default:"1" doc:"Boards of the node."`
	Sockets   count             `toml:"sockets" default:"1" doc:"Sockets of the node."`
	Cores     count             `toml:"cores" doc:"Cores of a socket. Follows from cpus, if not given."`
	Threads   count             `toml:"threads" default:"1" doc:"Hardware threads of a core."`
	Memory    megabytes         `toml:"memory" doc:"Memory for jobs: MB, or a size such as 4000M or 64G. Needed."`
	TmpDisk   megabytes         `toml:"tmp_disk" default:"0" doc:"Temporary disk space for jobs: MB, or a size."`
	Gres      []string          `toml:"gres" doc:"Devices: name:count or name:type:count, such as gpu:a100:8. K, M, G or T after a count multiply it by powers of 1024. hugepages:2MB:512 is so many huge pages of that size, of which a job can use only those that it asks for."`
	Devices   map[string]string `toml:"devices" doc:"Device files of a kind, in the order of their numbers: { gpu = \"/dev/nvidia[0-7]\" }."`
	NICs      map[string]string `toml:"nics" doc:"Network cards by role (fabric, storage, control), named as muster gres show does: { fabric = \"mlx5_[0-7]\", storage = \"mlx5_8\" }. Jobs of several nodes get GPUs near fabric cards, and no other cards are named to jobs. A role that is not given is guessed from where the cards are."`
	Features  []string          `toml:"features" doc:"Words that sbatch --constraint may ask for."`
	Weight    uint32            `toml:"weight" default:"1" doc:"Nodes of lower weight are used first, and of those of equal weight the ones with the fewest GPUs free."`
	CoreSpec  uint16            `toml:"core_spec" default:"0" doc:"Cores kept from jobs."`
	MemSpec   megabytes         `toml:"mem_spec" default:"0" doc:"Memory kept from jobs: MB, or a size."`
	Scratch   string            `toml:"scratch" doc:"Takes the place of base in [scratch] for these nodes; none: their jobs have no directories of their own."`
	Real      bool              `toml:"real" default:"false" doc:"In a throw-away cluster (muster dev): bind jobs to the host's own CPUs, although other nodes share them."`
}

type partitionTable struct {
	Name          string     `toml:"name" doc:"Name of the partition. Needed."`
	Nodes         string     `toml:"nodes" default:"ALL" doc:"Host-list expression, or ALL."`
	Default       bool       `toml:"default" default:"false" doc:"Takes jobs that name no partition. The first partition does, if none says so."`
	State         string     `toml:"state" default:"UP" doc:"UP, DOWN (queues, starts nothing), DRAIN (refuses, starts what waits) or INACTIVE."`
	MaxTime       timeLimit  `toml:"max_time" default:"UNLIMITED" doc:"Longest time limit: minutes, or a time such as 1-00:00:00."`
	DefaultTime   *timeLimit `toml:"default_time" doc:"Time limit of a job that names none. max_time, if not given."`
	MaxNodes      uint32     `toml:"max_nodes" default:"0" doc:"Most nodes of a job; 0 is no limit."`
	MinNodes      uint32     `toml:"min_nodes" default:"0" doc:"Fewest nodes of a job."`
	PriorityTier  uint16     `toml:"priority_tier" default:"1" doc:"Partitions of a higher tier are looked at first."`
	JobFactor     uint16     `toml:"priority_job_factor" default:"1" doc:"The partition's factor in the multifactor priority."`
	DefMemPerCPU  megabytes  `toml:"def_mem_per_cpu" default:"0" doc:"As in [policy], for this partition."`
	DefMemPerNode megabytes  `toml:"def_mem_per_node" default:"0" doc:"As in [policy], for this partition."`
	MaxMemPerCPU  megabytes  `toml:"max_mem_per_cpu" default:"0" doc:"As in [policy], for this partition."`
	MaxMemPerNode megabytes  `toml:"max_mem_per_node" default:"0" doc:"As in [policy], for this partition."`
	MaxCPUsNode   uint32     `toml:"max_cpus_per_node" default:"0" doc:"Most CPUs of a node that jobs of this partition use; 0 is no limit."`
	OverSubscribe string     `toml:"oversubscribe" default:"NO" doc:"Who may be on the cores of a job (OverSubscribe): NO; YES:4 (up to four jobs, if they ask for it with --oversubscribe); FORCE:4 (up to four jobs, whatever they ask for); EXCLUSIVE (a job gets whole nodes); USER (no other job is on its nodes, though it gets no more of them than it asks for). Memory and devices are never shared."`
	AllowAccounts []string   `toml:"allow_accounts" doc:"Only these accounts, and those below them, may use the partition."`
	DenyAccounts  []string   `toml:"deny_accounts" doc:"These accounts, and those below them, may not use it."`
	AllowGroups   []string   `toml:"allow_groups" doc:"Only members of these groups may use it."`
	AllowQOS      []string   `toml:"allow_qos" doc:"Only jobs of these QOS may use it."`
	DenyQOS       []string   `toml:"deny_qos" doc:"Jobs of these QOS may not use it."`
	Fence         string     `toml:"fence" default:"node_timeout" doc:"When a job may be started again whose node fell silent: node_timeout (after [timers] node_timeout, though it may still run there), lease (after [timers] lease and a tenth of it, by when the node itself has frozen it; only jobs that may be requeued, others as with proof), or proof (not before its node has said that it ended, or has come back with another boot)."`
	Hidden        bool       `toml:"hidden" default:"false" doc:"Listed only with --all."`
	RootOnly      bool       `toml:"root_only" default:"false" doc:"Only root submits to it."`
	DisableRoot   bool       `toml:"disable_root_jobs" default:"false" doc:"Root may not run jobs in it."`
	Topology      string     `toml:"topology" doc:"Topology by which nodes are chosen: that of some [[switch]] or [[block]]. The network is flat, if not given."`
	PreemptMode   string     `toml:"preempt_mode" doc:"What happens to a job of this partition that makes room for another: OFF, CANCEL, REQUEUE or SUSPEND (PreemptMode). What [policy] says, if not given."`
	GraceTime     seconds    `toml:"grace_time" default:"0" doc:"Time between the notice (SIGCONT, SIGTERM) to such a job and SIGKILL; 0 is [timers] kill_wait (GraceTime)."`
	LLN           bool       `toml:"lln" default:"false" doc:"Prefer the least loaded nodes."`
	QOS           string     `toml:"qos" doc:"QOS whose limits hold for all jobs of the partition, before those of their own QOS and of associations (PartitionQOS); a name that sacctmgr does not know limits nothing."`
	Billing       []string   `toml:"tres_billing_weights" doc:"What jobs are billed for each of a resource (TRESBillingWeights), such as cpu=1, mem=0.25G or gres/gpu=2; none: the CPUs."`
	Alternate     string     `toml:"alternate" doc:"Partition that takes the jobs while this one is DRAIN or INACTIVE."`
}

type switchTable struct {
	Name     string `toml:"name" doc:"Name of the switch. Needed."`
	Topology string `toml:"topology" default:"default" doc:"The topology that it belongs to."`
	Nodes    string `toml:"nodes" doc:"Host-list expression of the nodes on it. This or switches is needed."`
	Switches string `toml:"switches" doc:"The switches below it, in the same form."`
}

type blockTable struct {
	Name     string `toml:"name" doc:"Name of the block. Needed."`
	Topology string `toml:"topology" default:"default" doc:"The topology that it belongs to."`
	Nodes    string `toml:"nodes" doc:"Host-list expression of its nodes. Needed."`
}

type topologyTable struct {
	Name       string `toml:"name" doc:"Name of the topology, as its blocks have it. Needed."`
	BlockSizes counts `toml:"block_sizes" doc:"Block sizes that are enforced, in nodes: that of a block, and those of groups of 2, 4, 8 … blocks that follow each other (BlockSizes, topology.conf(5)). A job lies within one group of the smallest size that has room for all of its nodes, and waits for that: with [18, 72] one of 18 nodes in one block, one of 20 in two of four. Without them jobs are near each other where that is possible, and do not wait for it."`
}

type licenseTable struct {
	Name  string `toml:"name" doc:"Name of the licence. Needed."`
	Total count  `toml:"total" doc:"How many there are. Needed."`
}

type optionTable struct {
	Name  string `toml:"name" doc:"Name of the option: small letters, digits and -. Options of Slurm keep their meaning. Needed."`
	Help  string `toml:"help" doc:"What it is for, one line: scontrol show config lists it. Needed."`
	Value bool   `toml:"value" default:"true" doc:"It takes a value, --image=FILE. With false it has none, and its variable is 1."`
}

type ruleTable struct {
	Name       string    `toml:"name" doc:"Name of the rule. Needed."`
	Users      []string  `toml:"users" doc:"Condition: the user."`
	Groups     []string  `toml:"groups" doc:"Condition: one of the user's groups."`
	Accounts   []string  `toml:"accounts" doc:"Condition: the account, also one that the user has by default."`
	Partitions []string  `toml:"partitions" doc:"Condition: one of the partitions asked for, also the default one."`
	QOS        []string  `toml:"qos" doc:"Condition: the QOS, also one that the user has by default."`
	Device     string    `toml:"device" doc:"Condition: the job asks for a device of this kind, such as gpu."`
	NodesOver  count     `toml:"nodes_over" doc:"Condition: it names more nodes than this, by a count (the higher one of a range), a list, or tasks of each node. A number of tasks alone does not count: on how many nodes they run is known when they start."`
	TimeOver   timeLimit `toml:"time_over" doc:"Condition: its time limit, or the one that it gets by default, is longer."`

	Refuse        string   `toml:"refuse" doc:"Refuse the job; the user sees this text, one line."`
	SetPartitions []string `toml:"set_partitions" doc:"Send the job to these partitions."`
	SetAccount    string   `toml:"set_account" doc:"Give the job this account."`
	SetQOS        string   `toml:"set_qos" doc:"Give the job this QOS."`
}

type submitTable struct {
	Program   string `toml:"program" doc:"A program in Starlark that defines job(j), between three single quotes."`
	Steps     uint32 `toml:"steps" default:"100000" doc:"Most steps that it may take for one job; then it has failed."`
	OnFailure string `toml:"on_failure" default:"refuse" doc:"What becomes of a job for which the program fails: refuse, or admit (as it was submitted)."`
}

type timersTable struct {
	KillWait    seconds `toml:"kill_wait" default:"30s" doc:"Time between SIGTERM and SIGKILL when a job is ended (KillWait)."`
	MinJobAge   seconds `toml:"min_job_age" default:"5m" doc:"How long squeue and scontrol still show a job that has ended (MinJobAge)."`
	NodeTimeout seconds `toml:"node_timeout" default:"5m" doc:"Silence after which a node is down and its jobs end or are requeued (SlurmdTimeout)."`
	Silent      seconds `toml:"silent" default:"4s" doc:"Silence after which a node is shown as not responding and gets no new job."`
	Heartbeat   millis  `toml:"heartbeat" default:"1s" doc:"Time between two heartbeats of a node."`
	Lease       seconds `toml:"lease" default:"20s" doc:"How long jobs of partitions with fence = \"lease\" go on when their node gets no answer of a leader; then the node freezes them. 2s or more."`
	OverTime    uint32  `toml:"over_time" default:"0" doc:"Minutes that a job may run over its limit (OverTimeLimit)."`
	Sampling    seconds `toml:"sampling" default:"30s" doc:"Time between two samples of a job's memory use (JobAcctGatherFrequency); 0: none are taken."`
	Reboot      seconds `toml:"reboot" default:"15m" doc:"Time within which a node must have booted after it was told to (scontrol reboot, --reboot); then it is down (ResumeTimeout)."`
	BatchStart  seconds `toml:"batch_start" default:"10s" doc:"Time within which a batch script must have been started (BatchStartTimeout)." later:"watching launches"`
}

type programsTable struct {
	Prolog     string  `toml:"prolog" doc:"Program that each node of a job runs before the job's first process, as the user of the node's daemon, with the job in SLURM_ variables and nothing of the user's environment. If it fails, the node is drained and the job waits, held (Prolog). It may run again where the daemon was restarted meanwhile."`
	Epilog     string  `toml:"epilog" doc:"The same after the last process of a job; the node is not given to others before it has ended. If it fails, the node is drained (Epilog)."`
	Time       seconds `toml:"time" default:"5m" doc:"How long each of them may take; then it is killed and has failed (PrologEpilogTimeout)."`
	TaskProlog string  `toml:"task_prolog" doc:"Program that runs before each task of a step and each batch script, as their user, in their directory, environment and control group. Lines of its output that say export NAME=value, unset NAME or print TEXT change the environment of the task or go to its output. If it fails, the task ends with its exit code (TaskProlog)."`
	TaskEpilog string  `toml:"task_epilog" doc:"Program that runs after each of them as their user; its output goes nowhere (TaskEpilog). It is killed after the time above."`
	SrunProlog string  `toml:"srun_prolog" doc:"Program that srun runs as its user, on its own host, before a step; --prolog takes its place (SrunProlog)."`
	SrunEpilog string  `toml:"srun_epilog" doc:"The same after a step (SrunEpilog)."`
	Ports      string  `toml:"ports" doc:"Range of ports, such as 12000-12999, that steps reserve from with srun --resv-ports (MpiParams=ports=). Choose ports that nothing else on the nodes uses."`
	MPI        string  `toml:"mpi" default:"none" doc:"How the processes of an MPI program find each other where srun has no --mpi: none, pmi2 or pmix (MpiDefault). With pmi2 and pmix each step has one more process on each of its nodes, whether it is such a program or not."`
	Reboot     string  `toml:"reboot" doc:"Program that boots the node on which it runs anew, as the user of the node's daemon, such as /sbin/reboot. It is run by scontrol reboot and for jobs with --reboot, which are refused without it (RebootProgram)."`
}

type scratchTable struct {
	Base    string   `toml:"base" doc:"Directory on a local disk of the nodes, which has to be there: each node makes one with its name in it, and in that one for each job (BasePath). The job finds its own in $MUSTER_SCRATCH. Empty: jobs have none."`
	Private []string `toml:"private" doc:"Directories of the node in whose place a job sees its own, empty at first, such as [\"/tmp\", \"/dev/shm\"] (Dirs); /dev/shm is in memory. Files that sbatch and srun name for input and output are still those of the node. What the node mounts later is seen by jobs, too (as with Shared=true)."`

	Copy     []string `toml:"copy" doc:"Program, with its first arguments, that copies for sbatch --stage-in and --stage-out, such as [\"/usr/bin/cp\", \"-a\"]: it is called with source and destination, on each node of the job and as its user. Empty: those options are refused."`
	CopyTime seconds  `toml:"copy_time" default:"1h" doc:"How long one such copy may take."`
}

type limitsTable struct {
	MaxArraySize count     `toml:"max_array_size" default:"1000001" doc:"The highest index of a job array is below this (MaxArraySize)."`
	MaxJobs      count     `toml:"max_jobs" default:"1000000" doc:"Most jobs that are kept in memory, waiting, running and lately ended (MaxJobCount)."`
	MaxScript    megabytes `toml:"max_script" default:"4M" doc:"Largest batch script: MB, or a size."`
	MaxEnv       megabytes `toml:"max_environment" default:"2M" doc:"Largest environment of a job: MB, or a size."`
	ArchiveAfter uint32    `toml:"archive_after" default:"12" doc:"Months after which each controller packs the records of a month, which then take a fraction of the room. They are read as before, but the first to ask for such a month waits while it is unpacked. 0: never."`
	KeepJobs     uint32    `toml:"keep_jobs" default:"0" doc:"Months after the one in which a job ended for which sacct has it; then its record is deleted on all controllers, for good. 0: for ever (PurgeJobAfter)."`
	KeepSteps    uint32    `toml:"keep_steps" default:"0" doc:"The same for the steps of jobs; what they used is then counted as that of the job's script (PurgeStepAfter)."`
	KeepEvents   uint32    `toml:"keep_events" default:"0" doc:"The same for what became of nodes and reservations, and for the changes that people asked for (PurgeEventAfter, PurgeResvAfter, PurgeTXNAfter)."`
	KeepUsage    uint32    `toml:"keep_usage" default:"0" doc:"The same for what was used, which sreport and muster report sum up; it outlives the records of the jobs (PurgeUsageAfter)."`
}

type policyTable struct {
	DefMemPerCPU  megabytes `toml:"def_mem_per_cpu" default:"0" doc:"Memory for each CPU of a job that asks for none. With 0 such a job gets all memory of its nodes, and so nothing else fits beside it."`
	DefMemPerNode megabytes `toml:"def_mem_per_node" default:"0" doc:"The same for each node; only one of the two can be set."`
	MaxMemPerCPU  megabytes `toml:"max_mem_per_cpu" default:"0" doc:"Most memory that a job may ask for each CPU; 0 is no limit."`
	MaxMemPerNode megabytes `toml:"max_mem_per_node" default:"0" doc:"The same for each node; only one of the two can be set."`
	PartLimits    string    `toml:"enforce_part_limits" default:"NO" doc:"Whether a job that no limit of its partitions lets run is refused when submitted: NO (it waits), ANY (no partition would do), ALL (one would not do). EnforcePartLimits."`
	Requeue       bool      `toml:"requeue" default:"true" doc:"Batch jobs may be requeued, if they do not say otherwise (JobRequeue)."`
	AllocCores    bool      `toml:"allocate_cores" default:"true" doc:"Jobs get whole cores; with false, single hardware threads."`
	TrackMemory   bool      `toml:"track_memory" default:"true" doc:"Memory is given out like CPUs; with false, jobs share it."`
	Enforce       []string  `toml:"enforce" doc:"What accounting demands of a job: associations, limits, qos, safe, wckeys (AccountingStorageEnforce)."`
	Propagate     []string  `toml:"propagate_except" doc:"Resource limits of the submitting shell that are not carried to the job, such as MEMLOCK (PropagateResourceLimitsExcept)."`
	Admins        []string  `toml:"administrators" doc:"Names of users who may change accounts and the configuration as root may, beside those whom sacctmgr makes administrators. Their jobs have no other rights for it."`
	PrivateData   []string  `toml:"private_data" doc:"What users do not see of each other: jobs, usage, accounts, users, nodes, partitions, reservations, events (PrivateData). Root and operators see all, coordinators the jobs and the use of their accounts. Nodes and partitions are refused to users as a whole; sinfo then lists no partitions. Of reservations a user sees those that he may use."`
	Preempt       string    `toml:"preempt" default:"none" doc:"Which running jobs make room for which: none, qos (those in the list of the other's QOS), or partition_prio (those in a partition of a lower priority_tier) (PreemptType)."`
	PreemptMode   string    `toml:"preempt_mode" default:"REQUEUE" doc:"What happens to them: OFF, CANCEL, REQUEUE or SUSPEND, where neither their QOS nor their partition says (PreemptMode). With WITHIN beside it, as in \"REQUEUE,WITHIN\", jobs also make room for those of their own QOS that have a higher priority; with PRIORITY none does for a job of lower priority. Jobs that may not be requeued are ended. Suspended ones give their cores only, keep memory and devices, and go on when the other is gone."`
	PreemptExempt seconds   `toml:"preempt_exempt_time" default:"0" doc:"Time that a job runs before it may be preempted (PreemptExemptTime)."`
	Completion    string    `toml:"completion_file" doc:"File to which each controller appends a line of JSON for each job that has ended (docs/reports.md has its names); empty: none (JobCompType and JobCompLoc)."`
	CompletionRun string    `toml:"completion_program" doc:"Program that the leading controller runs with such lines on its standard input, some at a time, as its own user; if it fails it gets them again (JobCompType=jobcomp/script)."`
	Prices        []string  `toml:"prices" doc:"What muster report chargeback charges for an hour of a resource, with up to six decimals, such as cpu=0.0125, mem=0.002 (of 1 GiB), gres/gpu=0.8 or billing=0.01. A type of device that has a price of its own, as gres/gpu:a100, does not count in that of its kind."`
	Currency      string    `toml:"currency" doc:"The currency of the prices, as reports show it."`
	MailProg      string    `toml:"mail_prog" default:"/bin/mail" doc:"Program that the leading controller sends mail with, called as PROGRAM -s SUBJECT USER with nothing to read; empty: no mail (MailProg)."`
	MailDomain    string    `toml:"mail_domain" doc:"Added to the name of a user who gave no --mail-user, as NAME@DOMAIN (MailDomain)."`
	Order         string    `toml:"order" default:"slurm" doc:"How jobs of equal priority are ordered: slurm (by time of submission), balanced (short ones first, and a waiting job may be passed for one to eight times its time limit; docs/simulator.md has its numbers)."`
	OrderClasses  []string  `toml:"order_classes" doc:"Upper bounds of the classes of length of the balanced order, ascending, such as [\"2m\", \"45m\"], for jobs that ask for all CPUs of their partition. Not set: those that were chosen by simulation."`
	Overrides     bool      `toml:"config_overrides" default:"false" doc:"Nodes take jobs also if they have fewer CPUs or GPUs, or more than 2 % less memory, than this file says (config_overrides of SlurmdParameters); else their state is INVAL until they have them."`
	SchedInterval millis    `toml:"sched_interval" default:"1s" doc:"Longest time between two looks of the scheduler at the queue; it also looks whenever something changed." later:"a scheduler that also works by the clock"`
}

type priorityTable struct {
	Multifactor bool     `toml:"multifactor" default:"true" doc:"Order by the factors below; with false, by time of submission."`
	Age         uint32   `toml:"age" default:"0" doc:"Weight of the time a job waits (PriorityWeightAge)."`
	FairShare   uint32   `toml:"fair_share" default:"0" doc:"Weight of fair share (PriorityWeightFairshare)."`
	JobSize     uint32   `toml:"job_size" default:"0" doc:"Weight of the job's size: the mean of its shares of the cluster's nodes and CPUs (PriorityWeightJobSize)."`
	Partition   uint32   `toml:"partition" default:"0" doc:"Weight of the partition's priority_job_factor (PriorityWeightPartition)."`
	QOS         uint32   `toml:"qos" default:"0" doc:"Weight of the QOS (PriorityWeightQOS)."`
	Assoc       uint32   `toml:"association" default:"0" doc:"Weight of the association (PriorityWeightAssoc)."`
	MaxAge      seconds  `toml:"max_age" default:"7d" doc:"Waiting time from which the age counts in full (PriorityMaxAge)."`
	FavorSmall  bool     `toml:"favor_small" default:"false" doc:"Small jobs have the higher size factor (PriorityFavorSmall)."`
	QOSTier     bool     `toml:"qos_tier" default:"false" doc:"Among partitions of one priority_tier, jobs whose QOS has a higher priority are scheduled first, whatever their own priority is. Those of a lower QOS are still backfilled."`
	UserTop     bool     `toml:"user_top" default:"false" doc:"Users may reorder their own waiting jobs with scontrol top; otherwise only operators may (SchedulerParameters=enable_user_top)."`
	HalfLife    seconds  `toml:"half_life" default:"7d" doc:"Time after which past use counts half (PriorityDecayHalfLife); 0: it does not decay."`
	Rule        string   `toml:"fair_share_rule" default:"fair_tree" doc:"How fair share follows from past use: fair_tree, or classic."`
	Damping     uint32   `toml:"fair_share_damping" default:"1" doc:"FairShareDampeningFactor of the classic rule."`
	UsageReset  string   `toml:"usage_reset" default:"NONE" doc:"When past use is forgotten (PriorityUsageResetPeriod): NONE, DAILY, WEEKLY, MONTHLY, QUARTERLY or YEARLY, at midnight of the cluster's zone."`
	Billing     string   `toml:"billing" default:"SUM" doc:"How tres_billing_weights of a partition make up the billing: SUM, MAX_TRES (the highest of CPUs, memory, nodes and gres, plus the rest), or MAX_TRES_GRES (of these the gres are added)."`
	CalcPeriod  seconds  `toml:"calc_period" default:"5m" doc:"Time between two updates of use and priorities (PriorityCalcPeriod)."`
	TRES        []string `toml:"tres" doc:"Weights of resources (cpu, mem, node, gres/NAME or license/NAME), such as cpu=1000 or gres/gpu=2.5: each adds its weight times the share that a job asks for of what its partition has (PriorityWeightTRES)."`
}
