package job

import "slices"

// ExitSaved is the exit status with which a job that has been warned reports that it has saved a
// checkpoint and has work left. It is EX_TEMPFAIL of sysexits.h.
const ExitSaved = 75

// CheckpointFileVariable is the environment variable that names the file in which a node describes
// the latest checkpoint warning. The file does not exist before the first warning.
const CheckpointFileVariable = "MUSTER_CHECKPOINT_FILE"

// CheckpointJobVariable is the environment variable with the ID of the job that gets the warnings. It is set only from
// cluster version 2 on, and so tells sbatch that the controllers accept api.SubmitRequest.From.
const CheckpointJobVariable = "MUSTER_CHECKPOINT_JOB"

// Delivery is what has become of a checkpoint signal. Greater values are better. None of them shows that a checkpoint
// was saved. The values are persisted.
type Delivery uint8

// The outcomes of a checkpoint signal.
const (
	DeliveryNone      Delivery = iota // no signal was due, or no node has reported
	DeliveryUnhandled                 // no process had a handler, so nothing was sent
	DeliveryGuessed                   // it went only to Go programs, whose handlers cannot be seen
	DeliveryTrapped                   // it went only to shells with a trap
	DeliveryHandled                   // it went to a program with a handler
)

// UnhandledRemedy tells a user what to do about DeliveryUnhandled.
const UnhandledRemedy = "Handle that signal in the program, or name the one that it handles in --checkpoint-signal, " +
	"or none if it saves periodically or watches $" + CheckpointFileVariable + "."

// DrainWarning records that an attempt has been asked to save and leave some nodes. It is immutable.
type DrainWarning struct {
	Nodes []NodeID `wire:"1"` // not empty; in the order of the warnings, which may repeat a node
	Since Time     `wire:"2"` // the first warning
	// Deadline is when the first of the nodes stops, or 0 if they all wait for the job.
	Deadline Time `wire:"3"`
}

// Covers reports whether the attempt has been warned of a node. w may be nil.
func (w *DrainWarning) Covers(id NodeID) bool { return w != nil && slices.Contains(w.Nodes, id) }

// Announces reports whether the attempt has been told to leave by the given time. w may be nil.
func (w *DrainWarning) Announces(deadline Time) bool {
	return w != nil && w.Deadline != 0 && w.Deadline <= deadline
}

// WantsCheckpointWarnings reports whether the job was submitted with --checkpoint-signal.
func (q *Request) WantsCheckpointWarnings() bool { return q.Recovery.CheckpointSignal != Signal{} }

// ContinuesWork reports whether the job's attempt continues the work of its earlier attempts.
func (j *Job) ContinuesWork() bool {
	return j.Attempt.Number > 0 && (j.Request.RestartsAutomatically() || j.Past.Restarts > 0)
}

// RestartsAutomatically reports whether the job has an option under which a new attempt continues the
// work of the previous attempt.
func (q *Request) RestartsAutomatically() bool {
	return q.WantsCheckpointWarnings() || q.Recovery.OnNodeFail.IsInPlace() || q.Recovery.HangTimeout != 0
}
