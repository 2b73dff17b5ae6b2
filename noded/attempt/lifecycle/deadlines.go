package lifecycle

import (
	"time"

	"muster/api/pb"
	"muster/job"
)

const (
	// HandlerSetupTime is how long a job that has just started may take to install its signal handlers.
	HandlerSetupTime = 5 * time.Second
	// MessageTimeout bounds the wait for a message to be written to a job's output.
	MessageTimeout = time.Second
	// suspendGraceTime is how long processes may handle SIGTSTP before they are frozen. It is the
	// default of Slurm's PreemptParameters=suspend_grace_time.
	suspendGraceTime = 2 * time.Second
)

// Facts describe an attempt at the time of an event.
type Facts struct {
	NowMS  int64 // Unix milliseconds on the attempt clock
	Phase  Phase
	Age    time.Duration // time since the script started or the node began to accept steps
	Fenced bool          // its lease has expired, so the shepherd has frozen it or is about to

	KillWait        time.Duration
	SendsUserSignal bool              // PreemptParameters=send_user_signal
	Warning         *pb.WarningSignal // --signal; nil if there is none
	EnforcesLimit   bool              // this node terminates the attempt at its time limit
	HookWarns       bool              // a hook announces a grace time, in place of SIGTERM
	// EarliestLimitMS is the earliest time at which the time limit is enforced, or 0. It gives a restarted noded
	// time to learn of a raised limit, and to report tasks that finished while it was stopped. After a freeze, it gives the
	// leader time to postpone the limit.
	EarliestLimitMS int64
	// EarliestWarningMS is the same for warnings of the time limit. It is 0 once the leader has confirmed the limit.
	EarliestWarningMS int64
}

// Until returns the time left until ms, which is in Unix milliseconds on the attempt clock.
func (f Facts) Until(ms int64) time.Duration { return time.UnixMilli(ms).Sub(time.UnixMilli(f.NowMS)) }

// Action is something that the owner of Deadlines must do. Actions are carried out in order.
type Action string

// The actions.
const (
	Save            Action = "save"             // store the Deadlines
	LimitSet        Action = "limit set"        // tell the hooks that the time limit applies or has changed
	ReportLimit     Action = "report limit"     // report the timeout, and call Terminate
	ReportGraceEnd  Action = "report grace end" // report the end of the grace time, and call Terminate
	SendWarning     Action = "send warning"     // send the --signal signal
	WarnOfPreempt   Action = "warn of preempt"  // have the hooks announce the grace time
	TermGraceTime   Action = "term grace time"  // announce and send SIGTERM on RouteGraceTime
	CancelLaunch    Action = "cancel launch"    // cancel the preparation or the input transfers
	AbortStart      Action = "abort start"      // kill a script that hangs opening its files
	AnnounceEnd     Action = "announce end"     // tell the steps why the job ends
	WriteEndMessage Action = "write message"    // write the reason to the job's output, and call MessageWritten
	TermJob         Action = "term job"         // send SIGTERM on RouteJobEnd
	TermSteps       Action = "term steps"       // send SIGTERM on RouteStepEnd
	KillJob         Action = "kill job"         // kill all processes, including frozen ones
	KillSteps       Action = "kill steps"       // kill the steps
	FinishHolding   Action = "finish holding"   // finish an attempt that has no script here
	SendStop        Action = "send stop"        // send SIGTSTP
	Freeze          Action = "freeze"           // stop all processes
	Thaw            Action = "thaw"             // let them run again
	SendContinue    Action = "send continue"    // send SIGCONT, unless Thaw has done so
)

// timer identifies something that can be due. Timers that are due at the same time fire in this order.
type timer uint8

const (
	warnTimer    timer = iota // --signal
	limitTimer                // the time limit, or the end of the grace time
	messageTimer              // the wait for the termination message
	freezeTimer               // the time to handle SIGTSTP
	killTimer                 // KillWait
	numTimers
)

// Deadlines decides when an attempt is warned, suspended, terminated and killed. Each event is a method
// that returns the resulting actions, and Next tells when Expire is due. Times are Unix milliseconds on
// the attempt clock, and 0 if they do not apply.
//
// The tagged fields survive a restart of noded, so that it neither repeats a signal nor restarts a wait.
// The others follow from the requests that the leader repeats after a reconnect.
type Deadlines struct {
	EndMS       int64 `wire:"1"` // current time limit
	GraceEndMS  int64 `wire:"2"` // end of the grace time after preemption
	KillMS      int64 `wire:"3"` // when SIGKILL follows the SIGTERM that was sent
	WarningSent bool  `wire:"4"` // the --signal signal was sent
	Suspended   bool  `wire:"5"`
	TimedOut    bool  `wire:"6"` // this node enforces the time limit, and that has terminated the attempt

	Ending *pb.Termination `wire:"-"` // the request that terminates the attempt; nil if there is none
	Grace  *pb.Termination `wire:"-"` // the request that has begun the grace time; nil after a restart, until the leader repeats it

	resumePending bool             `wire:"-"` // a resume arrived while the attempt was fenced
	limitPending  bool             `wire:"-"` // the time limit or its warning fell due while the attempt was fenced
	due           [numTimers]int64 `wire:"-"`
}

// Next returns the time at which Expire must be called, or 0 if nothing is due.
func (d *Deadlines) Next() int64 { return d.due[d.earliest()] }

func (d *Deadlines) earliest() (first timer) {
	for t, ms := range d.due {
		if ms != 0 && (d.due[first] == 0 || ms < d.due[first]) {
			first = timer(t)
		}
	}
	return first
}

// Expire handles the deadline at Next, if it has passed.
func (d *Deadlines) Expire(f Facts) []Action {
	t := d.earliest()
	if d.due[t] == 0 || d.due[t] > f.NowMS {
		return nil
	}
	d.due[t] = 0
	switch {
	case f.Fenced && d.GraceEndMS == 0 && (t == warnTimer || t == limitTimer): // a frozen attempt uses none of its time
		d.limitPending = true
		return nil
	case t == warnTimer:
		return d.warn(f)
	case t == limitTimer && d.GraceEndMS != 0:
		return []Action{ReportGraceEnd}
	case t == limitTimer:
		d.TimedOut = true
		return []Action{Save, ReportLimit}
	case t == messageTimer:
		return d.signalScriptEnd(f)
	case t == freezeTimer:
		return []Action{Freeze}
	case f.Phase == Starting:
		return []Action{AbortStart}
	case f.Phase == Holding:
		return []Action{FinishHolding}
	}
	return []Action{KillJob}
}

// Enter handles the change to f.Phase. The time limit applies from the input transfers on, and a
// termination that was requested while its script was starting takes effect once it runs.
func (d *Deadlines) Enter(f Facts, from Phase) []Action {
	if f.Phase.HasEnded() {
		clear(d.due[:])
		if from == Holding {
			d.KillMS = 0 // only processes left by a script are waited for
		}
		return nil
	}
	if e := d.Ending; e != nil && f.Phase == Running {
		clear(d.due[:])
		d.Ending = nil
		return d.Terminate(f, e, true)
	}
	return d.armLimit(f)
}

// SetLimit changes the time limit to endMS; 0 means no limit.
func (d *Deadlines) SetLimit(f Facts, endMS int64) []Action {
	if endMS == d.EndMS {
		return d.armLimit(f)
	}
	d.EndMS = endMS
	return append(d.armLimit(f), Save)
}

// armLimit schedules the time limit and --signal or, once the attempt has been preempted, the end of
// its grace time.
func (d *Deadlines) armLimit(f Facts) []Action {
	d.due[limitTimer] = 0
	d.due[warnTimer] = 0
	endMS := d.EndMS
	if endMS != 0 && !d.TimedOut {
		endMS = max(endMS, f.EarliestLimitMS)
	}
	switch {
	case f.Phase.IsWaiting() && d.Ending == nil && f.EnforcesLimit: // there is no process to warn yet
		d.due[limitTimer] = endMS
		return nil
	case !f.Phase.IsLaunched() || d.Ending != nil:
		return nil
	case d.GraceEndMS != 0:
		d.due[limitTimer] = d.GraceEndMS
	case endMS != 0:
		if f.EnforcesLimit {
			d.due[limitTimer] = endMS
		}
		if before := time.Duration(f.Warning.GetBeforeS()) * time.Second; before > 0 { // with 0, Slurm sends it only on preemption
			d.due[warnTimer] = max(f.NowMS+warnSignalDelay(f.Until(endMS), before, f.Age).Milliseconds(), f.EarliestWarningMS)
		}
	}
	return []Action{LimitSet}
}

// warnSignalDelay returns how long to wait before sending the --signal signal, which is due
// `before` ahead of a time limit that is `left` away. If the limit is too short for that, a script
// that has run for `age` still gets a moment to install its trap.
func warnSignalDelay(left, before, age time.Duration) time.Duration {
	return max(left-before, min(HandlerSetupTime-age, left/2), 0)
}

// warn sends the --signal signal, at most once per attempt.
func (d *Deadlines) warn(f Facts) []Action {
	if f.Warning.GetNumber() == 0 || d.WarningSent || d.Suspended || !f.Phase.IsActive() {
		return nil
	}
	d.WarningSent = true
	return []Action{SendWarning, Save}
}

// Terminate handles a termination request: the reason is written to the job's output, SIGTERM follows,
// and SIGKILL after KillWait. If e has a grace time, that passes first. Only an immediate request
// overrides an earlier one. hasTasks tells whether step tasks run on this node.
func (d *Deadlines) Terminate(f Facts, e *pb.Termination, hasTasks bool) []Action {
	isFirst := d.Ending == nil
	if isFirst && e.GraceS > 0 && !e.Immediate && !f.Fenced && f.Phase.IsActive() {
		return d.beginGraceTime(f, e)
	}
	if !isFirst && (!e.Immediate || d.Ending.Immediate) {
		return nil
	}
	d.Ending = e
	if e.State == uint32(job.Timeout) && d.due[limitTimer] != 0 && d.GraceEndMS == 0 && d.EndMS <= f.NowMS {
		d.TimedOut = true // the leader has only anticipated the timer, which a restart had postponed
	}
	d.due[limitTimer] = 0
	d.due[warnTimer] = 0
	var actions []Action
	if isFirst && e.State == uint32(job.Preempted) && f.SendsUserSignal {
		actions = d.warn(f)
	}
	switch f.Phase {
	case Preparing, Checking, Transferring:
		return append(actions, CancelLaunch)
	case Starting: // Enter will terminate it, unless the launch hangs
		d.due[killTimer] = f.NowMS
		if !e.Immediate {
			d.due[killTimer] += f.KillWait.Milliseconds()
		}
	case Holding:
		if !hasTasks || d.mustKillAtOnce(f) {
			return append(actions, KillSteps, FinishHolding) // finishing alone would wait for the steps
		}
		if d.KillMS == 0 { // otherwise a previous noded process has announced it
			actions = append(actions, AnnounceEnd)
		}
		return append(actions, d.termThenKill(f)...)
	case Running:
		if !isFirst || d.KillMS != 0 { // a previous noded process may have written the message
			return append(actions, d.signalScriptEnd(f)...)
		}
		if e.Quiet {
			return append(append(actions, AnnounceEnd), d.signalScriptEnd(f)...)
		}
		d.due[messageTimer] = f.NowMS + MessageTimeout.Milliseconds() // the output file may hang
		return append(actions, AnnounceEnd, WriteEndMessage)
	}
	return actions
}

// beginGraceTime notifies an attempt that is preempted or has reached a usage limit, and has it terminated when the grace time ends, or at
// its time limit if that comes first. Until then it can still start steps.
func (d *Deadlines) beginGraceTime(f Facts, e *pb.Termination) []Action {
	d.Grace = e
	if d.GraceEndMS != 0 {
		return nil // the leader repeats the request after each reconnect
	}
	d.GraceEndMS = f.NowMS + int64(e.GraceS)*1000
	if d.EndMS != 0 {
		d.GraceEndMS = min(d.GraceEndMS, d.EndMS)
	}
	var actions []Action
	if d.Suspended {
		actions = d.thaw()
	}
	isWarned := f.SendsUserSignal && d.warn(f) != nil
	if isWarned {
		actions = append(actions, SendWarning)
	}
	switch {
	case f.HookWarns:
		actions = append(actions, WarnOfPreempt)
	case !isWarned:
		actions = append(actions, TermGraceTime)
	}
	return append(append(actions, Save), d.armLimit(f)...)
}

// MessageWritten handles the shepherd's confirmation that it has written to the job's output.
func (d *Deadlines) MessageWritten(f Facts) []Action {
	if d.due[messageTimer] == 0 {
		return nil
	}
	return d.signalScriptEnd(f)
}

// signalScriptEnd sends the signals that terminate a running attempt.
func (d *Deadlines) signalScriptEnd(f Facts) []Action {
	d.due[messageTimer] = 0
	if !d.mustKillAtOnce(f) {
		return d.termThenKill(f)
	}
	d.Suspended = false
	d.due[freezeTimer] = 0
	return []Action{KillJob}
}

// mustKillAtOnce reports whether a terminating attempt gets SIGKILL without SIGTERM. As in Slurm, that
// applies if it is suspended.
func (d *Deadlines) mustKillAtOnce(f Facts) bool {
	return d.Ending.Immediate || f.Fenced || d.Suspended
}

func (d *Deadlines) termThenKill(f Facts) []Action {
	actions := d.beginKillWait(f, TermJob)
	d.due[killTimer] = d.KillMS
	return actions
}

// TerminateSteps handles steps that outlive the batch script. The caller waits for them until KillMS.
func (d *Deadlines) TerminateSteps(f Facts) []Action { return d.beginKillWait(f, TermSteps) }

// beginKillWait sends SIGTERM with the given action and sets the time of SIGKILL, unless that has
// already been done.
func (d *Deadlines) beginKillWait(f Facts, term Action) []Action {
	if d.KillMS != 0 {
		return nil
	}
	d.KillMS = f.NowMS + f.KillWait.Milliseconds()
	return []Action{term, Save}
}

// Suspend handles a request to suspend. catchesStop reports whether any process has a handler for SIGTSTP,
// and thus gets time to run it. A request during the launch is only noted; see SuspendStarted.
func (d *Deadlines) Suspend(f Facts, catchesStop func() bool) []Action {
	if f.Phase.IsLaunching() {
		d.Suspended = true
		return nil
	}
	d.resumePending = false
	switch {
	case !f.Phase.IsActive() || d.Ending != nil || d.due[freezeTimer] != 0:
		return nil
	case d.Suspended: // the previous noded process may not have got that far
		return []Action{Freeze}
	}
	d.Suspended = true
	if !catchesStop() {
		return []Action{Save, Freeze}
	}
	d.due[freezeTimer] = f.NowMS + suspendGraceTime.Milliseconds()
	return []Action{Save, SendStop}
}

// SuspendStarted suspends an attempt that has just started, if that was requested during its launch.
func (d *Deadlines) SuspendStarted(f Facts, catchesStop func() bool) []Action {
	if !d.Suspended {
		return nil
	}
	d.Suspended = false
	return d.Suspend(f, catchesStop)
}

// Resume handles a request to resume. For a fenced attempt, it takes effect in Unfence.
func (d *Deadlines) Resume(f Facts) []Action {
	switch {
	case f.Phase.IsLaunching():
		d.Suspended = false
		return []Action{Save} // another event may have saved the suspension
	case !f.Phase.IsActive() || d.Ending != nil:
	case f.Fenced:
		d.resumePending = true
	case d.Suspended:
		return append(d.thaw(), Save, SendContinue)
	default:
		// The leader repeats the request after each reconnect. Thawing again is harmless, and
		// covers a suspension that the launch record lacks.
		return d.thaw()
	}
	return nil
}

// Unfence handles the renewal of the attempt's lease. If it was frozen, f has new earliest times for the limit.
func (d *Deadlines) Unfence(f Facts, wasFrozen bool) (actions []Action) {
	if f.Fenced {
		return nil
	}
	if d.resumePending {
		d.resumePending = false
		actions = d.Resume(f)
	}
	if d.limitPending || wasFrozen {
		d.limitPending = false
		actions = append(actions, d.armLimit(f)...)
	}
	return actions
}

func (d *Deadlines) thaw() []Action {
	d.due[freezeTimer] = 0
	d.Suspended = false
	return []Action{Thaw}
}
