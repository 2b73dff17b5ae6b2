package sched

import (
	"fmt"

	"muster/job"
)

// throttles counts the tasks that a plan starts or keeps room for, of arrays with a throttle (--array=1-9%2). An
// array has several waiting records once tasks were requeued, and these share it.
type throttles struct {
	ofArray, ofRecord map[job.ID]int
}

// add counts a task that starts, or for which room is kept.
func (x *throttles) add(j *job.Job) {
	if j.Array.Throttle > 0 && (j.IsArrayMeta() || x.ofRecord[j.ID] == 0) { // it may be planned in several partitions
		put(&x.ofArray, j.Array.JobID, x.ofArray[j.Array.JobID]+1)
		put(&x.ofRecord, j.ID, x.ofRecord[j.ID]+1)
	}
}

// others counts the tasks of the other records of a job's array.
func (x *throttles) others(j *job.Job) int { return x.ofArray[j.Array.JobID] - x.ofRecord[j.ID] }

// tasks is how many tasks of a record may start now, and what the others wait
// for.
func (c *cycle) tasks(w *PendingJob) (int, []PendingReason) {
	j := w.Job
	if j.Array.Throttle == 0 {
		return 1 << 30, nil
	}
	ahead := c.throttles.others(j)
	left := int(j.Array.Throttle) - int(w.Active) - ahead
	if !j.IsArrayMeta() { // a requeued task
		left = min(left, 1)
	}
	verb := "are running"
	if ahead > 0 {
		verb = "are running or ahead of it"
	}
	why := PendingReason{job.ReasonJobArrayTaskLimit, fmt.Sprintf("%d tasks %s, and at most %d may run at once", max(w.Active, j.Array.Throttle), verb, j.Array.Throttle)}
	return max(0, left), []PendingReason{why}
}
