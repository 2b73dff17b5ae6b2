package conf

import (
	"muster/conf/settings"
	"muster/job"
)

// schema is what cluster.toml is decoded into. Most keys are declared on the fields of Cluster, with the tags that
// package settings describes. The others have no field of their own there, so the builder converts them.
type schema struct {
	Cluster settings.Cluster

	Controllers  []controllerTable    `toml:"controller"`
	Nodes        []nodeTable          `toml:"node"`
	Partitions   []partitionTable     `toml:"partition"`
	Switches     []switchTable        `toml:"switch"`
	Blocks       []blockTable         `toml:"block"`
	Topologies   []topologyTable      `toml:"topology"`
	HealthTests  []healthTestTable    `toml:"health.test"`
	Requirements []healthRequireTable `toml:"health.require"`

	DefMemPerCPU  uint64 `toml:"policy.def_mem_per_cpu" type:"megabytes" default:"0" recommended:"1000M" subject:"Memory and CPUs of jobs" common:"true" doc:"Default memory per CPU for jobs that do not request memory. If 0, such a job gets all the memory of its nodes, so no other job can share them. The default follows the nodes and yields to the limits on memory; see [Defaults](../admin/configuration.md#defaults)."`
	DefMemPerNode uint64 `toml:"policy.def_mem_per_node" type:"megabytes" default:"0" subject:"Memory and CPUs of jobs" doc:"Default memory per node. Mutually exclusive with def_mem_per_cpu."`
	MaxMemPerCPU  uint64 `toml:"policy.max_mem_per_cpu" type:"megabytes" default:"0" subject:"Memory and CPUs of jobs" doc:"Maximum memory per CPU; 0 means no limit. A job that requests more with --mem, --mem-per-cpu or --mem-per-gpu gets more CPUs, and --mem=0 gets this much for each CPU."`
	MaxMemPerNode uint64 `toml:"policy.max_mem_per_node" type:"megabytes" default:"0" subject:"Memory and CPUs of jobs" doc:"Maximum memory per node that a job may request. Mutually exclusive with max_mem_per_cpu."`
	PreemptMode   string `toml:"policy.preempt_mode" default:"REQUEUE" subject:"Preemption" doc:"How jobs are preempted, unless their QOS or partition overrides it: OFF, CANCEL, REQUEUE or SUSPEND (PreemptMode). Adding WITHIN, as in \"REQUEUE,WITHIN\", also lets a job preempt lower-priority jobs of its own QOS. Adding PRIORITY prevents a job from preempting jobs of higher priority. Jobs that cannot be requeued are canceled. Suspended jobs release only their cores, keep their memory and GRES, and resume when the preempting job ends."`

	SubmitScript   string `toml:"submit.script" doc:"Path of a job_submit.lua, relative to this file. Its content becomes part of the configuration when this file is applied."`
	SubmitProgram  string `toml:"submit.program" doc:"The Lua source itself, instead of script. Enclose it in three single quotes."`
	SubmitEmbedded string `toml:"submit.embedded" doc:"The content of script at the time when this file was applied. Muster writes this key."`

	VisibleDevices map[string]string `toml:"gres.visible" doc:"For each GRES name, the comma-separated environment variables that list the devices a job may use: { tpu = \"TPU_VISIBLE_CHIPS\" }. The variables for gpu, npu, mlu and dcu are built in."`
	Breaker        bool              `toml:"health.breaker" default:"true" doc:"Withhold the evictions and repairs of a check that fails on too many nodes at once, which usually points to a shared cause such as a switch."`
}

// tables describes the tables of cluster.toml, in the order of the reference page.
var tables = []struct{ name, doc string }{
	{"", ""},
	{"controller", "A controller. Define one, three or five voting controllers. If none is defined, there is a single controller on localhost, which is useful for experiments."},
	{"node", "Settings for a group of [nodes](../admin/nodes.md). Hardware is detected, and a table overrides only the keys that it has. Only names is required."},
	{"nodeset", "A named set of nodes that partitions may list (NodeSet): the union of the listed nodes and the nodes with the feature. Dynamic nodes join and leave it by their features."},
	{"partition", "A partition. If none is defined, all nodes form one partition named main."},
	{"switch", "A network switch (topology.conf(5), topology/tree). Partitions that use its topology place a job's nodes close together."},
	{"block", "A block of nodes that are close together on the network (topology/block)."},
	{"topology", "Settings for a whole topology. Optional: switches or blocks alone are enough to define one."},
	{"license", "A license that jobs can request."},
	{"option", "A site-defined option for sbatch, salloc and srun, like those added by SPANK plugins. Its value is exported to the job, its steps, and the prolog and epilog: --image sets MUSTER_OPTION_IMAGE. The job's own programs and those in [programs] can act on it."},
	{"rule", "A rule applied when a job is submitted or its owner updates it while pending. A job matches if it meets every condition; a list condition needs one matching entry, and a rule without conditions matches all jobs. Rules run in file order, and each sees the changes made by earlier rules. A rule either rejects the job or sets fields."},
	{"failure_signature", "An error message by which muster why recognizes the cause of a job's failure, in addition to the built-in ones. See [Find out why a job failed](../user/failed-jobs.md#add-the-errors-of-your-site)."},
	{"template", "A web application that muster open and the submit form offer. See [Gateway](../admin/gateway.md#offer-notebooks-and-other-applications)."},
	{"submit", "The job submit script, for policies that rules cannot express. It is Slurm's job_submit.lua, and runs before the rules when a job is submitted or updated. See docs/admin/job-submit-policy.md for examples; muster conf test runs a script against past jobs."},
	{"timers", "Timeouts and intervals used by the daemons."},
	{"programs", "Site programs that run before and after jobs, steps and tasks, and defaults for MPI."},
	{"recovery", "Settings for recovery in place (sbatch --on-node-fail), hang detection, straggler detection and checkpoint warnings. See [Fault-tolerant training](../user/fault-tolerant-training.md)."},
	{"power", "Power saving and cloud nodes. See [Power saving and cloud nodes](../admin/power.md)."},
	{"scratch", "Per-job scratch and temporary directories, created on each node before the job's first process starts and removed after its last one exits (NamespaceType=namespace/tmpfs, job_container.conf(5))."},
	{"limits", "Size limits and retention periods for the data that controllers store."},
	{"policy", "Scheduling policy, access control and job defaults."},
	{"gres", "How generic resources (GRES) such as GPUs are allocated to jobs."},
	{"notify", "Where to send alerts about node conditions, unresponsive nodes, failed repairs and the circuit breaker. See docs/admin/monitoring.md."},
	{"priority", "Weights and settings of the multifactor job priority."},
	{"health", "Health checks of nodes and the response to their findings; see docs/admin/health.md."},
	{"health.checks", "Thresholds of the health checks that every node runs, and exceptions from them."},
	{"health.test", "A site-defined test, which runs as an exclusive job after a repair, on idle nodes or with muster health test."},
	{"health.repair", "The repair ladder for conditions whose action is repair or fail."},
	{"health.preflight", "The check of a node before each job."},
	{"health.require", "Versions that nodes must have to get new jobs. A node must satisfy every table that applies to it."},
	{"health.rule", "A row of the health policy. The first rule whose check, codes and severity all match a finding decides its action; an omitted key matches everything. Findings that no rule matches get the default action."},
	{"containers", "Defaults for the containers of --container-image, which need no configuration to work. Changes apply to jobs that start afterwards. See [Containers](../admin/containers.md)."},
	{"cache", "The cache of container images, named containers and datasets on each node. See [Containers](../admin/containers.md#the-cache)."},
	{"access", "Features that are available by default and that a site can withhold. muster migrate conf turns off those that are off in Slurm."},
	{"web", "TLS, sign-in and trusted clients of the REST API and the web interface, which need no configuration to work. See [REST API and web interface](../admin/web.md)."},
	{"gateway", "The address under which musterd gateway serves services and exposed jobs. See [Gateway](../admin/gateway.md)."},
}

type controllerTable struct {
	Name      string   `toml:"name" common:"true" doc:"Controller name, as shown by scontrol ping."`
	Addresses []string `toml:"addresses" doc:"Host names or IPv4 or IPv6 addresses of the controller, in order of preference. Defaults to its name."`
	Bind      string   `toml:"bind" doc:"Address to listen on. Defaults to all addresses."`
	Port      []uint16 `toml:"port" type:"ports" default:"6817" doc:"Port that nodes and other controllers connect to."`
	Votes     bool     `toml:"votes" default:"true" doc:"Whether the controller counts toward the Raft quorum. A non-voting controller replicates the state and serves reads. On a running cluster, change this with muster controllers."`
	DataDir   string   `toml:"data_dir" default:"/var/lib/muster/ctld" doc:"Directory on a local disk for the Raft log, snapshots and job history. musterd ctld --data overrides it."`
	HTTPPort  uint16   `toml:"http_port" default:"6820" doc:"Port of the web interface, the REST API, /livez, /readyz and Prometheus metrics. It accepts both HTTPS and plain HTTP. 0 disables them. The default is 6822 if port is 6820. Controllers on the same host need different ports. A change takes effect when the controller restarts."`
	HTTPBind  string   `toml:"http_bind" doc:"Address on which to serve HTTP. Defaults to bind."`
}

type nodeTable struct {
	Names      string            `toml:"names" common:"true" doc:"Node names as a hostlist expression: n[1-4], gpu[001-128]."`
	Addresses  []string          `toml:"addresses" doc:"Hostlist expressions that each give one address per node: 10.0.0.[1-4]. They are tried in order, followed by the address that the node listens on or uses to reach the controllers."`
	Bind       string            `toml:"bind" doc:"Address to listen on. Defaults to all addresses. bind, port and data_dir are passed to noded as flags, which muster join sets when it obtains the certificate."`
	Port       []uint16          `toml:"port" type:"ports" default:"6818" doc:"Port of noded: a single port for all these nodes, or a list with one port per node."`
	DataDir    string            `toml:"data_dir" default:"/var/lib/muster/noded" doc:"Directory on a local disk for the node's own state."`
	CPUs       uint32            `toml:"cpus" type:"count" common:"true" doc:"Number of CPUs. Defaults to sockets × cores × threads. If the detected layout cannot make up this number, omitted sockets and threads are 1."`
	Boards     uint32            `toml:"boards" type:"count" default:"1" doc:"Number of baseboards."`
	Sockets    uint32            `toml:"sockets" type:"count" doc:"Number of sockets. Detected if unset."`
	Cores      uint32            `toml:"cores" type:"count" doc:"Cores per socket. Detected, or derived from cpus, if unset."`
	Threads    uint32            `toml:"threads" type:"count" doc:"Hardware threads per core. Detected if unset."`
	Memory     *uint64           `toml:"memory" type:"megabytes" common:"true" doc:"Memory available to jobs, in MB or as a size such as 4000M or 64G (RealMemory). Detected if unset."`
	TmpDisk    *uint64           `toml:"tmp_disk" type:"megabytes" doc:"Temporary disk space available to jobs (TmpDisk). Detected if unset. With 0, --tmp is still checked against the detected size."`
	GRES       []string          `toml:"gres" empty:"true" common:"true" doc:"Generic resources as name:count or name:type:count, such as gpu:a100:8. The list replaces the detected GPUs, so [] offers none. A K, M, G, T or P suffix multiplies the count by a power of 1024, and KB to PB by a power of 1000. hugepages:2MB:512 declares 512 huge pages of 2 MB; a job can use only the huge pages it requests. With no_consume before the count, as in bandwidth:lustre:no_consume:4G, a job needs a node that has the requested count but uses none of it (Gres)."`
	Devices    map[string]string `toml:"devices" doc:"Device files for each GRES name, in index order: { gpu = \"/dev/nvidia[0-7]\" }. An RDMA NIC may be given by its name: { nic = \"mlx5_[0-3]\" }."`
	NICs       map[string]string `toml:"nics" doc:"NICs by role (fabric, storage or control), named as in muster gres show: { fabric = \"mlx5_[0-7]\", storage = \"mlx5_8\" }. Multi-node jobs get GPUs near fabric NICs, and only fabric NICs are reported to jobs. Roles left out are inferred from where the NICs are attached."`
	GPUMonitor string            `toml:"gpu_monitor" doc:"Program that reports the readings and errors of the nodes' GPUs or other accelerators, as an absolute path with optional arguments; see gpu-monitor.md. NVIDIA, AMD, Ascend, Hygon and Cambricon devices need none. The value none turns GPU monitoring off. It overrides the --gpu-monitor flag of noded."`
	Features   []string          `toml:"features" empty:"true" doc:"Features that jobs can request with --constraint."`
	Weight     *uint32           `toml:"weight" doc:"Scheduling weight, 1 by default. Nodes with a lower weight are used first; among equal weights, those with the fewest free GPUs."`
	CoreSpec   *uint16           `toml:"core_spec" doc:"Cores reserved for the system and not available to jobs (CoreSpecCount)."`
	GPUCores   *uint16           `toml:"restricted_cores_per_gpu" doc:"Cores near each GPU that jobs without a GPU cannot use. A job may have this many of them for each of its GPUs (RestrictedCoresPerGPU)."`
	MemSpec    *uint64           `toml:"mem_spec" type:"megabytes" doc:"Memory reserved for the system and not available to jobs (MemSpecLimit)."`
	Scratch    string            `toml:"scratch" doc:"Overrides [scratch] base for these nodes. With none, their jobs get no $MUSTER_SCRATCH."`
	Real       bool              `toml:"real" default:"false" doc:"For development clusters (muster dev): bind jobs to the host's real CPUs, even though other nodes share them."`

	State       string  `toml:"state" default:"UNKNOWN" doc:"State of the nodes when they are first added: UNKNOWN (in service once they register), DOWN, DRAIN, FAIL, FUTURE or CLOUD. A CLOUD node starts powered down and is a new machine each time it powers up, so it needs memory, and cpus or cores (State)."`
	Reason      string  `toml:"reason" doc:"Reason for the state DOWN, DRAIN, FAIL or FUTURE (Reason)."`
	SuspendTime *uint32 `toml:"suspend_time" type:"suspend time" doc:"Overrides the suspend_time of [power] and of the partitions for these nodes."`
}

type partitionTable struct {
	Name          string       `toml:"name" common:"true" doc:"Partition name. Required."`
	Nodes         string       `toml:"nodes" default:"ALL" common:"true" doc:"Nodes of the partition: a hostlist expression of nodes and node sets, ALL, or an empty string for none. The nodes need no [[node]] table, and need not have joined yet."`
	Default       *bool        `toml:"default" common:"true" doc:"Use this partition for jobs that do not specify one. If no partition sets this to true, the default is the first partition that omits the key. If all set it to false, jobs must name a partition."`
	State         string       `toml:"state" default:"UP" doc:"UP, DOWN (accepts jobs but starts none), DRAIN (rejects new jobs but starts queued ones) or INACTIVE (neither)."`
	MaxTime       job.Minutes  `toml:"max_time" type:"minutes" default:"UNLIMITED" common:"true" doc:"Maximum time limit of a job, in minutes or as a time such as 1-00:00:00. With 0, no job starts."`
	DefaultTime   *job.Minutes `toml:"default_time" type:"minutes" doc:"Time limit of jobs that do not specify one. Defaults to max_time. With 0, such jobs are refused."`
	MaxNodes      *uint32      `toml:"max_nodes" doc:"Maximum number of nodes per job. If unset, there is no limit."`
	MinNodes      uint32       `toml:"min_nodes" default:"0" doc:"Minimum number of nodes per job."`
	PriorityTier  uint16       `toml:"priority_tier" default:"1" doc:"Jobs in partitions of a higher tier are scheduled first."`
	JobFactor     uint16       `toml:"priority_job_factor" default:"1" doc:"The partition's factor in the multifactor priority."`
	DefMemPerCPU  uint64       `toml:"def_mem_per_cpu" type:"megabytes" default:"0" doc:"Overrides the [policy] key of the same name for this partition."`
	DefMemPerNode uint64       `toml:"def_mem_per_node" type:"megabytes" default:"0" doc:"Overrides the [policy] key of the same name for this partition."`
	DefCPUPerGPU  uint16       `toml:"def_cpu_per_gpu" default:"0" doc:"If not 0, overrides the [policy] key of the same name for this partition (DefCpuPerGPU)."`
	DefMemPerGPU  uint64       `toml:"def_mem_per_gpu" type:"megabytes" default:"0" doc:"If not 0, overrides the [policy] key of the same name for this partition (DefMemPerGPU)."`
	MaxMemPerCPU  *uint64      `toml:"max_mem_per_cpu" type:"megabytes" doc:"Overrides the [policy] key of the same name for this partition. 0 lifts the cluster's memory limit."`
	MaxMemPerNode uint64       `toml:"max_mem_per_node" type:"megabytes" default:"0" doc:"Overrides the [policy] key of the same name for this partition."`
	SpareNodes    uint32       `toml:"spare_nodes" default:"0" doc:"Size of the spare pool: healthy nodes on which only preemptible jobs start, so that they can replace the failed nodes of jobs that recover in place. It must be less than the number of nodes."`
	MaxCPUsNode   *uint32      `toml:"max_cpus_per_node" doc:"Maximum CPUs of a node that this partition's jobs may use together. If unset, there is no limit."`
	MaxCPUsSocket *uint32      `toml:"max_cpus_per_socket" doc:"Like max_cpus_per_node, for each socket (MaxCPUsPerSocket)."`
	OverSubscribe string       `toml:"oversubscribe" default:"NO" doc:"Whether jobs share cores (OverSubscribe): NO; YES:4 (up to four jobs per core, if they use --oversubscribe); FORCE:4 (up to four jobs per core, regardless of their options); EXCLUSIVE (jobs get whole nodes); USER (only jobs of the same user share a node). Memory and GRES are never shared."`
	AllowAccounts []string     `toml:"allow_accounts" names:"account" doc:"Only these accounts and their subaccounts may use the partition."`
	DenyAccounts  []string     `toml:"deny_accounts" names:"account" doc:"These accounts and their subaccounts may not use the partition."`
	AllowGroups   []string     `toml:"allow_groups" names:"group" doc:"Only members of these groups may use the partition."`
	AllowQOS      []string     `toml:"allow_qos" names:"QOS" doc:"Only jobs with these QOS may use the partition."`
	DenyQOS       []string     `toml:"deny_qos" names:"QOS" doc:"Jobs with these QOS may not use the partition."`
	AllocNodes    string       `toml:"alloc_nodes" doc:"Only these hosts may submit jobs to the partition, as a hostlist expression of the names with which they joined the cluster. Requests to the REST API count as coming from the client's IP address (AllocNodes)."`
	ReqResv       bool         `toml:"req_resv" default:"false" doc:"Only jobs in a reservation may use the partition (ReqResv)."`
	Fence         string       `toml:"fence" default:"node_timeout" doc:"When a job on an unresponsive node may be restarted elsewhere. node_timeout: after [timers] node_timeout, by which time the node has frozen the job; if half of the nodes are silent, they keep running their jobs, and the controllers wait for proof. lease: after [timers] lease plus 10%, by which time the node has frozen the job; jobs that cannot be requeued are treated as with proof. proof: only after the node reports that the job has ended, or comes back with a new boot ID. none: after [timers] node_timeout, even though the job may still be running there. Jobs that recover in place always use a lease."`
	Hidden        bool         `toml:"hidden" default:"false" doc:"List the partition only with --all."`
	RootOnly      bool         `toml:"root_only" default:"false" doc:"Only root may submit jobs to the partition."`
	DisableRoot   bool         `toml:"disable_root_jobs" default:"false" doc:"Root may not run jobs in the partition."`
	Topology      string       `toml:"topology" doc:"Topology used to select nodes, as named in [[switch]] or [[block]] tables, or nvlink for the NVLink domains that the nodes report. If unset, those domains are used if they have nodes that are in no such table, and otherwise the network is treated as flat."`
	PreemptMode   string       `toml:"preempt_mode" doc:"How this partition's jobs are preempted: OFF, CANCEL, REQUEUE or SUSPEND (PreemptMode). Defaults to the [policy] setting."`
	GraceTime     uint32       `toml:"grace_time" type:"seconds" default:"0" doc:"Time that a preempted job keeps running after its tasks have received SIGTERM. It is then terminated like a canceled job (GraceTime)."`
	LLN           bool         `toml:"lln" default:"false" doc:"Prefer the least loaded nodes (LLN)."`
	QOS           string       `toml:"qos" names:"QOS" doc:"QOS whose limits apply to all jobs in the partition, taking precedence over the job's own QOS and association limits (PartitionQOS). Add the QOS with sacctmgr first."`
	Billing       []string     `toml:"tres_billing_weights" recommended:"cpu=1,mem=0.125G,gres/gpu=8" doc:"Billing weight per unit of each TRES, such as cpu=1, mem=0.25G or gres/gpu=2 (TRESBillingWeights). With [], jobs are billed for their CPUs. By default, a declared accelerator weighs as much as the most CPUs that a node has for each."`
	Alternate     string       `toml:"alternate" doc:"Partition that receives new jobs while this one is DRAIN or INACTIVE."`

	SuspendTime     *uint32 `toml:"suspend_time" type:"suspend time" doc:"Overrides the [power] key of the same name for this partition's nodes. A node in several partitions gets the highest value."`
	SuspendTimeout  *uint32 `toml:"suspend_timeout" type:"seconds" doc:"Overrides the [power] key of the same name, like suspend_time."`
	ResumeTimeout   *uint32 `toml:"resume_timeout" type:"seconds" min:"1s" hint:"allow the time that a node needs to boot" doc:"Overrides the [power] key of the same name, like suspend_time."`
	PowerDownOnIdle bool    `toml:"power_down_on_idle" default:"false" doc:"Power down a node as soon as it is idle after a job of this partition (PowerDownOnIdle)."`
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
	Name       string   `toml:"name" doc:"Topology name, as used by its blocks, or nvlink for the NVLink domains that the nodes report. Required."`
	BlockSizes []uint32 `toml:"block_sizes" type:"counts" doc:"Enforced block sizes, in nodes: the size of one block, then of groups of 2, 4, 8, ... consecutive blocks (BlockSizes, topology.conf(5)). A job waits until it fits within one group of the smallest size that can hold all its nodes. With [18, 72], an 18-node job runs in one block and a 20-node job in two blocks of a group of four. If unset, a job's nodes are placed close together when possible, but the job does not wait for that."`
}
