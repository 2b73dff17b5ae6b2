package lifecycle

import (
	"cmp"
	"fmt"
	"time"

	"muster/job"
)

// Event is an interruption of a job that has started, with the circumstances that bear on the decision.
type Event struct {
	Why job.Interruption
	At  job.Time // when the attempt has stopped; 0 if it has not
	// Lost is a node of the job that it can no longer use, or 0.
	Lost job.NodeID
	// SparesScript means that the script can go on, unless it runs on Lost.
	SparesScript bool
	// LosesAllocation rules out a recovery in place, as when one has run out of time.
	LosesAllocation bool
	// Requested is the requeue that a command or the cluster's policy asks for, if any.
	Requested job.Action
	// Comment begins the SystemComment of an attempt that the event ends.
	Comment string
}

// For returns an event of which only the cause is known.
func For(cause job.Cause) Event { return Event{Why: job.Interruption{Cause: cause}} }

// Policy holds the cluster's settings as they apply to one job.
type Policy struct {
	MaxRestarts          uint32
	MaxBackoff           time.Duration
	ResumeAfterTimeLimit bool
	// FollowsLeader is set for a component of a heterogeneous job that is resumed after a warning only if its leader is.
	FollowsLeader bool
}

// Decision is the response to an event.
type Decision struct {
	// Ending replaces that of the attempt, unless its action is job.ActionContinue.
	Ending job.Ending
	// IsOverruled means that an earlier decision stands.
	IsOverruled bool
	// Outcome is the end state if the action ends the attempt.
	Outcome job.State
	// Backoff is the time from Ending.At before which the job does not resume.
	Backoff time.Duration
	// Refusal tells the user why the job is held or not restarted. It is empty if nobody would expect otherwise.
	Refusal string
}

// Decide returns what an event leads to.
func Decide(j *job.Job, e Event, p Policy, now job.Time) Decision {
	d := Decision{Ending: j.Attempt.Ending}
	ending := &d.Ending
	switch {
	case ending.Cause == 0:
		*ending = job.Ending{Cause: e.Why.Cause, At: now, Ran: runTime(j, &e, now)}
	case Supersedes(e.Why.Cause, ending.Cause):
		ending.Cause = e.Why.Cause
	case !ending.Action.IsInPlace():
		d.IsOverruled = true
		return d
	}
	ending.IsUncertain = ending.IsUncertain || e.Why.IsUncertain
	rule := &rules[ending.Cause]
	past := tallyBefore(&j.Past, ending)
	ending.Action, d.Refusal = chooseAction(j, &e, ending.Cause, past, p)
	if ending.Action == job.ActionRequeue && !isLimited(j, rule) {
		if n, isDue := past.isHoldDue(rule, now); isDue {
			ending.Action = job.ActionHold
			if rule.Budget == Faults {
				d.Refusal = fmt.Sprintf("nodes failed under %d attempts in a row, each within %d minutes", n, StableTime/time.Minute)
			}
		}
	}
	ending.IsRestart = isLimited(j, rule) && ending.Action != job.ActionEnd
	d.Outcome = rule.Outcome
	isProgramRequeued := rule.rank == rankProgram && ending.Action.Requeues()
	if isProgramRequeued {
		d.Outcome = job.Cancelled // which Slurm shows as REQUEUED
	}
	if isProgramRequeued || ending.Action.IsInPlace() {
		d.Backoff = backoff(j.ID, past.ofBudget(rule.Budget).InRow, p.MaxBackoff)
	}
	return d
}

// runTime returns for how long the job had run undisturbed when the event occurred.
func runTime(j *job.Job, e *Event, now job.Time) job.Time {
	if j.Attempt.Phase < job.PhaseRunning || rules[e.Why.Cause].Budget == Launches {
		return 0
	}
	start := max(j.Times.AttemptStart(), j.Past.ResumedAt)
	end := cmp.Or(e.At, now)
	if e.Why.FaultAt > start { // the time to detect a hang or a silent node is no progress
		end = min(end, e.Why.FaultAt)
	}
	return max(0, end-start)
}

// isLimited reports whether --max-restarts applies. Its default does not apply to the requeues that Slurm makes too.
func isLimited(j *job.Job, rule *Rule) bool {
	return rule.Budget == Own || rule.Budget == Faults && (j.NodeFailAction().IsInPlace() || j.Request.Recovery.MaxRestarts != nil)
}

func chooseAction(j *job.Job, e *Event, cause job.Cause, past tallies, p Policy) (action job.Action, refusal string) {
	rule := &rules[cause]
	switch {
	case e.Requested.Requeues():
		return e.Requested, ""
	case rule.Requeue == OnRequest:
		return job.ActionEnd, ""
	case rule.Requeue == IfWarned && (!j.Request.WantsCheckpointWarnings() || j.Attempt.Phase < job.PhaseRunning || p.FollowsLeader):
		return job.ActionEnd, ""
	case isLimited(j, rule):
		refusal = past.checkBudget(cause, p.MaxRestarts)
	}
	recovery, mayRecover := recoveryFor(j, e)
	switch {
	case mayRecover && rule.InPlace && refusal == "":
		return recovery, ""
	case mayDropNode(j, e):
		return job.ActionContinue, ""
	}
	refusal = cmp.Or(refusal, checkRequeue(j, cause, p))
	switch {
	case refusal == "":
		return job.ActionRequeue, ""
	case !j.HasRecoveryOptions():
		return job.ActionEnd, ""
	}
	return job.ActionEnd, refusal
}

// recoveryFor returns the recovery in place that an event calls for, and whether the job's options and phase allow it.
func recoveryFor(j *job.Job, e *Event) (job.Action, bool) {
	isRunning := j.Attempt.Phase == job.PhaseRunning || j.Attempt.Phase == job.PhaseRecovering
	mode := j.NodeFailAction()
	if !isRunning || !mode.IsInPlace() || e.LosesAllocation {
		return job.ActionEnd, false
	}
	losesScript := e.Lost != 0 && (mode == job.NodeFailRestartJob || j.RunsScriptOn(j.Alloc.ShareIndex(e.Lost)))
	if e.SparesScript && !losesScript && !j.Alloc.Recovery.StopsAllNodes() {
		return job.ActionRepair, true
	}
	return job.ActionRestartScript, !j.ForbidsScriptRestart()
}

// mayDropNode reports whether the attempt can simply go on without the lost node.
func mayDropNode(j *job.Job, e *Event) bool {
	if e.Lost == 0 || !e.SparesScript || !j.State.IsActive() || !j.OutlivesNodes() || j.IsRecovering() {
		return false
	}
	return !j.Alloc.IsBatchShare(j.Alloc.ShareIndex(e.Lost)) && j.Alloc.UnreleasedCount() > 1
}

// checkRequeue returns why a job does not return to the queue, or "" if it does.
func checkRequeue(j *job.Job, cause job.Cause, p Policy) string {
	switch rule := &rules[cause]; {
	case rule.Requeue == IfUnrun && j.Alloc.Generation == 0:
	case j.NodeFailAction() == job.NodeFailFail && (rule.rank == rankFault || rule.rank == rankProgram):
		return "it has --on-node-fail=fail"
	case !j.Request.IsRequeueable():
		return "it may not be requeued"
	case cause == job.CauseTimeLimit && !p.ResumeAfterTimeLimit:
		return "the cluster does not resume jobs after their time limit"
	}
	return ""
}
