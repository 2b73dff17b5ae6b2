package cycle

import (
	"math"

	"muster/job"
	"muster/sched/fit"
	"muster/sched/queue"
	"muster/sched/view"
)

// Candidate is a queue entry under evaluation: a job, the tasks of an array, or all components of
// a heterogeneous job, in one partition.
type Candidate struct {
	Entry   *queue.Entry
	Pending *view.PendingJob

	// These have one element per component; an ordinary job is its only component.
	Components []view.PendingJob
	Classes    []*ClassPartition
	Queries    []*fit.Query // set by CheckEligibility

	Task  uint32 // next array index to schedule, or job.NoTask
	Tasks int    // how many more tasks the throttle and the array's size allow

	Promise  *PromiseState // nil if the view has no promise for the job
	Progress *JobProgress  // nil if the job has only this entry

	Claim       Claim // of its next task; set before it preempts or gets a reservation
	HasEviction bool  // preemption has made room for it
	LacksQuota  bool  // only a limit or its guarantee keeps it from starting

	Reserved  []*Booking // the backfill reservation of its first pending task, by component
	Stuck     int        // the component that did not fit now
	LimitFull bool       // reservations ahead exhaust one of its limits

	PlannedTasks int  // for which backfill has reserved resources
	Tentative    bool // it is beyond the reservation depth
}

// NewCandidate prepares an entry for evaluation. Unless the job has more entries, the result is
// valid only until the next call: a long queue cannot afford allocations for every job.
func (c *State) NewCandidate(e *queue.Entry) *Candidate {
	j := &c.spare
	if e.Repeated {
		j = &Candidate{}
	}
	c.InitCandidate(j, e)
	if e.Repeated {
		j.Progress = c.progressOf(j)
	}
	if j.Pending.Summary.InArray {
		j.Task = FirstTask(j.Pending.Job, j.Progress)
	}
	j.Promise = c.Promises.reach(j.Pending, e.Index)
	return j
}

// InitCandidate sets j to the job of an entry, without its promise, progress or queries.
func (c *State) InitCandidate(j *Candidate, e *queue.Entry) {
	p := &c.View.Pending[e.Index]
	*j = Candidate{Entry: e, Pending: p, Components: p.Components, Classes: j.Classes[:0], Queries: j.Queries[:0], Task: job.NoTask, Tasks: 1}
	if p.Components == nil {
		j.Components = c.View.Pending[e.Index : e.Index+1]
		j.Classes = append(j.Classes, c.classIn(p, e.Partition))
		return
	}
	for i := range p.Components {
		j.Classes = append(j.Classes, &c.classOf(&p.Components[i]).first)
	}
}

// ID returns the ID of the job, or of the leader of a heterogeneous job.
func (j *Candidate) ID() job.ID { return j.Pending.Summary.ID }

// Account returns the name of the job's account.
func (j *Candidate) Account() string { return j.Pending.Info.Subject.Account }

// IsHeterogeneous reports whether the job has several components.
func (j *Candidate) IsHeterogeneous() bool { return j.Pending.Components != nil }

// IsArray reports whether the record stands for several tasks. A requeued task has its own record.
func (j *Candidate) IsArray() bool { return j.Pending.Summary.InArray && j.Pending.Job.IsArrayMeta() }

// HasSeveralPartitions reports whether the job also has entries for other partitions.
func (j *Candidate) HasSeveralPartitions() bool {
	return j.Progress != nil && j.Progress.Partitions > 1
}

// HasLaterTasks reports whether a later entry stands for the rest of the job's array.
func (j *Candidate) HasLaterTasks() bool { return j.Entry.Tasks > 0 }

// HasStartedElsewhere reports whether earlier entries of the job have left nothing of it pending.
func (j *Candidate) HasStartedElsewhere() bool { return j.Progress != nil && j.Progress.Started }

// FirstTask returns the lowest index of an array record that has not started in this cycle.
func FirstTask(j *job.Job, progress *JobProgress) uint32 {
	if !j.IsArrayMeta() {
		return j.Array.Task
	}
	if progress.TasksDone() > 0 {
		return nextTask(j, progress.lastTask)
	}
	return nextTask(j, job.NoTask)
}

// nextTask returns the lowest pending index after the given one, or job.NoTask.
func nextTask(j *job.Job, after uint32) uint32 {
	from := 0
	if after != job.NoTask {
		from = int(after) + 1
	}
	if i := j.Array.Pending.Next(from); i >= 0 {
		return uint32(i)
	}
	return job.NoTask
}

// advance moves on to the next task, and reports whether there is one.
func (j *Candidate) advance() bool {
	j.Tasks--
	if !j.IsArray() {
		return false
	}
	j.Task = nextTask(j.Pending.Job, j.Task)
	return j.Task != job.NoTask
}

// Throttles counts the tasks that a cycle starts or reserves resources for, for arrays with a
// throttle (--array=1-9%2). Requeued tasks have records of their own, which share the throttle.
type Throttles struct {
	byArray, byRecord map[job.ID]int
}

// Add counts further tasks of a record. tasks may be negative.
func (t *Throttles) Add(p *view.PendingJob, tasks int) {
	if p.Summary.Throttle == 0 {
		return
	}
	if t.byArray == nil {
		t.byArray = map[job.ID]int{}
		t.byRecord = map[job.ID]int{}
	}
	t.byArray[p.Job.Array.JobID] += tasks
	t.byRecord[p.Job.ID] += tasks
}

// ahead returns the tasks of the array's other records.
func (t *Throttles) ahead(p *view.PendingJob) int {
	return t.byArray[p.Job.Array.JobID] - t.byRecord[p.Job.ID]
}

// allowance returns how many of a record's tasks may start or get a reservation in this cycle.
func (t *Throttles) allowance(p *view.PendingJob) int {
	if p.Summary.Throttle == 0 {
		return math.MaxInt32
	}
	return max(0, int(p.Summary.Throttle)-int(p.ActiveTasks)-t.ahead(p))
}

// Reason returns the pending reason of a record that its throttle holds.
func (t *Throttles) Reason(p *view.PendingJob) job.PendingReason {
	state := "are running"
	if t.ahead(p) > 0 {
		state = "are running or ahead of it"
	}
	limit := p.Summary.Throttle
	return job.ReasonJobArrayTaskLimit.Withf("%d tasks %s, and at most %d may run at once", max(p.ActiveTasks, limit), state, limit)
}

// JobProgress combines the evaluations of a job that has several entries.
type JobProgress struct {
	Partitions    int  // number of partitions that the job names
	Evaluated     int  // partitions evaluated so far
	Started       bool // nothing of the job remains pending
	WaitsFirst    bool // an entry for part of the array is the first that waits for resources in its partition
	startedTasks  int
	ReservedTasks int    // by entries that stand for part of an array
	lastTask      uint32 // the last array index that either counts

	Reasons   []job.PendingReason // from all partitions, those of best first
	Eligible  []*Candidate        // partitions in which only resources are lacking
	Best      *Candidate          // the partition with the earliest reservation; may be nil
	Withdrawn []fit.Slot          // the reservation of best, while another partition is evaluated
	BestSince int                 // number of bookings in the timetable when best got its reservation
}

// TasksDone returns how many tasks have started or have a reservation. p may be nil.
func (p *JobProgress) TasksDone() int {
	if p == nil {
		return 0
	}
	return p.startedTasks + p.ReservedTasks
}

func (c *State) progressOf(j *Candidate) *JobProgress {
	p := c.Progress[j.Entry.Index]
	if p == nil {
		p = &JobProgress{Partitions: 1 + len(c.classOf(j.Pending).others)}
		c.Progress[j.Entry.Index] = p
	}
	return p
}

// CandidateFor returns a candidate for a plain job that is not in the queue.
func (c *State) CandidateFor(p *view.PendingJob, partition int16) *Candidate {
	return &Candidate{
		Entry: &queue.Entry{Partition: partition}, Pending: p, Task: job.NoTask, Tasks: 1,
		Components: []view.PendingJob{*p}, Classes: []*ClassPartition{c.classIn(p, partition)},
	}
}

// SchedulableTasks returns how many tasks of a record its array's throttle allows to start.
func (c *State) SchedulableTasks(j *Candidate) int {
	tasks := 1
	if j.IsArray() {
		tasks = j.Pending.Job.Array.Pending.Len()
	}
	return min(tasks, c.Throttles.allowance(j.Pending))
}

// AdvanceAfterStart moves on from a task that has started, and reports whether any remains.
func (j *Candidate) AdvanceAfterStart() bool {
	started := j.Task
	more := j.advance()
	if p := j.Progress; p != nil {
		p.lastTask = started
		p.startedTasks++
		p.Started = !more
	}
	return more
}

// AdvanceAfterReservation moves on from a task that has got a reservation, and reports whether the
// entry has another. A job in several partitions gets only one reservation.
func (j *Candidate) AdvanceAfterReservation() bool {
	if j.HasSeveralPartitions() {
		return false
	}
	if j.HasLaterTasks() {
		j.Progress.lastTask = j.Task
		j.Progress.ReservedTasks++
	}
	return j.advance() && j.Tasks > 0
}
