package job

// Attempt is one run of a job's script, from its wait in the queue to the end of its cleanup. A requeue or a restart
// in place replaces the whole value, so anything that must outlive it belongs in the Job or the Allocation.
type Attempt struct {
	Number uint32 `wire:"1"` // of earlier attempts (Slurm's Restarts)
	Phase  Phase  `wire:"2"`
	// Outcome is the end state. It is set from PhaseStagingOut on, and provisional before PhaseEnded.
	Outcome       State `wire:"3"`
	IsSuspended   bool  `wire:"4"`
	IsStopped     bool  `wire:"5"` // by SIGSTOP from scancel
	IsSpecialExit bool  `wire:"6"` // it is held in the queue after ActionSpecialExit
	// HasOwnRecord is set for pending array tasks that were already apart from the array's own record when
	// a command selected them, as after an update or a requeue; see Job.IsUnlistedTask.
	HasOwnRecord bool `wire:"21"`
	// Ending is the zero value unless the attempt has been interrupted and has not recovered.
	Ending Ending  `wire:"7"`
	Cancel *Cancel `wire:"8"` // set once its nodes are asked to terminate it
	Result Result  `wire:"9"`
	// Steps holds the running steps of an active attempt, or all steps of one that has ended. Use
	// state.Snapshot.WithSteps to get all steps in either case.
	Steps   []Step `wire:"10"`
	StepSeq uint32 `wire:"11"` // next step number
	// StepBytes is the size of all steps, as counted toward state.MaxStepBytes. It is 0 in an imported record.
	StepBytes uint32 `wire:"12"`
	// Drains is nil unless the attempt has been warned to leave some nodes.
	Drains *DrainWarning `wire:"13"`
	// Answered is the cause of a checkpoint warning that the script has answered by submitting itself again, or 0.
	Answered Cause `wire:"370,since=2"`
	// Delivery is the best outcome of a checkpoint signal on any of its nodes.
	Delivery Delivery `wire:"22"`
	// Idle is what has been reported about its idle GPUs.
	Idle IdleStage `wire:"340,since=2"`
	// WaitingSteps has at most MaxWaitingSteps, oldest first. Those that still wait at the end of the attempt stay.
	WaitingSteps []WaitingStep `wire:"350,since=2"`
	// WaitTimes breaks down the wait for the allocation. It is nil if there was none, or the reasons are unknown.
	WaitTimes *WaitTimes `wire:"14"`
	// Postmortem is nil unless something has failed.
	Postmortem *Postmortem `wire:"15"`
	// Settings is set if the job was updated while requeuing; see Job.AsRun.
	Settings *AttemptSettings `wire:"16"`
	// FormerName is the job's name at the launch if it has been renamed since, and otherwise nil.
	FormerName *string `wire:"17"`

	// Terms is set from the start until the attempt has its Record; see Job.Seal.
	Terms  *Terms  `wire:"18"`
	Record *Period `wire:"19"`
	// Earlier sums up the attempt's periods before the current one. It is nil if there are none.
	Earlier *Capacity `wire:"20"`
}

// Phase is the stage of an attempt. state/DESIGN.md has a diagram.
type Phase uint8

// The phases, in the order in which an attempt passes through them. The values are persisted.
const (
	PhaseQueued     Phase = iota
	PhaseBooting          // it has nodes, and waits for their boot, their preflight checks or PrologSlurmctld
	PhaseStagingIn        // the nodes copy its input, or check its snapshot
	PhaseRunning          // possibly suspended, or in its grace time
	PhaseRecovering       // see Allocation.Recovery
	PhaseStagingOut       // see Allocation.StageOut
	PhaseCleaning         // it waits for its nodes to release it, or for EpilogSlurmctld
	PhaseEnded
)

var phaseNames = [...]string{"queued", "booting", "staging in", "running", "recovering", "staging out", "cleaning", "ended"}

// String returns the name of the phase, such as "staging in".
func (p Phase) String() string {
	if int(p) >= len(phaseNames) {
		return "unknown"
	}
	return phaseNames[p]
}

// Enter moves the attempt to a phase.
func (j *Job) Enter(p Phase) {
	j.Attempt.Phase = p
	j.DeriveState()
}

// DeriveState updates State and Flags after a change to the attempt.
func (j *Job) DeriveState() { j.State, j.Flags = j.Attempt.slurmState() }

// phaseFlags holds the flags by which Slurm shows each phase.
var phaseFlags = [PhaseEnded + 1]Flag{
	PhaseBooting:    Configuring,
	PhaseStagingIn:  Configuring,
	PhaseStagingOut: Completing | StageOut,
	PhaseCleaning:   Completing,
}

func (a *Attempt) slurmState() (State, Flag) {
	flags := phaseFlags[a.Phase]
	switch {
	case a.Phase == PhaseQueued && a.IsSpecialExit:
		return Pending, SpecialExit
	case a.Phase == PhaseQueued:
		return Pending, 0
	case a.Phase >= PhaseStagingOut:
		return a.Outcome, flags | a.Ending.Flags()
	case a.IsStopped:
		flags |= Stopped
	}
	if a.IsSuspended {
		return Suspended, flags
	}
	return Running, flags
}

// IsBooting reports whether the job has nodes, to which nothing has been sent yet.
func (j *Job) IsBooting() bool { return j.Attempt.Phase == PhaseBooting }

// NameAtLaunch returns the value of %x in the names of the attempt's output files.
func (j *Job) NameAtLaunch() string {
	if name := j.Attempt.FormerName; name != nil {
		return *name
	}
	return j.Request.Name
}

// Partitions returns the partition in which the attempt has started, or else those in which it may.
func (j *Job) Partitions() []string {
	if j.Alloc == nil || j.State == Pending {
		return j.Request.Partitions
	}
	return []string{j.Alloc.Partition}
}
