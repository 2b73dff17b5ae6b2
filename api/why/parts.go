package why

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"muster/api"
	"muster/internal/english"
	"muster/job"
	"muster/slurm"
)

// This file finds the parts of a job that have died, left early or never started while the rest of it ran on.

// MemoryKill says that a running step, or the script, has lost a process on a node for lack of memory.
type MemoryKill struct {
	Step job.StepID
	Node string
}

// stall is a part of a job that the rest may have waited for in vain.
type stall struct {
	title   string
	clause  string   // such as "task 0 of step 1 on n1 raised KeyError"
	culprit *culprit // nil unless a process has failed
	advice  string   // besides that of culprit
	// doubt continues "If", and says when the job has needed more time all the same. It is "" if time is no remedy.
	doubt string
	// isMinor is set if the job has gone on working, so that the part is only evidence.
	isMinor bool
}

// longBefore is how long before a job's end a part must have ended or begun to wait, to be no part of that end.
const longBefore = 10 * time.Second

// findStalls returns the stalls of an attempt that was ended from outside, the most telling first.
func (e *ending) findStalls() []stall {
	var stalls []stall
	if e.postmortem.HasScriptMemoryKill {
		stalls = append(stalls, stallOf(e.describeMemoryKill(MemoryKill{job.BatchStep, e.script().Node}), "", ""))
	}
	for _, step := range []*job.FailedStep{e.postmortem.Origin, e.postmortem.Step} {
		if s, ok := e.findDeadStep(step); ok {
			stalls = append(stalls, s)
		}
	}
	script := e.postmortem.Script
	if len(stalls) == 0 && script != nil && script.Finding.Signature != "" && (script.IsStopped || e.job.State == job.Cancelled) {
		stalls = append(stalls, stallOf(e.describeFailure(script, nil), "", "it has gone on working after that error"))
	}
	if s, ok := e.findWaitingStep(e.job.Attempt.WaitingSteps, e.job.RunEnd()); ok {
		stalls = append(stalls, s)
	}
	if s, ok := e.findEarlyEnd(); ok && len(stalls) == 0 {
		stalls = append(stalls, s)
	}
	rank := func(s stall) int {
		switch {
		case s.isMinor:
			return 2
		case s.isMemoryKill():
			return 0
		}
		return 1
	}
	slices.SortStableFunc(stalls, func(a, b stall) int { return cmp.Compare(rank(a), rank(b)) })
	return stalls
}

func stallOf(c *culprit, advice, doubt string) stall {
	return stall{title: c.title, clause: c.clause(), culprit: c, advice: advice, doubt: doubt}
}

func (s *stall) isMemoryKill() bool { return s.culprit != nil && s.culprit.cause == causeOutOfMemory }

// describeMemoryKill describes a kill that the script or task may have survived.
func (e *ending) describeMemoryKill(kill MemoryKill) *culprit {
	f := &job.Failure{Node: kill.Node, Signal: job.OOMSignal}
	c := &culprit{subject: "a process of its script on " + kill.Node}
	if kill.Step != job.BatchStep {
		c.subject = fmt.Sprintf("a process of step %s on %s", slurm.StepName(kill.Step), kill.Node)
		if s := e.job.FindStep(kill.Step); s != nil {
			if at := slices.IndexFunc(s.Nodes, func(id job.NodeID) bool { return e.job.Alloc.NodeName(id) == kill.Node }); at >= 0 && at < len(s.Parts) {
				f.MemoryMB = s.Parts[at].MemoryMB
			}
		}
	}
	c.set(causeOutOfMemory, "Out of memory", "was killed for exceeding "+e.describeMemoryLimit(f), e.adviseOnMemory(f))
	return c
}

// findDeadStep describes a step, which may be nil, if it or one of its tasks had failed before the job was stopped.
func (e *ending) findDeadStep(step *job.FailedStep) (stall, bool) {
	if step == nil || step.LostNode != "" {
		return stall{}, false
	}
	end, first := e.job.RunEnd(), step.First
	switch {
	case step.State == job.OutOfMemory && step.IsFollowed:
		return stallOf(e.describeStep(step), "", "the later steps did not need that one"), true
	case step.State == job.OutOfMemory:
		return stallOf(e.describeStep(step), "", ""), true
	case first == nil && step.State != job.Timeout, first != nil && (first.ExitCode == job.ExitSaved || e.isAfterWarning(first.At)):
		return stall{}, false
	case first != nil && step.End >= end && first.IsStopped:
		return stallOf(e.describeStep(step), "", "it has gone on working after that error"), true
	case first != nil && step.End >= end:
		return stallOf(e.describeStep(step), "To end a step when one of its tasks fails, use srun --kill-on-bad-exit.", ""), first.At < end
	case first != nil && first.IsStopped, step.End >= end: // the script has stopped a step that it no longer needed
		return stall{}, false
	}
	s := stallOf(e.describeStep(step), endAtFailure, "the rest of the job did not need that step")
	_, isIdle := e.idleTime()
	isSuccessor := func(later job.Step) bool {
		return later.ID < job.InteractiveStep && later.ID > step.ID && later.Start >= step.End
	}
	s.isMinor = e.job.Alloc != nil && e.job.Alloc.Profile != nil && !isIdle && slices.ContainsFunc(e.job.Attempt.Steps, isSuccessor)
	return s, true
}

// isAfterWarning reports whether the job had been warned of its time limit at the given time, so that its parts were meant to end.
func (e *ending) isAfterWarning(at job.Time) bool {
	q := e.job.Request
	lead := time.Duration(max(q.Signal.Before, q.Recovery.CheckpointSignal.Before)) * time.Second
	return lead > 0 && e.job.Times.LimitEnd != 0 && e.job.Times.LimitEnd.Sub(at) <= lead+time.Second
}

// findWaitingStep describes the step that has waited longest for the resources of others, as of the given time.
func (e *ending) findWaitingStep(waiting []job.WaitingStep, at job.Time) (stall, bool) {
	if len(waiting) == 0 {
		return stall{}, false
	}
	w := &waiting[0]
	var holders []string
	hasAdvanced := false
	for i := range e.job.Attempt.Steps {
		s := &e.job.Attempt.Steps[i]
		if s.Overlap || s.Start == 0 || s.Start >= at || !slices.Contains(s.Nodes, w.Node) {
			continue
		}
		if s.End == 0 || s.End.Add(time.Second) >= at {
			holders = append(holders, slurm.StepName(s.ID))
		} else if s.End > w.Since {
			hasAdvanced = true
		}
	}
	if len(holders) == 0 {
		return stall{}, false
	}
	const maxNamed = 3
	held := english.Choose(len(holders), "step ", "steps ")
	if more := len(holders) - maxNamed; more > 0 {
		holders = append(holders[:maxNamed], fmt.Sprint(more, " more"))
	}
	tense := "has"
	if e.job.HasOutcome() {
		tense = "had"
	}
	waited := at.Sub(w.Since).Round(time.Second)
	s := stall{title: "A step waits for another", doubt: "its steps are meant to run one after another", isMinor: hasAdvanced || waited < longBefore}
	s.clause = fmt.Sprintf("a step (%s) %s waited %s for %s on %s, held by %s", w.Name, tense, waited, w.Resource, e.job.Alloc.NodeName(w.Node), held+english.List(holders))
	if more := len(waiting) - 1; more > 0 {
		s.clause += fmt.Sprintf(", with at least %s behind it", english.Count(more, "other step"))
	}
	s.advice = "By default, a step takes all CPUs, memory and GPUs of its nodes. To run steps together, give each srun its part with --ntasks, --exact, --mem and --gpus, or let them share with --overlap."
	return s, true
}

// findEarlyEnd describes a task, or else a step, that succeeded long before the rest. That is harmless if they had work left.
func (e *ending) findEarlyEnd() (stall, bool) {
	end := e.job.RunEnd()
	least := max(job.MinEarlyExitSeconds*time.Second, end.Sub(e.job.Times.AttemptStart())/20)
	_, isIdle := e.idleTime()
	s := stall{title: "A part ended long before the rest", doubt: "the rest still had work to do", isMinor: e.job.Alloc != nil && e.job.Alloc.Profile != nil && !isIdle}
	var finished, remaining *job.Step
	for i := range e.job.Attempt.Steps {
		switch step := &e.job.Attempt.Steps[i]; {
		case step.ID >= job.InteractiveStep, step.Start == 0:
		case step.End != 0 && step.End < end:
			if finished == nil || step.End > finished.End {
				finished = step
			}
		case step.EarlyExit != nil:
			lead := time.Duration(step.EarlyExit.Seconds) * time.Second
			if exit := step.End.Add(-lead); end.Sub(exit) >= least && !e.isAfterWarning(exit) {
				s.clause = fmt.Sprintf("task %d of step %s had exited with code 0, and other tasks ran on for %s", step.EarlyExit.Task, slurm.StepName(step.ID), end.Sub(exit).Round(time.Second))
				s.advice = "If the other tasks only serve that one or wait for it, end the step with it: srun --wait=SECONDS. --kill-on-bad-exit ignores code 0."
				return s, true
			}
			fallthrough
		case remaining == nil || step.Start > remaining.Start:
			remaining = step
		}
	}
	isAlongside := finished != nil && remaining != nil && remaining.Start < finished.End
	if !isAlongside || finished.State != job.Completed || end.Sub(finished.End) < least || e.isAfterWarning(finished.End) {
		return stall{}, false
	}
	first, second := slurm.StepName(finished.ID), slurm.StepName(remaining.ID)
	s.clause = fmt.Sprintf("step %s had completed, and step %s ran on for %s", first, second, end.Sub(finished.End).Round(time.Second))
	s.advice = fmt.Sprintf("If step %s only serves step %s, end the script with that one, for example with wait -n.", second, first)
	return s, true
}

// idleTime returns for how long a job had done next to nothing when it ended, and whether that is long.
func (e *ending) idleTime() (idle time.Duration, isLong bool) {
	a := e.job.Alloc
	if a == nil {
		return 0, false
	}
	hasGPUs := slices.ContainsFunc(a.Nodes, func(s job.Share) bool { return s.GPUs() > 0 })
	ran := e.job.RunEnd().Sub(e.job.Times.AttemptStart())
	idle = min(time.Duration(a.Profile.IdleTail(hasGPUs))*time.Millisecond, ran).Round(time.Second)
	return idle, idle >= max(2*longBefore, ran/20)
}

// tellStalls adds the stalls to the sentence about an attempt that was ended from outside, and to the evidence. It returns
// the one in the sentence, or nil.
func (e *ending) tellStalls(stalls []stall) *stall {
	var main *stall
	for i := range stalls {
		s := &stalls[i]
		switch {
		case i > 0 && s.culprit != nil:
			e.note("Also, %s.", s.culprit.mention())
		case i > 0 || s.isMinor:
			e.note("At its end, %s.", s.clause)
		default:
			main = s
			e.Sentence += ", but before that " + s.clause
			if s.culprit != nil {
				e.show(s.culprit)
			}
			if s.advice != "" {
				e.advise("%s", s.advice)
			}
		}
	}
	return main
}

// tellMemoryKills is tellStalls for an attempt whose other failures may be effects of what has ended it.
func (e *ending) tellMemoryKills() {
	e.tellStalls(slices.DeleteFunc(e.findStalls(), func(s stall) bool { return !s.isMemoryKill() }))
}

// explainLiveStalls explains the kills and the waiting steps of a running job.
func (e *ending) explainLiveStalls(u *Unfinished) {
	tell := func(cause string, s stall) bool {
		if e.Cause != "" || s.isMinor {
			e.note("Meanwhile, %s.", s.clause)
			return false
		}
		e.conclude(cause, s.title, "Job %s is running, but %s.", e.reader.JobID, s.clause)
		e.advise("%s", s.advice)
		return true
	}
	for _, kill := range u.MemoryKills[:min(len(u.MemoryKills), maxInterruptions)] {
		isTaskDead := slices.ContainsFunc(u.Failures, func(f api.StepFailure) bool { return f.Step == kill.Step && f.First.Signal == job.OOMSignal })
		c := e.describeMemoryKill(kill)
		if !isTaskDead && tell(causeOutOfMemory, stallOf(c, "If the rest of the job needs that process, it may wait for ever: cancel it with scancel "+e.reader.JobID+".", "")) {
			e.advise("%s", c.advice)
		}
	}
	if s, ok := e.findWaitingStep(e.job.CurrentWaitingSteps(), u.Now); ok {
		tell("waiting_step", s)
	}
}

// stepLeftRunning returns a step that was killed because the script of j ended by itself, or nil.
func stepLeftRunning(j *job.Job) *job.Step {
	end := j.RunEnd()
	if j.Request.Interactive || j.Het.Offset > 0 || end == 0 || j.Attempt.Cancel != nil && j.Attempt.Result.Signal != 0 || j.Times.LimitEnd != 0 && end >= j.Times.LimitEnd {
		return nil
	}
	for i := range j.Attempt.Steps {
		if s := &j.Attempt.Steps[i]; s.ID < job.InteractiveStep && s.State == job.Cancelled && s.Start != 0 && s.End >= end && !s.UserCancelled {
			return s
		}
	}
	return nil
}
