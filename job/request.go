package job

import (
	"cmp"
	"strconv"

	"muster/gres"
)

// ID identifies a job. IDs come from a counter in the replicated state and are never reused.
type ID uint32

// String returns the ID in decimal.
func (id ID) String() string { return strconv.FormatUint(uint64(id), 10) }

// NodeID identifies a node for the lifetime of the cluster. IDs are never reused.
type NodeID uint32

// Owner is the identity that a job runs as. The IDs and their names come from the submitting host.
type Owner struct {
	UID   uint32 `wire:"1"`
	GID   uint32 `wire:"2"`
	User  string `wire:"3"`
	Group string `wire:"4"`
	// GroupNames are the sorted names of the user's groups, for access rules. The leader keeps them current. They are
	// nil while it cannot look them up, or if nothing in the cluster depends on groups. The groups of the job's
	// processes are resolved by each node.
	GroupNames []string `wire:"6"`
	// Origin lists the host, and any token, through which the user was authenticated.
	Origin Origin `wire:"90"`
}

// Request holds the options that a job was submitted with. It is immutable: an update creates a
// new Request, and the tasks of an array share one.
type Request struct {
	Name             string      `wire:"1"`
	Account          string      `wire:"2"`
	Partitions       []string    `wire:"3"` // in the order given; reduced to one when the job starts
	QOS              string      `wire:"4"`
	WCKey            string      `wire:"5"`
	Comment          string      `wire:"6"`
	AdminComment     string      `wire:"7"`
	Extra            string      `wire:"8"`
	Reservation      string      `wire:"9"`  // comma separated names
	Licenses         string      `wire:"10"` // as given; parsed by partition.ParseLicenses
	Cluster          string      `wire:"11"`
	SubmitLine       string      `wire:"12"` // the command line as typed
	Size             Size        `wire:"13"`
	Memory           Memory      `wire:"14"`
	GRES             GRESRequest `wire:"15"`
	Placement        Placement   `wire:"16"`
	Timing           Timing      `wire:"17"`
	Batch            Batch       `wire:"18"`
	Signal           Signal      `wire:"19"`
	Mail             Mail        `wire:"20"`
	Cron             Cron        `wire:"28"`
	Nice             int32       `wire:"21"` // subtracted from the priority
	SitePriority     int32       `wire:"22"` // SiteFactor; added to the priority
	Requeue          bool        `wire:"23"` // the job may be requeued; the cluster default is already applied
	Expedite         bool        `wire:"80"` // --requeue=expedite: lead the queue after a node failure
	KillOnInvalidDep TriState    `wire:"24"` // --kill-on-invalid-dep
	OOMKillStep      TriState    `wire:"85"` // --oom-kill-step
	NoKill           bool        `wire:"25"` // --no-kill: keep running if a node fails
	Interactive      bool        `wire:"26"` // submitted by salloc or srun, so there is no batch script
	// Holder is the host of the salloc or srun with which the job ends. It is nil for a batch job and with --no-shell.
	Holder     *Host        `wire:"103"`
	X11        X11Mode      `wire:"90"`  // --x11
	Reboot     bool         `wire:"30"`  // --reboot: reboot the nodes before the job starts
	QOSByAdmin bool         `wire:"31"`  // an operator set the QOS, so the user needs no access to it
	Profile    ProfileTypes `wire:"180"` // --profile
	Options    []Option     `wire:"27"`
	Staging    Staging      `wire:"29"`
	HealthTest *HealthTest  `wire:"51"` // nil unless the job runs a site-defined test

	Recovery RecoveryOptions `wire:"110"`

	Endpoint *Endpoint `wire:"270"` // nil unless the job serves HTTP through the gateway

	Container *Container `wire:"150"` // nil unless a container option was given

	// IsRequeueExplicit means that Requeue was chosen, and does not follow from other options or the cluster's default.
	IsRequeueExplicit bool `wire:"171"`

	Invocation *Invocation `wire:"170"` // nil except in the first component of a job of sbatch or the REST API
}

// Invocation holds the sources of a batch job's options other than its script, so that the job can be
// submitted again. Unlike Request.SubmitLine, it is exact.
type Invocation struct {
	// Options holds sbatch's options, one in each element, with ":" between heterogeneous job components.
	Options []string `wire:"1"`
	// Variables holds the input variables that were set, such as SBATCH_ACCOUNT, as NAME=value.
	Variables        []string `wire:"2"`
	Independent      bool     `wire:"3"` // components inherit no options
	IgnoreDirectives bool     `wire:"4"` // the script's #SBATCH lines have no effect
	// Exported is the number of variables at the start of the job's environment that are the submitter's own.
	// The rest follow from the options.
	Exported uint32 `wire:"5"`
	// RerunOf is set if the job takes the place of one that did not succeed. In a series of reruns, it is always the first job.
	// The submitter chooses it, so it must only be used among that user's jobs.
	RerunOf ID `wire:"380,since=2"`
}

// Staging lists the files to copy between a job's scratch directory on its nodes ($MUSTER_SCRATCH)
// and persistent storage.
type Staging struct {
	In  []string   `wire:"1"` // --stage-in: copied to scratch before the job starts
	Out []FileCopy `wire:"2"` // --stage-out: copied from scratch after the job ends
	// Datasets (--stage-in-cached) are sources of which each node keeps a read-only copy for later jobs.
	Datasets []Dataset `wire:"3"`
}

// Dataset is a stage-in source that nodes keep in their cache.
type Dataset struct {
	Source string `wire:"1"`
	// Version identifies the content of Source. If it is "", the node derives it from the names, sizes
	// and modification times of the source's files.
	Version string `wire:"2"`
}

// HasFiles reports whether there is anything to stage in or out.
func (s *Staging) HasFiles() bool { return s.HasInput() || len(s.Out) > 0 }

// HasInput reports whether there is anything to stage in.
func (s *Staging) HasInput() bool { return len(s.In)+len(s.Datasets) > 0 }

// FileCopy is a path in a job's scratch directory and the destination to copy it to.
type FileCopy struct {
	From string `wire:"1"`
	To   string `wire:"2"`
}

// TriState is a boolean option that may be left at its default.
type TriState uint8

// TriState values.
const (
	Default TriState = iota
	No
	Yes
)

// Size holds the requested numbers of nodes, tasks and CPUs. A zero field means that the user did
// not specify it.
type Size struct {
	MinNodes       uint32   `wire:"1"`
	MaxNodes       uint32   `wire:"2"`
	NodeCounts     []uint32 `wire:"3"` // allowed node counts from -N 1-7:2 or -N 2,4; sorted
	Tasks          uint32   `wire:"4"`
	CPUsPerTask    uint16   `wire:"5"`
	TasksPerNode   uint16   `wire:"6"`
	TasksPerCore   uint16   `wire:"7"`
	TasksPerSocket uint16   `wire:"8"`
	TasksPerGPU    uint16   `wire:"9"`
	MinCPUsPerNode uint16   `wire:"10"` // --mincpus
	SocketsPerNode uint16   `wire:"11"`
	CoresPerSocket uint16   `wire:"12"`
	ThreadsPerCore uint16   `wire:"13"`
	Overcommit     bool     `wire:"16"`
	MinCPUs        uint32   `wire:"17"` // total CPUs of the job, derived from the fields above
	// LikelyNodes is how many nodes the job would get in its first partition if that were empty.
	// It is 0 if no estimate was made.
	LikelyNodes uint32 `wire:"18"`
	// ByAdmin is set if an operator changed the CPU count while the job was pending, which exempts
	// the job from CPU limits.
	ByAdmin bool `wire:"19"`
}

// Memory is a memory request in MB (2^20 bytes).
type Memory struct {
	Per MemoryUnit `wire:"1"`
	MB  uint64     `wire:"2"` // 0 with Per set means all of the node's memory
}

// Normalized returns m with a request for 0 MB in its canonical form: 0 per CPU means all of the
// node's memory, like --mem=0, and 0 per GPU selects the default.
func (m Memory) Normalized() Memory {
	switch {
	case m.Per == MemoryUnset, m.Per == MemoryPerGPU && m.MB == 0:
		return Memory{}
	case m.Per == MemoryPerCPU && m.MB == 0:
		return Memory{Per: MemoryPerNode}
	}
	return m
}

// MemoryUnit specifies whether Memory.MB is per node, per CPU or per GPU.
type MemoryUnit uint8

// Memory units. MemoryUnset selects the partition's default.
const (
	MemoryUnset MemoryUnit = iota
	MemoryPerNode
	MemoryPerCPU
	MemoryPerGPU
)

// GRESRequest holds the generic resources (GRES) that a job requests.
type GRESRequest struct {
	PerNode    gres.Spec `wire:"1"` // --gres, --gpus-per-node, --tres-per-node
	PerJob     gres.Spec `wire:"2"` // --gpus, --tres-per-job
	PerSocket  gres.Spec `wire:"3"`
	PerTask    gres.Spec `wire:"4"`
	CPUsPerGPU uint16    `wire:"5"`
	Bind       string    `wire:"6"`  // --gpu-bind, as given
	Freq       string    `wire:"7"`  // --gpu-freq
	Flags      string    `wire:"8"`  // --gres-flags, as given
	NodeText   string    `wire:"9"`  // PerNode as Slurm displays it; "" if derived from PerNode
	TaskText   string    `wire:"10"` // --tres-per-task, as given
	// Implied is set if PerJob's GPUs were not requested but follow from --ntasks-per-gpu.
	Implied bool `wire:"80"`
	// MaxShare is set by the controller to the most that def_share_per_gpu gives the job for each GPU. The zero value means no
	// bound; otherwise 0 CPUs means only those that its tasks need.
	MaxShare GPUDefaults `wire:"11"`
	// FitsOneNode is set by the controller if gres.one_node keeps the job on a single node.
	FitsOneNode bool `wire:"12"`
}

// HasCounts reports whether g requests any GRES.
func (g *GRESRequest) HasCounts() bool {
	return len(g.PerNode)+len(g.PerJob)+len(g.PerSocket)+len(g.PerTask) > 0
}

// Validate returns a *gres.SpecError if one of g's lists is malformed.
func (g *GRESRequest) Validate() error {
	return cmp.Or(g.PerNode.Validate(), g.PerJob.Validate(), g.PerSocket.Validate(), g.PerTask.Validate())
}

// Sharing specifies which other jobs may share a job's nodes or cores.
type Sharing uint8

// Sharing modes.
const (
	ShareDefault Sharing = iota
	Exclusive            // --exclusive: whole nodes
	ExclusiveUser
	ExclusiveMCS
	ExclusiveTopo
	Oversubscribe // --oversubscribe
)

// Placement constrains the nodes on which a job may run.
type Placement struct {
	Constraint  string   `wire:"1"` // --constraint, as given
	Prefer      string   `wire:"2"`
	Nodes       []string `wire:"3"`  // --nodelist, expanded, in the order given
	Exclude     []string `wire:"4"`  // --exclude, expanded
	Avoid       []string `wire:"40"` // nodes that have recently rejected the job; see Rejections
	Sharing     Sharing  `wire:"5"`
	Contiguous  bool     `wire:"6"`
	Spread      bool     `wire:"7"` // --spread-job
	UseMinNodes bool     `wire:"8"` // --use-min-nodes
	Switches    uint32   `wire:"9"`
	SwitchWait  uint32   `wire:"10"` // seconds to wait for a placement within Switches switches
	Segment     uint32   `wire:"11"`
	TmpDiskMB   uint64   `wire:"12"`
	Dist        string   `wire:"13"` // --distribution, as given
	Hint        string   `wire:"14"`
	// StartsContainers is set only by Job.EffectiveRequest, like Avoid.
	StartsContainers bool `wire:"45"`

	SpreadSegments      bool   `wire:"230"` // no two segments share a base block
	ConsolidateSegments bool   `wire:"231"` // all segments are in one group of blocks
	Network             string `wire:"232"` // --network, as given
}

// UsesContainers reports whether the job is known to need nodes that can start containers.
func (q *Request) UsesContainers() bool { return q.Container != nil || q.Placement.StartsContainers }

// Timing specifies when and for how long a job may run.
type Timing struct {
	Limit    Minutes `wire:"1"` // 0 means the partition's default
	MinLimit Minutes `wire:"2"` // --time-min
	Begin    Time    `wire:"3"`
	Deadline Time    `wire:"4"`
	// ByPolicy is set if the job requested no time limit, so that Limit is the longest that its
	// QOS and association allow.
	ByPolicy bool `wire:"6"`
	// ZeroLimit is set if the time limit was reduced to zero while the job was pending. The job is
	// displayed with a limit of zero, and Limit is one minute.
	ZeroLimit bool `wire:"8"`
	// ByAdmin is set if an operator changed Limit while the job was pending, which exempts the job
	// from MaxWall.
	ByAdmin bool `wire:"7"`
}

// Batch describes the batch script and the environment it runs in.
type Batch struct {
	Script      Hash     `wire:"1"` // blob that holds the script
	Environment Hash     `wire:"2"` // blob that holds the NUL-separated NAME=value pairs
	Args        []string `wire:"3"`
	WorkDir     string   `wire:"4"`
	Stdin       string   `wire:"5"` // file name pattern; "" means /dev/null
	Stdout      string   `wire:"6"` // file name pattern; "" means the default
	Stderr      string   `wire:"7"` // file name pattern; "" merges stderr into Stdout
	Append      TriState `wire:"8"` // --open-mode
	Command     string   `wire:"9"` // path of the script; "" for --wrap or a script on stdin
	SubmitDir   string   `wire:"10"`
	SubmitHost  string   `wire:"11"`
	Umask       uint32   `wire:"12"`
	Rlimits     []Rlimit `wire:"13"` // resource limits to propagate
	Export      string   `wire:"14"` // --export, as given
	GetUserEnv  bool     `wire:"15"`
	// ScriptSize and EnvironmentSize are the lengths of the two blobs in bytes.
	ScriptSize      uint32 `wire:"17"`
	EnvironmentSize uint32 `wire:"18"`
	// Snapshot is nil unless the job sees its code as it was at submission. Jobs of salloc and srun may have one too.
	Snapshot *Snapshot `wire:"390,since=2"`
	// IsRemote is set if no command ran in SubmitDir, as with the REST API.
	IsRemote bool `wire:"411,since=2"`
}

// HasProvenDir reports whether the working directory existed at submission. Any other may be a typing mistake.
func (b *Batch) HasProvenDir() bool { return b.WorkDir == b.SubmitDir && !b.IsRemote }

// Rlimit is a resource limit of the submitting process. A Value of ^uint64(0) means unlimited.
type Rlimit struct {
	Name  string `wire:"1"` // NOFILE, STACK, … as in --propagate
	Value uint64 `wire:"2"`
}

// Signal holds the --signal option: a signal to send shortly before the time limit.
type Signal struct {
	Number uint8  `wire:"1"` // 0 means no signal
	Before uint16 `wire:"2"` // seconds before the time limit
	Shell  bool   `wire:"3"` // "B:" signals only the batch shell
	Resv   bool   `wire:"4"` // "R:" also signals before an overlapping reservation starts
}

// Cron identifies the crontab entry that a recurring job comes from. After each run the job is
// pending until its next scheduled time.
type Cron struct {
	Spec string `wire:"1"` // schedule as written; "" if the job does not recur
	// FirstLine and LastLine are the zero-based line range of the entry in the crontab.
	FirstLine uint32 `wire:"2"`
	LastLine  uint32 `wire:"3"`
}

// Mail holds the --mail-type and --mail-user options.
type Mail struct {
	Types uint32 `wire:"1"` // bit set of MailBegin, MailEnd and so on
	User  string `wire:"2"`
	// IsRedirected is set if someone other than the job's owner has chosen User. Mail then quotes none of its output.
	IsRedirected bool `wire:"185"`
}

// Option is the value of a site-defined option ([[option]] in cluster.toml).
type Option struct {
	Name  string `wire:"1"`
	Value string `wire:"2"`
}

// Hash identifies a blob by the first 16 bytes of the SHA-256 of its content. The zero value means
// no blob.
type Hash [16]byte
