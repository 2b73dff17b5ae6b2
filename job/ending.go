package job

// Cause is the kind of event that interrupts an attempt. Package lifecycle describes each, and what it leads to.
type Cause uint8

// Causes of interruptions. The values are persisted; never reorder them.
const (
	CauseHealthCheck Cause = iota + 1
	CauseNotResponding
	CauseReboot
	CauseNodeDown
	CauseNodeFault
	CauseFreeze
	CauseNodeChange
	CauseHang
	CauseCrash
	CauseDrain
	CauseResize
	CauseTimeLimit
	CausePreemption
	CauseRejection
	CauseBootFailure
	CauseLaunchFailure
	CauseProlog
	CauseControllerProlog
	CauseOverLimit
	CauseCulprit
	CauseExitCode
	CauseComponent
	CauseRequeue
	CauseCancel
	CauseNodeStop
	CauseUsageLimit // since version 2
	CauseSnapshot   // since version 2
)

// causeNames maps each cause to its name in command output, metric labels and the checkpoint file.
var causeNames = [...]string{
	CauseHealthCheck:      "health_check",
	CauseNotResponding:    "not_responding",
	CauseReboot:           "reboot",
	CauseNodeDown:         "node_down",
	CauseNodeFault:        "node_fault",
	CauseFreeze:           "freeze",
	CauseNodeChange:       "node_change",
	CauseHang:             "hang",
	CauseCrash:            "crash",
	CauseDrain:            "drain",
	CauseResize:           "resize",
	CauseTimeLimit:        "time_limit",
	CausePreemption:       "preemption",
	CauseRejection:        "rejection",
	CauseBootFailure:      "boot_failure",
	CauseLaunchFailure:    "launch_failure",
	CauseProlog:           "prolog",
	CauseControllerProlog: "controller_prolog",
	CauseOverLimit:        "over_limit",
	CauseCulprit:          "culprit",
	CauseExitCode:         "exit_code",
	CauseComponent:        "component",
	CauseRequeue:          "requeue",
	CauseCancel:           "cancel",
	CauseNodeStop:         "node_stop",
	CauseUsageLimit:       "usage_limit",
	CauseSnapshot:         "snapshot_unavailable",
}

// String returns the name of the cause, such as "not_responding".
func (c Cause) String() string {
	if c == 0 || int(c) >= len(causeNames) {
		return "unknown"
	}
	return causeNames[c]
}

// IsNodeFailure reports whether the cause is the failure or the loss of one node.
func (c Cause) IsNodeFailure() bool {
	return c >= CauseHealthCheck && c <= CauseNodeFault || c == CauseNodeStop
}

// IsPlanned reports whether a checkpoint warning announces the cause.
func (c Cause) IsPlanned() bool {
	return c >= CauseDrain && c <= CausePreemption || c == CauseUsageLimit
}

// Action is what an interruption leads to.
type Action uint8

// Actions. The values are persisted; never reorder them.
const (
	ActionEnd           Action = iota // the job ends
	ActionContinue                    // the attempt goes on without the node
	ActionRepair                      // the attempt goes on once its failed nodes are replaced; srun may restart a step
	ActionRestartScript               // the next attempt starts in the same allocation
	ActionRequeue                     // the next attempt waits in the queue
	ActionHold                        // likewise, but it is held because too many attempts have failed
	ActionRequeueHold                 // likewise, but it is held on request
	ActionSpecialExit                 // like ActionRequeueHold, in Slurm's SPECIAL_EXIT state
)

// IsInPlace reports whether the action is a Recovery.
func (a Action) IsInPlace() bool { return a == ActionRepair || a == ActionRestartScript }

// Requeues reports whether the job returns to the queue.
func (a Action) Requeues() bool { return a >= ActionRequeue }

// Ending records why a job has stopped running, and what follows. Only lifecycle.Decide makes one.
type Ending struct {
	Cause  Cause  `wire:"1"`
	Action Action `wire:"2"`
	// IsRestart is set if what follows counts in Job.Restarts.
	IsRestart   bool `wire:"3"`
	IsUncertain bool `wire:"4"` // see Interruption
	At          Time `wire:"5"` // of the first interruption
	Ran         Time `wire:"6"` // milliseconds for which the job had run undisturbed
}

// Flags returns the flags by which Slurm shows what follows an attempt that has ended.
func (e *Ending) Flags() Flag {
	switch {
	case !e.Action.Requeues():
		return 0
	case e.Action == ActionRequeueHold:
		return RequeueHold
	case e.Action == ActionSpecialExit && e.Cause == CauseExitCode:
		return Requeued | SpecialExit
	case e.Action == ActionSpecialExit:
		return SpecialExit
	case e.Cause == CauseLaunchFailure, e.Cause == CauseProlog:
		return Requeued | LaunchFailed
	}
	return Requeued
}

// WasRejected reports whether the attempt has ended before it ran, because a node was unfit for it.
func (j *Job) WasRejected() bool {
	return j.Attempt.Ending.Cause == CauseRejection || j.Attempt.Ending.Cause == CauseBootFailure
}

// History sums up the endings after which a job has gone on, in a size that does not grow with their number. Only
// package lifecycle writes it, and computes all retry budgets from it.
type History struct {
	Tallies   []CauseTally `wire:"1"` // at most one for each cause; immutable
	Restarts  uint32       `wire:"2"` // endings with IsRestart
	Uncertain uint32       `wire:"3"` // recent endings with IsUncertain
	LastAt    Time         `wire:"4"` // Ending.At of the latest
	ResumedAt Time         `wire:"5"` // when the job then resumed, or returned to the queue
}

// CauseTally counts the endings with one cause.
type CauseTally struct {
	Cause Cause  `wire:"1"`
	Total uint32 `wire:"2"`
	InRow uint32 `wire:"3"` // those that belong to the current series of failures
	Since Time   `wire:"4"` // Ending.At of the first of these
}

// Restarts returns how often Muster's options have restarted the job after a fault, a crash, a hang or its time limit,
// including a restart in progress. Slurm's Restarts is Attempt.Number.
func (j *Job) Restarts() uint32 {
	if j.Attempt.Ending.IsRestart {
		return j.Past.Restarts + 1
	}
	return j.Past.Restarts
}

// DisturbedAt returns when the attempt started, or its latest recovery began.
func (j *Job) DisturbedAt() Time {
	at := max(j.Times.AttemptStart(), j.Past.LastAt)
	if j.IsRecovering() {
		return max(at, j.Attempt.Ending.At)
	}
	return at
}
