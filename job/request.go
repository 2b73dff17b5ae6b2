package job

import (
	"strconv"

	"muster/gres"
)

// ID identifies a job. IDs come from a counter in the replicated state and are never reused.
type ID uint32

// String returns the ID in decimal.
func (id ID) String() string { return strconv.FormatUint(uint64(id), 10) }

// NodeID identifies a node for the lifetime of the cluster. IDs are never reused.
type NodeID uint32

// Owner is the identity that a job runs as, resolved by the name service of the submitting host.
type Owner struct {
	UID, GID uint32
	User     string
	Group    string
	Groups   []uint32 // supplementary groups, ascending
	// GroupNames are the sorted names of the user's groups, or nil if the name service did not
	// provide them.
	GroupNames []string
}

// Request holds the options that a job was submitted with. It is immutable: an update creates a
// new Request, and the tasks of an array share one.
type Request struct {
	Name             string
	Account          string
	Partitions       []string // in the order given; reduced to one when the job starts
	QOS              string
	WCKey            string
	Comment          string
	AdminComment     string
	Extra            string
	Reservation      string // comma separated names
	Licenses         string // as given; parsed by partition.ParseLicenses
	Cluster          string
	SubmitLine       string // the command line as typed
	Size             Size
	Memory           Memory
	Gres             GresRequest
	Placement        Placement
	Timing           Timing
	Batch            Batch
	Signal           Signal
	Mail             Mail
	Cron             Cron
	Nice             int32 // subtracted from the priority
	SitePriority     uint32
	Requeue          bool     // the job may be requeued; the cluster default is already applied
	KillOnInvalidDep TriState // --kill-on-invalid-dep
	NoKill           bool     // --no-kill: keep running if a node fails
	Interactive      bool     // submitted by salloc or srun, so there is no batch script
	Reboot           bool     // --reboot: reboot the nodes before the job starts
	QOSByAdmin       bool     // an operator set the QOS, so the user needs no access to it
	Options          []Option
	Staging          Staging
}

// Staging lists the files to copy between a job's scratch directory on its nodes ($MUSTER_SCRATCH)
// and persistent storage.
type Staging struct {
	In  []string   // --stage-in: copied to scratch before the job starts
	Out []FileCopy // --stage-out: copied from scratch after the job ends
}

// HasFiles reports whether there is anything to stage in or out.
func (s *Staging) HasFiles() bool { return len(s.In)+len(s.Out) > 0 }

// FileCopy is a path in a job's scratch directory and the destination to copy it to.
type FileCopy struct{ From, To string }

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
	MinNodes, MaxNodes uint32
	NodeCounts         []uint32 // allowed node counts from -N 1-7:2 or -N 2,4; sorted
	Tasks              uint32
	CPUsPerTask        uint16
	TasksPerNode       uint16
	TasksPerCore       uint16
	TasksPerSocket     uint16
	TasksPerGPU        uint16
	MinCPUsPerNode     uint16 // --mincpus
	SocketsPerNode     uint16
	CoresPerSocket     uint16
	ThreadsPerCore     uint16
	CoreSpec           uint16 // --core-spec
	ThreadSpec         uint16 // --thread-spec
	Overcommit         bool
	MinCPUs            uint32 // total CPUs of the job, derived from the fields above
	// LikelyNodes is how many nodes the job would get in its first partition if that were empty.
	// It is 0 if no estimate was made.
	LikelyNodes uint32
	// ByAdmin is set if an operator changed the CPU count while the job was pending, which exempts
	// the job from CPU limits.
	ByAdmin bool
}

// Memory is a memory request in MB (2^20 bytes).
type Memory struct {
	Per MemoryUnit
	MB  uint64 // 0 with Per set means all of the node's memory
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

// GresRequest holds the generic resources (GRES) that a job requests.
type GresRequest struct {
	PerNode    gres.Spec // --gres, --gpus-per-node, --tres-per-node
	PerJob     gres.Spec // --gpus, --tres-per-job
	PerSocket  gres.Spec
	PerTask    gres.Spec
	CPUsPerGPU uint16
	Bind       string // --gpu-bind, as given
	Freq       string // --gpu-freq
	Flags      string // --gres-flags, as given
	NodeText   string // PerNode as Slurm displays it; "" if derived from PerNode
	TaskText   string // --tres-per-task, as given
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
	Constraint  string // --constraint, as given
	Prefer      string
	Nodes       []string // --nodelist, expanded, in the order given
	Exclude     []string // --exclude, expanded
	Sharing     Sharing
	Contiguous  bool
	Spread      bool // --spread-job
	UseMinNodes bool // --use-min-nodes
	Switches    uint32
	SwitchWait  uint32 // seconds to wait for a placement within Switches switches
	Segment     uint32
	TmpDiskMB   uint64
	Dist        string // --distribution, as given
	Hint        string
}

// Timing specifies when and for how long a job may run.
type Timing struct {
	Limit    Minutes // 0 means the partition's default
	MinLimit Minutes // --time-min
	Begin    Time
	Deadline Time
	DelayEnd bool // unused, since --delay-boot is rejected; kept for the wire layout
	// ByPolicy is set if the job requested no time limit, so that Limit is the longest that its
	// QOS and association allow.
	ByPolicy bool
	// ZeroLimit is set if the time limit was reduced to zero while the job was pending. The job is
	// displayed with a limit of zero, and Limit is one minute.
	ZeroLimit bool
	// ByAdmin is set if an operator changed Limit while the job was pending, which exempts the job
	// from MaxWall.
	ByAdmin bool
}

// Batch describes the batch script and the environment it runs in.
type Batch struct {
	Script      Hash // blob that holds the script
	Environment Hash // blob that holds the NUL-separated NAME=value pairs
	Args        []string
	WorkDir     string
	Stdin       string   // file name pattern; "" means /dev/null
	Stdout      string   // file name pattern; "" means the default
	Stderr      string   // file name pattern; "" merges stderr into Stdout
	Append      TriState // --open-mode
	Command     string   // path of the script; "" for --wrap or a script on stdin
	SubmitDir   string
	SubmitHost  string
	Umask       uint32
	Rlimits     []Rlimit // resource limits to propagate
	Export      string   // --export, as given
	GetUserEnv  bool
	WaitAll     bool // --wait-all-nodes
}

// Rlimit is a resource limit of the submitting process. A Value of ^uint64(0) means unlimited.
type Rlimit struct {
	Name  string // NOFILE, STACK, … as in --propagate
	Value uint64
}

// Signal holds the --signal option: a signal to send shortly before the time limit.
type Signal struct {
	Number uint8  // 0 means no signal
	Before uint16 // seconds before the time limit
	Shell  bool   // "B:" signals only the batch shell
	Resv   bool   // "R:" also signals before an overlapping reservation starts
}

// Cron identifies the crontab entry that a recurring job comes from. After each run the job is
// pending until its next scheduled time.
type Cron struct {
	Spec                string // schedule as written; "" if the job does not recur
	FirstLine, LastLine uint32 // zero-based line range of the entry in the crontab
}

// Mail holds the --mail-type and --mail-user options.
type Mail struct {
	Types uint32 // bit set of MailBegin, MailEnd and so on
	User  string
}

// Option is the value of a site-defined option ([[option]] in cluster.toml).
type Option struct{ Name, Value string }

// Hash identifies a blob by the first 16 bytes of the SHA-256 of its content. The zero value means
// no blob.
type Hash [16]byte
