package attempt

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/job"
	"muster/noded/attempt/journal"
	"muster/noded/attempt/launch"
	"muster/noded/attempt/lifecycle"
	"muster/noded/hook"
	"muster/noded/host/procs"
	"muster/noded/shepherd"
	"muster/noded/steps"
)

// runner is this node's state for one run of a job.
type runner struct {
	// These do not change.
	set       *Set
	key       shepherd.Key
	launch    *pb.Launch
	hooks     *hook.Attempt
	index     uint64       // Raft index of the message that requested the launch
	clock     attemptClock // dates reports and deadlines
	adoptedMS int64        // when this process took it over from a previous one, on its clock; 0 if it launched it

	confirmedMS     int64 // the latest pb.DesiredAttempt.ConfirmMs that it has answered
	hasLeadersLimit bool  // the leader has sent the time limit since the launch or adoption
	thawedMS        int64 // when a freeze has ended, until the leader has postponed the time limit; otherwise 0

	phase       lifecycle.Phase // changed only by enter
	deadlines   lifecycle.Deadlines
	timer       *time.Timer // fires at deadlines.Next; nil if nothing is due
	activeSince time.Time   // when the script started or the node began to accept steps
	hookStates  []journal.HookState
	saved       atomic.Pointer[journal.State] // the latest state for the launch record; also read outside the event loop

	tracker launch.Tracker
	pid     int          // PID of the batch script; 0 if it is not running
	script  *scriptState // nil unless a batch script with hooks or a TaskEpilog runs here

	start    startState
	end      endState
	data     dataState
	stageOut stageOutState
	output   outputState
	usage    usageState
	kills    killLog
}

// outputState tracks the messages to the output of a batch script.
type outputState struct {
	queued        string // faults to write once the script is running
	lastFault     uint32 // number of the last job.Fault that was reported to the user
	sigtermLogged bool   // the output already reports a user's SIGTERM
	onWritten     func() // wakes awaitOutput; nil if it is not waiting
}

func (s *Set) newRunner(hooks *hook.Attempt, index uint64, clock attemptClock) *runner {
	a := &runner{set: s, key: hooks.Key(), launch: hooks.Launch, hooks: hooks, index: index, clock: clock}
	a.deadlines.EndMS = a.launch.EndMs
	a.saved.Store(&journal.State{Deadlines: a.deadlines})
	a.data.init()
	a.end.epilogEnv = make(chan *pb.EpilogEnv, 1)
	a.usage.startJoules = s.cfg.Meter.Joules()
	return a
}

func (a *runner) isAdopted() bool { return a.adoptedMS != 0 }

func (a *runner) holdsDevices() bool { return len(a.launch.GetResources().GetDevices()) > 0 }

// post runs f on the event loop. Like the three functions below, it ends the attempt if f panics.
func (a *runner) post(f func()) { a.set.cfg.Loop.Post(a.set.ctx, func() { a.set.guard(a.key, f) }) }

// runWorker runs f on a worker.
func (a *runner) runWorker(f func()) {
	a.set.cfg.Loop.RunWorker(a.set.ctx, func() { a.set.guard(a.key, f) })
}

// runBackground runs f on a goroutine of its own.
func (a *runner) runBackground(f func()) { a.set.cfg.Loop.Go(func() { a.set.guard(a.key, f) }) }

// after runs f on the event loop after d, unless the attempt has been removed by then.
func (a *runner) after(d time.Duration, f func()) *time.Timer {
	return a.set.cfg.Loop.After(d, func() {
		if a.set.runners[a.key] == a {
			a.set.guard(a.key, f)
		}
	})
}

// facts returns the input for an event of the attempt's deadlines.
func (a *runner) facts() lifecycle.Facts {
	f := lifecycle.Facts{
		NowMS:           a.clock.now(),
		Phase:           a.phase,
		Age:             time.Since(a.activeSince),
		Fenced:          a.hooks.IsFenced(),
		KillWait:        seconds(a.set.Settings.Timers.KillWait),
		SendsUserSignal: a.set.Settings.SendUserSignal,
		Warning:         a.launch.Signal,
		EnforcesLimit:   a.launch.Batch || a.launch.NodeIndex == 0, // the batch host or, without a script, the first node
		HookWarns:       a.hooks.WarnsOfPreemption(),
	}
	if a.isAdopted() {
		f.EarliestLimitMS = a.adoptedMS + steps.ReconnectTime.Milliseconds()
	}
	if a.isAdopted() && !a.hasLeadersLimit { // if the leader stays away, the job has the other half to react
		f.EarliestWarningMS = a.adoptedMS + steps.ReconnectTime.Milliseconds()/2
	}
	if a.thawedMS != 0 {
		f.EarliestLimitMS = a.thawedMS + steps.ReconnectTime.Milliseconds()
		f.EarliestWarningMS = a.thawedMS + steps.ReconnectTime.Milliseconds()/2
	}
	return f
}

func (a *runner) status() hook.Status {
	return hook.Status{Facts: a.facts(), Deadlines: a.deadlines, Adopted: a.isAdopted()}
}

// enter changes the phase. An illegal transition is a bug, and the panic ends the attempt as a node fault.
func (a *runner) enter(next lifecycle.Phase) {
	from := a.phase
	if err := a.phase.Advance(next); err != nil {
		panic(err)
	}
	a.do(a.deadlines.Enter(a.facts(), from))
}

// do carries out the actions that an event of the deadlines has returned, and sets the timer for the next.
func (a *runner) do(actions []lifecycle.Action) {
	for _, action := range actions {
		a.act(action)
	}
	if a.timer != nil {
		a.timer.Stop()
		a.timer = nil
	}
	if next := a.deadlines.Next(); next != 0 {
		a.timer = a.after(a.clock.until(next), func() { a.do(a.deadlines.Expire(a.facts())) })
	}
}

func (a *runner) act(action lifecycle.Action) {
	s := a.set
	switch action {
	case lifecycle.Save:
		a.save(nil)
	case lifecycle.LimitSet:
		a.hooks.Observe(hook.LimitSet)
	case lifecycle.ReportLimit:
		a.expire(job.Timeout)
	case lifecycle.ReportGraceEnd:
		a.expire(cmp.Or(job.State(a.deadlines.Grace.GetState()), job.Preempted))
	case lifecycle.SendWarning:
		a.signal(lifecycle.WarningRoute(a.launch.Signal), unix.Signal(a.launch.Signal.Number), nil)
	case lifecycle.WarnOfPreempt:
		a.hooks.WarnOfPreemption(a.deadlines.Grace)
	case lifecycle.TermGraceTime:
		s.Steps.AnnounceSIGTERM(a.key, nil, steps.ReasonPreempted)
		a.signal(lifecycle.RouteGraceTime, unix.SIGTERM, nil)
	case lifecycle.CancelLaunch:
		a.cancelLaunch()
	case lifecycle.AbortStart:
		a.killScript()
	case lifecycle.AnnounceEnd:
		s.Steps.AnnounceJobEnd(a.key, a.deadlines.Ending)
	case lifecycle.WriteEndMessage:
		a.writeOutput(steps.TerminationLine(a.launch, fmt.Sprintf("JOB %d", a.key.Job), s.cfg.Node, a.deadlines.Ending, s.cfg.Steps.LeaderNow()))
	case lifecycle.TermJob:
		a.signal(lifecycle.RouteJobEnd, unix.SIGTERM, nil)
	case lifecycle.TermSteps:
		a.signal(lifecycle.RouteStepEnd, unix.SIGTERM, nil)
	case lifecycle.KillJob:
		a.killAll()
	case lifecycle.KillSteps:
		s.Steps.Kill(a.key, nil)
	case lifecycle.FinishHolding:
		a.finishHolding()
	case lifecycle.SendStop:
		a.signal(lifecycle.RouteSuspend, unix.SIGTSTP, nil)
	case lifecycle.Freeze, lifecycle.Thaw:
		a.freeze(action == lifecycle.Freeze)
	case lifecycle.SendContinue:
		if a.tracker.FreezerFile() != "" { // without a freezer, thawing is SIGCONT
			a.signal(lifecycle.RouteSuspend, unix.SIGCONT, nil)
		}
	default:
		panic("unknown action " + action)
	}
}

func (a *runner) state() *journal.State {
	return &journal.State{Deadlines: a.deadlines, Hooks: slices.Clone(a.hookStates), IsParked: a.data.isParked}
}

// save updates the attempt's launch record in the background, because the disk may be slow. If that
// succeeds, it calls onSaved, which may be nil.
func (a *runner) save(onSaved func()) {
	a.saved.Store(a.state())
	a.runBackground(func() {
		if err := a.set.cfg.Records.Update(a.launch.Attempt, a.saved.Load); err != nil {
			a.set.cfg.Log.Error("failed to update launch record; a restart may repeat a signal", "job", a.key.Job, "err", err)
		} else if onSaved != nil {
			a.post(onSaved)
		}
	})
}

// setTimeLimit sets the time limit and, if the leader asks, confirms that the attempt is running.
// A finishing attempt is not confirmed, because its final report follows.
func (a *runner) setTimeLimit(l *pb.DesiredAttempt) {
	a.hasLeadersLimit = true
	if l.EndMs != a.deadlines.EndMS {
		a.thawedMS = 0
	}
	a.do(a.deadlines.SetLimit(a.facts(), l.EndMs))
	if l.ConfirmMs != 0 && l.ConfirmMs != a.confirmedMS && !a.phase.HasEnded() {
		a.confirmedMS = l.ConfirmMs
		a.report(&pb.Report{AtMs: a.clock.now(), ConfirmsMs: l.ConfirmMs})
	}
}

// expire reports that the attempt's time is up, and terminates it.
func (a *runner) expire(reason job.State) {
	a.report(&pb.Report{AtMs: a.clock.now(), TimedOut: true})
	wasWarned := a.hooks.WarnsOfPreemption()
	if wasWarned && a.phase == lifecycle.Running {
		a.writeOutput(fmt.Sprintf("slurmstepd: job %d is stopped, because its time to save has run out\n", a.key.Job))
	}
	a.terminate(&pb.Termination{State: uint32(reason), Quiet: wasWarned})
}

func (a *runner) terminate(e *pb.Termination) {
	if e.Quiet && e.Immediate && e.State == 0 {
		a.end.isGivenUp.Store(true)
	}
	a.applyStageOutEnd(e)
	a.decideData(e)
	if a.data.isParked {
		return
	}
	before := a.deadlines.Ending
	if before == nil && e.SnapshotLoss != "" && !a.end.hasLostView {
		a.tellOfLoss(e.SnapshotLoss)
	}
	actions := a.deadlines.Terminate(a.facts(), e, a.set.Steps.HasTasks(a.key))
	if a.deadlines.Ending != before && a.launch.Batch && a.phase.IsLaunched() {
		a.set.cfg.Log.Info("terminating job", "job", a.key.Job, "attempt", a.key.Attempt, "state", job.State(e.State), "immediate", e.Immediate)
	}
	if a.deadlines.Ending != nil && a.phase == lifecycle.Starting && a.start.cancel != nil {
		a.start.cancel() // stops waiting for the login environment
	}
	a.do(actions)
}

// kill terminates the attempt without delay.
func (a *runner) kill() { a.terminate(&pb.Termination{Immediate: true}) }

// giveUp is like kill for an attempt that the leader no longer knows. It writes nothing to the job's output.
func (a *runner) giveUp() { a.terminate(&pb.Termination{Immediate: true, Quiet: true}) }

// killScript has the shepherd kill the batch script, even if it is still starting.
func (a *runner) killScript() {
	a.set.cfg.Shepherd.Signal(&shepherd.Signal{Key: a.key, Number: uint32(unix.SIGKILL)})
}

// killAll kills every process of a running attempt in the background. The shepherd then reports
// the exit.
func (a *runner) killAll() {
	a.kills.wholeJob.Store(true)
	a.set.Steps.NoteSignal(a.key, nil, unix.SIGKILL)
	if a.script != nil && a.script.abortTeardown != nil {
		a.script.abortTeardown()
	}
	a.runBackground(func() { // a process may be stuck on a stalled file system
		ctx, cancel := context.WithTimeout(a.set.ctx, time.Minute)
		defer cancel()
		if err := a.tracker.Kill(ctx); err != nil && a.set.ctx.Err() == nil {
			a.set.cfg.Log.Error("failed to kill job", "job", a.key.Job, "err", err)
		}
	})
}

// isUntracked reports whether the attempt was adopted after its cgroup had gone.
func (a *runner) isUntracked() bool { return a.phase.IsActive() && a.tracker == nil }

func (a *runner) suspend() {
	if !a.isUntracked() {
		a.do(a.deadlines.Suspend(a.facts(), a.catchesSIGTSTP))
	}
}

func (a *runner) resume() {
	if !a.isUntracked() {
		a.do(a.deadlines.Resume(a.facts()))
	}
}

// catchesSIGTSTP reports whether any recipient of SIGTSTP has a handler for it. For the others the
// signal has no effect, because their process groups are orphaned (see signal(7) and setpgid(2)).
func (a *runner) catchesSIGTSTP() bool {
	pids := append(a.taskPIDs(), a.pid)
	if a.set.Settings.SignalChildren {
		all, _ := a.tracker.PIDs() // on failure, the children get no time to react
		pids = append(pids, all...)
	}
	return slices.ContainsFunc(pids, func(pid int) bool { return procs.Catches(pid, unix.SIGTSTP) })
}

func (a *runner) freeze(on bool) {
	if a.isUntracked() {
		return
	}
	if err := a.tracker.Freeze(on); err != nil {
		a.set.cfg.Log.Error("failed to suspend or resume job", "job", a.key.Job, "suspend", on, "err", err)
	}
}

// writeOutput appends text to the standard error of the batch script.
func (a *runner) writeOutput(text string) {
	a.set.cfg.Shepherd.WriteMessage(&shepherd.Message{Key: a.key, Text: text})
}

// awaitOutput is like writeOutput, but runs outside the event loop, and waits a moment for the write.
func (a *runner) awaitOutput(text string) {
	if a.end.isGivenUp.Load() {
		return
	}
	ctx, written := context.WithTimeout(a.set.ctx, lifecycle.MessageTimeout)
	defer written()
	a.post(func() {
		a.output.onWritten = written
		a.writeOutput(text)
	})
	<-ctx.Done()
}

func (a *runner) handleMessageWritten() {
	if a.output.onWritten != nil {
		a.output.onWritten()
		a.output.onWritten = nil
	}
	a.do(a.deadlines.MessageWritten(a.facts()))
}
