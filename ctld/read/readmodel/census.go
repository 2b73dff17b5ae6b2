package readmodel

import (
	"cmp"
	"math"
	"reflect"
	"slices"
	"strings"

	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// Shared returns the controller's aggregate of type T, and calls build if it is out of date. On a large cluster it may
// be a few seconds older than snap. build must not call Shared, and callers must not modify the result.
func Shared[T any](core service.Core, snap *state.Snapshot, build func() T) T {
	value, _ := core.Aggregates().Get(snap, reflect.TypeFor[T](), func() (any, error) { return build(), nil }) // cannot fail
	return value.(T)
}

// SharedGPUCounts is like CountGPUs, but on a large cluster the result may be a few seconds older than snap.
func SharedGPUCounts(core service.Core, snap *state.Snapshot) GPUCounts {
	return Shared(core, snap, func() GPUCounts { return CountGPUs(snap, core) })
}

// JobCensus holds the sums over the unfinished jobs for the metrics and the web UI. It is immutable.
type JobCensus struct {
	Groups     map[JobGroupKey]*JobGroup
	Owners     map[uint32]*OwnerJobs // by UID
	Recovering []job.ID              // interrupted jobs that have neither resumed nor ended
	Spares     int                   // nodes that jobs hold as their own spares
}

// JobGroupKey identifies jobs that are counted together. private_data hides either all of them or none.
type JobGroupKey struct {
	UID          uint32
	Account      string
	Partitions   string // comma-separated; only its own for a job that has started
	State        job.State
	IsCompleting bool
	Reason       job.Reason // of pending jobs
}

// JobGroup holds the sums of one group. All fields but Jobs refer to pending jobs.
type JobGroup struct {
	Jobs           uint64 // each array task counts
	GPUs           uint64
	OldestSubmit   job.Time
	OldestEligible job.Time // of the jobs that are not held; 0 if none is eligible
}

// MaxOwnerJobs is the length of the lists in OwnerJobs.
const MaxOwnerJobs = 6

// OwnerJobs counts a user's jobs, and lists some of each kind. Suspended jobs count as running.
type OwnerJobs struct {
	Running, Pending uint64
	RunningIDs       []job.ID // highest first
	PendingIDs       []job.ID // lowest first
}

// CountJobs returns the census of snap. With a long queue, it may be a few seconds older.
func CountJobs(core service.Core, snap *state.Snapshot) *JobCensus {
	return Shared(core, snap, func() *JobCensus {
		c := &JobCensus{Groups: map[JobGroupKey]*JobGroup{}, Owners: map[uint32]*OwnerJobs{}}
		records := NewJobs(core, snap, 0)
		for j := range snap.Jobs() {
			if j.HasOpenIncident() {
				c.Recovering = append(c.Recovering, j.ID)
			}
			switch {
			case j.State == job.Pending:
				c.addPending(j, records.Reason(j))
			case j.State.IsActive():
				c.addActive(j)
			case j.Flags&job.Completing != 0:
				c.groupOf(j, job.ReasonNone).Jobs++
			}
		}
		return c
	})
}

func (c *JobCensus) addPending(j *job.Job, reason job.Reason) {
	tasks := uint64(j.TaskCount())
	request := j.Request.WithSpares()
	group := c.groupOf(j, reason)
	group.Jobs += tasks
	group.GPUs += tasks * request.CountAcceleratorsOn(request.Size.LeastNodes())
	group.OldestSubmit = min(group.OldestSubmit, j.Times.Submit)
	if eligible := j.Times.Eligible; eligible != 0 && !j.Hold.IsHeld() {
		group.OldestEligible = min(cmp.Or(group.OldestEligible, eligible), eligible)
	}
	owner := c.ownerOf(j)
	owner.Pending += tasks
	if len(owner.PendingIDs) < MaxOwnerJobs {
		owner.PendingIDs = append(owner.PendingIDs, j.ID)
	}
}

func (c *JobCensus) addActive(j *job.Job) {
	c.groupOf(j, job.ReasonNone).Jobs++
	owner := c.ownerOf(j)
	owner.Running++
	owner.RunningIDs = slices.Insert(owner.RunningIDs[:min(len(owner.RunningIDs), MaxOwnerJobs-1)], 0, j.ID)
	for _, s := range j.Alloc.Spares() {
		if s.IsRetained() {
			c.Spares++
		}
	}
}

func (c *JobCensus) groupOf(j *job.Job, reason job.Reason) *JobGroup {
	key := JobGroupKey{UID: j.Owner.UID, Account: j.Account, State: j.State, IsCompleting: j.Flags&job.Completing != 0, Reason: reason}
	if j.State != job.Pending && j.Alloc != nil {
		key.Partitions = j.Alloc.Partition
	} else {
		key.Partitions = strings.Join(j.Request.Partitions, ",")
	}
	group := c.Groups[key]
	if group == nil {
		group = &JobGroup{OldestSubmit: math.MaxInt64}
		c.Groups[key] = group
	}
	return group
}

func (c *JobCensus) ownerOf(j *job.Job) *OwnerJobs {
	owner := c.Owners[j.Owner.UID]
	if owner == nil {
		owner = &OwnerJobs{}
		c.Owners[j.Owner.UID] = owner
	}
	return owner
}
