package job

// ExitSaved is the exit status with which a job that has been warned reports that it has saved a
// checkpoint and has work left. It is EX_TEMPFAIL of sysexits.h.
const ExitSaved = 75

// CheckpointFileVariable is the environment variable that names the file in which a node describes
// the latest checkpoint warning. The file does not exist before the first warning.
const CheckpointFileVariable = "MUSTER_CHECKPOINT_FILE"

// CheckpointReason is the event for which a job is asked to save a checkpoint.
type CheckpointReason uint8

// Checkpoint reasons. The values are persisted; never reorder them.
const (
	CheckpointTimeLimit CheckpointReason = iota + 1
	CheckpointPreemption
	CheckpointQuotaReclaim
	CheckpointDrain
	CheckpointResize
)

// checkpointReasonNames maps each reason to its name in the checkpoint file.
var checkpointReasonNames = [...]string{
	CheckpointTimeLimit:    "time_limit",
	CheckpointPreemption:   "preemption",
	CheckpointQuotaReclaim: "quota_reclaim",
	CheckpointDrain:        "drain",
	CheckpointResize:       "resize",
}

// String returns the name of the reason, such as "time_limit", or "" for an unknown reason.
func (r CheckpointReason) String() string {
	if int(r) >= len(checkpointReasonNames) {
		return ""
	}
	return checkpointReasonNames[r]
}

// WantsCheckpointWarnings reports whether the job was submitted with --checkpoint-signal.
func (q *Request) WantsCheckpointWarnings() bool { return q.Recovery.CheckpointSignal != Signal{} }

// KeepsOutput reports whether the job's attempt appends to the output of its earlier attempts. Without
// --open-mode, that is the case if the attempt continues their work.
func (j *Job) KeepsOutput() bool {
	if mode := j.Request.Batch.Append; mode != Default {
		return mode == Yes
	}
	return j.Attempt > 0 && (j.Request.RestartsAutomatically() || j.Restarts.Count > 0)
}

// RestartsAutomatically reports whether the job has an option under which a new attempt continues the
// work of the previous attempt.
func (q *Request) RestartsAutomatically() bool {
	return q.WantsCheckpointWarnings() || q.Recovery.OnNodeFail.IsInPlace() || q.Recovery.HangTimeout != 0
}
