package settings

import (
	"muster/event"
	"muster/health"
	"muster/job"
	"muster/job/failure"
	"muster/partition"
)

// Cluster is the parsed cluster configuration (cluster.toml). A single command installs it in the
// replicated state.
type Cluster struct {
	Name       string                `wire:"1"`
	TimeZone   string                `wire:"2"` // IANA name
	Source     string                `wire:"3"` // text of cluster.toml, for `muster conf show` and `undo`
	Nodes      []partition.Node      `wire:"4"` // declared fields only: no ID, state or reported values
	NodeSets   []NodeSet             `wire:"200"`
	Partitions []partition.Partition `wire:"5"`
	Licenses   []partition.License   `wire:"6"`
	Options    []SiteOption          `wire:"15"`
	Topologies []*partition.Topology `wire:"10"` // as declared; see state.Snapshot.Topologies
	Timers     Timers                `wire:"7"`
	Programs   Programs              `wire:"11"`
	Scratch    Scratch               `wire:"14"`
	Rules      []SubmitRule          `wire:"12"` // applied in order
	JobSubmit  JobSubmitScript       `wire:"13"`
	Limits     Limits                `wire:"8"`
	Policy     partition.Policy      `wire:"9"`
	Health     health.Config         `wire:"20"`
	Notify     event.NotifyConfig    `wire:"76"`
	HTTP       HTTP                  `wire:"66"`
	Recovery   Recovery              `wire:"110"`
	Power      Power                 `wire:"210"`
	// User is the account that controllers run as (SlurmUser), or "" for the account that starts them.
	User string `wire:"211"`

	Containers Containers `wire:"150"`
	Cache      Cache      `wire:"151"`
	Access     Access     `wire:"212"`
	Gateway    Gateway    `wire:"270"`

	FailureSignatures []failure.SiteSignature `wire:"185"`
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
	Lease                 uint32 `wire:"9"`  // seconds that FenceLease jobs keep running without the leader
	RebootTimeout         uint32 `wire:"10"` // ResumeTimeout: seconds allowed for a node to reboot
	WaitTime              uint32 `wire:"85"` // default for srun --wait, in seconds
	UnkillableStepTimeout uint32 `wire:"86"` // seconds that processes may survive SIGKILL before their node is drained
}

// JobPrograms holds the paths of the programs that nodes run around each job; an empty path disables
// one. Prolog and Epilog run as the user of noded, normally root.
type JobPrograms struct {
	Prolog  []string `wire:"1"` // glob patterns; run on each node before the job's first process
	Epilog  []string `wire:"2"` // glob patterns; run on each node after the job's last process
	Timeout uint32   `wire:"3"` // seconds allowed for each prolog and epilog

	TaskProlog string `wire:"4"` // runs as the job's user before each task and batch script
	TaskEpilog string `wire:"5"` // runs as the job's user after each task and batch script
}

// Programs holds the paths of all site-provided hooks; an empty path disables a hook.
type Programs struct {
	JobPrograms `wire:"inline"`

	PrologSlurmctld []string `wire:"75"` // run by the leader before the job is launched
	EpilogSlurmctld []string `wire:"76"` // run by the leader when an attempt has ended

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
	SizeMB  uint64   `wire:"20"`  // limit for each job and node; 0 selects a share of the disk
	Private []string `wire:"1"`   // paths, such as /tmp, that each job sees as a private directory
	// Copy is the command and leading arguments that copy files for --stage-in and --stage-out. Nil
	// selects the built-in copy.
	Copy []string `wire:"2"`
	// Times in seconds.
	CopyTimeout     uint32 `wire:"3"` // the longest stage-in, and the longest stage-out
	StageOutOverrun uint32 `wire:"4"` // allowed for a stage-out after the job's time is up
	KeepUnsaved     uint32 `wire:"5"` // how long nodes keep results that were not saved
}

// JobSubmitScript is the site's job_submit.lua, which inspects submitted and updated jobs.
type JobSubmitScript struct {
	Source      string `wire:"1"`   // source code; empty means no script
	FailOpen    bool   `wire:"3"`   // accept the job unchanged if the script fails, instead of rejecting it
	Interpreter string `wire:"250"` // name or path; empty selects the newest Lua on the host
	Timeout     uint32 `wire:"251"` // seconds for loading the script, and for each call
}

// Limits holds cluster-wide size limits and retention periods.
type Limits struct {
	MaxArraySize uint32    `wire:"1"` // array indices must be below this
	MaxJobs      uint32    `wire:"2"` // maximum number of jobs in memory
	MaxScript    uint32    `wire:"3"` // maximum size of a batch script in bytes
	MaxEnv       uint32    `wire:"4"` // maximum size of a job's environment in bytes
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
