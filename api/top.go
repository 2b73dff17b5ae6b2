package api

import (
	"cmp"
	"slices"

	"muster/job"
)

// GPULoad sums up the latest readings of a set of GPUs. MemoryTotalMB, Watts and MaxCelsius are 0
// if they were not measured.
type GPULoad struct {
	Measured       uint32 `wire:"1"` // GPUs with a utilization reading
	Busy           uint32 `wire:"2"` // measured GPUs with a utilization above 0
	Idle           uint32 `wire:"3"` // allocated GPUs that have been unused for job.GPUIdleTime
	UtilizationSum uint64 `wire:"4"` // percent, summed over the measured GPUs
	MemoryUsedMB   uint64 `wire:"5"`
	MemoryTotalMB  uint64 `wire:"6"`
	Watts          uint64 `wire:"7"`
	MaxCelsius     uint32 `wire:"8"`

	Activity job.GPUActivity `wire:"225"`
}

// Add adds the GPUs of other to l.
func (l *GPULoad) Add(other *GPULoad) {
	l.Measured += other.Measured
	l.Busy += other.Busy
	l.Idle += other.Idle
	l.UtilizationSum += other.UtilizationSum
	l.MemoryUsedMB += other.MemoryUsedMB
	l.MemoryTotalMB += other.MemoryTotalMB
	l.Watts += other.Watts
	l.MaxCelsius = max(l.MaxCelsius, other.MaxCelsius)
	l.Activity.Add(&other.Activity)
}

// JobLoad is the current usage of a running attempt, on one node or summed over several. It
// includes the attempt's steps.
type JobLoad struct {
	Job     job.ID `wire:"1"`
	Attempt uint32 `wire:"2"`
	// CPUHundredths is the number of CPUs in use since the previous sample, in hundredths.
	CPUHundredths uint64  `wire:"3"`
	RSSKB         uint64  `wire:"4"`
	GPUs          GPULoad `wire:"5"` // GPUs that the job has to itself

	// Totals since the attempt started.
	CPUMicroseconds uint64 `wire:"6"`
	ReadKB          uint64 `wire:"7"`
	WrittenKB       uint64 `wire:"8"`
	// GPUUsage is nil if no GPU was measured. It is set only in the load of a single node.
	GPUUsage *job.GPUUsage `wire:"175"`

	// IdleSeconds has an element for each of GPUs.Idle, unless the node runs an older release.
	IdleSeconds job.IdleTimes `wire:"340,since=2"`

	Pace Pace `wire:"130"` // set only in the load of a single node
	// FailedAt is the time of the last of NodeActivity.Failures, or 0. It is set only in the load of a single node.
	FailedAt job.Time `wire:"9"`
}

// Pace holds the measurements by which the nodes of a job are compared to find stragglers.
type Pace struct {
	GPUModel string `wire:"1"` // of the job's unshared GPUs; "" if it has none, "mixed" if they differ
	// ClockMHz is the lowest SM clock among these GPUs that are busy. It is 0 if none is busy or their
	// models differ.
	ClockMHz uint32 `wire:"2"`
	// Steps and StepMicroseconds are the number and the sum of the STEP_SECONDS values that the job has
	// reported on the node since noded started.
	Steps            uint64 `wire:"3"`
	StepMicroseconds uint64 `wire:"4"`
}

// Add adds the usage of other to l.
func (l *JobLoad) Add(other *JobLoad) {
	l.CPUHundredths += other.CPUHundredths
	l.RSSKB += other.RSSKB
	l.GPUs.Add(&other.GPUs)
	l.IdleSeconds = append(l.IdleSeconds, other.IdleSeconds...)
	l.CPUMicroseconds += other.CPUMicroseconds
	l.ReadKB += other.ReadKB
	l.WrittenKB += other.WrittenKB
}

// NodeLoad is the current usage of a node and its jobs. Nodes send it with each heartbeat.
type NodeLoad struct {
	GPUs GPULoad   `wire:"1"` // all physical GPUs of the node
	Jobs []JobLoad `wire:"2"` // sorted by job ID; at most MaxLoadJobs
}

// Find returns the load of an attempt, or nil if the node has not reported it.
func (l *NodeLoad) Find(id job.ID, attempt uint32) *JobLoad {
	at, found := slices.BinarySearchFunc(l.Jobs, id, func(load JobLoad, id job.ID) int { return cmp.Compare(load.Job, id) })
	if !found || l.Jobs[at].Attempt != attempt {
		return nil
	}
	return &l.Jobs[at]
}

// MaxLoadJobs bounds the jobs in a NodeLoad.
const MaxLoadJobs = 1024

// GPUReading is the latest sample of one physical GPU. A nil field was not measured.
type GPUReading struct {
	Node  string   `wire:"1"`
	Name  string   `wire:"2"` // such as "gpu3"
	Model string   `wire:"3"`
	Error string   `wire:"4"` // why the GPU has no readings
	Jobs  []job.ID `wire:"5"` // several if the GPU is divided into shards or MIG slices
	// UnusedSeconds is how long the job that has the GPU to itself has not used it.
	UnusedSeconds uint64  `wire:"6"`
	Utilization   *uint32 `wire:"7"` // percent
	MemoryUsedMB  *uint32 `wire:"8"`
	MemoryTotalMB *uint32 `wire:"9"`
	Celsius       *uint32 `wire:"10"`
	Watts         *uint32 `wire:"11"`

	Activity job.GPUActivity `wire:"225"`

	// GRES and Indexes identify the devices that the GPU provides: one, or several MIG slices.
	GRES    string   `wire:"12"`
	Indexes []uint32 `wire:"13"`
	// Obstacle is set by the controller. Cause describes it, unless there is no more to say or that is private.
	Obstacle GPUObstacle `wire:"14"`
	Cause    string      `wire:"15"`
}

// GPUObstacle is what keeps new jobs off a GPU, apart from the jobs that hold it. It is 0 if nothing does.
type GPUObstacle uint8

// Obstacles. Of several, the highest counts.
const (
	GPUReserved     GPUObstacle = iota + 1 // for a reservation, a spare pool, or a pending job's planned start
	GPUUsedOutside                         // by processes that belong to no job
	GPUOutOfService                        // faulty, or on a node that accepts no new jobs
)

// String returns the obstacle's name in /api/v1, or "" for 0.
func (o GPUObstacle) String() string {
	return map[GPUObstacle]string{GPUReserved: "reserved", GPUUsedOutside: "used_outside", GPUOutOfService: "out_of_service"}[o]
}

// GPUCount divides the GPUs of one type by their use. The counts are in units of gres.WholeDevice, because a shard is a
// fraction of a GPU. A MIG slice counts as a GPU. What a job holds is allocated, whatever its obstacle.
type GPUCount struct {
	GRES         string `wire:"1"` // such as gpu or npu
	Type         string `wire:"2"` // "" if they have none
	Free         uint64 `wire:"3"`
	Allocated    uint64 `wire:"4"`
	Reserved     uint64 `wire:"5"`
	UsedOutside  uint64 `wire:"6"`
	OutOfService uint64 `wire:"7"`
}

// Unavailable returns the part that is neither free nor allocated.
func (c *GPUCount) Unavailable() uint64 { return c.Reserved + c.UsedOutside + c.OutOfService }

// Total returns the sum of all parts.
func (c *GPUCount) Total() uint64 { return c.Free + c.Allocated + c.Unavailable() }

// AddGPUCounts adds more to counts, which it keeps sorted by GRES and type, and returns the result.
func AddGPUCounts(counts []GPUCount, more ...GPUCount) []GPUCount {
	for _, c := range more {
		at, found := slices.BinarySearchFunc(counts, c, func(a, b GPUCount) int {
			return cmp.Or(cmp.Compare(a.GRES, b.GRES), cmp.Compare(a.Type, b.Type))
		})
		if !found {
			counts = slices.Insert(counts, at, c)
			continue
		}
		sum := &counts[at]
		sum.Free += c.Free
		sum.Allocated += c.Allocated
		sum.Reserved += c.Reserved
		sum.UsedOutside += c.UsedOutside
		sum.OutOfService += c.OutOfService
	}
	return counts
}

// OutsideUse is a GPU that takes no new jobs, because processes outside any job use it.
type OutsideUse struct {
	Node string `wire:"1"`
	GPU  string `wire:"2"` // such as "gpu3"
	// By is printable text, such as `process 812 ("python") of alice`. It is "" if that is private.
	By string `wire:"3"`
}

// GPUReadings is a node's response to a request for its GPU readings.
type GPUReadings struct {
	GPUs []GPUReading `wire:"1"`
}

// GPUTotals compares the allocation of a set of GPUs with their use. Total and Allocated count
// GRES devices, including MIG slices; the loads count physical GPUs.
type GPUTotals struct {
	Total         uint64  `wire:"1"`
	Allocated     uint64  `wire:"2"`
	Load          GPULoad `wire:"3"` // all GPUs
	AllocatedLoad GPULoad `wire:"4"` // GPUs that a job has to itself
}

// Add adds the GPUs of other to t.
func (t *GPUTotals) Add(other *GPUTotals) {
	t.Total += other.Total
	t.Allocated += other.Allocated
	t.Load.Add(&other.Load)
	t.AllocatedLoad.Add(&other.AllocatedLoad)
}

// MaxReadingNodes bounds the nodes that one TopQuery asks for their GPU readings.
const MaxReadingNodes = 256

// TopQuery selects running jobs and their nodes. Without Users and Jobs, it selects nodes without
// jobs as well. An empty list matches everything.
type TopQuery struct {
	Nodes []string `wire:"1"`
	Users []string `wire:"2"` // names or numeric UIDs
	Jobs  []JobRef `wire:"3"`
	// MaxReadingNodes requests TopReply.GPUs, provided that at most this many of the selected
	// nodes have GPUs. It is capped at the constant of the same name.
	MaxReadingNodes uint32 `wire:"4"`
}

// TopReply is the response to a TopQuery. Its chunks must be decoded into a single value.
type TopReply struct {
	Now      job.Time     `wire:"1"`
	Cluster  string       `wire:"2"`
	Nodes    []TopNode    `wire:"3"`
	Jobs     []TopJob     `wire:"4"`
	GPUs     []GPUReading `wire:"5"`
	GPUNodes uint32       `wire:"6"` // selected nodes that have GPUs
	// NodesHidden is set if PrivateData hides nodes from the caller. Nodes is then empty.
	NodesHidden bool     `wire:"7"`
	Unreachable []string `wire:"8"` // nodes that did not return their GPU readings
}

// TopNode is the current use of a node.
type TopNode struct {
	Name string `wire:"1"`
	// Reporting is false if the node has sent no recent heartbeat. Only its allocation is then known.
	Reporting     bool      `wire:"2"`
	Jobs          uint32    `wire:"3"`
	CPUs          uint32    `wire:"4"`
	AllocatedCPUs uint32    `wire:"5"`
	CPUHundredths uint64    `wire:"6"` // CPUs in use by jobs
	MemoryMB      uint64    `wire:"7"`
	RSSKB         uint64    `wire:"8"` // memory in use by jobs
	GPUs          GPUTotals `wire:"9"`
	Off           bool      `wire:"230"` // powering down, powered down or powering up

	GPUTypes    []GPUCount   `wire:"10"`
	OutsideUses []OutsideUse `wire:"11"`
}

// TopJob is the current use of a running job, summed over its nodes.
type TopJob struct {
	ID             string  `wire:"1"` // as squeue prints it, such as "12_3"
	Name           string  `wire:"2"`
	User           string  `wire:"3"`
	Nodes          uint32  `wire:"4"`
	ReportingNodes uint32  `wire:"5"` // nodes that Load covers
	CPUs           uint32  `wire:"6"`
	MemoryMB       uint64  `wire:"7"`
	GPUs           uint64  `wire:"8"`
	Load           JobLoad `wire:"9"`
}
