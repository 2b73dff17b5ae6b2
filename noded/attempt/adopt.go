package attempt

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/noded/attempt/journal"
	"muster/noded/attempt/launch"
	"muster/noded/attempt/lifecycle"
	"muster/noded/hook"
	"muster/noded/shepherd"
)

// Adopt takes over the jobs of the previous noded process, given its launch records: those that the shepherd
// is running, those that never reached the shepherd, and those whose shepherd has died.
func (s *Set) Adopt(w *shepherd.Welcome, records []journal.Record) {
	known := map[shepherd.Key]bool{}
	for _, r := range records {
		k := hook.KeyOf(r.Launch.Attempt)
		known[k] = true
		switch {
		case !s.isForThisBoot(r.Launch):
			s.removeStale(k, r)
		case s.done.has(k):
			s.cfg.Preparer.RemoveFiles(r.Launch)
			s.cfg.Shepherd.Ack(k)
			s.cfg.Shepherd.Release(k)
		default:
			if r.Instance != w.Instance {
				s.Steps.NoteLostShepherd(k)
			}
			s.adopt(r, w)
		}
	}
	for _, loss := range w.LostViews { // reported ahead of the exits, whose reports wait for a worker
		s.HandleShepherdEvent(&shepherd.Event{ViewLost: &loss})
	}
	isStepTask := func(k shepherd.Key) bool { return k.Step > 0 && k.Epilog == 0 && known[k.AttemptKey()] }
	for _, e := range w.Exits {
		switch {
		case isStepTask(e.Key):
			s.Steps.Adopt(s.ctx, e.Key, &shepherd.Event{Exited: &e})
		case !known[e.Key]: // a launch record is removed only after its report is on disk
			s.cfg.Shepherd.Ack(e.Key)
		}
	}
	for _, f := range w.Failures {
		switch {
		case isStepTask(f.Key):
			s.Steps.Adopt(s.ctx, f.Key, &shepherd.Event{Failed: &f})
		case !known[f.Key]:
			s.cfg.Shepherd.Ack(f.Key)
		}
	}
	for _, r := range w.Running {
		switch {
		case isStepTask(r.Key):
			s.Steps.Adopt(s.ctx, r.Key, &shepherd.Event{Started: &r})
		case r.Key.Step > 0 && known[r.Key.AttemptKey()]:
			s.Steps.AdoptProcess(r.Key)
		case !known[r.Key] && r.Key.Epilog == 0: // an epilog has its own timeout
			s.cfg.Log.Error("killing job that the shepherd runs without a launch record", "job", r.Key.Job, "attempt", r.Key.Attempt)
			s.cfg.Shepherd.Signal(&shepherd.Signal{Key: r.Key, Number: uint32(unix.SIGKILL), Group: true})
		}
	}
	s.Steps.SweepDirs(known)
	s.cfg.Preparer.SweepCgroups(s.trackerIDs(records))
	s.cfg.Devices.UpdateJobMap()
}

// trackerIDs names the trackers of the adopted attempts that need theirs. One that is released or parked does not, but
// the previous process may have ended before it removed it.
func (s *Set) trackerIDs(records []journal.Record) []string {
	var ids []string
	for _, r := range records {
		if !s.done.has(hook.KeyOf(r.Launch.Attempt)) && !r.State.IsParked {
			ids = append(ids, r.TrackerID)
		}
	}
	return ids
}

// adopt takes over one attempt that was launched during the current boot.
func (s *Set) adopt(r journal.Record, w *shepherd.Welcome) {
	hooks, bindErr := hook.Bind(s.cfg.Hooks, r.Launch)
	a := s.newRunner(hooks, r.Index, attemptClock(r.ClockOffsetMS))
	a.adoptedMS = a.clock.now()
	a.data.hasStarted = true
	if r.State.IsParked {
		a.data.isParked = true
		s.runners[a.key] = a
		a.enter(lifecycle.Finishing)
		a.report(&pb.Report{Parked: true}) // the previous process may not have got that far
		return
	}
	a.tracker = s.cfg.Preparer.FindTracker(r)
	a.deadlines = r.State.Deadlines
	a.hookStates = slices.Clone(r.State.Hooks)
	a.end.needsEpilog.Store(true)
	exit := slices.IndexFunc(w.Exits, func(e shepherd.Exit) bool { return e.Key == a.key })
	failure := slices.IndexFunc(w.Failures, func(f shepherd.Failure) bool { return f.Key == a.key })
	held := slices.IndexFunc(w.Running, func(p shepherd.Process) bool { return p.Key == a.key })
	wasTransferring := a.hooks.InputPending()
	switch {
	case bindErr != nil:
		a.reattach(lifecycle.Starting)
		a.abort(bindErr)
	case exit >= 0:
		a.reattach(lifecycle.Starting)
		a.handleExit(&w.Exits[exit])
	case failure >= 0:
		a.reattach(lifecycle.Starting)
		a.handleLaunchFailure(&w.Failures[failure])
	case !r.Launch.Batch && !wasTransferring:
		a.reattach(lifecycle.Holding)
	case held >= 0:
		a.reattach(lifecycle.Starting)
		if pid := w.Running[held].PID; pid != 0 {
			a.enterRunning(pid)
			a.announceStart()
		}
	case wasTransferring, r.Instance == w.Instance:
		// The shepherd survived but never received the launch, so nothing has run. The leader will
		// send the launch again.
		s.discardTracker(a.key, a.tracker) // the script's hooks may have started processes
		if a.hooks.InheritsData() {
			s.parkHooks(a.hooks)
		} else {
			s.tearDownHooks(a.hooks)
		}
		s.cfg.Preparer.RemoveFiles(r.Launch)
	default:
		a.reattach(lifecycle.Starting)
		a.finishOrphan()
	}
}

// reattach adds an adopted attempt to the set, in the phase in which it was launched.
func (a *runner) reattach(phase lifecycle.Phase) {
	a.set.runners[a.key] = a
	if err := a.hooks.Attach(hookRunner{a}); err != nil {
		a.set.cfg.Log.Error("failed to resume the hooks of a job", "job", a.key.Job, "err", err)
	}
	if a.launch.Batch && a.tracker != nil {
		a.bindScript(a.set.cfg.Preparer.Restore(a.hooks, a.tracker, a.deadlines.EndMS))
	}
	a.enter(phase)
}

// removeStale cleans up an attempt from an earlier boot. After a real reboot only its files remain.
func (s *Set) removeStale(k shepherd.Key, r journal.Record) {
	s.cfg.Log.Info("removing job from an earlier boot", "job", k.Job, "attempt", k.Attempt, "boot", r.Launch.BootId)
	s.discardTracker(k, s.cfg.Preparer.FindTracker(r))
	s.cfg.Shepherd.Ack(k)
	s.cfg.Shepherd.Release(k)
	hooks, err := hook.Bind(s.cfg.Hooks, r.Launch)
	if err != nil {
		s.cfg.Log.Error("cannot tear down the job's hooks", "job", k.Job, "attempt", k.Attempt, "err", err)
	}
	s.cfg.Loop.RunWorker(s.ctx, func() { // removal may be slow
		s.tearDownHooks(hooks)
		s.cfg.Preparer.RemoveFiles(r.Launch)
	})
}

// discardTracker kills the processes of an attempt that is not adopted and removes its tracker, which
// may be nil.
func (s *Set) discardTracker(k shepherd.Key, tracker launch.Tracker) {
	if tracker == nil {
		return
	}
	ctx, cancel := context.WithTimeout(s.ctx, 10*time.Second)
	defer cancel()
	if err := errors.Join(tracker.Kill(ctx), tracker.Remove()); err != nil {
		s.cfg.Log.Error("failed to remove the processes of an abandoned launch", "job", k.Job, "err", err)
	}
}

// HandleShepherdEvent processes an event about a batch script or a task.
func (s *Set) HandleShepherdEvent(e *shepherd.Event) {
	s.guard(e.Key().AttemptKey(), func() {
		switch a := s.runners[e.Key()]; {
		case e.ViewLost != nil:
			if a != nil {
				a.handleViewLoss(e.ViewLost)
			}
		case s.Steps.HandleEvent(s.ctx, e):
		case a == nil:
			if e.Exited != nil && s.done.has(e.Key()) {
				s.cfg.Shepherd.Ack(e.Key())
			}
		case e.Started != nil:
			a.handleStarted(e.Started.PID)
		case e.Failed != nil:
			a.handleLaunchFailure(e.Failed)
		case e.Exited != nil:
			a.handleExit(e.Exited)
		case e.MessageWritten != nil:
			a.handleMessageWritten()
		}
	})
}

// Resync brings the attempts up to date after a reconnect to the shepherd.
func (s *Set) Resync(w *shepherd.Welcome) {
	for _, a := range s.runners {
		a.hooks.Observe(hook.ShepherdReconnected)
	}
	for _, loss := range w.LostViews {
		s.HandleShepherdEvent(&shepherd.Event{ViewLost: &loss})
	}
	for _, r := range w.Running {
		s.HandleShepherdEvent(&shepherd.Event{Started: &r})
	}
	for _, e := range w.Exits {
		s.HandleShepherdEvent(&shepherd.Event{Exited: &e})
	}
	for _, f := range w.Failures {
		s.HandleShepherdEvent(&shepherd.Event{Failed: &f})
	}
}

// errShepherdDied is the node's problem, and the detail of its jobs' end, after the shepherd has
// died.
var errShepherdDied = errors.New("muster-shepherd died; see shepherd.log in the node's data directory")

// HandleShepherdDeath takes the node out of service and ends the attempts that had processes.
func (s *Set) HandleShepherdDeath() {
	s.cfg.Prober.RecordFault(nil, errShepherdDied)
	for _, a := range s.runners {
		switch {
		case a.phase == lifecycle.Starting || a.phase == lifecycle.Running:
			a.finishOrphan()
		case a.phase == lifecycle.Holding && s.Steps.HasTasks(a.key):
			a.finishOrphanedSteps()
		}
	}
	s.Steps.ShepherdDied(func(k shepherd.Key) bool { return s.runners[k] == nil || s.runners[k].end.onFaultAcked == nil })
}

// finishOrphan finishes an attempt whose shepherd has died, so that its exit status is lost.
func (a *runner) finishOrphan() {
	a.set.cfg.Log.Error("shepherd died; terminating job", "job", a.key.Job, "attempt", a.key.Attempt)
	a.set.cfg.Prober.RecordFault(nil, errShepherdDied)
	a.finish(&outcome{nodeFault: true, signal: uint32(unix.SIGKILL), detail: errShepherdDied.Error()})
}

// faultAckTimeout is how long the tasks of a dead shepherd keep running if the leader does not
// acknowledge the fault.
const faultAckTimeout = 10 * time.Second

// finishOrphanedSteps is like finishOrphan for an attempt whose script or srun runs elsewhere. The
// leader must learn of the fault before srun does, or srun's failure would end the job as FAILED.
func (a *runner) finishOrphanedSteps() {
	a.enter(lifecycle.Finishing)
	a.end.onFaultAcked = sync.OnceFunc(func() {
		a.set.Steps.ShepherdDied(func(k shepherd.Key) bool { return k == a.key })
		a.set.cfg.Log.Error("shepherd died; terminating job", "job", a.key.Job, "attempt", a.key.Attempt)
		a.conclude(&outcome{nodeFault: true, releaseOnly: true})
	})
	a.after(faultAckTimeout, a.end.onFaultAcked)
	a.report(&pb.Report{AtMs: a.clock.now(), NodeFault: true, Detail: errShepherdDied.Error()})
}
