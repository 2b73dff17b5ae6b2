package api

import (
	"muster/gres"
	"muster/internal/wire"
	"muster/job"
)

// PingReply lists the controllers as seen by the responding one.
type PingReply struct {
	Cluster     string
	Controllers []ControllerRecord
}

// Code implements wire.Message.
func (p *PingReply) Code(w *wire.Coder) {
	w.String(1, &p.Cluster)
	wire.Slice(w, 2, &p.Controllers)
}

// ControllerRecord is the status of one controller.
type ControllerRecord struct {
	Name, Address string
	Leader, Up    bool
	Voter         bool
	Index         uint64 // its last known applied Raft index
}

// Code implements wire.Message.
func (c *ControllerRecord) Code(w *wire.Coder) {
	w.String(1, &c.Name)
	w.String(2, &c.Address)
	w.Bool(3, &c.Leader)
	w.Bool(4, &c.Up)
	w.Bool(5, &c.Voter)
	w.Uint64(6, &c.Index)
}

// ConfigReply is the current configuration for scontrol show config. Pairs uses Slurm's parameter
// names, values and order.
type ConfigReply struct {
	Now     job.Time
	Cluster string
	Pairs   []ConfigPair
	Source  string // text of cluster.toml
	Options []SiteOption
}

// SiteOption is a site-defined option of sbatch, salloc and srun.
type SiteOption struct {
	Name, Help string
	TakesValue bool // the option takes a value
}

// Code implements wire.Message.
func (o *SiteOption) Code(w *wire.Coder) {
	w.String(1, &o.Name)
	w.String(2, &o.Help)
	w.Bool(3, &o.TakesValue)
}

// Code implements wire.Message.
func (c *ConfigReply) Code(w *wire.Coder) {
	wire.Int(w, 1, &c.Now)
	w.String(2, &c.Cluster)
	wire.Slice(w, 3, &c.Pairs)
	w.String(4, &c.Source)
	wire.Slice(w, 5, &c.Options)
}

// ConfigPair is one configuration parameter and its value.
type ConfigPair struct{ Key, Value string }

// Code implements wire.Message.
func (p *ConfigPair) Code(w *wire.Coder) {
	w.String(1, &p.Key)
	w.String(2, &p.Value)
}

// ScriptRequest requests the script or environment that a job was submitted with. Only the job's
// owner and root may read them.
type ScriptRequest struct {
	Job         JobRef
	Environment bool // return the environment instead of the script
}

// Code implements wire.Message.
func (r *ScriptRequest) Code(w *wire.Coder) {
	wire.Struct(w, 1, &r.Job)
	w.Bool(2, &r.Environment)
}

// ScriptReply holds a job's script, or its environment as NUL-separated NAME=value entries.
type ScriptReply struct {
	ID   job.ID
	Data []byte
}

// Code implements wire.Message.
func (r *ScriptReply) Code(w *wire.Coder) {
	wire.Uint(w, 1, &r.ID)
	w.Bytes(2, &r.Data)
}

// NameQuery selects reservations or licenses by name. An empty list selects all.
type NameQuery struct{ Names []string }

// Code implements wire.Message.
func (q *NameQuery) Code(w *wire.Coder) { wire.Texts(w, 1, &q.Names) }

// ReservationList is the response to MethodReservations.
type ReservationList struct {
	Now          job.Time
	Cluster      string
	Reservations []ReservationRecord
}

// Code implements wire.Message.
func (l *ReservationList) Code(w *wire.Coder) {
	wire.Int(w, 1, &l.Now)
	w.String(2, &l.Cluster)
	wire.Slice(w, 3, &l.Reservations)
}

// ReservationRecord is the read-only view of a reservation.
type ReservationRecord struct {
	Name       string
	Start, End job.Time
	Nodes      string
	NodeCount  uint32
	Cores      uint32
	CPUs       uint32
	Users      []string
	Accounts   []string
	Partition  string
	Flags      []string
	Features   string
	Licenses   []job.License
	Comment    string
	Groups     []string
	QOS        []string
	Gres       []gres.Item
	Parts      []NodeCores // set if the reservation has cores rather than whole nodes

	MaxStartDelay uint32 // seconds; 0 for none
}

// NodeCores lists core numbers on one node.
type NodeCores struct{ Node, Cores string }

// Code implements wire.Message.
func (n *NodeCores) Code(w *wire.Coder) {
	w.String(1, &n.Node)
	w.String(2, &n.Cores)
}

// Code implements wire.Message.
func (r *ReservationRecord) Code(w *wire.Coder) {
	w.String(1, &r.Name)
	wire.Int(w, 2, &r.Start)
	wire.Int(w, 3, &r.End)
	w.String(4, &r.Nodes)
	wire.Uint(w, 5, &r.NodeCount)
	wire.Uint(w, 6, &r.Cores)
	wire.Uint(w, 7, &r.CPUs)
	wire.Texts(w, 8, &r.Users)
	wire.Texts(w, 9, &r.Accounts)
	w.String(10, &r.Partition)
	wire.Texts(w, 11, &r.Flags)
	w.String(12, &r.Features)
	wire.Slice(w, 13, &r.Licenses)
	w.String(14, &r.Comment)
	wire.Texts(w, 15, &r.Groups)
	wire.Texts(w, 16, &r.QOS)
	wire.Slice(w, 17, &r.Gres)
	wire.Slice(w, 18, &r.Parts)
	wire.Uint(w, 19, &r.MaxStartDelay)
}

// LicenseList is the response to MethodLicenses.
type LicenseList struct {
	Cluster  string
	Licenses []LicenseRecord
}

// Code implements wire.Message.
func (l *LicenseList) Code(w *wire.Coder) {
	w.String(1, &l.Cluster)
	wire.Slice(w, 2, &l.Licenses)
}

// LicenseRecord holds the total and used counts of one license.
type LicenseRecord struct {
	Name        string
	Total, Used uint32
	Reserved    uint32 // held by active reservations
}

// Code implements wire.Message.
func (l *LicenseRecord) Code(w *wire.Coder) {
	w.String(1, &l.Name)
	wire.Uint(w, 2, &l.Total)
	wire.Uint(w, 3, &l.Used)
	wire.Uint(w, 4, &l.Reserved)
}

// StatsReply holds the responding controller's counters for sdiag. Durations are in microseconds.
type StatsReply struct {
	Now, Started job.Time
	Jobs         StatsJobs
	Cycles       StatsCycles
	Backfilled   uint64
	Calls        []StatsCall
	Threads      int
	Users        []StatsUser
	LastCycle    job.Time // end of the last scheduling cycle; 0 before the first
}

// Code implements wire.Message.
func (s *StatsReply) Code(w *wire.Coder) {
	wire.Int(w, 1, &s.Now)
	wire.Int(w, 2, &s.Started)
	wire.Struct(w, 3, &s.Jobs)
	wire.Struct(w, 4, &s.Cycles)
	w.Uint64(5, &s.Backfilled)
	wire.Slice(w, 6, &s.Calls)
	wire.Int(w, 7, &s.Threads)
	wire.Slice(w, 8, &s.Users)
	wire.Int(w, 9, &s.LastCycle)
}

// StatsJobs counts job events since the controller started, and the jobs that are currently
// pending and running.
type StatsJobs struct {
	Submitted, Started, Completed, Cancelled, Failed uint64
	Pending, Running                                 uint64
}

// Code implements wire.Message.
func (s *StatsJobs) Code(w *wire.Coder) {
	w.Uint64(1, &s.Submitted)
	w.Uint64(2, &s.Started)
	w.Uint64(3, &s.Completed)
	w.Uint64(4, &s.Cancelled)
	w.Uint64(5, &s.Failed)
	w.Uint64(6, &s.Pending)
	w.Uint64(7, &s.Running)
}

// StatsCycles holds statistics about scheduling cycles.
type StatsCycles struct {
	Count, Last, Max, Sum         uint64
	QueueLen, LastDepth, DepthSum uint64
}

// Code implements wire.Message.
func (s *StatsCycles) Code(w *wire.Coder) {
	w.Uint64(1, &s.Count)
	w.Uint64(2, &s.Last)
	w.Uint64(3, &s.Max)
	w.Uint64(4, &s.Sum)
	w.Uint64(5, &s.QueueLen)
	w.Uint64(6, &s.LastDepth)
	w.Uint64(7, &s.DepthSum)
}

// StatsCall holds the number and total duration of the calls to one RPC method.
type StatsCall struct {
	Method     string
	Count, Sum uint64
}

// Code implements wire.Message.
func (s *StatsCall) Code(w *wire.Coder) {
	w.String(1, &s.Method)
	w.Uint64(2, &s.Count)
	w.Uint64(3, &s.Sum)
}

// StatsUser holds the number and total duration of one user's RPCs.
type StatsUser struct {
	UID        uint32
	User       string
	Count, Sum uint64 // Sum is in microseconds
}

// Code implements wire.Message.
func (s *StatsUser) Code(w *wire.Coder) {
	wire.Uint(w, 1, &s.UID)
	w.String(2, &s.User)
	w.Uint64(3, &s.Count)
	w.Uint64(4, &s.Sum)
}

// SlurmVersion is the Slurm release whose commands this build is compatible with.
const SlurmVersion = "26.05.3"
