package state

import (
	"fmt"
	"slices"
	"time"

	"muster/job"
	"muster/job/lifecycle"
)

// A script that fails on healthy nodes ends its job, unless the failure follows one of Muster's own
// actions or the job has --restart-on-failure. checkpoint.go covers the checkpoint warning.

// reactionTime is how long a job may take to fail from a signal or a freeze. A launcher first stops its
// workers, for which torchrun allows 30 seconds.
const reactionTime = time.Minute

// scriptExit is the end of a batch script.
type scriptExit struct {
	status uint32 // see job.ShellStatus
	at     job.Time
	// wasStopped means that the script itself died from SIGKILL or SIGTERM, which come from a person or from --signal.
	wasStopped bool
}

func newScriptExit(res *job.Result, at job.Time) scriptExit {
	return scriptExit{job.ShellStatus(res.ExitCode, res.Signal), at, res.Signal == signalKill || res.Signal == signalTerm}
}

// failedDuring reports whether the script, or the last step to end, failed during a disturbance or within
// reactionTime of it.
func (r *jobRow) failedDuring(exit scriptExit, from, to job.Time) bool {
	isWithin := func(t job.Time) bool { return t >= from-eventClockSlack && t <= to.Add(reactionTime) }
	last := r.lastEndedStep()
	return exit.status != 0 && isWithin(exit.at) || last != nil && isFailedStep(last) && isWithin(last.End)
}

// explainByOwnAction returns the interruption if a freeze or --node-change-signal can have made the script
// of r fail, and whether that is so.
func explainByOwnAction(r *jobRow, exit scriptExit) (job.Interruption, bool) {
	why := job.Interruption{FaultAt: exit.at, DetectedAt: exit.at}
	if freeze := r.LastFreeze(); freeze != nil && r.failedDuring(exit, freeze.FaultAt, freeze.ResumedAt) {
		why.Cause = job.CauseFreeze
		why.Evidence = "the job failed after its lease had frozen it"
		return why, true
	}
	// The default, SIGWINCH, ends no process.
	isSignaled := r.Request.Recovery.NodeChangeSignal.Number != 0 && (len(r.Alloc.Departed) > 0 || r.Request.Recovery.Elastic)
	changed := r.Times.Resized
	if r.Alloc.Resize != nil {
		changed = max(changed, r.Alloc.Resize.WarnedAt)
	}
	if isSignaled && changed > r.Times.Restarted && r.failedDuring(exit, changed, changed) {
		why.Cause = job.CauseNodeChange
		why.Evidence = "the job failed after its --node-change-signal"
		return why, true
	}
	return why, false
}

// restartAfterCrash restarts a job whose nodes have been checked without finding a fault, if there is another
// reason to, and reports whether it did. The caller stores the row.
func (m *Machine) restartAfterCrash(r *jobRow) bool {
	exit := newScriptExit(r.Alloc.Recovery.Exit, r.Alloc.Recovery.Since)
	if why, ok := explainByOwnAction(r, exit); ok {
		return m.tryRestart(r, why)
	}
	return m.wantsRestart(r, exit) && whyNoCrash(r, exit) == "" && m.tryRestart(r, exit.interruption())
}

// recordCrash completes the outcome of an attempt that has ended with its script's exit status, and was not
// restarted in place. The caller stores the row.
func (m *Machine) recordCrash(r *jobRow) {
	if !hasOwnOutcome(&r.Job) {
		return
	}
	exit := newScriptExit(&r.Attempt.Result, r.Times.End)
	why, isExplained := explainByOwnAction(r, exit)
	whole := m.work.withStepsOfComponents(r)
	switch {
	case isExplained:
		m.interrupt(r, lifecycle.Event{Why: why, At: exit.at, Comment: why.Evidence})
	case !m.wantsRestart(r, exit):
	case whyNoCrash(whole, exit) != "":
		m.openIncident(r, exit.interruption())
		r.addComment("not restarted: " + whyNoCrash(whole, exit))
	default:
		m.interrupt(r, lifecycle.Event{Why: exit.interruption(), At: exit.at})
	}
}

// wantsRestart reports whether --restart-on-failure applies to an exit. An exit code with which the cluster
// requeues jobs keeps that meaning.
func (m *Machine) wantsRestart(r *jobRow, exit scriptExit) bool {
	policy := &m.work.cluster.Policy
	requeues := slices.Contains(policy.Requeueing.RequeueExit, exit.status) || slices.Contains(policy.Requeueing.RequeueExitHold, exit.status)
	return r.Request.Recovery.RestartOnFailure && exit.status != 0 && !(requeues && r.Request.IsRequeueable())
}

// whyNoCrash returns why the failure of a script is not one that --restart-on-failure covers, or "" if it is.
func whyNoCrash(r *jobRow, exit scriptExit) string {
	if last := r.lastEndedStep(); last != nil && last.State == job.OutOfMemory {
		return "a step ran out of memory"
	}
	if exit.wasStopped || r.endedWithStoppedStep(exit.at) {
		return "the script or its last step was canceled, or reached a time limit"
	}
	return ""
}

func (e scriptExit) interruption() job.Interruption {
	evidence := fmt.Sprintf("the script exited with status %d, and no node has a fault", e.status)
	return job.Interruption{Cause: job.CauseCrash, Evidence: evidence, FaultAt: e.at, DetectedAt: e.at}
}
