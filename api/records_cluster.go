package api

import (
	"muster/accounting"
	"muster/gres"
	"muster/job"
)

// PingReply lists the controllers as seen by the responding one.
type PingReply struct {
	Cluster     string             `wire:"1"`
	Controllers []ControllerRecord `wire:"2"`
	// BrokenLinks lists the controllers that the responding one has not reached for 5 seconds. An agent combines the lists.
	BrokenLinks []BrokenLink `wire:"3"`
	// MissingGateway is the host of the gateways' URL if there are services, and no gateway has reported to the leader for
	// 15 seconds. Otherwise it is empty.
	MissingGateway string `wire:"4"`
	// NoBackupSince is the time of the last backup if HasBackup is set, and otherwise when the cluster began to record
	// backups. It is 0 if the cluster does not record them yet.
	NoBackupSince job.Time `wire:"5,since=2"`
	HasBackup     bool     `wire:"6,since=2"`
}

// BrokenLink is a path between two controllers that does not work.
type BrokenLink struct {
	From               string `wire:"1"`
	To                 string `wire:"2"`
	PassesSmallPackets bool   `wire:"3"`
}

// ControllerRecord is the status of one controller.
type ControllerRecord struct {
	Name    string `wire:"1"`
	Address string `wire:"2"`
	Leader  bool   `wire:"3"`
	Up      bool   `wire:"4"`
	Voter   bool   `wire:"5"`
	Index   uint64 `wire:"6"` // its last known applied Raft index
	// ClockOffsetMS is how far its clock is ahead of state time. A controller reports only its own.
	ClockOffsetMS int64 `wire:"7"`
	// HasClockJump is set if it is the only voter, and the offset is too large to adopt without MethodConfirmTime.
	HasClockJump bool `wire:"8"`
	// State is its own status, as last reported. It is empty if the controller is up, but has not reported yet.
	State ControllerState `wire:"9"`
	// URL is that of its REST API. It is empty if it serves no HTTP, or if the controllers share a public URL.
	URL string `wire:"10"`
}

// ConfirmTimeReply is the response to MethodConfirmTime.
type ConfirmTimeReply struct {
	Now job.Time `wire:"1"` // state time afterward
}

// ConfigReply is the current configuration for scontrol show config. Pairs uses Slurm's parameter
// names, values and order.
type ConfigReply struct {
	Now     job.Time     `wire:"1"`
	Cluster string       `wire:"2"`
	Pairs   []ConfigPair `wire:"3"`
	Source  string       `wire:"4"` // text of cluster.toml; empty unless the caller is an administrator
	Options []SiteOption `wire:"5"`
	// HasRecommendedDefaults tells how to read Source.
	HasRecommendedDefaults bool `wire:"6,since=2"`
}

// SiteOption is a site-defined option of sbatch, salloc and srun.
type SiteOption struct {
	Name       string `wire:"1"`
	Help       string `wire:"2"`
	TakesValue bool   `wire:"3"` // the option takes a value
}

// ConfigPair is one configuration parameter. Value is only for display: programs read the other
// fields, of which those that do not apply are zero.
type ConfigPair struct {
	Key       string   `wire:"1"`
	Value     string   `wire:"2"` // as scontrol show config prints it
	Number    int64    `wire:"3"` // in the unit that Value names; 1 or 0 for a switch
	HasNumber bool     `wire:"7"`
	Unlimited bool     `wire:"4"`
	Items     []string `wire:"5"` // the elements of a list, or a single text
	// Parameter is the name of a parameter with several numbered keys, such as Prolog for Prolog[0].
	Parameter string `wire:"6"`
}

// ScriptRequest requests the script or environment that a job was submitted with. Only the job's
// owner and operators may read them.
type ScriptRequest struct {
	Job         JobRef `wire:"1"`
	Environment bool   `wire:"2"` // return the environment instead of the script
}

// ScriptReply holds a job's script, or its environment as NUL-separated NAME=value entries.
type ScriptReply struct {
	Data []byte `wire:"2"`
}

// NameQuery selects reservations or licenses by name. An empty list selects all.
type NameQuery struct {
	Names []string `wire:"1"`
}

// ReservationList is the response to MethodReservations.
type ReservationList struct {
	Now          job.Time            `wire:"1"`
	Cluster      string              `wire:"2"`
	Reservations []ReservationRecord `wire:"3"`
}

// ReservationRecord is the read-only view of a reservation.
type ReservationRecord struct {
	Name      string        `wire:"1"`
	Start     job.Time      `wire:"2"`
	End       job.Time      `wire:"3"`
	Nodes     string        `wire:"4"`
	NodeCount uint32        `wire:"5"`
	Cores     uint32        `wire:"6"`
	CPUs      uint32        `wire:"7"`
	Users     []string      `wire:"8"`
	Accounts  []string      `wire:"9"`
	Partition string        `wire:"10"`
	Flags     []string      `wire:"11"`
	Features  string        `wire:"12"`
	Licenses  []job.License `wire:"13"`
	Comment   string        `wire:"14"`
	Groups    []string      `wire:"15"`
	QOS       []string      `wire:"16"`
	GRES      gres.Spec     `wire:"17"`
	Parts     []NodeCores   `wire:"18"` // set if the reservation has cores rather than whole nodes

	MaxStartDelay uint32 `wire:"19"` // seconds; 0 for none
	PurgeSeconds  int64  `wire:"20"` // the duration of the flag PURGE_COMP

	AllowedPartitions []string `wire:"105"`
}

// NodeCores lists core numbers on one node.
type NodeCores struct {
	Node  string `wire:"1"`
	Cores string `wire:"2"`
}

// LicenseList is the response to MethodLicenses.
type LicenseList struct {
	Cluster  string          `wire:"1"`
	Licenses []LicenseRecord `wire:"2"`
}

// LicenseRecord holds the total and used counts of one license.
type LicenseRecord struct {
	Name     string               `wire:"1"`
	Total    uint32               `wire:"2"`
	Used     uint32               `wire:"3"`
	Reserved uint32               `wire:"4"`   // held by active reservations
	Remote   *accounting.Resource `wire:"255"` // nil for a license of the configuration
}

// StatsReply holds the responding controller's counters for sdiag. Durations are in microseconds.
type StatsReply struct {
	Now        job.Time    `wire:"1"`
	Started    job.Time    `wire:"2"`
	Jobs       StatsJobs   `wire:"3"`
	Cycles     StatsCycles `wire:"4"`
	Backfilled uint64      `wire:"5"`
	Calls      []StatsCall `wire:"6"`
	Threads    int         `wire:"7"`
	Users      []StatsUser `wire:"8"`
	LastCycle  job.Time    `wire:"9"` // end of the last scheduling cycle; 0 before the first
}

// StatsJobs counts job events since the controller started, and the jobs that are currently
// pending and running.
type StatsJobs struct {
	Submitted uint64 `wire:"1"`
	Started   uint64 `wire:"2"`
	Completed uint64 `wire:"3"`
	Cancelled uint64 `wire:"4"`
	Failed    uint64 `wire:"5"`
	Pending   uint64 `wire:"6"`
	Running   uint64 `wire:"7"`
}

// StatsCycles holds statistics about scheduling cycles.
type StatsCycles struct {
	Count     uint64 `wire:"1"`
	Last      uint64 `wire:"2"`
	Max       uint64 `wire:"3"`
	Sum       uint64 `wire:"4"`
	QueueLen  uint64 `wire:"5"`
	LastDepth uint64 `wire:"6"`
	DepthSum  uint64 `wire:"7"`
}

// StatsCall holds the number and total duration of the calls to one RPC method.
type StatsCall struct {
	Method string `wire:"1"`
	Count  uint64 `wire:"2"`
	Sum    uint64 `wire:"3"`
}

// StatsUser holds the number and total duration of one user's RPCs.
type StatsUser struct {
	UID  uint32 `wire:"1"`
	User string `wire:"2"`
	// Count is the number of RPCs and Sum their total duration in microseconds.
	Count uint64 `wire:"3"`
	Sum   uint64 `wire:"4"`
}

// SlurmVersion is the Slurm release whose commands this build is compatible with.
const SlurmVersion = "26.05.3"
