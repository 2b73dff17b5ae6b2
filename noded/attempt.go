package noded

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/job"
	"muster/noded/shepherd"
	"muster/noded/steps"
)

// phase is the lifecycle state of an attempt on this node.
type phase uint8

const (
	preparing phase = iota // files and cgroups are being created
	starting               // sent to the shepherd, not yet running
	running                // the batch script is running
	finishing              // the script has exited; cleanup is in progress
	holding                // no batch script on this node; resources are held for steps
	staging                // waiting for stage-in, on this node or another
)

// attempt is this node's state for one run of a job. It is owned by the event loop.
type attempt struct {
	key           shepherd.Key
	launch        *pb.Launch
	index         uint64 // Raft index of the message that requested the launch
	sigtermLogged bool   // the job's output already reports a user's SIGTERM
	startJoules   uint64 // energy meter reading at launch or adoption
	state         phase
	tracker       procTracker
	pid           int                // PID of the batch script
	cancel        context.CancelFunc // cancels preparation or stage-in
	// preparationClaimed is set by the worker that prepares the attempt, or by a termination that
	// comes first.
	preparationClaimed atomic.Bool
	// prologStarted is set once the prolog has been started (or skipped), so the epilog must run.
	prologStarted atomic.Bool
	// instance identifies the shepherd that the launch is meant for.
	instance string

	failure       string          // reason the launch failed
	ending        *pb.Termination // termination request; nil if there is none
	timedOut      bool            // terminated by its time limit
	reported      bool            // the final report has been written to the journal
	abandoned     bool            // its cleanup has panicked
	suspended     bool
	resumePending bool         // a resume arrived while the lease was expired
	queuedSignals []*pb.Signal // signals received before the job was running
	usage         pb.Usage     // peak samples, including steps
	scriptPeak    job.Usage    // peak memory samples of the batch script
	stepUsage     pb.Usage     // CPU time of step tasks that have exited on this node

	// taskEpilog launches the TaskEpilog after the batch script exits; nil if there is none.
	taskEpilog        *shepherd.Spec
	taskEpilogStarted bool

	staged    *preparedLaunch // set once stage-in has completed on this node
	allStaged bool            // stage-in has completed on all of the job's nodes

	// killDeadline is when SIGKILL follows SIGTERM; nil until SIGTERM has been sent. It is also
	// read outside the event loop.
	killDeadline atomic.Pointer[time.Time]

	onMessageWritten func()       // runs once the pending message has been written to the job's output
	onFaultAcked     func()       // runs once the leader has acknowledged a report of a node fault
	clock            attemptClock // dates reports and the time limit
	limitTimer       *time.Timer  // fires at the time limit
	warnTimer        *time.Timer  // fires when --signal is due
	killTimer        *time.Timer  // fires when KillWait expires
}

// isActive reports whether the attempt has started on this node and is not yet finishing.
func (a *attempt) isActive() bool { return a.state == running || a.state == holding }

func (a *attempt) stopTimers() {
	for _, t := range []*time.Timer{a.limitTimer, a.warnTimer, a.killTimer} {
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

// warnSignalDelay returns how long to wait before sending the --signal signal, which is due
// `before` ahead of a time limit that is `left` away. If the limit is too short for that, the
// script still gets a moment to install its trap.
func warnSignalDelay(left, before time.Duration) time.Duration {
	return max(left-before, min(5*time.Second, left/2))
}

// armTimeLimit (re)starts the timers for the time limit and for --signal. endMS is the end time on
// the attempt clock; 0 means no limit.
func (n *Node) armTimeLimit(ctx context.Context, a *attempt, endMS int64) {
	a.launch.EndMs = endMS
	left := time.UnixMilli(endMS).Sub(time.UnixMilli(a.clock.now()))
	for _, t := range []*time.Timer{a.limitTimer, a.warnTimer} {
		if t != nil {
			t.Stop()
		}
	}
	isEnding := a.state == finishing || a.ending != nil
	if endMS == 0 || a.state == preparing || a.state == staging || isEnding {
		return
	}
	if a.enforcesTimeLimit() {
		a.limitTimer = n.afterFunc(ctx, a, left, func() {
			a.timedOut = true
			n.report(ctx, a, &pb.Report{Attempt: toPBAttempt(a.key), AtMs: a.clock.now(), TimedOut: true})
			n.terminate(ctx, a, &pb.Termination{Attempt: toPBAttempt(a.key), Reason: "TIMEOUT"})
		})
	}
	s := a.launch.Signal
	if s.GetNumber() == 0 {
		return
	}
	a.warnTimer = n.afterFunc(ctx, a, warnSignalDelay(left, time.Duration(s.BeforeS)*time.Second), func() {
		switch {
		case !s.Shell:
			n.steps.Signal(a.key, s.Number, nil)
		case a.launch.Batch:
			n.shepherd.Signal(&shepherd.Signal{Key: a.key, Number: s.Number})
		}
	})
}

// terminate starts terminating an attempt: it writes the cancellation message to the job's output,
// sends SIGCONT and SIGTERM to all its processes, and sends SIGKILL after KillWait.
func (n *Node) terminate(ctx context.Context, a *attempt, e *pb.Termination) {
	if a.inGrace() && e.GraceS == 0 && !e.Immediate {
		n.terminateInGrace(ctx, a, e)
		return
	}
	if a.ending != nil && !(e.Immediate && !a.ending.Immediate) {
		return
	}
	first := a.ending == nil
	a.ending = e
	switch a.state {
	case preparing:
		a.cancel()
		if !a.preparationClaimed.Swap(true) {
			n.handlePrepared(ctx, a, nil, context.Canceled)
		}
		return
	case staging:
		a.cancel()
		if a.staged != nil { // stage-in is done, so no goroutine would see the cancellation
			n.handleStagedIn(ctx, a, a.staged, nil)
		}
		return
	case finishing:
		return // already ending
	case starting:
		// handleStarted will terminate it; the timer covers a launch that hangs opening its files.
		wait := n.settings.killWait
		if e.Immediate {
			wait = 0
		}
		a.killTimer = n.afterFunc(ctx, a, wait, func() { n.abortLaunch(a) })
		return
	case holding:
		n.terminateHolding(ctx, a, first)
		return
	}
	if a.limitTimer != nil {
		a.limitTimer.Stop()
	}
	n.log.Info("terminating job", "job", a.key.Job, "attempt", a.key.Attempt, "reason", e.Reason, "immediate", e.Immediate)
	if !first {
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

// terminateInGrace handles a job that ends during its preemption grace time. If the job ended on
// its own, its tasks keep the rest of the grace time. If it was canceled, they get another SIGTERM
// and at most KillWait.
func (n *Node) terminateInGrace(ctx context.Context, a *attempt, e *pb.Termination) {
	cancelled := e.Reason != a.ending.Reason
	a.ending = e
	if cancelled && a.timeUntilKill() > n.settings.killWait {
		if a.state == finishing {
			a.killDeadline.Store(new(time.Now().Add(n.settings.killWait))) // runAfterGrace waits for this deadline
			return
		}
		n.terminateThenKill(ctx, a)
	}
	n.finishIfIdle(ctx, a)
}

// terminateThenKill sends SIGTERM to an attempt's processes and kills them after killDelay.
func (n *Node) terminateThenKill(ctx context.Context, a *attempt) {
	if a.killTimer != nil {
		a.killTimer.Stop()
	}
	n.sendSIGTERM(a)
	a.killDeadline.Store(new(time.Now().Add(n.killDelay(a.ending))))
	a.killTimer = n.afterFunc(ctx, a, n.killDelay(a.ending), func() {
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
	isIdle := !n.steps.HasTasks(a.key) && !a.inGrace()
	if a.ending.Immediate || isIdle || n.mustKillAtOnce(a) {
		n.finish(ctx, a, a.holdingOutcome())
		return
	}
	if !first {
		return
	}
	n.steps.AnnounceJobEnd(a.key, a.ending)
	n.thaw(a)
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
	n.thaw(a)
	if a.killTimer == nil {
		n.terminateThenKill(ctx, a)
	}
}

// mustKillAtOnce reports whether a terminating attempt gets SIGKILL without SIGTERM. That applies
// if its lease has expired or, as in Slurm, if it is suspended and has no grace time.
func (n *Node) mustKillAtOnce(a *attempt) bool {
	return n.isLeaseExpired(a) || a.suspended && a.ending.GraceS == 0
}

// thaw resumes a suspended attempt so that it can receive termination signals.
func (n *Node) thaw(a *attempt) {
	if a.suspended {
		a.suspended = false
		a.tracker.Freeze(false)
	}
}

// killDelay returns the time between SIGTERM and SIGKILL: the grace time if there is one,
// otherwise KillWait.
func (n *Node) killDelay(e *pb.Termination) time.Duration {
	if e.GraceS > 0 {
		return time.Duration(e.GraceS) * time.Second
	}
	return n.settings.killWait
}

// killAll kills every process of a running attempt in the background. The shepherd then reports
// the exit.
func (n *Node) killAll(ctx context.Context, a *attempt) {
	if a.state != running {
		return
	}
	n.runBackground(ctx, a, func() { // a process may be stuck on a stalled file system
		timeoutCtx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		if err := a.tracker.Kill(timeoutCtx); err != nil && ctx.Err() == nil {
			n.log.Error("failed to kill job", "job", a.key.Job, "err", err)
		}
	})
}

// inGrace reports whether the attempt was preempted and is in its grace time (see
// job.Job.InGraceTime).
func (a *attempt) inGrace() bool {
	return a.ending != nil && a.ending.GraceS > 0 && !a.ending.Immediate
}

// finishIfIdle finishes a terminating attempt that has no script on this node, provided that no
// task is running and none can still start.
func (n *Node) finishIfIdle(ctx context.Context, a *attempt) {
	if a.state != holding || a.ending == nil {
		return
	}
	if !a.inGrace() && !n.steps.HasTasks(a.key) {
		n.finish(ctx, a, a.holdingOutcome())
	}
}

// sendSIGTERM sends SIGCONT and SIGTERM to the processes of a terminating attempt. During a grace
// time srun processes get no SIGTERM: they would exit after KillWait and cut their tasks' grace
// time short.
func (n *Node) sendSIGTERM(a *attempt) {
	n.signalAll(a, unix.SIGCONT)
	if a.inGrace() {
		n.signalAllExcept(a, unix.SIGTERM, n.cfg.RunsStep)
	} else {
		n.signalAll(a, unix.SIGTERM)
	}
}

// signalAll sends a signal to every process of the attempt.
func (n *Node) signalAll(a *attempt, sig unix.Signal) { n.signalAllExcept(a, sig, nil) }

// signalAllExcept is like signalAll but skips processes for which spared returns true. spared may
// be nil.
func (n *Node) signalAllExcept(a *attempt, sig unix.Signal, spared func(pid int) bool) {
	pids, err := a.tracker.PIDs()
	if err != nil {
		n.log.Error("failed to list job processes to signal", "job", a.key.Job, "signal", int(sig), "err", err)
		return
	}
	for _, pid := range pids {
		if spared != nil && spared(pid) {
			continue
		}
		if err := unix.Kill(pid, sig); err != nil && err != unix.ESRCH {
			n.log.Error("failed to signal job process", "job", a.key.Job, "pid", pid, "signal", int(sig), "err", err)
		}
	}
}

// maxQueuedSignals bounds the signals queued for a job that is not running yet.
const maxQueuedSignals = 64

// handleSignal delivers a user's signal and returns the response for the leader. A signal that
// arrives while the job is starting is queued until it runs.
func (n *Node) handleSignal(s *pb.Signal) *pb.SignalResult {
	done := &pb.SignalResult{Id: s.Id}
	a := n.attempts[toKey(s.Attempt)]
	switch {
	case a == nil || a.state == finishing:
		done.Error = fmt.Sprintf("job %d has ended", s.GetAttempt().GetJob())
	case s.Number == 0 || s.Number > 64:
		done.Error = fmt.Sprintf("invalid signal %d", s.Number)
	case s.Number == uint32(unix.SIGCONT) && n.isLeaseExpired(a):
		done.Error = fmt.Sprintf("job %d is frozen until its node reaches the leader again; retry later", a.key.Job)
	case a.isActive():
		n.sendSignal(a, s)
	case len(a.queuedSignals) == maxQueuedSignals:
		done.Error = fmt.Sprintf("job %d has not started and already has %d signals queued; retry when it is running", a.key.Job, maxQueuedSignals)
	default:
		a.queuedSignals = append(a.queuedSignals, s)
	}
	return done
}

// logUserSIGTERM writes Slurm's cancellation message to the output of the script or steps that a
// user sent SIGTERM to, once for each.
func (n *Node) logUserSIGTERM(a *attempt, s *pb.Signal) {
	isBatchStep := s.HasStep && s.Step == uint32(job.BatchStep)
	targetsScript := s.BatchOnly || s.Full || isBatchStep
	scriptRuns := a.launch.Batch && a.state == running
	if targetsScript && scriptRuns && !a.sigtermLogged {
		a.sigtermLogged = true
		n.shepherd.WriteMessage(&shepherd.Message{Key: a.key, Text: steps.CancelledLine(a.launch, fmt.Sprintf("JOB %d ON %s", a.key.Job, n.cfg.Name), steps.ReasonTerminated, n.leaderNow())})
	}
	if s.BatchOnly || targetsScript && s.HasStep {
		return
	}
	if s.HasStep {
		n.steps.AnnounceSIGTERM(a.key, &s.Step)
	} else {
		n.steps.AnnounceSIGTERM(a.key, nil)
	}
}

// sendSignal delivers a signal to its target: the batch script, one step, all steps or all
// processes.
func (n *Node) sendSignal(a *attempt, s *pb.Signal) {
	if s.Number == uint32(unix.SIGTERM) {
		n.logUserSIGTERM(a, s)
	}
	switch {
	case s.HasStep && s.Step == uint32(job.BatchStep), s.BatchOnly:
		if a.launch.Batch {
			n.shepherd.Signal(&shepherd.Signal{Key: a.key, Number: s.Number})
		}
	case s.HasStep:
		if s.TimedOut {
			n.steps.AnnounceStepEnd(a.key, s.Step, steps.ReasonTimeLimit)
		} else if s.Number == uint32(unix.SIGKILL) { // scancel of a step
			n.steps.AnnounceStepEnd(a.key, s.Step, steps.ReasonKilled)
		}
		n.steps.Signal(a.key, s.Number, &s.Step)
	case s.Full:
		n.signalAll(a, unix.Signal(s.Number))
	default:
		n.steps.Signal(a.key, s.Number, nil)
	}
}

// setSuspended freezes or thaws all processes of an attempt. An attempt that is not yet known to
// be running is frozen once it starts.
func (n *Node) setSuspended(a *attempt, on bool) {
	if a.state == preparing || a.state == staging || a.state == starting {
		a.suspended = on
		return
	}
	if on {
		a.resumePending = false
	}
	// A restarted noded does not know which jobs are frozen, so a resume is never skipped.
	alreadySuspended := a.suspended && on
	if alreadySuspended || !a.isActive() || a.tracker == nil || a.ending != nil {
		return
	}
	if !on && n.isLeaseExpired(a) {
		a.resumePending = true // deferred until the leader renews the lease
		return
	}
	if err := a.tracker.Freeze(on); err != nil {
		n.log.Error("failed to suspend or resume job", "job", a.key.Job, "suspend", on, "err", err)
		return
	}
	a.suspended = on
}
