package api

import (
	"muster/gres"
	"muster/internal/wire"
	"muster/job"
)

// JobRecord is the read-only view of a job. The base fields are always set; the others only if the
// query's JobFields select them.
type JobRecord struct {
	ID                job.ID
	Array             JobArray
	Het               JobHet
	State             job.State
	Flags             job.Flag
	Name              string
	Owner             JobOwner
	Partition         string // may be a comma-separated list while the job is pending
	Account           string
	QOS               string
	Reservation       string
	Reason            job.Reason
	LastPendingReason job.Reason // last pending reason before the start, ignoring Priority and Resources
	Detail            string     // if set, shown instead of the name of Reason
	Nodes             string     // hostlist of the current or past allocation
	BatchHost         string
	Count             JobCount
	Memory            JobMemory
	Priority          uint32
	Times             job.Times
	Attempt           uint32
	SLUID             uint64
	Held              job.Hold
	Request           *job.Request
	Deps              string // dependencies as printed by squeue %E
	Alloc             *job.Allocation
	Steps             []job.Step
	Requested, Used   Resources
	SchedNodes        string
	End               *job.Result
	Preemptable       job.Time  // when a started job becomes preemptable; 0 for never; needs JobRequest
	Preempted         job.Time  // when the job was selected for preemption; 0 if it was not
	Ranks             []JobRank // one for each partition in Partition
}

// JobRank is a job's priority tier and priority in one partition.
type JobRank struct{ Tier, Priority uint32 }

// JobArray describes how a JobRecord relates to a job array.
type JobArray struct {
	JobID   job.ID // 0 if the job is not part of an array
	Task    uint32 // index of a started task; meaningless if Pending is set
	Pending string // indexes of the tasks not yet started, without the throttle
	Limit   uint32
	Bounds  *job.ArrayBounds // set for a started task if JobRequest is selected
	Length  int              // bytes of Pending to display; 0 means 64, negative means all
}

// JobHet describes how a JobRecord relates to a heterogeneous job.
type JobHet struct {
	Leader job.ID // 0 if the job is not heterogeneous
	Offset uint32
	IDs    []job.ID
}

// JobOwner is the user and group that a job runs as.
type JobOwner struct {
	User, Group string
	UID, GID    uint32
}

// JobCount holds the size of a job's allocation or, before it starts, its minimum size.
type JobCount struct {
	Nodes, MaxNodes, CPUs, Tasks uint32
}

// JobMemory is a memory limit with all defaults applied.
type JobMemory struct {
	Per job.MemoryUnit
	MB  uint64
}

// Resources is a set of trackable resources (TRES). Memory is in units of 2^20 bytes.
type Resources struct {
	CPUs, Nodes       uint32
	MemoryMB, Billing uint64
	Gres              []gres.Item
	Licenses          []job.License
	Joules            uint64 // energy consumed by the job's nodes
}

// Code implements wire.Message.
func (r *JobRecord) Code(w *wire.Coder) {
	wire.Uint(w, 1, &r.ID)
	wire.Struct(w, 2, &r.Array)
	wire.Struct(w, 3, &r.Het)
	wire.Uint(w, 4, &r.State)
	wire.Uint(w, 5, &r.Flags)
	w.String(6, &r.Name)
	wire.Struct(w, 7, &r.Owner)
	w.String(8, &r.Partition)
	w.String(9, &r.Account)
	w.String(10, &r.QOS)
	w.String(11, &r.Reservation)
	wire.Uint(w, 12, &r.Reason)
	w.String(13, &r.Detail)
	w.String(14, &r.Nodes)
	w.String(15, &r.BatchHost)
	wire.Struct(w, 16, &r.Count)
	wire.Struct(w, 17, &r.Memory)
	wire.Uint(w, 18, &r.Priority)
	wire.Struct(w, 19, &r.Times)
	wire.Uint(w, 20, &r.Attempt)
	w.Uint64(21, &r.SLUID)
	wire.Uint(w, 22, &r.Held)
	wire.Pointer(w, 23, &r.Request)
	w.String(24, &r.Deps)
	wire.Pointer(w, 25, &r.Alloc)
	wire.Slice(w, 26, &r.Steps)
	wire.Struct(w, 27, &r.Requested)
	wire.Struct(w, 28, &r.Used)
	w.String(29, &r.SchedNodes)
	wire.Pointer(w, 30, &r.End)
	wire.Uint(w, 31, &r.LastPendingReason)
	wire.Int(w, 32, &r.Preemptable)
	wire.Int(w, 33, &r.Preempted)
	wire.Slice(w, 34, &r.Ranks)
}

// Code implements wire.Message.
func (k *JobRank) Code(w *wire.Coder) {
	wire.Uint(w, 1, &k.Tier)
	wire.Uint(w, 2, &k.Priority)
}

// Code implements wire.Message.
func (a *JobArray) Code(w *wire.Coder) {
	wire.Uint(w, 1, &a.JobID)
	wire.Uint(w, 2, &a.Task)
	w.String(3, &a.Pending)
	wire.Uint(w, 4, &a.Limit)
	wire.Int(w, 5, &a.Length)
	wire.Pointer(w, 6, &a.Bounds)
}

// Code implements wire.Message.
func (h *JobHet) Code(w *wire.Coder) {
	wire.Uint(w, 1, &h.Leader)
	wire.Uint(w, 2, &h.Offset)
	wire.Ints(w, 3, &h.IDs)
}

// Code implements wire.Message.
func (o *JobOwner) Code(w *wire.Coder) {
	w.String(1, &o.User)
	w.String(2, &o.Group)
	wire.Uint(w, 3, &o.UID)
	wire.Uint(w, 4, &o.GID)
}

// Code implements wire.Message.
func (c *JobCount) Code(w *wire.Coder) {
	wire.Uint(w, 1, &c.Nodes)
	wire.Uint(w, 2, &c.MaxNodes)
	wire.Uint(w, 3, &c.CPUs)
	wire.Uint(w, 4, &c.Tasks)
}

// Code implements wire.Message.
func (m *JobMemory) Code(w *wire.Coder) {
	wire.Uint(w, 1, &m.Per)
	w.Uint64(2, &m.MB)
}

// Code implements wire.Message.
func (r *Resources) Code(w *wire.Coder) {
	wire.Uint(w, 1, &r.CPUs)
	wire.Uint(w, 2, &r.Nodes)
	w.Uint64(3, &r.MemoryMB)
	w.Uint64(4, &r.Billing)
	wire.Slice(w, 5, &r.Gres)
	wire.Slice(w, 6, &r.Licenses)
	w.Uint64(7, &r.Joules)
}
