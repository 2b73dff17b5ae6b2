package noded

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/job"
	"muster/noded/hook"
	"muster/noded/journal"
	"muster/noded/progress"
	"muster/noded/shepherd"
	"muster/noded/steps"
)

// phase is the lifecycle state of an attempt on this node.
type phase uint8

const (
	preparing    phase = iota // files and cgroups are being created
	starting                  // sent to the shepherd, not yet running
	running                   // the batch script is running
	finishing                 // the script has exited; cleanup is in progress
	holding                   // no batch script on this node; resources are held for steps
	transferring              // waiting for input transfers, on this node or another
)

// attempt is this node's state for one run of a job. It is owned by the event loop.
type attempt struct {
	key           shepherd.Key
	launch        *pb.Launch
	index         uint64 // Raft index of the message that requested the launch
	sigtermLogged bool   // the job's output already reports a user's SIGTERM
	lastFault     uint32 // number of the last job.Fault that was reported to the user
	startJoules   uint64 // energy meter reading at launch or adoption
	state         phase
	tracker       procTracker
	pid           int                // PID of the batch script; 0 if it is not running
	cancel        context.CancelFunc // cancels preparation or input transfers
	// preparationClaimed is set by the worker that prepares the attempt, or by a termination that
	// comes first.
	preparationClaimed atomic.Bool
	// prologStarted is set once the prolog has been started (or skipped), so the epilog must run.
	prologStarted atomic.Bool
	// epilogEnv has a buffer of one, and receives the environment that the leader sends for the epilog.
	epilogEnv chan *pb.EpilogEnv
	// instance identifies the shepherd that the launch is meant for.
	instance string

	failure       string          // reason the launch failed
	ending        *pb.Termination // termination request; nil if there is none
	timedOut      bool            // terminated by its time limit
	reported      bool            // the final report has been written to the journal
	abandoned     bool            // its cleanup has panicked
	suspended     bool
	resumePending bool         // a resume arrived while the lease was expired
	queuedOutput  string       // faults to write to the output once the script is running
	queuedSignals []*pb.Signal // signals received before the job was running
	usage         pb.Usage     // peak samples, including steps
	scriptPeak    job.Usage    // peak memory samples of the batch script
	stepUsage     pb.Usage     // CPU time and I/O of step tasks that have exited on this node
	kills         killLog

	// pendingLease is the lease, in seconds, that the leader has added to the running attempt, until the
	// shepherd enforces it.
	pendingLease uint32
	nodeList     nodeListState
	progress     *progress.Watch // nil without --hang-timeout or a notification socket

	hooks  *hook.Attempt
	script *scriptState // nil unless a batch script with hooks or a TaskEpilog runs here

	transferred    *preparedLaunch // set once the input has arrived on this node
	allTransferred bool            // the input has arrived on all of the job's nodes

	// killDeadline is when SIGKILL follows SIGTERM; nil until SIGTERM has been sent. It is also
	// read outside the event loop.
	killDeadline atomic.Pointer[time.Time]
	activeSince  time.Time // when the script started or the node began to accept steps
	warningSent  bool      // the --signal signal has been sent
	graceEndMS   int64     // end of the grace time on the attempt clock; 0 unless preempted with one
	// signalState is the latest state to write to the launch record. It is read outside the event
	// loop.
	signalState atomic.Pointer[journal.SignalState]
	checkpoint  checkpointWarnings

	onMessageWritten func()       // runs once the pending message has been written to the job's output
	onFaultAcked     func()       // runs once the leader has acknowledged a report of a node fault
	clock            attemptClock // dates reports and the time limit
	limitTimer       *time.Timer  // fires at the time limit or at the end of the grace time
	warnTimer        *time.Timer  // fires when --signal is due
	killTimer        *time.Timer  // fires when KillWait expires
	freezeTimer      *time.Timer  // fires when the time to handle SIGTSTP is over
}

// isActive reports whether the attempt has started on this node and is not yet finishing.
func (a *attempt) isActive() bool { return a.state == running || a.state == holding }

// isLaunching reports whether the attempt is not yet known to have started on this node.
func (a *attempt) isLaunching() bool {
	return a.state == preparing || a.state == transferring || a.state == starting
}

// hasMountNamespace reports whether the attempt's processes have private mounts.
func (a *attempt) hasMountNamespace() bool { return len(a.hooks.MountNamespace.Mounts) > 0 }

func (a *attempt) stopTimers() {
	stopTimers(a.limitTimer, a.warnTimer, a.killTimer, a.checkpoint.timer, a.freezeTimer)
}

// stopTimers stops the timers that are not nil.
func stopTimers(timers ...*time.Timer) {
	for _, t := range timers {
		if t != nil {
			t.Stop()
		}
	}
}

// afterFunc runs f on the event loop after d, unless the attempt has been removed by then.
func (n *Node) afterFunc(ctx context.Context, a *attempt, d time.Duration, f func()) *time.Timer {
	return time.AfterFunc(d, func() {
		n.postFor(ctx, a, func() {
			if n.attempts[a.key] == a {
				f()
			}
		})
	})
}

// handlerSetupTime is how long a job that has just started may take to install its signal handlers.
const handlerSetupTime = 5 * time.Second

// warnSignalDelay returns how long to wait before sending the --signal signal, which is due
// `before` ahead of a time limit that is `left` away. If the limit is too short for that, a script
// that has run for `age` still gets a moment to install its trap.
func warnSignalDelay(left, before, age time.Duration) time.Duration {
	return max(left-before, min(handlerSetupTime-age, left/2), 0)
}

// armTimeLimit (re)starts the timers for the time limit and for --signal or, once the attempt has
// been preempted, for the end of its grace time. endMS is the end time on the attempt clock; 0
// means no limit.
func (n *Node) armTimeLimit(ctx context.Context, a *attempt, endMS int64) {
	a.launch.EndMs = endMS
	left := a.clock.until(endMS)
	stopTimers(a.limitTimer, a.warnTimer)
	isEnding := a.state == finishing || a.ending != nil
	if a.state == preparing || a.state == transferring || isEnding {
		return
	}
	n.scheduleCheckpointWarnings(ctx, a, 0)
	if a.graceEndMS != 0 {
		a.limitTimer = n.afterFunc(ctx, a, a.clock.until(a.graceEndMS), func() {
			n.report(ctx, a, &pb.Report{Attempt: toPBAttempt(a.key), AtMs: a.clock.now(), TimedOut: true})
			n.terminate(ctx, a, &pb.Termination{Attempt: toPBAttempt(a.key), Reason: job.Preempted.String()})
		})
		return
	}
	if endMS == 0 {
		return
	}
	if a.enforcesTimeLimit() {
		a.limitTimer = n.afterFunc(ctx, a, left, func() {
			a.timedOut = true
			n.report(ctx, a, &pb.Report{Attempt: toPBAttempt(a.key), AtMs: a.clock.now(), TimedOut: true})
			n.terminate(ctx, a, &pb.Termination{Attempt: toPBAttempt(a.key), Reason: "TIMEOUT"})
		})
	}
	if before := time.Duration(a.launch.Signal.GetBeforeS()) * time.Second; before > 0 { // with 0, Slurm sends it only on preemption
		a.warnTimer = n.afterFunc(ctx, a, warnSignalDelay(left, before, time.Since(a.activeSince)), func() { n.sendWarning(ctx, a) })
	}
}

// terminate starts terminating an attempt: it writes the cancellation message to the job's output,
// sends SIGTERM, and sends SIGKILL after KillWait. If e has a grace time, that passes first.
func (n *Node) terminate(ctx context.Context, a *attempt, e *pb.Termination) {
	hasGraceTime := e.GraceS > 0 && !e.Immediate && !n.isLeaseExpired(a)
	if hasGraceTime && a.isActive() && a.ending == nil {
		n.beginGraceTime(ctx, a, e)
		return
	}
	if a.ending != nil && !(e.Immediate && !a.ending.Immediate) {
		return
	}
	first := a.ending == nil
	a.ending = e
	stopTimers(a.limitTimer, a.warnTimer)
	if first && e.Reason == job.Preempted.String() && n.settings.SendUserSignal {
		n.sendWarning(ctx, a)
	}
	switch a.state {
	case preparing:
		a.cancel()
		if !a.preparationClaimed.Swap(true) {
			n.handlePrepared(ctx, a, nil, context.Canceled)
		}
		return
	case transferring:
		a.cancel()
		if a.transferred != nil { // the transfers are done, so no goroutine would see the cancellation
			n.handleTransferred(ctx, a, a.transferred, nil)
		}
		return
	case finishing:
		return // already ending
	case starting:
		// handleStarted will terminate it; the timer covers a launch that hangs opening its files.
		wait := seconds(n.settings.Timers.KillWait)
		if e.Immediate {
			wait = 0
		}
		a.killTimer = n.afterFunc(ctx, a, wait, func() { n.abortLaunch(a) })
		return
	case holding:
		n.terminateHolding(ctx, a, first)
		return
	}
	n.log.Info("terminating job", "job", a.key.Job, "attempt", a.key.Attempt, "reason", e.Reason, "immediate", e.Immediate)
	if !first || a.killDeadline.Load() != nil { // a previous noded process may have written the message
		n.sendTermSignals(ctx, a)
		return
	}
	// Write the message before sending the signal, unless the output file hangs.
	timeout := n.afterFunc(ctx, a, messageTimeout, func() { n.sendTermSignals(ctx, a) })
	a.onMessageWritten = func() {
		timeout.Stop()
		n.sendTermSignals(ctx, a)
	}
	n.steps.AnnounceJobEnd(a.key, e)
	n.shepherd.WriteMessage(&shepherd.Message{Key: a.key, Text: steps.TerminationLine(a.launch, fmt.Sprintf("JOB %d", a.key.Job), n.cfg.Name, e, n.leaderNow())})
}

// beginGraceTime notifies the steps of a preempted attempt, and has it terminated when the grace
// time ends, or at its time limit if that comes first. Until then it can still start steps.
func (n *Node) beginGraceTime(ctx context.Context, a *attempt, e *pb.Termination) {
	if a.graceEndMS != 0 {
		return // the leader repeats the request after each reconnect
	}
	a.graceEndMS = a.clock.now() + int64(e.GraceS)*1000
	if a.launch.EndMs != 0 {
		a.graceEndMS = min(a.graceEndMS, a.launch.EndMs)
	}
	if a.suspended {
		n.thaw(ctx, a)
	}
	warned := n.settings.SendUserSignal && n.sendWarning(ctx, a)
	switch {
	case a.launch.CheckpointSignal != nil && e.Reclaim:
		n.warnToCheckpoint(a, job.CheckpointQuotaReclaim, a.graceEndMS)
	case a.launch.CheckpointSignal != nil:
		n.warnToCheckpoint(a, job.CheckpointPreemption, a.graceEndMS)
	case !warned:
		n.steps.AnnounceSIGTERM(a.key, nil, steps.ReasonPreempted)
		n.signal(a, routeGraceTime, unix.SIGTERM, nil)
	}
	n.saveSignalState(ctx, a)
	n.armTimeLimit(ctx, a, a.launch.EndMs)
}

// beginKillWait sends SIGTERM on the route r and sets the deadline for SIGKILL, unless that has
// already been done.
func (n *Node) beginKillWait(ctx context.Context, a *attempt, r route) {
	if a.killDeadline.Load() != nil {
		return
	}
	n.signal(a, r, unix.SIGTERM, nil)
	a.setKillDeadline(seconds(n.settings.Timers.KillWait))
	n.saveSignalState(ctx, a)
}

func (a *attempt) setKillDeadline(left time.Duration) {
	a.killDeadline.Store(new(time.Now().Add(left)))
}

// terminateThenKill sends SIGTERM to an attempt and kills its processes after KillWait.
func (n *Node) terminateThenKill(ctx context.Context, a *attempt) {
	n.beginKillWait(ctx, a, routeJobEnd)
	a.killTimer = n.afterFunc(ctx, a, a.timeUntilKill(), func() {
		if a.state == holding {
			n.finish(ctx, a, a.holdingOutcome())
		} else {
			n.killAll(ctx, a)
		}
	})
}

// timeUntilKill returns the time left until SIGKILL follows SIGTERM. It is zero or negative if no
// SIGTERM has been sent or the deadline has passed.
func (a *attempt) timeUntilKill() time.Duration {
	if end := a.killDeadline.Load(); end != nil {
		return time.Until(*end)
	}
	return 0
}

// terminateHolding starts terminating an attempt that runs only steps on this node. first is false
// if termination was already requested.
func (n *Node) terminateHolding(ctx context.Context, a *attempt, first bool) {
	isIdle := !n.steps.HasTasks(a.key)
	if a.ending.Immediate || isIdle || n.mustKillAtOnce(a) {
		n.steps.Kill(a.key, nil) // finish would first wait for the steps to end
		n.finish(ctx, a, a.holdingOutcome())
		return
	}
	if !first {
		return
	}
	n.steps.AnnounceJobEnd(a.key, a.ending)
	n.terminateThenKill(ctx, a)
}

// enforcesTimeLimit reports whether this node terminates the attempt at its time limit. That is
// the job of the batch host or, if there is no script, of the first node.
func (a *attempt) enforcesTimeLimit() bool { return a.launch.Batch || a.launch.NodeIndex == 0 }

// holdingOutcome returns the outcome of an attempt that has no script on this node. It ends the
// job only if this node enforced the time limit.
func (a *attempt) holdingOutcome() *outcome {
	return &outcome{releaseOnly: !a.timedOut, signal: uint32(unix.SIGTERM)}
}

// abortLaunch kills an attempt that is still stuck in the starting phase.
func (n *Node) abortLaunch(a *attempt) {
	if a.state == starting {
		n.shepherd.Signal(&shepherd.Signal{Key: a.key, Number: uint32(unix.SIGKILL)})
	}
}

// messageTimeout bounds the wait for a message to be written to a job's output.
const messageTimeout = time.Second

// sendTermSignals sends the signals that terminate a running attempt.
func (n *Node) sendTermSignals(ctx context.Context, a *attempt) {
	a.onMessageWritten = nil
	if a.state != running {
		return
	}
	if a.ending.Immediate || n.mustKillAtOnce(a) {
		a.suspended = false
		n.killAll(ctx, a) // includes frozen processes, which do not run again
		return
	}
	if a.killTimer == nil {
		n.terminateThenKill(ctx, a)
	}
}

// mustKillAtOnce reports whether a terminating attempt gets SIGKILL without SIGTERM. That applies
// if its lease has expired or, as in Slurm, if it is suspended.
func (n *Node) mustKillAtOnce(a *attempt) bool { return n.isLeaseExpired(a) || a.suspended }

// killAll kills every process of a running attempt in the background. The shepherd then reports
// the exit.
func (n *Node) killAll(ctx context.Context, a *attempt) {
	if a.state != running {
		return
	}
	a.kills.wholeJob.Store(true)
	if a.script != nil && a.script.abortTeardown != nil {
		a.script.abortTeardown()
	}
	n.runBackground(ctx, a, func() { // a process may be stuck on a stalled file system
		timeoutCtx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		if err := a.tracker.Kill(timeoutCtx); err != nil && ctx.Err() == nil {
			n.log.Error("failed to kill job", "job", a.key.Job, "err", err)
		}
	})
}

// finishIfIdle finishes a terminating attempt that has no script on this node, provided that no
// task is running and none can still start.
func (n *Node) finishIfIdle(ctx context.Context, a *attempt) {
	if a.state != holding || a.ending == nil {
		return
	}
	if !n.steps.HasTasks(a.key) {
		n.finish(ctx, a, a.holdingOutcome())
	}
}
