package check

import (
	"maps"
	"math"
	"slices"
	"time"
)

// checkRecords is the part of rule 4 that the records of each component cover an attempt exactly once.
func (c *judge) checkRecords(a *attempt) {
	for component, records := range a.records {
		if len(records) == 0 {
			c.reportAttempt(WrongRecord, a, a.From, "component %d has no record", component)
			continue
		}
		if !records[0].Start.Equal(a.From) {
			c.reportAttempt(SplitStart, a, a.From, "component %d does not start with the others", component)
		}
		if c.undelayed(a, last(records).End.Add(rounding), a.To) > reactionTime {
			c.reportAttempt(WrongRecord, a, a.From, "component %d does not end with the others", component)
		}
		switch state := last(records).State; {
		case state == a.state(), state == "REQUEUED" && a.next != nil:
		case state == "FAILED" && a.state() == "NODE_FAIL":
			c.reportAttempt(SplitOutcome, a, a.To, "component %d is FAILED, although a node of another is blamed", component)
		default:
			c.reportAttempt(WrongState, a, a.To, "component %d is %s, and another is %s", component, state, a.state())
		}
		for i, r := range records {
			c.checkRecord(a, r)
			c.checkAllocation(a, r)
			if i > 0 && !a.continues(records[i-1], r) {
				c.reportAttempt(WrongRecord, a, r.Start, "job %s has a further record that does not follow from a change of its nodes", r.ID)
			}
		}
	}
}

// continues reports whether r takes over from the previous record, because the nodes changed or the step was restarted.
func (a *attempt) continues(previous, r Record) bool {
	hasChanged := r.Spares != previous.Spares || !slices.Equal(r.Nodes, previous.Nodes) || len(a.launches) > 1
	return a.job.InPlace && previous.State == "RESIZING" && r.Start.Equal(previous.End) && hasChanged
}

func (c *judge) checkRecord(a *attempt, r Record) {
	if r.User != a.job.User || r.Account != a.job.Account {
		c.reportAttempt(WrongCharge, a, r.Start, "job %s is charged to user %s and account %s", r.ID, r.User, r.Account)
	}
	latest := c.run.To
	if a.job.isService() {
		latest = c.run.LastRequest.span().To.Add(killTime)
	}
	if r.End.Before(r.Start) || r.End.After(latest) {
		c.reportAttempt(WrongRecord, a, r.Start, "job %s ends before its start, or after the run", r.ID)
	}
	if want := r.charge().CPUSeconds; r.CPUSeconds != want {
		c.reportAttempt(WrongCharge, a, r.Start, "job %s has %v CPU seconds, want %v", r.ID, r.CPUSeconds, want)
	}
}

func (r *Record) charge() Charge {
	seconds := r.End.Sub(r.Start).Seconds()
	return Charge{seconds * float64(r.Allocated.CPUs), seconds * float64(r.Allocated.GPUs)}
}

// checkIDs is the part of rule 4 that each component of each task has one job ID of its own.
func (c *judge) checkIDs() {
	type owner struct {
		job             string
		task, component int
	}
	owners, ids := map[string]owner{}, map[owner]string{}
	for _, r := range c.run.Records {
		o := owner{r.Job, r.Task, r.Component}
		if _, taken := owners[r.ID]; !taken && ids[o] == "" {
			owners[r.ID], ids[o] = o, r.ID
		}
		if r.ID == "" || owners[r.ID] != o {
			c.report(WrongRecord, r.Job, r.Start, "task %d has the job ID %q, which is not its own", r.Task, r.ID)
		}
	}
}

// checkHeldTime is the part of rule 4 that an attempt is charged from just before its program runs until just after.
func (c *judge) checkHeldTime(a *attempt) {
	idleSince, limit, excused := a.From.Add(rounding), launchTime, c.delays(a)
	for _, l := range a.launches {
		for _, p := range l.processes {
			if idle := (Span{idleSince, p.First}).without(excused); idle > limit {
				c.reportAttempt(WrongCharge, a, p.First, "it is charged for %v before its program ran on %s", idle, p.Node)
			}
			c.checkCovered(a, l, p)
		}
		idleSince, limit, excused = l.To, launchTime+replacementTime, c.repairs(a)
	}
	limit, excused = reactionTime, c.delays(a)
	if len(a.launches) == 0 {
		limit += launchTime
	}
	if a.job.InPlace && a.state() != a.job.State {
		limit += backoffTime
		excused = c.repairs(a)
		if c.disturbances(last(a.stops())) != nil && last(a.records[0]).Spares == 0 {
			limit += replacementTime
		}
	}
	if idle := (Span{idleSince, a.To}).without(excused); idle > limit {
		c.reportAttempt(WrongCharge, a, a.To, "it is charged for %v in which no program ran", idle)
	}
}

// repairs is like delays for a job that restarts in place, and therefore also waits until its nodes are healthy.
func (c *judge) repairs(a *attempt) []Span {
	return append(c.delays(a), c.during(func(e *Event) bool { return slices.Contains(a.nodes(), e.Node) })...)
}

// checkCovered requires that a process ran while its node was charged. If Muster ends a job, it does not charge for
// the time that the processes take to die.
func (c *judge) checkCovered(a *attempt, l *launch, p Process) {
	var end time.Time
	for _, r := range a.records[p.Component] {
		if slices.Contains(r.Nodes, p.Node) {
			end = r.span().To
		}
	}
	if end.IsZero() {
		return // checkLaunches reports it
	}
	lag := max(clockLag, a.launches[0].From.Sub(a.From)) // the node's clock for the attempt misses the delay of its launch
	hasExited := a.state() == a.job.State && l.noted(Finished)
	if p.First.Before(a.From) || p.Last.Before(p.First) || hasExited && p.Last.Sub(end) > lag || c.undelayed(a, end, p.Last) > killTime {
		c.reportAttempt(WrongCharge, a, p.Last, "it ran on %s for %v, of which some is not charged", p.Node, p.Last.Sub(p.First))
	}
	if early := c.undelayed(a, p.Last, l.To); early > evictionTime && !l.noted(Hung) {
		c.reportAttempt(NeedlessKill, a, p.Last, "its process on %s ended %v before the others", p.Node, early)
	}
}

// checkUsage is the part of rule 4 that every report has, for every account, the sum of its records.
func (c *judge) checkUsage() {
	for _, source := range []Source{REST, Sreport, Sshare} {
		reported, recorded := c.run.Usage[source], c.recordedUsage(source != REST)
		if len(reported) == 0 {
			c.report(ReportsDiffer, "", time.Time{}, "%s reports no usage", source)
			continue
		}
		for _, account := range distinct(slices.AppendSeq(slices.Collect(maps.Keys(reported)), maps.Keys(recorded))) {
			got, want := reported[account], recorded[account]
			least := want
			if source == Sshare {
				kept := math.Exp2(-(c.run.length() + decayPeriod).Seconds() / halfLife.Seconds())
				least = Charge{math.Floor(kept * want.CPUSeconds), 60 * math.Floor(kept*want.GPUSeconds/60)}
			}
			if !least.atMost(got) || !got.atMost(want) {
				c.report(ReportsDiffer, account, time.Time{}, "account %s has %+v in %s and %+v in sacct", account, got, source, want)
			}
		}
	}
}

func (c Charge) atMost(other Charge) bool {
	return c.CPUSeconds <= other.CPUSeconds && c.GPUSeconds <= other.GPUSeconds
}

// recordedUsage adds up the records by account.
func (c *judge) recordedUsage(withParents bool) map[string]Charge {
	usage := map[string]Charge{}
	for _, a := range c.attempts {
		accounts := []string{a.job.Account}
		if withParents {
			accounts = append(accounts, a.job.Team, "root")
		}
		for _, r := range a.allRecords() {
			for _, account := range accounts {
				sum, charge := usage[account], r.charge()
				usage[account] = Charge{sum.CPUSeconds + charge.CPUSeconds, sum.GPUSeconds + charge.GPUSeconds}
			}
		}
	}
	return usage
}
