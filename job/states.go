package job

// State is the base state of a job; a job is in exactly one at any time. The names follow JOB
// STATE CODES in squeue(1).
type State uint8

// Base states. The values are persisted; never reorder them.
const (
	Pending State = iota + 1
	Running
	Suspended
	Completed
	Cancelled
	Failed
	Timeout
	NodeFail
	Preempted
	BootFail
	Deadline
	OutOfMemory
)

// Flag is a set of flags that qualify the base state. squeue(1) shows most flags in place of the
// state.
type Flag uint32

// State flags. The values are persisted; never reorder them.
const (
	Completing Flag = 1 << iota // ended, but a node is still cleaning up
	Configuring
	Requeued    // the job returns to the queue once it is cleaned up
	RequeueHold // like Requeued, and the job is then held
	SpecialExit // like RequeueHold, in the SPECIAL_EXIT state
	Resizing
	Stopped // sent SIGSTOP by scontrol or scancel; keeps its CPUs
	Signaling
	StageOut // completing, and the nodes are saving its results; see StageOutPhase
	Revoked
	Reconfiguring
	LaunchFailed
)

// DisplayFlags are the flags that are displayed in place of the base state.
const DisplayFlags = Completing | Configuring | Requeued | RequeueHold | SpecialExit | Resizing | Stopped | Signaling | StageOut | Revoked

// HasEnded reports whether s is an end state. A job in such a state runs again only if it is
// requeued.
func (s State) HasEnded() bool { return s >= Completed }

// IsActive reports whether s is Running or Suspended, the states in which a job holds resources.
func (s State) IsActive() bool { return s == Running || s == Suspended }

// IsFailure reports whether s is an end state other than Completed or Cancelled, that is, FAILED
// or a later state in Slurm's order.
func (s State) IsFailure() bool { return s.HasEnded() && s != Completed && s != Cancelled }

// EndedByController reports whether s results from the controller terminating the job. Slurm
// writes the record of such a job before the script exits, so its exit code stays 0.
func (s State) EndedByController() bool {
	return s == Cancelled || s == Timeout || s == Deadline || s == Preempted
}

// stateNames maps each State to its long and compact name.
var stateNames = [...][2]string{
	Pending: {"PENDING", "PD"}, Running: {"RUNNING", "R"}, Suspended: {"SUSPENDED", "S"},
	Completed: {"COMPLETED", "CD"}, Cancelled: {"CANCELLED", "CA"}, Failed: {"FAILED", "F"},
	Timeout: {"TIMEOUT", "TO"}, NodeFail: {"NODE_FAIL", "NF"}, Preempted: {"PREEMPTED", "PR"},
	BootFail: {"BOOT_FAIL", "BF"}, Deadline: {"DEADLINE", "DL"}, OutOfMemory: {"OUT_OF_MEMORY", "OOM"},
}

// flagNames lists the displayed flags in Slurm's order of precedence. There, a job is never both staging out and
// completing.
var flagNames = []struct {
	flag          Flag
	long, compact string
}{
	{StageOut, "STAGE_OUT", "SO"}, {Completing, "COMPLETING", "CG"},
	{Configuring, "CONFIGURING", "CF"}, {Resizing, "RESIZING", "RS"},
	{Requeued, "REQUEUED", "RQ"}, {RequeueHold, "REQUEUE_HOLD", "RH"},
	{SpecialExit, "SPECIAL_EXIT", "SE"}, {Stopped, "STOPPED", "ST"},
	{Revoked, "REVOKED", "RV"}, {Signaling, "SIGNALING", "SI"},
}

// String returns the long name of the state, such as OUT_OF_MEMORY.
func (s State) String() string {
	if int(s) < len(stateNames) && s != 0 {
		return stateNames[s][0]
	}
	return "UNKNOWN"
}

// StateName returns the name that squeue prints for a state and its flags: %t if compact is set,
// otherwise %T.
func StateName(s State, f Flag, compact bool) string {
	for _, n := range flagNames {
		if f&n.flag != 0 {
			if compact {
				return n.compact
			}
			return n.long
		}
	}
	if int(s) >= len(stateNames) || s == 0 {
		return "?"
	}
	if compact {
		return stateNames[s][1]
	}
	return stateNames[s][0]
}

// StateNames returns the long names of the base state and of all displayed flags, as used in JSON
// output.
func StateNames(s State, f Flag) []string {
	out := []string{s.String()}
	for _, n := range flagNames {
		if f&n.flag != 0 {
			out = append(out, n.long)
		}
	}
	return out
}
