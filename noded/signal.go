package noded

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/job"
	"muster/noded/journal"
	"muster/noded/procs"
	"muster/noded/shepherd"
	"muster/noded/steps"
)

// route is the reason for which a job is signaled. It determines the recipients.
type route uint8

const (
	routeScancel      route = iota // scancel --signal, for a job or a step
	routeScancelBatch              // scancel --batch
	routeScancelFull               // scancel --full
	routeSrun                      // forwarded by srun
	routeWarning                   // --signal and --checkpoint-signal
	routeWarningBatch              // the same with B:
	routeGraceTime                 // start of the grace time of a preempted job
	routeStepEnd                   // step time limit, failed task, or end of the batch script
	routeJobEnd                    // scancel, time limit, requeue or preemption
	routeSuspend                   // suspend and resume
	routeNodeChange                // the default of --node-change-signal
)

// recipients is a set of kinds of processes.
type recipients uint8

const (
	toShell      recipients = 1 << iota // the batch shell alone, whatever the settings
	toShellGroup                        // the batch shell's process group, which includes its sruns
	toBatchStep                         // the batch shell and, if reachesChildren, all processes outside steps
	toSteps                             // the tasks and, if reachesChildren, all processes of their steps
)

// routes defines which processes receive a signal, as in Slurm with proctrack/cgroup. The table in
// docs/user/signals.md presents it to users.
var routes = [...]struct {
	to        recipients
	continues bool // SIGCONT is sent first, so that a stopped process can act on the signal
}{
	routeScancel:      {to: toSteps},
	routeScancelBatch: {to: toShell},
	routeScancelFull:  {to: toShellGroup},
	routeSrun:         {to: toSteps},
	routeWarning:      {to: toSteps, continues: true},
	routeWarningBatch: {to: toShell, continues: true},
	routeGraceTime:    {to: toSteps, continues: true},
	routeStepEnd:      {to: toSteps, continues: true},
	routeJobEnd:       {to: toBatchStep | toSteps, continues: true},
	routeSuspend:      {to: toBatchStep | toSteps},
	routeNodeChange:   {to: toShell | toSteps},
}

// signal sends sig once to each recipient of a route. If step is not nil, other steps are left out.
func (n *Node) signal(a *attempt, r route, sig unix.Signal, step *uint32) {
	if routes[r].continues && sig != unix.SIGCONT {
		n.deliver(a, routes[r].to, unix.SIGCONT, step)
	}
	n.deliver(a, routes[r].to, sig, step)
}

func (n *Node) deliver(a *attempt, to recipients, sig unix.Signal, step *uint32) {
	switch {
	case a.state != running: // no batch shell here
	case to&toBatchStep != 0 && n.reachesChildren(sig, []int{a.pid}):
		n.signalPIDs(a, append(a.tracker.NonStepPIDs(), a.pid), sig)
	case to&(toShell|toShellGroup|toBatchStep) != 0:
		n.shepherd.Signal(&shepherd.Signal{Key: a.key, Number: uint32(sig), Group: to&toShellGroup != 0})
	}
	if to&toSteps == 0 {
		return
	}
	if sig == unix.SIGKILL {
		n.steps.Kill(a.key, step)
		return
	}
	for _, s := range n.steps.RunningSteps(a.key, step) {
		withChildren := n.reachesChildren(sig, s.TaskPIDs)
		if withChildren && s.ListPIDs != nil {
			n.signalPIDs(a, append(s.ListPIDs(), s.TaskPIDs...), sig)
			continue
		}
		for _, k := range s.Tasks {
			n.shepherd.Signal(&shepherd.Signal{Key: k, Number: uint32(sig), Group: withChildren})
		}
	}
}

// reachesChildren reports whether a signal for the given tasks or batch shell also goes to their
// descendants. Slurm implements SIGSTOP by freezing the whole step, and SIGCONT undoes that.
func (n *Node) reachesChildren(sig unix.Signal, parents []int) bool {
	endsStop := sig == unix.SIGCONT && slices.ContainsFunc(parents, procs.IsStopped)
	return n.settings.SignalChildren || sig == unix.SIGSTOP || endsStop
}

// signalPIDs sends sig once to each of the processes. It reorders pids.
func (n *Node) signalPIDs(a *attempt, pids []int, sig unix.Signal) {
	slices.Sort(pids)
	for _, pid := range slices.Compact(pids) {
		if pid == 0 { // a batch script that has exited; kill(2) would signal noded itself
			continue
		}
		if err := unix.Kill(pid, sig); err != nil && err != unix.ESRCH {
			n.log.Error("failed to signal job process", "job", a.key.Job, "pid", pid, "signal", int(sig), "err", err)
		}
	}
}

// sendWarning sends the signal that the job requested with --signal, at most once per attempt. It
// reports whether it did.
func (n *Node) sendWarning(ctx context.Context, a *attempt) bool {
	s := a.launch.Signal
	if s.GetNumber() == 0 || a.warningSent || a.suspended || !a.isActive() {
		return false
	}
	n.signal(a, warningRoute(s), unix.Signal(s.Number), nil)
	a.warningSent = true
	n.saveSignalState(ctx, a)
	return true
}

func warningRoute(s *pb.WarningSignal) route {
	if s.Shell {
		return routeWarningBatch
	}
	return routeWarning
}

// saveSignalState updates the attempt's launch record, so that a restarted noded neither repeats a
// signal nor restarts a timer.
func (n *Node) saveSignalState(ctx context.Context, a *attempt) {
	s := &journal.SignalState{EndMS: a.launch.EndMs, GraceEndMS: a.graceEndMS, WarningSent: a.warningSent, Suspended: a.suspended}
	s.Checkpoint = a.checkpoint.saved
	s.NodeListVersion = a.nodeList.published
	if a.killDeadline.Load() != nil {
		s.KillMS = a.clock.now() + a.timeUntilKill().Milliseconds()
	}
	a.signalState.Store(s)
	n.runBackground(ctx, a, func() { // the disk may be slow
		if err := n.records.UpdateSignals(a.launch.Attempt, a.signalState.Load); err != nil {
			n.log.Error("failed to update launch record; a restart may repeat a signal", "job", a.key.Job, "err", err)
		}
	})
}

// restoreSignalState is the inverse of saveSignalState.
func (a *attempt) restoreSignalState(s journal.SignalState) {
	a.launch.EndMs = s.EndMS
	a.graceEndMS = s.GraceEndMS
	a.warningSent = s.WarningSent
	a.suspended = s.Suspended
	a.checkpoint.saved = s.Checkpoint
	a.nodeList.published = s.NodeListVersion
	if s.KillMS != 0 {
		a.setKillDeadline(a.clock.until(s.KillMS))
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

// sendSignal delivers a signal from the leader. A signal that ends a step or the script is noted in
// its output, as in Slurm.
func (n *Node) sendSignal(a *attempt, s *pb.Signal) {
	sig := unix.Signal(s.Number)
	var step *uint32
	if s.HasStep {
		step = &s.Step
	}
	r := routeScancel
	switch {
	case s.TimedOut:
		r = routeStepEnd
	case s.HasStep && s.Step != uint32(job.BatchStep): // --batch and --full do not apply
	case s.Full && sig != unix.SIGKILL: // killing srun would deny its tasks KillWait
		r = routeScancelFull
	case s.Full || s.BatchOnly || s.HasStep:
		r = routeScancelBatch
	}
	switch targetsSteps := routes[r].to&toSteps != 0; {
	case s.TimedOut:
		n.steps.AnnounceStepEnd(a.key, s.Step, steps.ReasonTimeLimit)
	case targetsSteps && sig == unix.SIGKILL && s.HasStep:
		n.steps.AnnounceStepEnd(a.key, s.Step, steps.ReasonKilled)
	case targetsSteps && sig == unix.SIGTERM:
		n.steps.AnnounceSIGTERM(a.key, step, steps.ReasonTerminated)
	case sig == unix.SIGTERM && a.state == running && !a.sigtermLogged:
		a.sigtermLogged = true
		text := steps.CancelledLine(a.launch, fmt.Sprintf("JOB %d ON %s", a.key.Job, n.cfg.Name), steps.ReasonTerminated, n.leaderNow())
		n.shepherd.WriteMessage(&shepherd.Message{Key: a.key, Text: text})
	}
	n.signal(a, r, sig, step)
}
