package api

import (
	"cmp"

	"muster/internal/taskset"
	"muster/job"
)

// JobRecord is the read-only view of a job. The base fields are always set; the others only if the
// query's JobFields select them.
type JobRecord struct {
	ID                job.ID            `wire:"1"`
	Array             JobArray          `wire:"2"`
	Het               JobHet            `wire:"3"`
	State             job.State         `wire:"4"`
	Flags             job.Flag          `wire:"5"`
	Imported          bool              `wire:"255"` // it ran under Slurm
	PowersUp          bool              `wire:"230"` // it waits for nodes to power up
	Name              string            `wire:"6"`
	Owner             JobOwner          `wire:"7"`
	Partition         string            `wire:"8"` // may be a comma-separated list while the job is pending
	Account           string            `wire:"9"`
	QOS               string            `wire:"10"`
	Reservation       string            `wire:"11"`
	Reason            job.Reason        `wire:"12"`
	LastPendingReason job.Reason        `wire:"31"` // last pending reason before the start, ignoring Priority and Resources
	Detail            string            `wire:"13"` // if set, shown instead of the name of Reason
	Nodes             string            `wire:"14"` // hostlist of the current or past allocation
	BatchHost         string            `wire:"15"`
	Count             JobCount          `wire:"16"`
	Memory            job.Memory        `wire:"17"`
	GPUDefaults       job.GPUDefaults   `wire:"105"` // the defaults that apply to the job
	Priority          uint32            `wire:"18"`
	Times             job.Times         `wire:"19"`
	Attempt           uint32            `wire:"20"`
	SLUID             uint64            `wire:"21"`
	ResizedSLUID      uint64            `wire:"100"` // see job.Job
	Held              job.Hold          `wire:"22"`
	Request           *job.Request      `wire:"23"`
	Deps              string            `wire:"24"` // dependencies as printed by squeue %E
	Alloc             *job.Allocation   `wire:"25"`
	Steps             []job.Step        `wire:"26"`
	WaitingSteps      []job.WaitingStep `wire:"350,since=2"`
	Requested         job.Resources     `wire:"27"`
	Used              job.Resources     `wire:"28"`
	SchedNodes        string            `wire:"29"`
	End               *job.Result       `wire:"30"`
	Preemptable       job.Time          `wire:"32"`  // when a started job becomes preemptable; 0 for never; needs JobRequest
	Preempted         job.Time          `wire:"33"`  // when the job was selected for preemption; 0 if it was not
	Ranks             []JobRank         `wire:"34"`  // one for each partition in Partition
	Preemption        *job.Preemption   `wire:"75"`  // the most recent one, in this or an earlier attempt; may be nil
	Faults            string            `wire:"42"`  // see job.Job.FaultSummary
	Recovery          *JobRecovery      `wire:"113"` // nil without --on-node-fail, --on-straggler or --max-restarts
	HasETTR           bool              `wire:"140"` // the job has incidents or recovery options
	ImagePins         []job.ImagePin    `wire:"152"` // with JobRequest
	Standing          *job.Standing     `wire:"35"`  // nil unless the job runs and guarantees concern it
	Endpoint          *JobEndpoint      `wire:"275"` // with JobRequest; nil unless the job serves HTTP
	Period            *job.Period       `wire:"36"`
	Shape             *JobShape         `wire:"37"`
	// Place orders pending jobs of equal priority, the lowest first, by their users' turns and then by shortness. It is 0
	// where neither applies.
	Place uint64 `wire:"38"`
}

// JobShape is what a job's environment says about its allocation. It does not grow with the number of equal nodes.
type JobShape struct {
	Workers    []NodeRun    `wire:"1"` // in rank order
	Spares     string       `wire:"2"` // hostlist
	Task       job.TaskSize `wire:"4"`
	WholeNodes bool         `wire:"5"` // the job has its nodes exclusively
}

// NodeRun describes consecutive nodes of a job that have the same CPUs and tasks.
type NodeRun struct {
	Nodes string `wire:"1"` // hostlist
	CPUs  uint32 `wire:"2"` // on each node; see job.Allocation.UsableCPUs
	Tasks uint32 `wire:"3"` // on each node; see job.Allocation.Slots
}

// RecordSLUID returns the SLUID of the job's accounting record, which changes with each resize.
func (r *JobRecord) RecordSLUID() uint64 { return cmp.Or(r.ResizedSLUID, r.SLUID) }

// JobRank is a job's priority tier and priority in one partition.
type JobRank struct {
	Tier     uint32 `wire:"1"`
	Priority uint32 `wire:"2"`
}

// JobArray describes how a JobRecord relates to a job array.
type JobArray struct {
	JobID   job.ID           `wire:"1"` // 0 if the job is not part of an array
	Task    uint32           `wire:"2"` // index of a started task; meaningless if Pending is set
	Pending string           `wire:"3"` // indexes of the tasks not yet started, without the throttle
	Limit   uint32           `wire:"4"`
	Bounds  *job.ArrayBounds `wire:"6"` // set for a started task if JobRequest is selected
	Length  int              `wire:"5"` // bytes of Pending to display; 0 means 64, negative means all
	// AllPending holds the tasks not yet started if Pending lists only the first of them.
	AllPending *taskset.Set `wire:"7"`
}

// JobHet describes how a JobRecord relates to a heterogeneous job.
type JobHet struct {
	Leader job.ID   `wire:"1"` // 0 if the job is not heterogeneous
	Offset uint32   `wire:"2"`
	IDs    []job.ID `wire:"3"`
}

// JobOwner is the user and group that a job runs as.
type JobOwner struct {
	User  string `wire:"1"`
	Group string `wire:"2"`
	UID   uint32 `wire:"3"`
	GID   uint32 `wire:"4"`
}

// JobCount holds the size of a job's allocation or, before it starts, its minimum size.
type JobCount struct {
	Nodes    uint32 `wire:"1"`
	MaxNodes uint32 `wire:"2"`
	CPUs     uint32 `wire:"3"`
	Tasks    uint32 `wire:"4"`
}
