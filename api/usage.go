package api

import (
	"muster/accounting"
	"muster/job"
	"muster/partition"
)

// UsageQuery selects the reporting period, which is widened to whole hours in the cluster's time
// zone.
type UsageQuery struct {
	From     job.Time    `wire:"1"`
	To       job.Time    `wire:"2"`
	Sizes    bool        `wire:"3"` // also break usage down by the jobs' CPU count
	Filter   UsageFilter `wire:"5"`
	Reserved bool        `wire:"4"` // include the usage and planned end of each reservation
	// RunningGPUs includes the GPU use of running jobs, which only the leader knows. It needs ReadLive.
	RunningGPUs bool `wire:"175"`
	OmitEvents  bool `wire:"176"`
	// GPUTimes requests UsageReply.GPUTimes. It needs RunningGPUs.
	GPUTimes bool `wire:"177,since=2"`
}

// UsageFilter restricts the jobs counted in UsageReply.Sizes. An empty list matches all jobs.
// Filtering by Jobs or Nodes is slower because it reads individual job records.
type UsageFilter struct {
	Jobs       []JobRef `wire:"1"` // by ID; arrays and heterogeneous jobs are allowed
	Partitions []string `wire:"2"`
	GIDs       []uint32 `wire:"3"`
	Nodes      []string `wire:"4"`
	Resource   string   `wire:"5"` // the TRES that UsageBySize.Allocated measures
}

// UsageReply holds the usage of a period. Running jobs and open events are counted up to Now.
type UsageReply struct {
	Now         job.Time           `wire:"1"`
	From        job.Time           `wire:"2"`
	To          job.Time           `wire:"3"`
	Cluster     string             `wire:"4"`
	Zone        string             `wire:"5"`
	Rows        []UsageRow         `wire:"6"` // sorted by account, user, then the other keys
	Utilization []Utilization      `wire:"7"` // one for each resource
	Events      []UsageEvent       `wire:"8"`
	Accounts    []UsageAccount     `wire:"9"` // the current account tree, parents before children
	Tariffs     []partition.Tariff `wire:"10"`
	Sizes       []UsageBySize      `wire:"12"`
	Partitioned []UsagePartition   `wire:"13"`
	IsPartial   bool               `wire:"175"` // PrivateData hides the usage of other users
	// SilentJobs counts the running jobs whose GPU use is incomplete because a node is not reporting.
	SilentJobs uint32 `wire:"176"`
	// GPUTimes divides the time of all GPUs by its use, and names the largest parties that the caller may see.
	GPUTimes []accounting.GPUTime `wire:"177,since=2"`
}

// UsagePartition identifies a user association that is specific to one partition.
type UsagePartition struct {
	Account   string `wire:"1"`
	User      string `wire:"2"`
	Partition string `wire:"3"`
}

// UsageBySize is the usage of one user's jobs with a given CPU count in one account.
type UsageBySize struct {
	Account   string `wire:"1"`
	User      string `wire:"2"`
	WCKey     string `wire:"3"`
	CPUs      uint32 `wire:"4"`
	Jobs      uint64 `wire:"5"` // jobs that ran during any part of the period
	Allocated uint64 `wire:"6"` // resource-seconds of UsageFilter.Resource
}

// UsageRow is the usage of the jobs that share an account, user, partition, QOS, WCKey, reservation, parent
// accounts and tariff.
type UsageRow struct {
	Account     string        `wire:"1"`
	User        string        `wire:"2"`
	Partition   string        `wire:"3"`
	QOS         string        `wire:"4"`
	WCKey       string        `wire:"5"`
	Reservation string        `wire:"6"`
	Allocated   []UsageAmount `wire:"7"` // resource-seconds; memory in MB-seconds
	Totals      UsageTotals   `wire:"8"`
	GPUs        UsageGPUs     `wire:"175"`
	Parents     string        `wire:"9"`  // see job.Terms
	Tariff      uint32        `wire:"10"` // index into UsageReply.Tariffs
}

// UsageGPUs holds the GPU-seconds within the period that were sampled, used and idle (see job.GPUUsage).
type UsageGPUs struct {
	Measured uint64 `wire:"1"`
	Used     uint64 `wire:"2"`
	Idle     uint64 `wire:"3"`
}

// Get returns the allocated resource-seconds of the named resource, or 0.
func (r *UsageRow) Get(resource string) uint64 {
	for i := range r.Allocated {
		if r.Allocated[i].Name == resource {
			return r.Allocated[i].Seconds
		}
	}
	return 0
}

// UsageAmount is a number of resource-seconds of one TRES.
type UsageAmount struct {
	Name    string `wire:"1"` // cpu, mem, node, billing, gres/NAME, gres/NAME:TYPE, license/NAME
	Seconds uint64 `wire:"2"`
}

// UsageTotals sums up the job attempts that ended in the period, over their whole run time:
// CPU-seconds and MB-seconds allocated and used, and seconds spent pending and running.
type UsageTotals struct {
	Jobs    uint64 `wire:"1"`
	Failed  uint64 `wire:"2"`
	Waited  uint64 `wire:"3"`
	Wall    uint64 `wire:"4"`
	CPUHeld uint64 `wire:"5"`
	CPUUsed uint64 `wire:"6"`
	MemHeld uint64 `wire:"7"`
	MemUsed uint64 `wire:"8"`
	// These split Waited by pending reason. The reason for the remainder is unknown.
	ForPriority    uint64 `wire:"9"`
	ForResources   uint64 `wire:"10"`
	ForUnavailable uint64 `wire:"11"`
	ForLimits      uint64 `wire:"12"`
	// CPUMeasured and MemMeasured are the capacity that CPUUsed and MemUsed cover; see job.Consumption.
	CPUMeasured uint64 `wire:"13"`
	MemMeasured uint64 `wire:"14"`
}

func (d *UsageTotals) fields() []*uint64 {
	return []*uint64{&d.Jobs, &d.Failed, &d.Waited, &d.Wall, &d.CPUHeld, &d.CPUUsed, &d.MemHeld, &d.MemUsed,
		&d.ForPriority, &d.ForResources, &d.ForUnavailable, &d.ForLimits, &d.CPUMeasured, &d.MemMeasured}
}

// Add adds the counters of o to d.
func (d *UsageTotals) Add(o *UsageTotals) {
	dst := d.fields()
	src := o.fields()
	for i := range dst {
		*dst[i] += *src[i]
	}
}

// Utilization splits one resource's time into the categories of sreport cluster utilization, in
// resource-seconds.
type Utilization struct {
	Resource      string `wire:"1"`
	Allocated     uint64 `wire:"2"`
	Down          uint64 `wire:"3"`
	PlannedDown   uint64 `wire:"4"`
	Idle          uint64 `wire:"5"`
	Planned       uint64 `wire:"6"`
	Reported      uint64 `wire:"7"`
	Overcommitted uint64 `wire:"8"`
	Spare         uint64 `wire:"116"` // the part of Idle and Planned that spare pools held
}

// UsageEvent is an interval during which a node was in one state or a reservation was active.
type UsageEvent struct {
	Kind      string        `wire:"1"` // UP, DOWN, DRAIN, RESERVED
	Name      string        `wire:"2"`
	Reason    string        `wire:"3"`
	By        string        `wire:"4"`
	From      job.Time      `wire:"5"`
	To        job.Time      `wire:"6"`
	Resources []UsageAmount `wire:"7"` // resource counts, not seconds
	Nodes     []string      `wire:"8"`
	// With UsageQuery.Reserved: the usage of each resource by the reservation's jobs since From.
	Allocated []UsageAmount `wire:"9"`
}

// UsageAccount is an account and its parent in the account tree.
type UsageAccount struct {
	Name   string `wire:"1"`
	Parent string `wire:"2"`
}
