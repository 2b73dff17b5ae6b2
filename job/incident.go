package job

import (
	"cmp"
	"slices"
	"time"
)

// Interruption describes an event that keeps a job from continuing on its current nodes.
type Interruption struct {
	Cause    Cause  `wire:"1"`
	Node     string `wire:"2"` // empty if no node is to blame
	Evidence string `wire:"3"`
	// FaultAt is the best estimate of when the fault occurred, such as the node's last heartbeat. If it
	// is 0, DetectedAt is used.
	FaultAt Time `wire:"4"`
	// DetectedAt is when the controllers first knew of the fault. If it is 0, the time of the
	// interruption is used.
	DetectedAt Time `wire:"5"`
	// IsUncertain is set if a crash is put down to a fault that may be harmless, or the job's own doing.
	IsUncertain bool `wire:"6"`
}

// Outcome is the result of an interruption for the job.
type Outcome uint8

// Outcomes of interruptions. The values are persisted; never reorder them.
const (
	OutcomeRecovering    Outcome = iota // not decided yet
	OutcomeRestartedJob                 // the script ran again in the repaired allocation
	OutcomeRestartedStep                // the node was replaced, so that srun could launch its step again
	OutcomeContinued                    // the job's steps kept running
	OutcomeShrunk                       // the job resumed without a replacement
	OutcomeRequeued                     // the job returned to the queue
	OutcomeFailed                       // the job ended because of the interruption
	OutcomeCancelled                    // the job was cancelled or timed out before it resumed
)

// outcomeNames maps each outcome to its name in command output and metric labels.
var outcomeNames = [...]string{
	OutcomeRecovering:    "recovering",
	OutcomeRestartedJob:  "restarted_job",
	OutcomeRestartedStep: "restarted_step",
	OutcomeContinued:     "continued",
	OutcomeShrunk:        "shrunk",
	OutcomeRequeued:      "requeued",
	OutcomeFailed:        "failed",
	OutcomeCancelled:     "cancelled",
}

// String returns the name of the outcome, such as "restarted_job".
func (o Outcome) String() string {
	if int(o) >= len(outcomeNames) {
		return "unknown"
	}
	return outcomeNames[o]
}

// Incident is the record of one interruption of a job. A time is 0 if the event has not happened or
// is unknown.
//
// An incident is written to the ledger when it stops being open, and again with a higher Revision
// whenever a later fact is added. Readers keep the last revision.
type Incident struct {
	Job      ID     `wire:"1"`
	Number   uint32 `wire:"2"` // per-job sequence number, starting at 1
	Revision uint32 `wire:"3"` // how often the incident has been written to the ledger
	At       Time   `wire:"4"` // time of the latest change
	ArrayID  ID     `wire:"5"` // 0 outside an array
	Task     uint32 `wire:"6"`
	Attempt  uint32 `wire:"7"` // the attempt that was interrupted
	UID      uint32 `wire:"8"`
	User     string `wire:"9"`
	Account  string `wire:"10"`

	Cause    Cause  `wire:"11"`
	Node     string `wire:"12"` // empty if no node is to blame
	Evidence string `wire:"13"`
	// OtherNodes lists the nodes that failed while the job had MaxOpenIncidents open incidents.
	OtherNodes []string `wire:"14"`

	Outcome     Outcome `wire:"15"`
	Replacement string  `wire:"16"` // the node that took over from Node, if any
	FromSpare   bool    `wire:"17"` // the replacement was one of the job's own spares

	FaultAt    Time `wire:"18"`
	DetectedAt Time `wire:"19"`
	FencedAt   Time `wire:"20"` // when the attempt had stopped on all affected nodes
	ResumedAt  Time `wire:"21"` // when the node was replaced, or the job started again
	StepAt     Time `wire:"22"` // start of the first step after ResumedAt
	ProgressAt Time `wire:"23"` // first sign of progress after ResumedAt; needs --hang-timeout
}

// IsOpen reports whether the job has neither resumed nor ended since the interruption.
func (i *Incident) IsOpen() bool {
	return i.Outcome == OutcomeRecovering || i.Outcome == OutcomeRequeued && i.ResumedAt == 0
}

// Names reports whether the incident records a failure of the named node.
func (i *Incident) Names(node string) bool {
	return i.Node == node || slices.Contains(i.OtherNodes, node)
}

// TimeToDetect returns the time from the fault to its detection. Like the other phases, it also
// reports whether that time is known.
func (i *Incident) TimeToDetect() (time.Duration, bool) { return between(i.FaultAt, i.DetectedAt) }

// TimeToFence returns the time from the detection until the attempt had stopped.
func (i *Incident) TimeToFence() (time.Duration, bool) { return between(i.DetectedAt, i.FencedAt) }

// TimeToReplace returns the time from the fence until the job resumed. It is 0 for a job that resumed
// before the fence.
func (i *Incident) TimeToReplace() (time.Duration, bool) {
	return between(cmp.Or(i.FencedAt, i.ResumedAt), i.ResumedAt)
}

// TimeToFirstStep returns the time from the resumption to the start of the next step.
func (i *Incident) TimeToFirstStep() (time.Duration, bool) { return between(i.ResumedAt, i.StepAt) }

// TimeToProgress returns the time from the resumption to the first sign of progress.
func (i *Incident) TimeToProgress() (time.Duration, bool) { return between(i.ResumedAt, i.ProgressAt) }

func between(from, to Time) (time.Duration, bool) {
	if from == 0 || to == 0 {
		return 0, false
	}
	return max(to.Sub(from), 0), true
}

// LostUntil returns the end of the job's unproductive interval, which begins at FaultAt.
func (i *Incident) LostUntil(now Time) Time {
	if i.IsOpen() {
		return now
	}
	return cmp.Or(i.ProgressAt, i.ResumedAt, i.At)
}

// MaxOpenIncidents bounds IncidentLog.Current. It exceeds the number of nodes in a rack.
const MaxOpenIncidents = 128

// IncidentLog is the incident state that is kept in a job's record; the ledger has the full history. It
// is immutable.
type IncidentLog struct {
	Count uint32 `wire:"1"` // incidents over the job's life
	// Current holds the incidents that are open, or to which a time may still be added.
	Current []Incident `wire:"2"`
	// Previous lists the nodes of the interrupted attempt while a requeued job has open incidents.
	Previous []NodeID `wire:"3"`
	// Notice describes the latest recovery for the output of attempt NoticeAttempt.
	Notice        Notice `wire:"4"`
	NoticeAttempt uint32 `wire:"5"`
	// Freeze is the latest time for which a lease froze the job. The reports of further nodes extend it.
	Freeze *Incident `wire:"80"`
}

// LastFreeze returns the incident of the current attempt's latest freeze, or nil if it has had none.
func (j *Job) LastFreeze() *Incident {
	if j.Incidents == nil || j.Incidents.Freeze == nil || j.Incidents.Freeze.Attempt != j.Attempt.Number {
		return nil
	}
	return j.Incidents.Freeze
}

// MayOutliveNodeFailure reports whether the job has ended with the failure of a node that would not have frozen it. If that
// node has only lost contact, the job's processes keep running there.
func (j *Job) MayOutliveNodeFailure() bool {
	return j.State == NodeFail && j.Alloc != nil && j.Alloc.Lease+j.Alloc.FreezeAfter == 0
}

// CurrentIncidents returns the incidents that are kept in the job's record, oldest first.
func (j *Job) CurrentIncidents() []Incident {
	if j.Incidents == nil {
		return nil
	}
	return j.Incidents.Current
}

// HasOpenIncident reports whether the job has been interrupted and has neither resumed nor ended.
func (j *Job) HasOpenIncident() bool {
	return slices.ContainsFunc(j.CurrentIncidents(), func(i Incident) bool { return i.IsOpen() })
}

// RecoveryNotice returns the message about the latest recovery of the current attempt. Its Number is
// 0 if there is none.
func (j *Job) RecoveryNotice() Notice {
	if j.Incidents == nil || j.Incidents.NoticeAttempt != j.Attempt.Number {
		return Notice{}
	}
	return j.Incidents.Notice
}

// HasRecoveryOptions reports whether the job was submitted with any of the RecoveryOptions, or has
// recovered because of srun --auto-resume=1.
func (j *Job) HasRecoveryOptions() bool {
	return j.Request.Recovery != RecoveryOptions{} || j.Restarts() > 0
}

// AttemptStart returns when the attempt started: at the latest restart in place, or else at Start.
func (t *Times) AttemptStart() Time { return cmp.Or(t.Restarted, t.Start) }
