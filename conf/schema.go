package conf

// schema mirrors the structure of cluster.toml. Its struct tags drive decoding and the reference
// page:
//   - toml is the key.
//   - default is the value used when the key is absent.
//   - doc is the description on the reference page.
//
// Validation that involves more than one value is done by builder.
type schema struct {
	Name     string `toml:"name" default:"cluster" doc:"Cluster name, as shown by squeue --clusters and sacct."`
	TimeZone string `toml:"time_zone" default:"UTC" doc:"Time zone of the cluster, as an IANA name such as Europe/Berlin. It applies to muster report periods, scrontab, recurring reservations and usage_reset. As in Slurm, commands parse and print times in the caller's time zone."`
	User     string `toml:"user" doc:"User that controllers switch to when started as root (SlurmUser). It must exist on every controller host, and becomes the owner of the data directory and certificates. On controller hosts it is an administrator. If unset, controllers keep running as root."`

	Controllers []controllerTable `toml:"controller" doc:"A controller. Define one, three or five voting controllers. If none is defined, there is a single controller on localhost, which is useful for experiments."`
	Nodes       []nodeTable       `toml:"node" doc:"A group of nodes with identical hardware. A cluster of [dynamic nodes](../admin/dynamic-nodes.md) needs none."`
	NodeSets    []nodeSetTable    `toml:"nodeset" doc:"A named set of nodes that partitions may list (NodeSet): the union of the listed nodes and the nodes with the feature. Dynamic nodes join and leave it by their features."`
	Partitions  []partitionTable  `toml:"partition" doc:"A partition. If none is defined, all nodes form one partition named main."`
	Switches    []switchTable     `toml:"switch" doc:"A network switch (topology.conf(5), topology/tree). Partitions that use its topology place a job's nodes close together."`
	Blocks      []blockTable      `toml:"block" doc:"A block of nodes that are close together on the network (topology/block)."`
	Topologies  []topologyTable   `toml:"topology" doc:"Settings for a whole topology. Optional: switches or blocks alone are enough to define one."`
	Licenses    []licenseTable    `toml:"license" doc:"A license that jobs can request."`
	Options     []optionTable     `toml:"option" doc:"A site-defined option for sbatch, salloc and srun, like those added by SPANK plugins. Its value is exported to the job, its steps, and the prolog and epilog: --image sets MUSTER_OPTION_IMAGE. The job's own programs and those in [programs] can act on it."`
	Rules       []ruleTable       `toml:"rule" doc:"A rule applied when a job is submitted or its owner updates it while pending. A job matches if it meets every condition; a list condition needs one matching entry, and a rule without conditions matches all jobs. Rules run in file order, and each sees the changes made by earlier rules. A rule either rejects the job or sets fields."`

	FailureSignatures []failureSignatureTable `toml:"failure_signature" doc:"An error message by which muster why recognizes the cause of a job's failure, in addition to the built-in ones. See [Find out why a job failed](../user/failed-jobs.md#add-the-errors-of-your-site)."`

	Submit submitTable `toml:"submit" doc:"The job submit script, for policies that rules cannot express. It is Slurm's job_submit.lua, and runs before the rules when a job is submitted or updated. See docs/admin/job-submit-policy.md for examples; muster policy test runs a script against past jobs."`

	Timers   timersTable   `toml:"timers" doc:"Timeouts and intervals used by the daemons."`
	Programs programsTable `toml:"programs" doc:"Site programs that run before and after jobs, steps and tasks, and defaults for MPI."`
	Recovery recoveryTable `toml:"recovery" doc:"Settings for recovery in place (sbatch --on-node-fail), hang detection, straggler detection and checkpoint warnings. See [Fault-tolerant training](../user/fault-tolerant-training.md)."`
	Power    powerTable    `toml:"power" doc:"Power saving and cloud nodes. See [Power saving and cloud nodes](../admin/power.md)."`
	Scratch  scratchTable  `toml:"scratch" doc:"Per-job scratch directories, created on each node before the job's first process starts and removed after its last one exits (NamespaceType=namespace/tmpfs, job_container.conf(5))."`
	Limits   limitsTable   `toml:"limits" doc:"Size limits and retention periods for the data that controllers store."`
	Policy   policyTable   `toml:"policy" doc:"Scheduling policy, access control and job defaults."`
	GRES     gresTable     `toml:"gres" doc:"How generic resources (GRES) such as GPUs are allocated to jobs."`
	Notify   notifyTable   `toml:"notify" doc:"Where to send alerts about node conditions, unresponsive nodes, failed repairs and the circuit breaker. See docs/admin/events.md."`
	Priority priorityTable `toml:"priority" doc:"Weights and settings of the multifactor job priority."`
	Health   healthTable   `toml:"health" doc:"Health checks of nodes and the response to their findings; see docs/admin/health.md."`

	Containers containersTable `toml:"containers" doc:"Defaults for the containers of --container-image, which need no configuration to work. Changes apply to jobs that start afterwards. See [Containers](../admin/containers.md)."`
	Cache      cacheTable      `toml:"cache" doc:"The cache of container images, named containers and datasets on each node. See [Containers](../admin/containers.md#the-cache)."`

	Access accessTable `toml:"access" doc:"Features that are available by default and that a site can withhold. muster conf import turns off those that are off in Slurm."`

	Web webTable `toml:"web" doc:"TLS and sign-in for the REST API and the web interface, which need no configuration to work. See [REST API and web interface](../admin/web.md)."`

	Gateway gatewayTable `toml:"gateway" doc:"The address under which musterd gateway serves services and exposed jobs. See [Gateway](../admin/gateway.md)."`
}

type controllerTable struct {
	Name      string   `toml:"name" doc:"Controller name, as shown by scontrol ping."`
	Addresses []string `toml:"addresses" doc:"Host names or IPv4 or IPv6 addresses of the controller, in order of preference. Defaults to its name."`
	Bind      string   `toml:"bind" doc:"Address to listen on. Defaults to all addresses."`
	Port      ports    `toml:"port" default:"6817" doc:"Port that nodes and other controllers connect to."`
	Votes     bool     `toml:"votes" default:"true" doc:"Whether the controller counts toward the Raft quorum. A non-voting controller replicates the state and serves reads. On a running cluster, change this with muster controllers."`
	DataDir   string   `toml:"data_dir" default:"/var/lib/muster/ctld" doc:"Directory on a local disk for the Raft log, snapshots and job history. musterd ctld --data overrides it."`
	HTTPPort  uint16   `toml:"http_port" default:"6820" doc:"Port of the web interface, the REST API, /livez, /readyz and Prometheus metrics. It accepts both HTTPS and plain HTTP. 0 disables them. The default is 6822 if port is 6820. Controllers on the same host need different ports. A change takes effect when the controller restarts."`
	HTTPBind  string   `toml:"http_bind" doc:"Address on which to serve HTTP. Defaults to bind."`
}

type nodeTable struct {
	Names      string            `toml:"names" doc:"Node names as a hostlist expression: n[1-4], gpu[001-128]."`
	Addresses  []string          `toml:"addresses" doc:"Hostlist expressions that each give one address per node: 10.0.0.[1-4]. They are tried in order, followed by the address that the node listens on or uses to reach the controllers."`
	Bind       string            `toml:"bind" doc:"Address to listen on. Defaults to all addresses. bind, port and data_dir are passed to noded as flags, which muster join sets when it obtains the certificate."`
	Port       ports             `toml:"port" default:"6818" doc:"Port of noded: a single port for all these nodes, or a list with one port per node."`
	DataDir    string            `toml:"data_dir" default:"/var/lib/muster/noded" doc:"Directory on a local disk for the node's own state."`
	CPUs       count             `toml:"cpus" doc:"Number of CPUs. Defaults to sockets × cores × threads. Either cpus or cores is required."`
	Boards     count             `toml:"boards" default:"1" doc:"Number of baseboards."`
	Sockets    count             `toml:"sockets" default:"1" doc:"Number of sockets."`
	Cores      count             `toml:"cores" doc:"Cores per socket. Derived from cpus if unset."`
	Threads    count             `toml:"threads" default:"1" doc:"Hardware threads per core."`
	Memory     megabytes         `toml:"memory" doc:"Memory available to jobs, in MB or as a size such as 4000M or 64G (RealMemory). Required."`
	TmpDisk    megabytes         `toml:"tmp_disk" default:"0" doc:"Temporary disk space available to jobs (TmpDisk)."`
	GRES       []string          `toml:"gres" doc:"Generic resources as name:count or name:type:count, such as gpu:a100:8. A K, M, G or T suffix multiplies the count by a power of 1024. hugepages:2MB:512 declares 512 huge pages of 2 MB; a job can use only the huge pages it requests. With no_consume before the count, as in bandwidth:lustre:no_consume:4G, a job needs a node that has the requested count but uses none of it (Gres)."`
	Devices    map[string]string `toml:"devices" doc:"Device files for each GRES name, in index order: { gpu = \"/dev/nvidia[0-7]\" }. An RDMA NIC may be given by its name: { nic = \"mlx5_[0-3]\" }."`
	NICs       map[string]string `toml:"nics" doc:"NICs by role (fabric, storage or control), named as in muster gres show: { fabric = \"mlx5_[0-7]\", storage = \"mlx5_8\" }. Multi-node jobs get GPUs near fabric NICs, and only fabric NICs are reported to jobs. Roles left out are inferred from where the NICs are attached."`
	GPUMonitor string            `toml:"gpu_monitor" doc:"Program that reports the readings and errors of the nodes' GPUs or other accelerators, as an absolute path with optional arguments; see gpu-monitor.md. NVIDIA, AMD, Ascend, Hygon and Cambricon devices need none. The value none turns GPU monitoring off. It overrides the --gpu-monitor flag of noded."`
	Features   []string          `toml:"features" doc:"Features that jobs can request with --constraint."`
	Weight     uint32            `toml:"weight" default:"1" doc:"Scheduling weight. Nodes with a lower weight are used first; among equal weights, those with the fewest free GPUs."`
	CoreSpec   uint16            `toml:"core_spec" default:"0" doc:"Cores reserved for the system and not available to jobs (CoreSpecCount)."`
	GPUCores   uint16            `toml:"restricted_cores_per_gpu" default:"0" doc:"Cores near each GPU that jobs without a GPU cannot use. A job may have this many of them for each of its GPUs (RestrictedCoresPerGPU)."`
	MemSpec    megabytes         `toml:"mem_spec" default:"0" doc:"Memory reserved for the system and not available to jobs (MemSpecLimit)."`
	Scratch    string            `toml:"scratch" doc:"Overrides [scratch] base for these nodes. Use none to disable scratch directories on them."`
	Real       bool              `toml:"real" default:"false" doc:"For development clusters (muster dev): bind jobs to the host's real CPUs, even though other nodes share them."`

	State       string       `toml:"state" default:"UNKNOWN" doc:"State of the nodes when they are first added: UNKNOWN (in service once they register), DOWN, DRAIN, FAIL, FUTURE or CLOUD. A CLOUD node starts powered down and is a new machine each time it powers up (State)."`
	Reason      string       `toml:"reason" doc:"Reason for the state DOWN, DRAIN, FAIL or FUTURE (Reason)."`
	SuspendTime *suspendTime `toml:"suspend_time" doc:"Overrides the suspend_time of [power] and of the partitions for these nodes."`
}

type nodeSetTable struct {
	Name    string `toml:"name" doc:"Name of the node set. It must differ from every node's name. Required."`
	Feature string `toml:"feature" doc:"The set includes every node that has this feature."`
	Nodes   string `toml:"nodes" doc:"Declared nodes in the set, as a hostlist expression, or ALL."`
}

type partitionTable struct {
	Name          string     `toml:"name" doc:"Partition name. Required."`
	Nodes         string     `toml:"nodes" default:"ALL" doc:"Nodes of the partition: a hostlist expression of declared nodes and node sets, ALL (which includes dynamic nodes), or an empty string for none."`
	Default       *bool      `toml:"default" doc:"Use this partition for jobs that do not specify one. If no partition sets this to true, the default is the first partition that omits the key. If all set it to false, jobs must name a partition."`
	State         string     `toml:"state" default:"UP" doc:"UP, DOWN (accepts jobs but starts none), DRAIN (rejects new jobs but starts queued ones) or INACTIVE (neither)."`
	MaxTime       timeLimit  `toml:"max_time" default:"UNLIMITED" doc:"Maximum time limit of a job, in minutes or as a time such as 1-00:00:00. With 0, no job starts."`
	DefaultTime   *timeLimit `toml:"default_time" doc:"Time limit of jobs that do not specify one. Defaults to max_time. With 0, such jobs are refused."`
	MaxNodes      *uint32    `toml:"max_nodes" doc:"Maximum number of nodes per job. If unset, there is no limit."`
	MinNodes      uint32     `toml:"min_nodes" default:"0" doc:"Minimum number of nodes per job."`
	PriorityTier  uint16     `toml:"priority_tier" default:"1" doc:"Jobs in partitions of a higher tier are scheduled first."`
	JobFactor     uint16     `toml:"priority_job_factor" default:"1" doc:"The partition's factor in the multifactor priority."`
	DefMemPerCPU  megabytes  `toml:"def_mem_per_cpu" default:"0" doc:"Overrides the [policy] key of the same name for this partition."`
	DefMemPerNode megabytes  `toml:"def_mem_per_node" default:"0" doc:"Overrides the [policy] key of the same name for this partition."`
	DefCPUPerGPU  uint16     `toml:"def_cpu_per_gpu" default:"0" doc:"If not 0, overrides the [policy] key of the same name for this partition (DefCpuPerGPU)."`
	DefMemPerGPU  megabytes  `toml:"def_mem_per_gpu" default:"0" doc:"If not 0, overrides the [policy] key of the same name for this partition (DefMemPerGPU)."`
	MaxMemPerCPU  *megabytes `toml:"max_mem_per_cpu" doc:"Overrides the [policy] key of the same name for this partition. 0 lifts the cluster's memory limit."`
	MaxMemPerNode megabytes  `toml:"max_mem_per_node" default:"0" doc:"Overrides the [policy] key of the same name for this partition."`
	SpareNodes    uint32     `toml:"spare_nodes" default:"0" doc:"Size of the spare pool: healthy nodes on which only preemptible jobs start, so that they can replace the failed nodes of jobs that recover in place. It must be less than the number of nodes."`
	MaxCPUsNode   *uint32    `toml:"max_cpus_per_node" doc:"Maximum CPUs of a node that this partition's jobs may use together. If unset, there is no limit."`
	MaxCPUsSocket *uint32    `toml:"max_cpus_per_socket" doc:"Like max_cpus_per_node, for each socket (MaxCPUsPerSocket)."`
	OverSubscribe string     `toml:"oversubscribe" default:"NO" doc:"Whether jobs share cores (OverSubscribe): NO; YES:4 (up to four jobs per core, if they use --oversubscribe); FORCE:4 (up to four jobs per core, regardless of their options); EXCLUSIVE (jobs get whole nodes); USER (only jobs of the same user share a node). Memory and GRES are never shared."`
	AllowAccounts []string   `toml:"allow_accounts" doc:"Only these accounts and their subaccounts may use the partition."`
	DenyAccounts  []string   `toml:"deny_accounts" doc:"These accounts and their subaccounts may not use the partition."`
	AllowGroups   []string   `toml:"allow_groups" doc:"Only members of these groups may use the partition."`
	AllowQOS      []string   `toml:"allow_qos" doc:"Only jobs with these QOS may use the partition."`
	DenyQOS       []string   `toml:"deny_qos" doc:"Jobs with these QOS may not use the partition."`
	AllocNodes    string     `toml:"alloc_nodes" doc:"Only these hosts may submit jobs to the partition, as a hostlist expression of the names with which they joined the cluster. Requests to the REST API count as coming from the client's IP address (AllocNodes)."`
	ReqResv       bool       `toml:"req_resv" default:"false" doc:"Only jobs in a reservation may use the partition (ReqResv)."`
	Fence         string     `toml:"fence" default:"node_timeout" doc:"When a job on an unresponsive node may be restarted elsewhere. node_timeout: after [timers] node_timeout, even though it may still be running there. lease: after [timers] lease plus 10%, by which time the node has frozen the job; jobs that cannot be requeued are treated as with proof. proof: only after the node reports that the job has ended, or comes back with a new boot ID. Jobs that recover in place always use a lease."`
	Hidden        bool       `toml:"hidden" default:"false" doc:"List the partition only with --all."`
	RootOnly      bool       `toml:"root_only" default:"false" doc:"Only root may submit jobs to the partition."`
	DisableRoot   bool       `toml:"disable_root_jobs" default:"false" doc:"Root may not run jobs in the partition."`
	Topology      string     `toml:"topology" doc:"Topology used to select nodes, as named in [[switch]] or [[block]] tables, or nvlink for the NVLink domains that the nodes report. If unset, those domains are used if they have nodes that are in no such table, and otherwise the network is treated as flat."`
	PreemptMode   string     `toml:"preempt_mode" doc:"How this partition's jobs are preempted: OFF, CANCEL, REQUEUE or SUSPEND (PreemptMode). Defaults to the [policy] setting."`
	GraceTime     seconds    `toml:"grace_time" default:"0" doc:"Time that a preempted job keeps running after its tasks have received SIGTERM. It is then terminated like a canceled job (GraceTime)."`
	LLN           bool       `toml:"lln" default:"false" doc:"Prefer the least loaded nodes (LLN)."`
	QOS           string     `toml:"qos" doc:"QOS whose limits apply to all jobs in the partition, taking precedence over the job's own QOS and association limits (PartitionQOS). A QOS that does not exist in sacctmgr imposes no limits."`
	Billing       []string   `toml:"tres_billing_weights" doc:"Billing weight per unit of each TRES, such as cpu=1, mem=0.25G or gres/gpu=2 (TRESBillingWeights). If unset, jobs are billed for their CPUs."`
	Alternate     string     `toml:"alternate" doc:"Partition that receives new jobs while this one is DRAIN or INACTIVE."`

	SuspendTime     *suspendTime `toml:"suspend_time" doc:"Overrides the [power] key of the same name for this partition's nodes. A node in several partitions gets the highest value."`
	SuspendTimeout  *seconds     `toml:"suspend_timeout" doc:"Overrides the [power] key of the same name, like suspend_time."`
	ResumeTimeout   *seconds     `toml:"resume_timeout" doc:"Overrides the [power] key of the same name, like suspend_time."`
	PowerDownOnIdle bool         `toml:"power_down_on_idle" default:"false" doc:"Power down a node as soon as it is idle after a job of this partition (PowerDownOnIdle)."`
}

type switchTable struct {
	Name     string `toml:"name" doc:"Switch name. Required."`
	Topology string `toml:"topology" default:"default" doc:"Topology that the switch belongs to."`
	Nodes    string `toml:"nodes" doc:"Nodes attached to the switch, as a hostlist expression. Either nodes or switches is required."`
	Switches string `toml:"switches" doc:"Child switches, as a hostlist expression. A job never spans switches that have no common parent."`
}

type blockTable struct {
	Name     string `toml:"name" doc:"Block name. Required."`
	Topology string `toml:"topology" default:"default" doc:"Topology that the block belongs to."`
	Nodes    string `toml:"nodes" doc:"Nodes of the block, as a hostlist expression. Required."`
}

type topologyTable struct {
	Name       string `toml:"name" doc:"Topology name, as used by its blocks, or nvlink for the NVLink domains that the nodes report. Required."`
	BlockSizes counts `toml:"block_sizes" doc:"Enforced block sizes, in nodes: the size of one block, then of groups of 2, 4, 8, ... consecutive blocks (BlockSizes, topology.conf(5)). A job waits until it fits within one group of the smallest size that can hold all its nodes. With [18, 72], an 18-node job runs in one block and a 20-node job in two blocks of a group of four. If unset, a job's nodes are placed close together when possible, but the job does not wait for that."`
}

type licenseTable struct {
	Name  string `toml:"name" doc:"License name. Required."`
	Total count  `toml:"total" doc:"Number of licenses available. Required."`
}

type optionTable struct {
	Name  string `toml:"name" doc:"Option name, of lowercase letters, digits and hyphens. It cannot override a Slurm option. Required."`
	Help  string `toml:"help" doc:"One-line description, listed by scontrol show config. Required."`
	Value bool   `toml:"value" default:"true" doc:"Whether the option takes a value, as in --image=FILE. If false, giving the option sets its variable to 1."`
}

type ruleTable struct {
	Name       string    `toml:"name" doc:"Rule name. Required."`
	Users      []string  `toml:"users" doc:"Condition: the job's user is in this list."`
	Groups     []string  `toml:"groups" doc:"Condition: one of the user's groups is in this list."`
	Accounts   []string  `toml:"accounts" doc:"Condition: the job's account, requested or default, is in this list."`
	Partitions []string  `toml:"partitions" doc:"Condition: one of the job's partitions, requested or default, is in this list."`
	QOS        []string  `toml:"qos" doc:"Condition: the job's QOS, requested or default, is in this list."`
	Device     string    `toml:"device" doc:"Condition: the job requests a GRES with this name, such as gpu."`
	NodesOver  count     `toml:"nodes_over" doc:"Condition: the job requests more nodes than this, through a node count (the upper bound of a range), a node list, or tasks per node. A task count alone does not match, because the number of nodes is only known when the job starts."`
	TimeOver   timeLimit `toml:"time_over" doc:"Condition: the job's time limit, requested or default, is longer than this."`

	Refuse        string   `toml:"refuse" doc:"Reject the job and show the user this one-line message."`
	SetPartitions []string `toml:"set_partitions" doc:"Set the job's partitions."`
	SetAccount    string   `toml:"set_account" doc:"Set the job's account."`
	SetQOS        string   `toml:"set_qos" doc:"Set the job's QOS."`
}

type submitTable struct {
	Script      string  `toml:"script" doc:"Path of a job_submit.lua, relative to this file. Its content becomes part of the configuration when this file is applied."`
	Program     string  `toml:"program" doc:"The Lua source itself, instead of script. Enclose it in three single quotes."`
	Embedded    string  `toml:"embedded" doc:"The content of script at the time when this file was applied. Muster writes this key."`
	Interpreter string  `toml:"interpreter" doc:"Name or path of the Lua interpreter, of version 5.1 to 5.4. The default is the first of lua5.4, lua5.3, lua, lua5.2 and lua5.1 that the controller has."`
	Timeout     seconds `toml:"timeout" default:"3s" doc:"Time that the script may take to load, and for each job; at most 30s. If it takes longer, it fails and is restarted."`
	OnFailure   string  `toml:"on_failure" default:"refuse" doc:"What to do with a job when the script fails: refuse, or admit (accept it as submitted)."`
}

type timersTable struct {
	KillWait              seconds  `toml:"kill_wait" default:"30s" doc:"Time between SIGTERM and SIGKILL when a job is terminated (KillWait)."`
	WaitTime              seconds  `toml:"wait_time" default:"0" doc:"Time after the first task of a step exits at which srun kills the remaining tasks; 0 means never (WaitTime). srun --wait overrides it."`
	UnkillableStepTimeout seconds  `toml:"unkillable_step_timeout" default:"60s" doc:"Time that the processes of a job or step may survive SIGKILL. After that, the node is drained with the reason Kill task failed, and [programs] unkillable_step_program runs (UnkillableStepTimeout). The job's resources stay allocated until the processes exit."`
	MinJobAge             seconds  `toml:"min_job_age" default:"5m" doc:"How long a finished job remains visible to squeue and scontrol (MinJobAge)."`
	NodeTimeout           seconds  `toml:"node_timeout" default:"5m" doc:"Time without a heartbeat after which a node is set DOWN and its jobs are terminated or requeued (SlurmdTimeout)."`
	UnresponsiveTimeout   *seconds `toml:"unresponsive_timeout" doc:"Time without a heartbeat after which a node is shown as not responding and gets no new jobs. If unset, two heartbeats plus 2s, and at least 4s."`
	Heartbeat             *millis  `toml:"heartbeat" doc:"Interval between a node's heartbeats. If unset, 1s for every 2,000 declared nodes, rounded up. Beyond 1s, it is then at most a quarter of lease, of node_timeout, and of unresponsive_timeout if that is set."`
	Lease                 seconds  `toml:"lease" default:"20s" doc:"How long jobs that recover in place, and jobs in partitions with fence = \"lease\", keep running while their node cannot reach the leader. After that, the node freezes them. At least 2s."`
	OverTimeLimit         uint32   `toml:"over_time_limit" default:"0" doc:"Minutes that a job may run past its time limit (OverTimeLimit)."`
	SampleInterval        seconds  `toml:"job_acct_gather_frequency" default:"30s" doc:"Interval between samples of a job's memory usage; 0 disables sampling (JobAcctGatherFrequency)."`
	RebootTimeout         seconds  `toml:"reboot_timeout" default:"15m" doc:"Time allowed for a node to come back after scontrol reboot or --reboot before it is set DOWN (ResumeTimeout)."`
}

type programsTable struct {
	Prolog                 []string `toml:"prolog" doc:"Program, or list of programs, run on each node of a job before the job's first process (Prolog). An entry may be a glob pattern such as /etc/muster/prolog.d/*, whose matches run in reverse alphabetical order. Programs run as noded's user, with SLURM_ variables describing the job and none of the user's environment. If one fails or an entry matches nothing, no more are run, the node is drained and the job is requeued and held. They may run again if noded restarts in the meantime."`
	Epilog                 []string `toml:"epilog" doc:"Like prolog, but run after the job's last process (Epilog). The node is not given to other jobs until the programs exit. If one fails, the node is drained."`
	PrologSlurmctld        []string `toml:"prolog_slurmctld" doc:"Program, or list of programs, that the leader runs as the controller's user when a job starts (PrologSlurmctld). The job is CONFIGURING until they exit. If one fails, a batch job is requeued, and a job that cannot be requeued is canceled. They must exist on every controller, and run again if the leader changes in the meantime."`
	EpilogSlurmctld        []string `toml:"epilog_slurmctld" doc:"Like prolog_slurmctld, but run when a job ends or is requeued (EpilogSlurmctld). The job is COMPLETING until the programs exit. A failure is only logged."`
	Timeout                seconds  `toml:"prolog_epilog_timeout" default:"5m" doc:"Maximum run time of each prolog and epilog, on nodes and controllers. A program that exceeds it is killed and counts as failed (PrologEpilogTimeout)."`
	TaskProlog             string   `toml:"task_prolog" doc:"Program run before each task and batch script, with its user, working directory, environment and cgroup (TaskProlog). Output lines of the form export NAME=value and unset NAME change the task's environment, and print TEXT writes to the task's output. If the program fails, the task exits with its exit code."`
	TaskEpilog             string   `toml:"task_epilog" doc:"Program run as the job's user after each task and batch script (TaskEpilog). Its output is discarded, and it is killed after prolog_epilog_timeout."`
	SrunProlog             string   `toml:"srun_prolog" doc:"Program that srun runs before a step, as the calling user and on srun's host (SrunProlog). srun --prolog overrides it."`
	SrunEpilog             string   `toml:"srun_epilog" doc:"Like srun_prolog, but run after a step (SrunEpilog)."`
	Ports                  string   `toml:"ports" doc:"Port range, such as 12000-12999, from which srun --resv-ports reserves ports (MpiParams=ports=). Choose ports that nothing else on the nodes uses."`
	MPI                    string   `toml:"mpi" default:"none" doc:"MPI launch protocol used when srun has no --mpi: none, pmi2 or pmix (MpiDefault). With pmi2 or pmix, every step runs one extra process per node, even if it is not an MPI program."`
	UseInteractiveStep     bool     `toml:"use_interactive_step" default:"false" doc:"Whether salloc without a command starts the shell on the job's first node instead of the local host (LaunchParameters=use_interactive_step). The shell's step holds no resources, so srun in it can use the whole allocation."`
	InteractiveStepOptions string   `toml:"interactive_step_options" default:"--interactive --preserve-env --pty $SHELL" doc:"Arguments of the srun that starts the shell if use_interactive_step is set, expanded by /bin/sh (InteractiveStepOptions)."`
	Reboot                 string   `toml:"reboot" doc:"Program that reboots the node, with optional arguments, such as /sbin/shutdown -r now. It is run as noded's user (RebootProgram). Without it, scontrol reboot and jobs with --reboot are rejected."`
	UnkillableStep         string   `toml:"unkillable_step_program" doc:"Program run on a node, as noded's user, once for each step whose processes outlast [timers] unkillable_step_timeout (UnkillableStepProgram). It gets SLURM_JOB_ID, SLURM_JOB_SLUID and SLURM_STEP_ID, and is killed after five minutes."`

	HealthCheck          string  `toml:"health_check" doc:"Program that checks a node, such as /usr/sbin/nhc, run as noded's user when noded starts and every health_check_interval (HealthCheckProgram). It acts by itself, usually with scontrol update; its exit status is only logged."`
	HealthCheckInterval  seconds `toml:"health_check_interval" default:"0s" doc:"Time between runs of health_check (HealthCheckInterval). With 0, it runs only if health_check_node_state is START_ONLY or REBOOT_ONLY."`
	HealthCheckNodeState string  `toml:"health_check_node_state" default:"ANY" doc:"Comma-separated states of the nodes on which health_check runs: ANY, IDLE, NONDRAINED_IDLE, MIXED or ALLOC (HealthCheckNodeState). CYCLE spreads the runs over the interval. START_ONLY and REBOOT_ONLY, each on its own, run it only when noded starts or only after a reboot."`
	HealthCheckTimeout   seconds `toml:"health_check_timeout" default:"60s" doc:"Maximum run time of health_check (HealthCheckTimeout). A program that exceeds it is killed and raises a probe-hang condition."`
}

type scratchTable struct {
	Base    string   `toml:"base" doc:"Existing directory on a local disk of the nodes (BasePath). Each node creates a subdirectory with its own name, and in it one directory per job, which the job finds in $MUSTER_SCRATCH. If empty, only jobs that stage data have one, in the node daemon's data directory."`
	Private []string `toml:"private" doc:"Directories that each job sees as its own private, initially empty copy, such as [\"/tmp\", \"/dev/shm\"] (Dirs). /dev/shm stays in memory. Input and output files named to sbatch and srun still refer to the node's directories. File systems that the node mounts later are visible to jobs, as with Shared=true."`

	Size megabytes `toml:"size" default:"0" doc:"Space that a job may use in its scratch and private directories on each node, unless it requests more with --tmp. A job that uses more is terminated. With 0, a job is terminated only if the disk is nearly full, other jobs run on the node, and it uses more than its share."`

	Copy            []string `toml:"copy" doc:"Command and leading arguments that replace the built-in copy of sbatch --stage-in, --stage-in-cached and --stage-out, such as [\"/usr/bin/rsync\", \"-a\"]. It runs on each node of the job as the job's user, with source and destination appended. Buckets and rclone remotes always use rclone."`
	CopyTimeout     seconds  `toml:"copy_timeout" default:"1h" doc:"Maximum time for all of a job's stage-in, and for all of its stage-out. The job's time limit applies as well."`
	StageOutOverrun seconds  `toml:"stage_out_overrun" default:"2m" doc:"Time that a job may still stage out after its time limit, a cancellation or a node failure. The next job may start that much later than planned."`
	KeepUnsaved     seconds  `toml:"keep_unsaved" default:"24h" doc:"How long a node keeps results that it could not stage out."`
}

type containersTable struct {
	MountHome          bool     `toml:"mount_home" default:"true" doc:"Whether containers have the user's home directory, unless the job says otherwise with --container-mount-home or --no-container-mount-home (ENROOT_MOUNT_HOME)."`
	RemapRoot          bool     `toml:"remap_root" doc:"Whether the user appears as root inside containers, unless the job says otherwise with --container-remap-root or --no-container-remap-root (ENROOT_REMAP_ROOT)."`
	Writable           bool     `toml:"writable" default:"true" doc:"Whether a container's root file system is writable, unless the job says otherwise with --container-writable or --container-readonly (ENROOT_ROOTFS_WRITABLE)."`
	Scope              string   `toml:"scope" default:"global" doc:"How long a container of --container-name lasts: \"global\" keeps it on the node for later jobs, and \"job\" gives each job its own, which is removed when the job ends (container_scope of pyxis)."`
	Mounts             []string `toml:"mounts" doc:"Mounts for every container, each in the syntax of one entry of --container-mounts, such as \"/data:/data:ro\". They precede the job's own mounts."`
	CDIDirs            []string `toml:"cdi_dirs" doc:"Directories on the nodes with Container Device Interface specifications, which list the driver files of GPUs. Defaults to /etc/cdi and /var/run/cdi."`
	InsecureRegistries []string `toml:"insecure_registries" doc:"Registries, as HOST or HOST:PORT, that may be reached over plain HTTP."`
}

type cacheTable struct {
	Dir        string    `toml:"dir" doc:"Directory on a local disk of the nodes. Each node creates a subdirectory with its own name. Defaults to a directory below the node's data_dir."`
	Size       megabytes `toml:"size" doc:"Maximum size of each node's cache. The least recently used entries are evicted first. 0 selects half of the file system."`
	SharedDir  string    `toml:"shared_dir" doc:"Directory on a file system that all nodes share. It holds downloaded image layers, so that the cluster fetches each layer once for each user. If empty, each node fetches its own copy."`
	SharedSize megabytes `toml:"shared_size" doc:"Maximum size of each user's part of shared_dir. 0 selects the size of the node's cache."`
}

type limitsTable struct {
	MaxArraySize   count     `toml:"max_array_size" default:"1000001" doc:"Job array indexes must be less than this (MaxArraySize)."`
	MaxJobs        count     `toml:"max_jobs" default:"1000000" doc:"Maximum number of pending, running and recently finished jobs held in memory (MaxJobCount)."`
	FirstJobID     count     `toml:"first_job_id" default:"1" doc:"Lowest ID that a new job gets, up to 67108863 (FirstJobId). Raising it skips IDs; lowering it has no effect."`
	MaxNodeCount   uint32    `toml:"max_node_count" default:"0" doc:"Maximum number of nodes, declared and [dynamic](../admin/dynamic-nodes.md), up to 65536 (MaxNodeCount). A value that does not exceed the number of declared nodes allows no dynamic nodes."`
	MaxScript      megabytes `toml:"max_script" default:"4M" doc:"Maximum size of a batch script. Together with max_environment, at most 14M."`
	MaxEnv         megabytes `toml:"max_environment" default:"2M" doc:"Maximum size of a job's environment."`
	MaxUserRecords megabytes `toml:"max_user_records" default:"512M" doc:"Maximum total size of the options and steps of one user's jobs in the controllers' memory. 0 means no limit."`
	MaxUserScripts megabytes `toml:"max_user_scripts" default:"16G" doc:"Maximum total size of the distinct scripts and environments of one user's jobs on the controllers' disks. 0 means no limit."`
	KeepJobs       uint32    `toml:"keep_jobs" default:"0" doc:"Months to keep a job's record, counted from the end of the month in which the job ended. The record is then permanently deleted on all controllers. 0 keeps records forever (PurgeJobAfter)."`
	KeepSteps      uint32    `toml:"keep_steps" default:"0" doc:"Like keep_jobs, for step records. The usage of deleted steps is attributed to the job's batch script (PurgeStepAfter)."`
	KeepEvents     uint32    `toml:"keep_events" default:"0" doc:"Like keep_jobs, for node events, reservations and the audit log (PurgeEventAfter, PurgeResvAfter, PurgeTXNAfter)."`
	KeepUsage      uint32    `toml:"keep_usage" default:"0" doc:"Like keep_jobs, for the usage totals behind sreport and muster report, which outlive job records (PurgeUsageAfter)."`
}

type policyTable struct {
	DefMemPerCPU      megabytes `toml:"def_mem_per_cpu" default:"0" doc:"Default memory per CPU for jobs that do not request memory. If 0, such a job gets all the memory of its nodes, so no other job can share them."`
	DefMemPerNode     megabytes `toml:"def_mem_per_node" default:"0" doc:"Default memory per node. Mutually exclusive with def_mem_per_cpu."`
	DefCPUPerGPU      uint16    `toml:"def_cpu_per_gpu" default:"0" doc:"CPUs for each GPU of a job that requests GPUs without --cpus-per-task, --cpus-per-gpu or --ntasks-per-gpu. 0 disables it (DefCpuPerGPU)."`
	DefMemPerGPU      megabytes `toml:"def_mem_per_gpu" default:"0" doc:"Memory for each GPU of a job that requests GPUs but no memory. For such a job it takes precedence over def_mem_per_cpu and def_mem_per_node, even those of a partition. 0 disables it (DefMemPerGPU)."`
	MaxMemPerCPU      megabytes `toml:"max_mem_per_cpu" default:"0" doc:"Maximum memory per CPU; 0 means no limit. A job that requests more with --mem or --mem-per-cpu gets more CPUs, and --mem=0 gets this much for each CPU. It does not apply to --mem-per-gpu."`
	MaxMemPerNode     megabytes `toml:"max_mem_per_node" default:"0" doc:"Maximum memory per node that a job may request. Mutually exclusive with max_mem_per_cpu."`
	PartLimits        string    `toml:"enforce_part_limits" default:"NO" doc:"Whether to reject at submission a job that exceeds partition limits (EnforcePartLimits): NO (it stays pending), ANY (reject if it fits none of its partitions) or ALL (reject unless it fits all of them)."`
	Requeue           bool      `toml:"requeue" default:"true" doc:"Whether batch jobs may be requeued by default (JobRequeue)."`
	ExpeditedRequeue  bool      `toml:"expedited_requeue" default:"true" doc:"Whether jobs may be submitted with --requeue=expedite, which puts them at the head of the queue after a node failure (SlurmctldParameters=enable_expedited_requeue). If false, such submissions are refused."`
	HoldOnPrologFail  bool      `toml:"hold_on_prolog_fail" default:"true" doc:"Hold a job that is requeued because its prolog failed. If false, it can start on other nodes, and is held only after three failed launches (SchedulerParameters=nohold_on_prolog_fail)."`
	KillInvalidDepend bool      `toml:"kill_invalid_depend" default:"false" doc:"Cancel a job whose dependencies can never be satisfied, instead of leaving it pending. sbatch --kill-on-invalid-dep overrides it (DependencyParameters=kill_invalid_depend)."`
	KillOnBadExit     bool      `toml:"kill_on_bad_exit" default:"false" doc:"Terminate a step when any of its tasks fails (KillOnBadExit). srun --kill-on-bad-exit overrides it."`
	OOMKillStep       bool      `toml:"oom_kill_step" default:"false" doc:"Kill a step on all its nodes when any of its processes is killed for exceeding the memory limit (TaskPluginParam=OOMKillStep). The --oom-kill-step option of the job or of srun overrides it."`
	RequeueExit       exitCodes `toml:"requeue_exit" doc:"Exit codes of a batch script that requeue the job, such as 99, [85, 99] or \"1-9,18\" (RequeueExit). It can start again after requeue_delay. Canceled jobs and jobs with --no-requeue are exempt."`
	RequeueExitHold   exitCodes `toml:"requeue_exit_hold" doc:"Like requeue_exit, but the job is held in the state SPECIAL_EXIT until its owner releases it (RequeueExitHold)."`
	RequeueDelay      seconds   `toml:"requeue_delay" default:"120s" doc:"How long a job waits after scontrol requeue, an exit code in requeue_exit or a failed controller prolog before it can start again. A job that lost a node does not wait."`
	AllocCores        bool      `toml:"allocate_cores" default:"true" doc:"Allocate whole cores to jobs. If false, individual hardware threads are allocated."`
	TrackMemory       bool      `toml:"track_memory" default:"true" doc:"Treat memory as a consumable resource, like CPUs. If false, jobs share a node's memory."`
	ConstrainMemory   bool      `toml:"constrain_memory" default:"true" doc:"Kill the processes of a job or step that exceed its memory. If false, a job can use all the memory of its nodes, at the expense of other jobs (ConstrainRAMSpace in cgroup.conf)."`
	ConstrainCores    bool      `toml:"constrain_cores" default:"true" doc:"Confine each job to the cores allocated to it. If false, a job can run on all cores of its nodes; srun still binds tasks according to --cpu-bind (ConstrainCores in cgroup.conf)."`
	Enforce           []string  `toml:"enforce" doc:"Accounting rules to enforce on jobs: associations, limits, qos, safe, wckeys (AccountingStorageEnforce)."`
	PropagateExcept   []string  `toml:"propagate_except" doc:"Resource limits of the submitting shell that are not propagated to the job, such as MEMLOCK (PropagateResourceLimitsExcept)."`
	Admins            []string  `toml:"administrators" doc:"Users who, like root and sacctmgr administrators, may change accounts and the configuration. Their jobs get no extra privileges."`
	HTTPTrusted       []string  `toml:"http_trusted_networks" doc:"Networks, such as 10.1.0.0/24, or single addresses whose HTTP clients may see the names of users, accounts and jobs in /metrics/jobs-users-accts. Clients on the loopback interface always may."`
	HTTPIgnorePrivate bool      `toml:"http_ignore_private_data" default:"false" doc:"Serve complete metrics and service discovery to clients on the loopback interface and in http_trusted_networks, despite private_data (MetricsParameters=ignore_private_data)."`
	PrivateData       []string  `toml:"private_data" doc:"Information hidden from other users: jobs, usage, accounts, users, nodes, partitions, reservations, events (PrivateData). Root and operators see everything; coordinators see the jobs and usage of their accounts. Nodes and partitions are hidden entirely, so sinfo lists no partitions. nodes and events also hide the node and health events of muster events, and the reliability report. Users see only the reservations they may use."`
	Preempt           string    `toml:"preempt" default:"none" doc:"Which running jobs a pending job may preempt (PreemptType): none, qos (jobs whose QOS is in the Preempt list of its QOS) or partition_prio (jobs in a partition with a lower priority_tier)."`
	PreemptMode       string    `toml:"preempt_mode" default:"REQUEUE" doc:"How jobs are preempted, unless their QOS or partition overrides it: OFF, CANCEL, REQUEUE or SUSPEND (PreemptMode). Adding WITHIN, as in \"REQUEUE,WITHIN\", also lets a job preempt lower-priority jobs of its own QOS. Adding PRIORITY prevents a job from preempting jobs of higher priority. Jobs that cannot be requeued are canceled. Suspended jobs release only their cores, keep their memory and GRES, and resume when the preempting job ends."`
	PreemptExempt     seconds   `toml:"preempt_exempt_time" default:"0" doc:"Minimum time that a job runs before it can be preempted (PreemptExemptTime)."`
	ReclaimMinRunTime seconds   `toml:"reclaim_min_run_time" default:"5m" doc:"Minimum time that a job runs before an account can reclaim its GuaranteedTRES from it. A longer preempt_exempt_time also applies, and the PreemptExemptTime of a QOS overrides both."`
	ReclaimGraceTime  seconds   `toml:"reclaim_grace_time" default:"1m" doc:"Grace time of a job whose borrowed resources are reclaimed, unless its QOS or partition sets one."`
	ResizeInterval    seconds   `toml:"resize_interval" default:"10m" doc:"Time that a job with --elastic runs after its start or a change of its nodes before it may grow."`
	RebalanceMinTime  seconds   `toml:"rebalance_min_run_time" default:"0" doc:"If not 0, a borrower that has run this long can be requeued for a job of an account that has borrowed less for its Fairshare. If 0, borrowers make way only for owners."`
	SendUserSignal    bool      `toml:"send_user_signal" default:"false" doc:"Send a preempted job the signal that it requested with --signal, unless it has already received it. At the start of a grace time, that signal replaces SIGTERM (PreemptParameters=send_user_signal)."`
	SignalChildren    bool      `toml:"signal_children_processes" default:"false" doc:"Signal the child processes of a task together with the task. When a job is terminated or suspended, also signal the children of its batch shell. This kills child processes that do not handle them, such as data loader workers (SignalChildrenProcesses in cgroup.conf)."`
	CompletionFile    string    `toml:"completion_file" doc:"File to which each controller appends one JSON line per finished job; see docs/admin/reports.md for the fields (JobCompType, JobCompLoc). Disabled if empty."`
	CompletionProgram string    `toml:"completion_program" doc:"Program that the leader runs, as its own user, with batches of those JSON lines on standard input. If it fails, it receives the same lines again (JobCompType=jobcomp/script)."`
	Prices            []string  `toml:"prices" doc:"Price per hour of each TRES for muster report chargeback, with up to six decimals, such as cpu=0.0125, mem=0.002 (per GiB), gres/gpu=0.8 or billing=0.01. A GRES type with its own price, such as gres/gpu:a100, is not also charged as gres/gpu."`
	Currency          string    `toml:"currency" doc:"Currency of the prices, as shown in reports."`
	MailProg          string    `toml:"mail_prog" default:"/bin/mail" doc:"Program that the leader uses to send mail, run as PROGRAM -s SUBJECT USER with empty standard input (MailProg). Mail is disabled if empty."`
	MailDomain        string    `toml:"mail_domain" doc:"Domain appended to the user name, as NAME@DOMAIN, when a job has no --mail-user (MailDomain)."`
	Order             string    `toml:"order" default:"slurm" doc:"Queue order: slurm (by priority, then by submit time) or balanced (by priority plus points for a short time limit, which every job earns in full within 36 hours of waiting). muster conf init writes balanced. See docs/admin/queue-order.md."`
	ReservationDepth  uint32    `toml:"reservation_depth" default:"0" doc:"Number of waiting jobs that get a backfill reservation, among the jobs of equal rank that compete for the same resources of a partition (SchedulerParameters=bf_job_part_count_reserve). Backfill never delays a job of a higher QOS, tier or explicit priority. 0 means 1 in the balanced order, and all jobs in the slurm order."`
	ConfigOverrides   bool      `toml:"config_overrides" default:"false" doc:"Let nodes run jobs even if they have fewer CPUs or GPUs, or over 2% less memory, than configured (SlurmdParameters=config_overrides). Otherwise such nodes stay in state INVAL."`
}

type priorityTable struct {
	Multifactor bool     `toml:"multifactor" default:"true" doc:"Order jobs by the factors below. If false, order them by submit time."`
	Age         uint32   `toml:"age" default:"0" doc:"Weight of the time that a job has been pending (PriorityWeightAge)."`
	FairShare   uint32   `toml:"fair_share" default:"0" doc:"Weight of the fair-share factor (PriorityWeightFairshare)."`
	JobSize     uint32   `toml:"job_size" default:"0" doc:"Weight of the job's size, which is the mean of its shares of the cluster's nodes and CPUs (PriorityWeightJobSize)."`
	Partition   uint32   `toml:"partition" default:"0" doc:"Weight of the partition's priority_job_factor (PriorityWeightPartition)."`
	QOS         uint32   `toml:"qos" default:"0" doc:"Weight of the QOS priority (PriorityWeightQOS)."`
	Assoc       uint32   `toml:"association" default:"0" doc:"Weight of the association priority (PriorityWeightAssoc)."`
	Shortness   uint32   `toml:"shortness" default:"0" doc:"Weight of the shortness factor of the balanced order. 0 means the sum of age, fair_share and job_size, or 10000 if those are 0."`
	MaxAge      seconds  `toml:"max_age" default:"7d" doc:"Pending time at which the age factor reaches its maximum (PriorityMaxAge)."`
	FavorSmall  bool     `toml:"favor_small" default:"false" doc:"Give small jobs the higher size factor (PriorityFavorSmall)."`
	QOSTier     bool     `toml:"qos_tier" default:"false" doc:"Within a priority_tier, schedule jobs with a higher QOS priority first, regardless of job priority. Jobs with a lower QOS priority can still be backfilled."`
	UserTop     bool     `toml:"user_top" default:"false" doc:"Let users reorder their own pending jobs with scontrol top. Otherwise only operators can (SchedulerParameters=enable_user_top)."`
	HalfLife    seconds  `toml:"half_life" default:"7d" doc:"Half-life of past usage; 0 disables decay (PriorityDecayHalfLife)."`
	Rule        string   `toml:"fair_share_rule" default:"fair_tree" doc:"Fair-share algorithm: fair_tree or classic."`
	Damping     uint32   `toml:"fair_share_damping" default:"1" doc:"Dampening factor of the classic algorithm (FairShareDampeningFactor)."`
	UsageReset  string   `toml:"usage_reset" default:"NONE" doc:"When past usage is reset, at midnight in the cluster's time zone: NONE, DAILY, WEEKLY, MONTHLY, QUARTERLY or YEARLY (PriorityUsageResetPeriod)."`
	Billing     string   `toml:"billing" default:"SUM" doc:"How a partition's tres_billing_weights are combined: SUM, MAX_TRES (the largest of CPUs, memory, nodes and GRES, plus the other TRES) or MAX_TRES_GRES (like MAX_TRES, but GRES are added)."`
	CalcPeriod  seconds  `toml:"calc_period" default:"5m" doc:"Interval between updates of usage and priorities (PriorityCalcPeriod)."`
	TRES        []string `toml:"tres" doc:"Weights of TRES (cpu, mem, node, gres/NAME or license/NAME), such as cpu=1000 or gres/gpu=2.5. Each adds its weight times the fraction of the partition's total that the job requests (PriorityWeightTRES)."`
}
