package sched

import (
	"math"

	"muster/job"
	"muster/sched/fit"
	"muster/sched/queue"
	"muster/sched/view"
)

// candidate is a queue entry under evaluation: a job, the tasks of an array, or all components of
// a heterogeneous job, in one partition.
type candidate struct {
	entry   *queue.Entry
	pending *view.PendingJob

	// These have one element per component; an ordinary job is its only component.
	components []view.PendingJob
	classes    []*classPartition
	queries    []*fit.Query // set by checkEligibility

	task  uint32 // next array index to schedule, or job.NoTask
	tasks int    // how many more tasks the throttle and the array's size allow

	promise  *promiseState // nil if the view has no promise for the job
	progress *jobProgress  // nil if the job has only this entry

	claim       claim // of its next task; set before it preempts or gets a reservation
	hasEviction bool  // cycle.evict has made room for it
	lacksQuota  bool  // only a limit or its guarantee keeps it from starting

	reserved  []*booking // the backfill reservation of its first pending task, by component
	stuck     int        // the component that did not fit now
	limitFull bool       // reservations ahead exhaust one of its limits

	plannedTasks int  // for which backfill has reserved resources
	tentative    bool // it is beyond the reservation depth
}

// newCandidate prepares an entry for evaluation. Unless the job has more entries, the result is
// valid only until the next call: a long queue cannot afford allocations for every job.
func (c *cycle) newCandidate(e *queue.Entry) *candidate {
	j := &c.spare
	if e.Repeated {
		j = &candidate{}
	}
	c.initCandidate(j, e)
	if e.Repeated {
		j.progress = c.progressOf(j)
	}
	if j.pending.Summary.InArray {
		j.task = firstTask(j.pending.Job, j.progress)
	}
	j.promise = c.promises.reach(j.pending, e.Index)
	return j
}

func (c *cycle) initCandidate(j *candidate, e *queue.Entry) {
	p := &c.view.Pending[e.Index]
	*j = candidate{entry: e, pending: p, components: p.Components, classes: j.classes[:0], queries: j.queries[:0], task: job.NoTask, tasks: 1}
	if p.Components == nil {
		j.components = c.view.Pending[e.Index : e.Index+1]
		j.classes = append(j.classes, c.classIn(p, e.Partition))
		return
	}
	for i := range p.Components {
		j.classes = append(j.classes, &c.classOf(&p.Components[i]).first)
	}
}

func (j *candidate) id() job.ID { return j.pending.Summary.ID }

func (j *candidate) isHeterogeneous() bool { return j.pending.Components != nil }

// isArray reports whether the record stands for several tasks. A requeued task has its own record.
func (j *candidate) isArray() bool { return j.pending.Summary.InArray && j.pending.Job.IsArrayMeta() }

func (j *candidate) hasSeveralPartitions() bool {
	return j.progress != nil && j.progress.partitions > 1
}

// hasLaterTasks reports whether a later entry stands for the rest of the job's array.
func (j *candidate) hasLaterTasks() bool { return j.entry.Tasks > 0 }

func (j *candidate) hasStartedElsewhere() bool { return j.progress != nil && j.progress.started }

// firstTask returns the lowest index of an array record that has not started in this cycle.
func firstTask(j *job.Job, progress *jobProgress) uint32 {
	if !j.IsArrayMeta() {
		return j.Array.Task
	}
	if progress.tasksDone() > 0 {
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
func (j *candidate) advance() bool {
	j.tasks--
	if !j.isArray() {
		return false
	}
	j.task = nextTask(j.pending.Job, j.task)
	return j.task != job.NoTask
}

// arrayThrottles counts the tasks that a cycle starts or reserves resources for, for arrays with a
// throttle (--array=1-9%2). Requeued tasks have records of their own, which share the throttle.
type arrayThrottles struct {
	byArray, byRecord map[job.ID]int
}

func (t *arrayThrottles) add(p *view.PendingJob, tasks int) {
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
func (t *arrayThrottles) ahead(p *view.PendingJob) int {
	return t.byArray[p.Job.Array.JobID] - t.byRecord[p.Job.ID]
}

// allowance returns how many of a record's tasks may start or get a reservation in this cycle.
func (t *arrayThrottles) allowance(p *view.PendingJob) int {
	if p.Summary.Throttle == 0 {
		return math.MaxInt32
	}
	return max(0, int(p.Summary.Throttle)-int(p.ActiveTasks)-t.ahead(p))
}

func (t *arrayThrottles) reason(p *view.PendingJob) job.PendingReason {
	state := "are running"
	if t.ahead(p) > 0 {
		state = "are running or ahead of it"
	}
	limit := p.Summary.Throttle
	return job.ReasonJobArrayTaskLimit.Withf("%d tasks %s, and at most %d may run at once", max(p.ActiveTasks, limit), state, limit)
}
