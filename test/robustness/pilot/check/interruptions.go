package check

import (
	"slices"
	"time"
)

// stop is the end of a launch, or of an attempt that had none.
type stop struct {
	*attempt
	launch      *launch // nil if the program never ran
	endsAttempt bool    // otherwise only the step was restarted
	when        Span    // in which its cause must lie
}

// cause is a reason in the plan for a stop.
type cause struct {
	states   []string // in which it may end an attempt
	event    *Event   // nil unless it is a disturbance
	incident []string // the causes of which an incident must give one; nil if it needs no incident
}

func (a *attempt) stops() []stop {
	if len(a.launches) == 0 {
		return []stop{{attempt: a, endsAttempt: true, when: a.widen(0, rounding)}}
	}
	var stops []stop
	for _, l := range a.launches {
		s := stop{attempt: a, launch: l, endsAttempt: l == last(a.launches), when: around(l.To, 0, beatTime)}
		for _, p := range l.processes {
			s.when.From = earlier(s.when.From, p.Last)
		}
		s.when.From = earlier(s.when.From, a.To)
		if s.endsAttempt && l.noted(Finished, Aborted, Warned) { // something else may happen before the exit takes effect
			s.when.To = later(s.when.To, a.To.Add(rounding))
		}
		stops = append(stops, s)
	}
	return stops
}

// failedByItself reports whether the program has failed or hung as planned.
func (s stop) failedByItself() bool {
	return s.launch.noted(Aborted) || s.isHung(s.launch) || s.launch.noted(Finished) && s.job.State != "COMPLETED"
}

// failedWithSilence reports whether a program on several nodes has failed while e cut one of them off, or just after. Muster
// cannot tell that from a failure for the lost connections; see docs/internals/steps.md.
func (s stop) failedWithSilence(e *Event) bool {
	return e.Silences && len(s.nodes()) > 1 && s.failedByItself() && e.widen(0, silenceDoubt).overlaps(s.when)
}

// mayAnswerWarning reports whether the program left for a warning, or ended in a way that Muster must put down to one.
func (s stop) mayAnswerWarning() bool {
	return s.launch.noted(Warned) || s.job.Checkpoints && s.failedByItself() || s.finishedUnheeding()
}

// finishedUnheeding reports whether a program that ignores warnings has finished. After one, it gets a further attempt.
func (s stop) finishedUnheeding() bool { return s.job.OnWarning == Ignores && s.launch.noted(Finished) }

// checkStops is rule 2: every interruption has a cause in the plan, and the state and the incident that go with it.
func (c *judge) checkStops(a *attempt) {
	for _, s := range a.stops() {
		if s.endsAttempt && a.next == nil && c.endedAsPlanned(a) {
			continue
		}
		causes := c.causes(s)
		fitting := slices.DeleteFunc(slices.Clone(causes), func(k cause) bool { return s.endsAttempt && !slices.Contains(k.states, a.state()) })
		switch at := s.when.From; {
		case causes == nil && s.launch.noted(Finished) && (a.next != nil || !s.endsAttempt):
			c.reportAttempt(RanAgain, a, at, "its program finished, and was started again")
		case causes == nil && s.launch.noted(Finished):
			c.reportAttempt(WrongState, a, at, "its program finished, and nothing explains %s", a.state())
		case causes == nil && s.launch.noted(Warned):
			c.reportAttempt(NeedlessWarning, a, at, "it was told to save and leave")
		case causes == nil:
			c.reportAttempt(NeedlessKill, a, at, "it was interrupted")
		case len(fitting) == 0:
			c.reportAttempt(WrongState, a, at, "it is %s, but its interruption calls for one of %v", a.state(), causes[0].states)
		case !slices.ContainsFunc(fitting, func(k cause) bool { return c.hasIncident(a, k) }):
			c.reportAttempt(MissingIncident, a, at, "no incident gives the node and one of the causes %v", fitting[0].incident)
		}
	}
}

// checkWarnings is the part of rule 2 that a job is warned of an eviction, a drain or its time limit if it asks for that, and only then.
func (c *judge) checkWarnings(a *attempt) {
	for _, l := range a.launches {
		if l.noted(Warned) && !a.job.Checkpoints {
			c.reportAttempt(NeedlessWarning, a, l.To, "it has not asked for warnings")
		}
		if !a.job.Checkpoints || a.job.OnWarning == Ignores {
			continue
		}
		listening := Span{l.From.Add(signalDelay), l.To}
		wasEvicted := a.state() == "PREEMPTED" && l == last(a.launches) && !l.noted(Warned, Finished, Aborted, Crashed) &&
			listening.length() > 0 && !slices.ContainsFunc(c.delays(a), around(l.To, evictionTime, 0).overlaps)
		sawDrain := c.happens(listening, func(e *Event) bool {
			return e.Effect == Warns && e.hits(a, l) && listening.contains(e.From) && listening.contains(e.To)
		})
		timedOut := a.state() == "TIMEOUT" && l == last(a.launches) && !l.noted(Warned) && listening.length() > WarningTime &&
			!slices.ContainsFunc(c.delays(a), around(l.To, WarningTime+reconnectTime, 0).overlaps)
		if wasEvicted || sawDrain || timedOut {
			c.reportAttempt(MissingWarning, a, l.To, "it was not told to save")
		}
	}
}

// causes returns everything in the plan that can have caused a stop.
func (c *judge) causes(s stop) []cause {
	if !s.endsAttempt && !s.job.RestartsStep {
		return nil
	}
	causes := c.disturbances(s)
	if !s.endsAttempt {
		return causes
	}
	add := func(applies bool, state string, incident ...string) {
		if applies {
			causes = append(causes, cause{states: []string{state}, incident: incident})
		}
	}
	add(s.isHung(s.launch), "REQUEUED", "hang")
	add(c.isRetried(s), "REQUEUED", "crash")
	add(c.failedAfterFreeze(s), "REQUEUED", "freeze")
	add(s.job.Checkpoints && s.isNearLimit(s.when.To, WarningTime) && s.launch.noted(Warned), "REQUEUED")
	add(s.job.Checkpoints && s.isNearLimit(later(s.when.To, s.To), 0) && c.couldNotBeWarned(s), "REQUEUED") // a frozen program leaves no trace
	add(s.state() == "PREEMPTED" && c.wasEvicted(s), "PREEMPTED")
	add(s.state() == "RESIZING" && c.wasResized(s), "RESIZING")
	return causes
}

// disturbances returns the events that can have caused a stop.
func (c *judge) disturbances(s stop) []cause {
	var causes []cause
	for i := range c.run.Events {
		e := &c.run.Events[i]
		if !e.hits(s.attempt, s.launch) {
			continue
		}
		hadSucceeded := s.job.State == "COMPLETED" && s.launch.allFinished() && c.undelayed(s.attempt, s.launch.To, e.From) >= beatTime
		isCurrent := e.widen(0, reactionTime).overlaps(s.when) && !hadSucceeded
		// Muster cannot tell whether a fault that a program has met made it fail later.
		isSuspect := (e.Suspect || e.Effect == Kills) && s.failedByItself() && e.From.Before(s.when.To)
		if isCurrent && e.kills(s.job) || isSuspect {
			causes = append(causes, cause{[]string{"NODE_FAIL"}, e, e.Causes})
		} else if s.failedWithSilence(e) {
			causes = append(causes, cause{[]string{"NODE_FAIL"}, e, []string{"not_responding"}})
		}
		wasIgnored := s.finishedUnheeding() && e.overlaps(s.launch.Span)
		if (isCurrent || wasIgnored) && e.Effect >= Warns && s.mayAnswerWarning() {
			causes = append(causes, cause{[]string{"REQUEUED"}, e, e.Causes})
		}
		if isCurrent && s.launch == nil && s.next != nil && (e.Suspect || e.Delays || e.Restarts || e.Effect == Kills) { // the node has rejected the launch
			causes = append(causes, cause{[]string{"NODE_FAIL"}, e, nil})
		}
	}
	return causes
}

// isRetried reports whether a program has failed by itself, and has a retry left.
func (c *judge) isRetried(s stop) bool {
	used := 0
	for _, a := range s.attempts[:slices.Index(s.attempts, s.attempt)] {
		if used++; !c.hasIncident(a, cause{incident: []string{"crash"}}) {
			used = 0
		}
	}
	return s.failedByItself() && !s.launch.noted(Hung) && !s.job.ExceedsMemory && used < s.job.Retries
}

// failedAfterFreeze reports whether a program has failed so soon after an expired lease that the freeze may be the cause.
func (c *judge) failedAfterFreeze(s stop) bool {
	return s.job.InPlace && s.failedByItself() && c.happens(s.when.widen(freezeDoubt+reconnectTime, 0), func(e *Event) bool {
		return e.ExpiresLeases && e.hits(s.attempt, s.launch)
	})
}

// couldNotBeWarned reports whether a program was frozen, or its node's daemon stopped, from the warning to the time limit.
func (c *judge) couldNotBeWarned(s stop) bool {
	timeToSave := around(s.allocatedAt().Add(s.job.TimeLimit), WarningTime, 0)
	return c.happens(timeToSave, func(e *Event) bool {
		lasted := e.widen(signalDelay, signalDelay)
		return (e.freezes(s.job) || e.StopsNoded) && e.hits(s.attempt, s.launch) &&
			lasted.contains(timeToSave.From) && lasted.contains(timeToSave.To)
	})
}

// wasEvicted reports whether an attempt gave way to a job that had the right to its resources.
func (c *judge) wasEvicted(s stop) bool {
	hadMinRunTime := s.To.Sub(s.allocatedAt()) >= ReclaimMinRunTime
	wasMoved := s.next != nil && c.undelayed(s.attempt, s.To, s.next.From) <= killTime+scheduleTime
	return slices.ContainsFunc(c.successors(s, s.nodes()), func(other *attempt) bool {
		switch s.job.Standing {
		case Preemptible:
			return other.job.Standing != Preemptible
		case Borrowing:
			return other.job.Standing == Guaranteed && hadMinRunTime
		default:
			return other.job.Standing == Guaranteed && hadMinRunTime && (wasMoved || s.job.yieldsToTeam(other.job))
		}
	})
}

// yieldsToTeam reports whether a job has no GPUs, and so must not keep another job from those that their team is guaranteed.
func (j *Job) yieldsToTeam(other *Job) bool {
	hasGPUs := func(c Component) bool { return c.PerNode.GPUs+c.PerNode.Shards > 0 }
	return j.Team == other.Team && other.Standing == Guaranteed && !j.RunsOnce &&
		!slices.ContainsFunc(j.Components, hasGPUs) && slices.ContainsFunc(other.Components, hasGPUs)
}

// successors returns the attempts of other tasks that were waiting at a stop, and then got one of the nodes, which had been too
// full for them.
func (c *judge) successors(s stop, nodes []string) []*attempt {
	var found []*attempt
	chosen := around(s.To, evictionTime, rounding)
	for _, other := range c.attempts {
		if other.task == s.task || other.job.Submitted.After(chosen.To) {
			continue
		}
		if slices.ContainsFunc(other.allRecords(), func(r Record) bool {
			isSoon := !r.Start.Before(chosen.From) && c.undelayed(other, s.To, r.Start) <= ReclaimMinRunTime+evictionTime
			request := &other.job.Components[r.Component]
			return isSoon && slices.ContainsFunc(nodes, func(node string) bool {
				tookIt := (slices.Contains(r.Nodes, node) || r.Spares > 0) && !r.Start.Before(s.when.From.Add(-rounding))
				return (tookIt || c.foundOtherRoom(r, s, chosen.From)) && request.allows(c.run.node(node)) && c.wasContended(node, request, s, other)
			})
		}) && !c.hadRoom(other.job, Span{chosen.From, s.To}) {
			found = append(found, other)
		}
	}
	return found
}

// hadRoom reports whether, throughout a period, a job fit on nodes that no other waiting job could have claimed.
func (c *judge) hadRoom(j *Job, s Span) bool {
	needed := 0
	for _, other := range c.attempts {
		if !other.From.Before(s.From) && (other.waitedSince().Before(s.To) || other.job == j) {
			needed += other.job.size()
		}
	}
	for t := s.From; t.Before(s.To); t = t.Add(rounding) {
		load, spares := c.loadAt(t, func(*attempt, Record) bool { return true })
		if c.room(j, load, t) < max(needed, j.size())+spares {
			return false
		}
	}
	return true
}

// wasContended reports whether a node was too small for a victim, its successor, and all else that ran on it around that time.
func (c *judge) wasContended(node string, request *Component, victim stop, successor *attempt) bool {
	load := request.PerNode
	for _, a := range c.attempts {
		if a != victim.attempt && a.state() == "PREEMPTED" && a.To.Equal(victim.To) && a.job.size() == 1 {
			continue // the victim must have been needed in addition to this one
		}
		for _, r := range a.allRecords() {
			if a != successor && r.span().overlaps(around(victim.To, evictionTime, evictionTime)) && (slices.Contains(r.Nodes, node) || r.Spares > 0) {
				load = load.plus(a.job.Components[r.Component].PerNode)
			}
		}
	}
	return !c.run.node(node).holds(load.scattered())
}

// foundOtherRoom reports whether a record began on a node that became free only after a victim had been chosen for it.
func (c *judge) foundOtherRoom(r Record, victim stop, chosen time.Time) bool {
	meanwhile := Span{chosen, r.Start.Add(rounding)}
	return c.happens(meanwhile, func(e *Event) bool { return slices.Contains(r.Nodes, e.Node) }) ||
		slices.ContainsFunc(c.attempts, func(a *attempt) bool {
			return a.task != victim.task && a.job.Name != r.Job && meanwhile.contains(a.To) && intersects(a.nodes(), r.Nodes)
		})
}

// wasResized reports whether an attempt of an elastic job ended for a resize. The job must have agreed to grow, although the
// nodes may be gone by then. It may shrink only for another job, and only back to an earlier size unless it may be evicted.
func (c *judge) wasResized(s stop) bool {
	if s.job.Components[0].MaxNodes == 0 || s.next == nil {
		return false
	}
	before, after := last(s.records[0]).Nodes, s.next.firstNodes()
	if len(after) >= len(before) {
		return s.mayAnswerWarning() && len(before) < s.job.Components[0].MaxNodes
	}
	hasGrown := slices.ContainsFunc(s.attempts, func(a *attempt) bool { return a.number < s.number && len(a.firstNodes()) <= len(after) })
	returned := slices.DeleteFunc(slices.Clone(before), func(node string) bool { return slices.Contains(after, node) })
	return slices.ContainsFunc(c.successors(s, returned), func(other *attempt) bool {
		return hasGrown || other.job.Standing < s.job.Standing || s.job.yieldsToTeam(other.job)
	})
}
