package attempt

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/job"
	"muster/noded/attempt/lifecycle"
	"muster/noded/host/procs"
	"muster/noded/shepherd"
	"muster/noded/steps"
)

// signal sends sig once to each recipient of a route. If step is not nil, other steps are left out.
func (a *runner) signal(r lifecycle.Route, sig unix.Signal, step *uint32) {
	to, continues := r.Recipients()
	if continues && sig != unix.SIGCONT {
		a.deliver(to, unix.SIGCONT, step)
	}
	a.deliver(to, sig, step)
}

func (a *runner) deliver(to lifecycle.Recipients, sig unix.Signal, step *uint32) {
	switch {
	case a.phase != lifecycle.Running: // no batch shell here
	case to&lifecycle.ToBatchStep != 0 && a.reachesChildren(sig, []int{a.pid}):
		a.signalPIDs(append(a.tracker.NonStepPIDs(), a.pid), sig)
	case to&(lifecycle.ToShell|lifecycle.ToShellGroup|lifecycle.ToBatchStep) != 0:
		a.set.cfg.Shepherd.Signal(&shepherd.Signal{Key: a.key, Number: uint32(sig), Group: to&lifecycle.ToShellGroup != 0})
	}
	if to&lifecycle.ToSteps == 0 {
		return
	}
	if sig == unix.SIGKILL {
		a.set.Steps.Kill(a.key, step)
		return
	}
	a.set.Steps.NoteSignal(a.key, step, sig)
	for _, s := range a.set.Steps.RunningSteps(a.key, step) {
		withChildren := a.reachesChildren(sig, s.TaskPIDs)
		if withChildren && s.ListPIDs != nil {
			a.signalPIDs(append(s.ListPIDs(), s.TaskPIDs...), sig)
			continue
		}
		for _, k := range s.Tasks {
			a.set.cfg.Shepherd.Signal(&shepherd.Signal{Key: k, Number: uint32(sig), Group: withChildren})
		}
	}
}

// reachesChildren reports whether a signal for the given tasks or batch shell also goes to their
// descendants. Slurm implements SIGSTOP by freezing the whole step, and SIGCONT undoes that.
func (a *runner) reachesChildren(sig unix.Signal, parents []int) bool {
	endsStop := sig == unix.SIGCONT && slices.ContainsFunc(parents, procs.IsStopped)
	return a.set.Settings.SignalChildren || sig == unix.SIGSTOP || endsStop
}

// signalPIDs sends sig once to each of the processes. It reorders pids.
func (a *runner) signalPIDs(pids []int, sig unix.Signal) {
	slices.Sort(pids)
	for _, pid := range slices.Compact(pids) {
		if pid == 0 { // a batch script that has exited; kill(2) would signal noded itself
			continue
		}
		if err := unix.Kill(pid, sig); err != nil && err != unix.ESRCH {
			a.set.cfg.Log.Error("failed to signal job process", "job", a.key.Job, "pid", pid, "signal", int(sig), "err", err)
		}
	}
}

// maxQueuedSignals bounds the signals queued for a job that is not running yet.
const maxQueuedSignals = 64

// HandleSignal delivers a user's signal and returns the response for the leader. A signal that
// arrives while the job is starting is queued until it runs.
func (s *Set) HandleSignal(sig *pb.Signal) *pb.SignalResult {
	done := &pb.SignalResult{Id: sig.Id}
	switch a := s.find(sig.Attempt); {
	case a == nil || a.phase.HasEnded():
		done.Error = fmt.Sprintf("job %d has ended", sig.GetAttempt().GetJob())
	case sig.Number == 0 || sig.Number > 64:
		done.Error = fmt.Sprintf("invalid signal %d", sig.Number)
	case sig.Number == uint32(unix.SIGCONT) && a.hooks.IsFenced():
		done.Error = fmt.Sprintf("job %d is frozen until its node reaches the leader again; retry later", a.key.Job)
	case a.phase.IsActive():
		a.sendSignal(sig)
	case len(a.start.signals) == maxQueuedSignals:
		done.Error = fmt.Sprintf("job %d has not started and already has %d signals queued; retry when it is running", a.key.Job, maxQueuedSignals)
	default:
		a.start.signals = append(a.start.signals, sig)
	}
	return done
}

// sendSignal delivers a signal from the leader. A signal that ends a step or the script is noted in
// its output, as in Slurm.
func (a *runner) sendSignal(s *pb.Signal) {
	sig := unix.Signal(s.Number)
	var step *uint32
	if s.HasStep {
		step = &s.Step
	}
	r := lifecycle.RouteScancel
	switch {
	case s.TimedOut:
		r = lifecycle.RouteStepEnd
	case s.HasStep && s.Step != uint32(job.BatchStep): // --batch and --full do not apply
	case s.Full && sig != unix.SIGKILL: // killing srun would deny its tasks KillWait
		r = lifecycle.RouteScancelFull
	case s.Full || s.BatchOnly || s.HasStep:
		r = lifecycle.RouteScancelBatch
	}
	to, _ := r.Recipients()
	switch targetsSteps := to&lifecycle.ToSteps != 0; {
	case s.TimedOut:
		a.set.Steps.AnnounceStepEnd(a.key, s.Step, steps.ReasonTimeLimit)
	case targetsSteps && sig == unix.SIGKILL && s.HasStep:
		a.set.Steps.AnnounceStepEnd(a.key, s.Step, steps.ReasonKilled)
	case targetsSteps && sig == unix.SIGTERM:
		a.set.Steps.AnnounceSIGTERM(a.key, step, steps.ReasonTerminated)
	case sig == unix.SIGTERM && a.phase == lifecycle.Running && !a.output.sigtermLogged:
		a.output.sigtermLogged = true
		text := steps.CancelledLine(a.launch, fmt.Sprintf("JOB %d ON %s", a.key.Job, a.set.cfg.Node), steps.ReasonTerminated, a.set.cfg.Steps.LeaderNow())
		a.writeOutput(text)
	}
	a.signal(r, sig, step)
}
