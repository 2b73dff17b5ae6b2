package check

import (
	"slices"
	"time"
)

// eligibleAt returns when a job's begin time and dependency let it start.
func (c *judge) eligibleAt(j *Job) time.Time {
	at := later(j.Submitted, j.NotBefore)
	for _, t := range c.tasks {
		if t.job.Name != j.After {
			continue
		}
		a := last(t.attempts)
		if a == nil || a.state() != "COMPLETED" {
			return c.run.To
		}
		at = later(at, a.To)
	}
	return at.Truncate(rounding)
}

// runningAt counts the tasks and components of an account that run in a second.
func (c *judge) runningAt(account string, t time.Time) (n int) {
	for _, r := range c.run.Records {
		if r.Account == account && r.holdsAt(t) {
			n++
		}
	}
	return n
}

// checkStart is the part of rule 5 that a task starts only when it may, and an owner gets its guarantee in time.
func (c *judge) checkStart(t *task) {
	j := t.job
	isInTime := j.Deadline.IsZero()
	for _, a := range t.attempts {
		if c.eligibleAt(j).Sub(a.From) > clockLag {
			c.reportAttempt(EarlyStart, a, a.From, "it started before its submission, begin time or dependency")
		}
		if j.MaxJobs > 0 && c.runningAt(j.Account, a.From) > j.MaxJobs {
			c.reportAttempt(EarlyStart, a, a.From, "with it, account %s runs more than %d jobs", j.Account, j.MaxJobs)
		}
		isInTime = isInTime || len(a.launches) > 0 && !a.launches[0].From.After(j.Deadline)
	}
	if !isInTime {
		c.report(LateGuarantee, j.Name, j.Submitted, "task %d did not start within %v", t.index, j.Deadline.Sub(j.Submitted))
	}
}

// restarts returns the periods between the launches of a task.
func (t *task) restarts() []Span {
	var gaps []Span
	launches := t.allLaunches()
	for i := 1; i < len(launches); i++ {
		gaps = append(gaps, Span{launches[i-1].To, launches[i].From})
	}
	return gaps
}

// Restarts returns how often a program was launched again, and the longest time that it did not run.
func Restarts(r *Run) (n int, longest time.Duration) {
	for _, t := range newJudge(r).tasks {
		for _, gap := range t.restarts() {
			n++
			longest = max(longest, gap.length())
		}
	}
	return n, longest
}

// checkRecovery bounds the whole recovery of a job with a guarantee. checkHeldTime and checkWaits bound the parts, for any job.
func (c *judge) checkRecovery(t *task) {
	for _, gap := range t.restarts() {
		if t.job.Standing == Guaranteed && gap.length() > maxRecovery {
			c.report(SlowRecovery, t.job.Name, gap.From, "task %d ran again after %v", t.index, gap.length())
		}
	}
}

// checkTakeover requires that a job with a spare does not wait for its failed node, however long that is away.
func (c *judge) checkTakeover(a *attempt) {
	if a.state() != "NODE_FAIL" || a.next == nil || last(a.records[0]).Spares == 0 {
		return
	}
	elsewhere := c.during(func(e *Event) bool { return !slices.Contains(a.nodes(), e.Node) }) // the spare may be hit too
	if took := (Span{a.lastSeen(), a.To}).without(elsewhere); took > Lease+replacementTime {
		c.reportAttempt(SlowRecovery, a, a.lastSeen(), "it waited for %v although it had a spare", took)
	}
}

// checkInPlace requires that a job that recovers in place keeps its healthy nodes, unless it has waited for a replacement in vain.
func (c *judge) checkInPlace(a *attempt) {
	if !a.job.InPlace || a.next == nil || len(a.launches) == 0 || a.state() == "PREEMPTED" || a.isNearLimit(a.To, WarningTime+rounding) ||
		a.To.Sub(last(a.stops()).when.From) >= SpareWait-KillWait-rounding && c.disturbances(last(a.stops())) != nil && last(a.records[0]).Spares == 0 {
		return
	}
	before, after := last(a.records[0]).Nodes, a.next.firstNodes()
	lost := 0
	for _, node := range before {
		if !slices.Contains(after, node) && !c.happens(a.widen(0, rounding), func(e *Event) bool { return e.concerns(node) }) {
			lost++
		}
	}
	if a.next.From.After(a.To) || lost > max(len(before)-len(after), 0) {
		c.reportAttempt(LostPlace, a, a.To, "it left %v, and restarted on %v after %v", before, after, a.next.From.Sub(a.To))
	}
}

// wait is a period in which a job was pending.
type wait struct {
	Span
	job      *Job
	symptom  Symptom
	needless time.Duration // the current stretch in which it could have started
	longest  Span          // of those stretches
}

func (c *judge) waits() []*wait {
	waits := c.missingReplicas()
	for _, a := range c.attempts {
		if a.job.isService() {
			continue
		}
		if a == a.attempts[0] {
			waits = append(waits, &wait{Span: Span{c.eligibleAt(a.job), a.From}, job: a.job, symptom: NeedlessWait})
		}
		if a.next != nil {
			waits = append(waits, &wait{Span: Span{later(a.To, a.lastSeen()), a.next.From}, job: a.job, symptom: SlowRecovery})
			// A requeued job waits until its former nodes have stopped it.
			for _, delay := range c.delays(a) {
				if w := last(waits); delay.widen(rounding, 0).contains(w.From) && w.To.After(delay.To) {
					w.From = delay.To
				}
			}
		}
	}
	return waits
}

// checkWaits is the part of rules 2, 5 and 9 that no job stays pending while there is room for it. It knows no priorities,
// so any job that does not fit may keep others off as many nodes as it needs.
func (c *judge) checkWaits() {
	waits := c.waits()
	for t := c.run.From.Truncate(rounding); t.Before(c.run.To); t = t.Add(rounding) {
		if !slices.ContainsFunc(waits, func(w *wait) bool { return w.contains(t) }) {
			continue
		}
		load, spares := c.loadAt(t, func(*attempt, Record) bool { return true })
		var fitting []*wait
		claimed := spares
		for _, w := range waits {
			switch {
			case t.Before(w.From) || !t.Before(w.To):
			case w.job.MaxJobs > 0 && c.runningAt(w.job.Account, t)+len(w.job.Components) > w.job.MaxJobs:
				w.needless = 0
			case c.room(w.job, load, t) < w.job.size()+spares, c.lacksOpenGPUs(w.job, waits, t):
				w.needless = 0
				claimed += w.job.size()
			default:
				fitting = append(fitting, w)
			}
		}
		for _, w := range fitting {
			if c.room(w.job, load, t) < w.job.size()+claimed {
				w.needless = 0
			} else if w.needless += rounding; w.needless > w.longest.length() {
				w.longest = around(t.Add(rounding), w.needless, 0)
			}
		}
	}
	for _, w := range waits {
		if w.longest.length() > scheduleTime {
			c.report(w.symptom, w.job.Name, w.longest.From, "from %s, there was room for it for %v", w.longest.From.Format(time.TimeOnly), w.longest.length())
		}
	}
}

// lacksOpenGPUs reports whether a job that may not borrow can have to wait for others of its kind, running or ahead of it.
func (c *judge) lacksOpenGPUs(j *Job, waits []*wait, t time.Time) bool {
	if !j.MayNotBorrow {
		return false
	}
	node := c.run.Nodes[0].Resources
	wanted, isHeld := 0, false
	for _, a := range c.attempts {
		if a.job.MayNotBorrow && a.contains(t) {
			wanted += a.job.countedGPUs(node)
			isHeld = true
		}
	}
	for _, w := range waits {
		if w.job.MayNotBorrow && w.contains(t) {
			wanted += w.job.countedGPUs(node)
		}
	}
	return isHeld && wanted > openGPUs
}

// countedGPUs returns at most how many GPUs a task holds, or makes unusable by its CPUs or memory, on nodes of a given size.
func (j *Job) countedGPUs(node Resources) (gpus int) {
	share := func(part, whole int) int { return (part*node.GPUs + whole - 1) / whole }
	for _, q := range j.Components {
		gpus += (q.Nodes + q.Spares) * max(q.PerNode.GPUs, share(q.PerNode.CPUs, node.CPUs), share(q.PerNode.MemoryMB, node.MemoryMB))
	}
	return gpus
}

// size returns the number of nodes that a task needs to start.
func (j *Job) size() (nodes int) {
	for _, component := range j.Components {
		nodes += component.Nodes + component.Spares
	}
	return nodes
}

// room counts the undisturbed nodes on which any component of a job is certain to fit. For a job with GPUs, it counts
// those of one type.
func (c *judge) room(j *Job, load map[string]Resources, t time.Time) (nodes int) {
	byType := map[string]int{}
	for _, n := range c.run.Nodes {
		isDisturbed := c.happens(around(t, 0, rounding), func(e *Event) bool { return e.Node == n.Name || e.Node == "" && e.Delays })
		if !isDisturbed && !slices.ContainsFunc(j.Components, func(q Component) bool {
			return !q.allows(&n) || !n.holds(load[n.Name].plus(q.PerNode).scattered())
		}) {
			kind := j.Components[0].typeOn(&n)
			byType[kind]++
			nodes = max(nodes, byType[kind])
		}
	}
	return nodes
}

// checkGroups is the part of rule 5 that a job has exactly its owner's current groups.
func (c *judge) checkGroups() {
	for _, p := range c.run.Proof {
		j := c.run.Job(p.Job)
		if j == nil || j.HidesGroups && p.Groups == nil {
			continue
		}
		// Muster cannot tell that an answer of the name service is old.
		wasOffline := c.happens(around(p.First, groupLifetime+launchTime, 0), func(e *Event) bool { return e.Offline })
		var valid [][]string
		for _, m := range c.run.Memberships {
			switch {
			case m.User != j.User || m.From.After(p.First):
			case p.First.Sub(m.From) > groupLifetime+launchTime && !wasOffline:
				valid = [][]string{m.Groups}
			default:
				valid = append(valid, m.Groups)
			}
		}
		if !slices.ContainsFunc(valid, func(groups []string) bool { return slices.Equal(groups, p.Groups) }) {
			c.report(WrongGroups, p.Job, p.First, "task %d has the groups %v on %s, want one of %v", p.Task, p.Groups, p.Node, valid)
		}
	}
}
