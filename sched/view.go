package sched

import (
	"muster/accounting"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/limits"
)

// View is the cluster as the planner sees it. A plan does not change it, and is a pure
// function of the view, the time and the budget.
type View struct {
	Policy *partition.Policy
	Nodes  []Node // the preferred ones first: by weight, then by the cluster file
	// Versions has a number for each 64 of Nodes. It differs between views with the same list of nodes in which
	// one of these has another Host or Version. nil: not known.
	Versions         []uint64
	Partitions       []Partition
	Reservations     []*partition.Reservation
	Topologies       []*partition.Topology // topologies referenced by a partition
	Licenses         []partition.License
	LicenseAllocs    []LicenseAlloc
	PreemptSuspended int                  // number of jobs suspended by preemption
	Pending          []PendingJob         // by descending priority, then ascending id
	Promises         []Promise            // planned starts to be kept, at most one of each job
	Limits           *limits.Accounts     // nil: none
	Registry         *accounting.Registry // who may preempt whom, and the tree of accounts; nil: nobody by QOS
}

// Node is a compute node and its current allocations.
type Node struct {
	Place  int // in the cluster file
	Host   *placement.Host
	Busy   *bitset.Set // core numbers held
	Held   []*bitset.Set
	Allocs []NodeAlloc // one for each job; by ascending Until, those without end first
	// Version differs between views in which the same Host has other holds. 0: not known.
	Version uint64
}

// NodeAlloc is a job's allocation on one node. Until is the time at which the job reaches its
// time limit, or 0 if it has no limit.
type NodeAlloc struct {
	Job              job.ID
	Subject          uint32     // the number of its limits.Subject; 0: not known
	Of               *job.Job   // the job's record
	Share            *job.Share // this node's entry in the job's record
	Partition        string
	Until            job.Time
	Resources        placement.Resources
	PreemptSuspended bool // it is suspended for another job, which may have its cores
	Apart            bool // it has its leaves of the network for itself
}

// LicenseAlloc lists the licenses allocated to a job.
type LicenseAlloc struct {
	Job      job.ID
	Until    job.Time
	Licenses []job.License
	// Reservation is the name of the reservation in which the job runs, if any.
	Reservation string
}

// Partition is a partition with its nodes as places in View.Nodes, ascending.
type Partition struct {
	*partition.Partition
	Nodes []int
}

// PendingJob is one pending record: a job, the unstarted rest of an array, or the
// leader of a heterogeneous job with all its components.
type PendingJob struct {
	Job        *job.Job
	Class      *Class
	Active     uint32   // tasks of the array that run, for its throttle
	Number     uint32   // of the class, here so that the class need not be looked at; 0: not known
	Parts      []Part   // components of a heterogeneous job, the leader first; else nil
	Info       *JobInfo // cached values derived from the job record; nil if not computed
	JobSummary          // of Known
}

// Part is one component of a heterogeneous job.
type Part struct {
	Job   *job.Job
	Class *Class
}
