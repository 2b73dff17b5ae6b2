package settings

import (
	"strings"

	"muster/event"
	"muster/health"
	"muster/job"
	"muster/job/failure"
	"muster/partition"
)

// Cluster is the parsed cluster configuration (cluster.toml). A single command installs it in the
// replicated state.
type Cluster struct {
	Name     string `wire:"1" toml:"name" default:"cluster" common:"true" doc:"Cluster name, as shown by squeue --clusters and sacct."`
	TimeZone string `wire:"2" toml:"time_zone" type:"time zone" default:"UTC" common:"true" doc:"Time zone of the cluster, as an IANA name such as Europe/Berlin. It applies to muster report periods, scrontab, recurring reservations and usage_reset. As in Slurm, commands parse and print times in the caller's time zone."`
	User     string `wire:"211" toml:"user" doc:"User that controllers switch to when started as root (SlurmUser). It must exist on every controller host, and becomes the owner of the data directory and certificates. On controller hosts it is an administrator. If unset, controllers keep running as root."`
	// Defaults is the choice under which Source was accepted, whether or not Source states it.
	Defaults Defaults `wire:"19,since=2" toml:"defaults" since:"2" values:"slurm,recommended,keep" common:"true" doc:"Values of the omitted keys that have two defaults: recommended or slurm. If unset, a new cluster gets recommended, and an existing one keeps its choice. keep is like unset, but a cluster with Slurm's defaults also keeps the values that its active file gives those keys. See [Defaults](../admin/configuration.md#defaults)."`

	Source     string                `wire:"3"` // text of cluster.toml, for `muster conf show` and `undo`
	Nodes      []partition.Node      `wire:"4"` // declared fields only: no ID, state or reported values
	Partitions []partition.Partition `wire:"5"`
	Topologies []*partition.Topology `wire:"10"` // as declared; see state.Snapshot.Topologies

	NodeSets          []NodeSet               `wire:"200" toml:"nodeset"`
	Licenses          []partition.License     `wire:"6" toml:"license"`
	Options           []SiteOption            `wire:"15" toml:"option"`
	Rules             []SubmitRule            `wire:"12" toml:"rule"` // applied in order
	FailureSignatures []failure.SiteSignature `wire:"185" toml:"failure_signature"`
	Templates         []Template              `wire:"271" toml:"template"` // the site's own; see package templates

	Policy     partition.Policy `wire:"9"`
	Mail       Mail             `wire:"16" subject:"Mail"`
	IdleGPUs   IdleGPUs         `wire:"340,since=2" subject:"Idle GPUs"`
	Pricing    Pricing          `wire:"17" subject:"Prices"`
	Completion Completion       `wire:"18" subject:"Export of finished jobs"`

	Timers     Timers             `wire:"7"`
	Programs   Programs           `wire:"11"`
	Scratch    Scratch            `wire:"14"`
	JobSubmit  JobSubmitScript    `wire:"13"`
	Limits     Limits             `wire:"8"`
	Health     health.Config      `wire:"20"`
	Notify     event.NotifyConfig `wire:"76"`
	HTTP       HTTP               `wire:"66"`
	Recovery   Recovery           `wire:"110"`
	Power      Power              `wire:"210"`
	Containers Containers         `wire:"150"`
	Cache      Cache              `wire:"151"`
	Access     Access             `wire:"212"`
	Gateway    Gateway            `wire:"270"`
}

// SiteOption is a site-defined command-line option of sbatch, salloc and srun.
type SiteOption struct {
	Name       string `wire:"1" toml:"name" doc:"Option name, of lowercase letters, digits and hyphens. It cannot override a Slurm option. Required."`
	Help       string `wire:"2" toml:"help" doc:"One-line description, listed by scontrol show config. Required."`
	TakesValue bool   `wire:"3" toml:"value" default:"true" doc:"Whether the option takes a value, as in --image=FILE. If false, giving the option sets its variable to 1."`
}

// Timers holds the cluster's timeouts and intervals.
type Timers struct {
	KillWait              uint32 `wire:"1" toml:"timers.kill_wait" type:"seconds" default:"30s" doc:"Time between SIGTERM and SIGKILL when a job is terminated (KillWait)."`
	WaitTime              uint32 `wire:"85" toml:"timers.wait_time" type:"seconds" default:"0" doc:"Time after the first task of a step exits at which srun kills the remaining tasks; 0 means never (WaitTime). srun --wait overrides it."`
	UnkillableStepTimeout uint32 `wire:"86" toml:"timers.unkillable_step_timeout" type:"seconds" default:"60s" min:"1s" hint:"with 0, killing a job could drain its nodes" doc:"Time that the processes of a job or step may survive SIGKILL. After that, the node is drained with the reason Kill task failed, and [programs] unkillable_step_program runs (UnkillableStepTimeout). The job's resources stay allocated until the processes exit."`
	MinJobAge             uint32 `wire:"2" toml:"timers.min_job_age" type:"seconds" default:"5m" doc:"How long a finished job remains visible to squeue and scontrol (MinJobAge)."`
	NodeTimeout           uint32 `wire:"3" toml:"timers.node_timeout" type:"seconds" default:"5m" doc:"Time without a heartbeat after which a node is set DOWN and its jobs are terminated or requeued (SlurmdTimeout)."`
	NotRespondingTimeout  uint32 `wire:"4" toml:"timers.unresponsive_timeout" type:"seconds" min:"1s" doc:"Time without a heartbeat after which a node is shown as not responding and gets no new jobs. If unset, two heartbeats plus 2s, and at least 4s."`
	HeartbeatInterval     uint32 `wire:"5" toml:"timers.heartbeat" type:"milliseconds" doc:"Interval between a node's heartbeats. If unset, 1s for every 2,000 declared nodes, rounded up. Beyond 1s, it is then at most a quarter of lease, of node_timeout, and of unresponsive_timeout if that is set."`
	Lease                 uint32 `wire:"9" toml:"timers.lease" type:"seconds" default:"20s" doc:"How long jobs that recover in place, and jobs in partitions with fence = \"lease\", keep running while their node cannot reach the leader. After that, the node freezes them. At least 2s."`
	OverTimeLimit         uint32 `wire:"6" toml:"timers.over_time_limit" default:"0" doc:"Minutes that a job may run past its time limit (OverTimeLimit)."`
	SampleInterval        uint32 `wire:"7" toml:"timers.job_acct_gather_frequency" type:"seconds" default:"30s" doc:"Interval between samples of a job's memory usage; 0 disables sampling (JobAcctGatherFrequency)."`
	RebootTimeout         uint32 `wire:"10" toml:"timers.reboot_timeout" type:"seconds" default:"15m" doc:"Time allowed for a node to come back after scontrol reboot or --reboot before it is set DOWN (ResumeTimeout)."`
}

// JobPrograms holds the paths of the programs that nodes run around each job; an empty path disables
// one. Prolog and Epilog run as the user of noded, normally root.
type JobPrograms struct {
	Prolog     []string `wire:"1" toml:"programs.prolog" type:"path pattern" common:"true" doc:"Program, or list of programs, run on each node of a job before the job's first process (Prolog). An entry may be a glob pattern such as /etc/muster/prolog.d/*, whose matches run in reverse alphabetical order. Programs run as noded's user, with SLURM_ variables describing the job and none of the user's environment. If one fails, no more are run, the node is drained and the job is requeued and held. While an entry matches no executable file, the node gets no jobs. They may run again if noded restarts in the meantime."`
	Epilog     []string `wire:"2" toml:"programs.epilog" type:"path pattern" common:"true" doc:"Like prolog, but run after the job's last process (Epilog). The node is not given to other jobs until the programs exit. If one fails, the node is drained."`
	Timeout    uint32   `wire:"3" toml:"programs.prolog_epilog_timeout" type:"seconds" default:"5m" doc:"Maximum run time of each prolog and epilog, on nodes and controllers. A program that exceeds it is killed and counts as failed (PrologEpilogTimeout)."`
	TaskProlog string   `wire:"4" toml:"programs.task_prolog" type:"path" doc:"Program run before each task and batch script, with its user, working directory, environment and cgroup (TaskProlog). Output lines of the form export NAME=value and unset NAME change the task's environment, and print TEXT writes to the task's output. If the program fails, the task exits with its exit code."`
	TaskEpilog string   `wire:"5" toml:"programs.task_epilog" type:"path" doc:"Program run as the job's user after each task and batch script (TaskEpilog). Its output is discarded, and it is killed after prolog_epilog_timeout."`
}

// Programs holds the paths of all site-provided hooks; an empty path disables a hook.
type Programs struct {
	JobPrograms `wire:"inline"`

	PrologSlurmctld []string `wire:"75" toml:"programs.prolog_slurmctld" type:"path" doc:"Program, or list of programs, that the leader runs as the controller's user when a job starts (PrologSlurmctld). The job is CONFIGURING until they exit. If one fails, a batch job is requeued, and a job that cannot be requeued is canceled. They must exist on every controller, and run again if the leader changes in the meantime."`
	EpilogSlurmctld []string `wire:"76" toml:"programs.epilog_slurmctld" type:"path" doc:"Like prolog_slurmctld, but run when a job ends or is requeued (EpilogSlurmctld). The job is COMPLETING until the programs exit. A failure is only logged."`
	SrunProlog      string   `wire:"6" toml:"programs.srun_prolog" type:"path" doc:"Program that srun runs before a step, as the calling user and on srun's host (SrunProlog). srun --prolog overrides it."`
	SrunEpilog      string   `wire:"7" toml:"programs.srun_epilog" type:"path" doc:"Like srun_prolog, but run after a step (SrunEpilog)."`

	Ports job.Ports `wire:"10" toml:"programs.ports" type:"port range" doc:"Port range, such as 12000-12999, from which srun --resv-ports reserves ports (MpiParams=ports=). Choose ports that nothing else on the nodes uses."`
	MPI   string    `wire:"8" toml:"programs.mpi" default:"none" values:"none,pmi2,pmix" doc:"MPI launch protocol used when srun has no --mpi: none, pmi2 or pmix (MpiDefault). With pmi2 or pmix, every step runs one extra process per node, even if it is not an MPI program."`

	UseInteractiveStep     bool   `wire:"90" toml:"programs.use_interactive_step" default:"false" doc:"Whether salloc without a command starts the shell on the job's first node instead of the local host (LaunchParameters=use_interactive_step). The shell's step holds no resources, so srun in it can use the whole allocation."`
	InteractiveStepOptions string `wire:"91" toml:"programs.interactive_step_options" default:"--interactive --preserve-env --pty $SHELL" doc:"Arguments of the srun that starts the shell if use_interactive_step is set, expanded by /bin/sh (InteractiveStepOptions)."`

	Reboot         string `wire:"9" toml:"programs.reboot" type:"path" common:"true" doc:"Program that reboots the node, with optional arguments, such as /sbin/shutdown -r now. It is run as noded's user (RebootProgram). Without it, scontrol reboot and jobs with --reboot are rejected."`
	UnkillableStep string `wire:"85" toml:"programs.unkillable_step_program" type:"path" doc:"Program run on a node, as noded's user, once for each step whose processes outlast [timers] unkillable_step_timeout (UnkillableStepProgram). It gets SLURM_JOB_ID, SLURM_JOB_SLUID and SLURM_STEP_ID, and is killed after five minutes."`

	HealthCheck HealthCheck `wire:"43"`
}

// Scratch configures the per-job directories on compute nodes, which are created under
// Node.Scratch.
type Scratch struct {
	Base    string   `wire:"200" toml:"scratch.base" common:"true" doc:"Existing directory on a local disk of the nodes (BasePath). Each node creates a subdirectory with its own name, and in it one directory per job, which the job finds in $MUSTER_SCRATCH. It also holds the job's private directories. If empty, only jobs that stage data have $MUSTER_SCRATCH, and nodes use their daemon's data directory."`
	Private []string `wire:"1" toml:"scratch.private" empty:"true" doc:"Directories that each job sees as its own [private copy](../user/storage.md#temporary-files) (Dirs). If the key is omitted, they are /tmp, /var/tmp, /dev/shm and /run/lock. With [], jobs share the node's. The last two stay in memory, and /dev/shm brings private System V IPC and message queues with it. File systems that the node mounts later are visible to jobs, as with Shared=true."`
	SizeMB  uint64   `wire:"20" toml:"scratch.size" type:"megabytes" default:"0" doc:"Space that a job may use in its scratch and private directories on each node, unless it requests more with --tmp. A job that uses more is terminated. With 0, a job is terminated only if the disk is nearly full, other jobs run on the node, and it uses more than its part of the disk."`

	Copy            []string `wire:"2" toml:"scratch.copy" doc:"Command and leading arguments that replace the built-in copy of sbatch --stage-in, --stage-in-cached and --stage-out, such as [\"/usr/bin/rsync\", \"-a\"]. It runs on each node of the job as the job's user, with source and destination appended. Buckets and rclone remotes always use rclone."`
	CopyTimeout     uint32   `wire:"3" toml:"scratch.copy_timeout" type:"seconds" default:"1h" min:"1s" doc:"Maximum time for all of a job's stage-in, and for all of its stage-out. The job's time limit applies as well."`
	StageOutOverrun uint32   `wire:"4" toml:"scratch.stage_out_overrun" type:"seconds" default:"2m" doc:"Time that a job may still stage out after its time limit, a cancellation or a node failure. The next job may start that much later than planned."`
	KeepUnsaved     uint32   `wire:"5" toml:"scratch.keep_unsaved" type:"seconds" default:"24h" doc:"How long a node keeps results that it could not stage out, while it has room. If the key is omitted, that is 30 days; the default shown applies only until an upgrade from 0.1.0 is finalized."`
}

// JobSubmitScript is the site's job_submit.lua, which inspects submitted and updated jobs.
type JobSubmitScript struct {
	Source string `wire:"1"` // source code; empty means no script

	Interpreter string `wire:"250" toml:"submit.interpreter" doc:"Name or path of the Lua interpreter, of version 5.1 to 5.4. The default is the first of lua5.4, lua5.3, lua, lua5.2 and lua5.1 that the controller has."`
	Timeout     uint32 `wire:"251" toml:"submit.timeout" type:"seconds" default:"3s" min:"1s" max:"30s" hint:"the script must answer before the command gives up" doc:"Time that the script may take to load, and for each job. If it takes longer, it fails and is restarted."`
	FailOpen    bool   `wire:"3" toml:"submit.on_failure" default:"refuse" values:"refuse,admit" doc:"What to do with a job when the script fails: refuse, or admit (accept it as submitted)."`
}

// Limits holds cluster-wide size limits and retention periods.
type Limits struct {
	// The highest MaxArraySize and FirstJobID are Slurm's (slurm.conf(5)).
	MaxArraySize     uint32 `wire:"1" toml:"limits.max_array_size" type:"count" default:"1000001" max:"4000001" doc:"Job array indexes must be less than this (MaxArraySize)."`
	MaxJobs          uint32 `wire:"2" toml:"limits.max_jobs" type:"count" default:"1000000" doc:"Maximum number of pending, running and recently finished jobs held in memory (MaxJobCount)."`
	FirstJobID       job.ID `wire:"245" toml:"limits.first_job_id" type:"count" default:"1" max:"67108863" doc:"Lowest ID that a new job gets (FirstJobId). Raising it skips IDs; lowering it has no effect."`
	MaxNodeCount     uint32 `wire:"200" toml:"limits.max_node_count" default:"0" max:"65536" doc:"Maximum number of nodes, declared and [dynamic](../admin/nodes.md) (MaxNodeCount). A value that does not exceed the number of declared nodes allows no dynamic nodes."`
	MaxScript        uint32 `wire:"3" toml:"limits.max_script" type:"bytes" default:"4M" min:"1M" max:"13M" doc:"Maximum size of a batch script. Together with max_environment, at most 14M."`
	MaxEnv           uint32 `wire:"4" toml:"limits.max_environment" type:"bytes" default:"2M" min:"1M" max:"13M" doc:"Maximum size of a job's environment."`
	MaxUserRecordsMB uint64 `wire:"20" toml:"limits.max_user_records" type:"megabytes" default:"512M" doc:"Maximum total size of the options and steps of one user's jobs in the controllers' memory. 0 means no limit."`
	MaxUserScriptsMB uint64 `wire:"21" toml:"limits.max_user_scripts" type:"megabytes" default:"16G" doc:"Maximum total size of the distinct scripts and environments of one user's jobs on the controllers' disks. 0 means no limit."`

	Retention Retention `wire:"6"`
}

// Retention is the number of months that each kind of record stays in the ledger after the month
// in which it ended; 0 means forever.
type Retention struct {
	Jobs   uint32 `wire:"1" toml:"limits.keep_jobs" default:"0" doc:"Months to keep a job's record, counted from the end of the month in which the job ended. The record is then permanently deleted on all controllers. 0 keeps records forever (PurgeJobAfter)."`
	Steps  uint32 `wire:"2" toml:"limits.keep_steps" default:"0" doc:"Like keep_jobs, for step records. The usage of deleted steps is attributed to the job's batch script (PurgeStepAfter)."`
	Events uint32 `wire:"3" toml:"limits.keep_events" default:"0" doc:"Like keep_jobs, for node events, reservations and the audit log (PurgeEventAfter, PurgeResvAfter, PurgeTXNAfter)."`
	Usage  uint32 `wire:"4" toml:"limits.keep_usage" default:"0" doc:"Like keep_jobs, for the usage totals behind sreport and muster report, which outlive job records (PurgeUsageAfter)."`
}

// Mail configures the mail that jobs request with --mail-type.
type Mail struct {
	Program string `wire:"1" toml:"policy.mail_prog" type:"path" default:"/bin/mail" doc:"Program that the leader uses to send mail, run as PROGRAM -s SUBJECT USER with the body, if any, on standard input (MailProg). Mail is disabled if empty."`
	Domain  string `wire:"2" toml:"policy.mail_domain" type:"domain" doc:"Domain appended to the user name, as NAME@DOMAIN, when a job has no --mail-user (MailDomain)."`
}

// Pricing holds the rates that usage reports charge.
type Pricing struct {
	Prices   []partition.Price `wire:"1" toml:"policy.prices" type:"price" doc:"Price per hour of each TRES for muster report chargeback, with up to six decimals, such as cpu=0.0125, mem=0.002 (per GiB), gres/gpu=0.8 or billing=0.01. A GRES type with its own price, such as gres/gpu:a100, is not also charged as gres/gpu."`
	Currency string            `wire:"2" toml:"policy.currency" doc:"Currency of the prices, as shown in reports."`
}

// Completion configures the export of one JSON line for each finished job.
type Completion struct {
	File    string `wire:"1" toml:"policy.completion_file" type:"path" doc:"File to which each controller appends one JSON line per finished job; see docs/admin/reports.md for the fields (JobCompType, JobCompLoc). Disabled if empty."`
	Program string `wire:"2" toml:"policy.completion_program" type:"path" doc:"Program that the leader runs, as its own user, with batches of those JSON lines on standard input. If it fails, it receives the same lines again (JobCompType=jobcomp/script)."`
}

// DefaultAddress returns the address of a user who has given none.
func (m *Mail) DefaultAddress(user string) string {
	if m.Domain == "" || strings.Contains(user, "@") { // a directory may qualify its user names
		return user
	}
	return user + "@" + m.Domain
}
