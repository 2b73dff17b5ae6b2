package job

import "fmt"

// Preemption records that an attempt was terminated to free its resources for another job.
type Preemption struct {
	By      ID     `wire:"1"` // the preempting job
	At      Time   `wire:"2"` // when the grace time, if any, began
	Attempt uint32 `wire:"3"` // the attempt that was preempted
	// Reclaim is set if the attempt ran on borrowed resources and By is within the guarantee of its
	// account.
	Reclaim bool `wire:"4"`
}

// String describes the preemption for the job's owner.
func (p *Preemption) String() string {
	if p.Reclaim {
		return fmt.Sprintf("preempted for job %d, which reclaimed borrowed resources", p.By)
	}
	return fmt.Sprintf("preempted for job %d", p.By)
}

// WasPreempted reports whether Preemption refers to the job's current attempt.
func (j *Job) WasPreempted() bool { return j.Preemption != nil && j.Preemption.Attempt == j.Attempt }

// QueuedSince returns when a pending job took its place in the queue, or 0 if it is not eligible.
// A job that is requeued after preemption keeps its place, so this may precede Eligible.
func (t *Times) QueuedSince() Time {
	if t.Queued != 0 {
		return t.Queued
	}
	return t.Eligible
}
