package check

import (
	"slices"
	"time"
)

// checkOutcome is rule 1: a job ends in its planned state, unless it forbade recovery. checkStops requires a cause for that.
func (c *judge) checkOutcome(t *task) {
	j, a := t.job, last(t.attempts)
	switch {
	case a == nil:
		c.report(WrongState, j.Name, time.Time{}, "task %d never started", t.index)
	case c.endedAsPlanned(a):
		if j.State == "FAILED" && !j.ExceedsMemory && len(t.attempts) <= j.Retries {
			c.reportAttempt(WrongState, a, a.To, "it is FAILED before its %d retries", j.Retries)
		}
		if j.Mishap != "" && !slices.ContainsFunc(t.allLaunches(), func(l *launch) bool { return l.noted(j.Mishap) }) {
			c.reportAttempt(WrongState, a, a.To, "it is %s, but its program never %s", j.State, j.Mishap)
		}
	case a.state() == j.State:
		c.reportAttempt(WrongState, a, a.lastSeen(), "it is %s, but its program did not reach that end", j.State)
	case j.Recovers || a.state() != "NODE_FAIL" && a.state() != "PREEMPTED":
		c.reportAttempt(WrongState, a, a.lastSeen(), "it is %s, want %s", a.state(), j.State)
	}
}

// endedAsPlanned reports whether an attempt has its job's planned state, and its program has earned that.
func (c *judge) endedAsPlanned(a *attempt) bool {
	switch l := last(a.launches); {
	case a.job.isService() && a.state() == "TIMEOUT":
		return c.missedHandover(a)
	case a.state() != a.job.State:
		return false
	case a.job.isService():
		return c.wasRetired(a)
	case a.job.State == "COMPLETED":
		return l.allFinished() && !l.noted(Warned, Crashed, Hung, Aborted)
	case a.job.State == "TIMEOUT":
		return l != nil && !l.noted(Finished) && a.isNearLimit(a.To, 0)
	case a.job.Mishap == Hung:
		return a.isHung(l)
	default:
		return l.noted(Finished) // srun kills the other processes
	}
}

// allocatedAt returns the earliest time since which an attempt can have held its allocation. Records do not tell a restart in
// place from a requeue that is followed by a start at once.
func (a *attempt) allocatedAt() time.Time {
	start := a.From
	for _, before := range slices.Backward(a.attempts) {
		if a.job.InPlace && before.number < a.number && before.To.Equal(start) {
			start = before.From
		}
	}
	return start
}

// isNearLimit reports whether at most margin can be left of the attempt's time limit.
func (a *attempt) isNearLimit(at time.Time, margin time.Duration) bool {
	return a.job.TimeLimit > 0 && !at.Add(margin).Before(a.allocatedAt().Add(a.job.TimeLimit))
}

// hungAt returns when the last process of a launch hung, or the zero time.
func (l *launch) hungAt() (at time.Time) {
	for _, p := range l.processes {
		at = later(at, p.HungAt)
	}
	return at
}

// isHung reports whether a launch has hung as planned, for as long as its timeout.
func (a *attempt) isHung(l *launch) bool {
	return a.job.Mishap == Hung && l.noted(Hung) && l.To.Sub(l.hungAt()) > HangTimeout-beatTime
}

// checkTimers is the part of rule 1 that time limits and hang timeouts are enforced.
func (c *judge) checkTimers(a *attempt) {
	delays := append(c.delays(a), c.during(func(e *Event) bool { return e.Restarts })...)
	for i := range delays {
		delays[i] = delays[i].widen(0, reconnectTime)
	}
	if over := (Span{a.From.Add(a.job.TimeLimit + rounding), a.To}).without(delays); a.job.TimeLimit > 0 && over > reactionTime {
		c.reportAttempt(MissedTimer, a, a.To, "it exceeded its time limit by %v", over)
	}
	for _, l := range a.launches {
		if !l.noted(Hung) {
			continue
		}
		due := l.hungAt().Add(HangTimeout)
		for _, e := range c.run.Events {
			if (e.Delays || e.Restarts || e.Suspect || e.Effect == Kills) && e.concerns(a.nodes()...) && e.From.Before(l.To) {
				due = later(due, e.To.Add(stallRecovery))
			}
		}
		if over := l.To.Sub(due); over > reactionTime {
			c.reportAttempt(MissedTimer, a, l.To, "it exceeded its hang timeout by %v", over)
		}
	}
}

// checkSequence is the part of rule 3 that a task never runs twice at once, nor twice at all if it forbids that.
func (c *judge) checkSequence(t *task) {
	var previous *launch
	mishaps := 0
	for i, a := range t.attempts {
		if a.number != i {
			c.reportAttempt(WrongRecord, a, a.From, "it follows the records of %d attempts", i)
		}
		if a.next != nil && a.next.From.Before(a.To) {
			c.reportAttempt(WrongRecord, a, a.To, "its records overlap those of the next attempt")
		}
		if a.next != nil && t.job.FailsWithNode && len(a.launches) > 0 && a.state() == "NODE_FAIL" {
			c.reportAttempt(RanAgain, a, a.To, "it was requeued although the job asks to fail")
		}
		for _, l := range a.launches {
			if previous != nil && l.From.Before(previous.To) {
				c.reportAttempt(Overlap, a, l.From, "step %s began before the previous launch ended", l.step)
			}
			if previous != nil && t.job.RunsOnce {
				c.reportAttempt(RanAgain, a, l.From, "it began although the job forbids a requeue")
			}
			if l.noted(Hung, Aborted) {
				if mishaps++; !l.noted(t.job.Mishap) || mishaps > 1 && t.job.State == "COMPLETED" {
					c.reportAttempt(WrongState, a, l.To, "its program hung or failed against the plan")
				}
			}
			previous = l
		}
	}
}
