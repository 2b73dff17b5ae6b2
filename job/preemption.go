package job

import "fmt"

// Preemption records that an attempt was terminated to free its resources for another job.
type Preemption struct {
	By      ID           `wire:"1"` // the preempting job
	At      Time         `wire:"2"` // when the grace time, if any, began
	Attempt uint32       `wire:"3"` // the attempt that was preempted
	Cause   PreemptCause `wire:"4"`
}

// PreemptCause is the rule by which a job was preempted.
type PreemptCause uint8

// The causes of a preemption.
const (
	PreemptedByRank      PreemptCause = iota // for a job of a higher QOS or partition tier
	PreemptedToReclaim                       // it had borrowed what the other job's account is guaranteed
	PreemptedToMove                          // it was in the way of a job within its guarantee, and restarts elsewhere
	PreemptedToRebalance                     // its account had borrowed more than its share
)

// Clause returns the words that follow "preempted for job 12", which may be none.
func (c PreemptCause) Clause() string {
	switch c {
	case PreemptedToReclaim:
		return ", which reclaimed borrowed resources"
	case PreemptedToMove:
		return ", which needed its nodes, and moved to others"
	case PreemptedToRebalance:
		return ", whose account had borrowed less than its share"
	}
	return ""
}

// String describes the preemption for the job's owner.
func (p *Preemption) String() string {
	return fmt.Sprintf("preempted for job %d%s", p.By, p.Cause.Clause())
}

// WasPreempted reports whether Preemption refers to the job's current attempt.
func (j *Job) WasPreempted() bool {
	return j.Preemption != nil && j.Preemption.Attempt == j.Attempt.Number
}

// MovedFor returns the job for which the current attempt or the one before it was moved, or 0.
func (j *Job) MovedFor() ID {
	if p := j.Preemption; p != nil && p.Cause == PreemptedToMove && p.Attempt+1 >= j.Attempt.Number {
		return p.By
	}
	return 0
}

// QueuedSince returns when a pending job took its place in the queue, or 0 if it is not eligible.
// A job that is requeued after preemption keeps its place, so this may precede Eligible.
func (t *Times) QueuedSince() Time {
	if t.Queued != 0 {
		return t.Queued
	}
	return t.Eligible
}
